/** Checks whether a local port is free. The port is not reserved, so a store can still fail to bind it. */
import { createServer } from 'node:net'

export const HOST = '127.0.0.1'

/** Returns the system error code, or undefined if the port is available. */
export function probePort(port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message))
    server.listen({ host: HOST, port, exclusive: true }, () => server.close(() => resolve(undefined)))
  })
}
