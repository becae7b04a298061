/** Finds out whether an address is taken, without listening on it. */
import { once } from 'node:events'
import { connect } from 'node:net'

export async function isListening(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port })
  try {
    await once(socket, 'connect')
    return true
  } catch {
    return false
  } finally {
    socket.destroy()
  }
}
