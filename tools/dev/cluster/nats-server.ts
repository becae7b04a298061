import { accessSync, constants, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { freePort, ServerProcess, waitUntilReady } from '../../../src/subprocess/index.ts'

export type NatsServerAuth = { readonly user: string; readonly password: string } | { readonly token: string }

export interface NatsServerOptions {
  readonly auth?: NatsServerAuth
  /** Defaults to a free port. */
  readonly port?: number
  /** Lines for its configuration file, such as `max_payload: 1024`. */
  readonly config?: readonly string[]
  readonly authTimeoutSeconds?: number
}

export interface NatsServer {
  /** Stays the same over restarts. */
  readonly url: string
  readonly port: number
  /** Undefined while stopped. */
  readonly pid: number | undefined
  /** Stops it gracefully and removes its files. */
  stop(): Promise<void>
  /** Sends SIGKILL and waits for the exit. */
  kill(): Promise<void>
  /** Sends SIGSTOP. Connections stay open but silent. */
  pause(): void
  continue(): void
  /** Starts it again on the same port, after ending it if it runs. */
  restart(): Promise<void>
}

export const NATS_SERVER_ABSENT = 'SKIPPED: requires nats-server on PATH or NATS_SERVER_BIN'

/** The path of the binary: `NATS_SERVER_BIN`, else the first on PATH. */
export function findNatsServer(): string | undefined {
  const chosen = process.env.NATS_SERVER_BIN
  if (chosen !== undefined && chosen !== '') return isExecutable(chosen) ? chosen : undefined
  const directories = (process.env.PATH ?? '').split(delimiter)
  return directories.map((directory) => join(directory, 'nats-server')).find(isExecutable)
}

/** Starts a server and waits for its INFO line. Undefined if none is installed. */
export async function startNatsServer(options: NatsServerOptions = {}): Promise<NatsServer | undefined> {
  const binary = findNatsServer()
  if (binary === undefined) return undefined
  const server = new NatsServerProcess(binary, options.port ?? (await freePort()), options)
  try {
    await server.restart()
    return server
  } catch (error) {
    await server.stop()
    throw error
  }
}

class NatsServerProcess implements NatsServer {
  readonly url: string
  readonly port: number
  readonly #binary: string
  readonly #directory: string
  readonly #configFile: string
  readonly #dieWithTest = (): void => {
    this.#child?.signal('SIGKILL')
  }
  #child: ServerProcess | undefined

  constructor(binary: string, port: number, options: NatsServerOptions) {
    this.#binary = binary
    this.port = port
    this.url = `nats://127.0.0.1:${port}`
    this.#directory = mkdtempSync(join(tmpdir(), 'flotilla-nats-'))
    this.#configFile = join(this.#directory, 'server.conf')
    const lines = [`listen: "127.0.0.1:${port}"`, ...authorization(options), ...(options.config ?? [])]
    writeFileSync(this.#configFile, `${lines.join('\n')}\n`)
    process.once('exit', this.#dieWithTest)
  }

  get pid(): number | undefined {
    return this.#child?.isRunning ? this.#child.pid : undefined
  }

  async restart(): Promise<void> {
    await this.#child?.stop()
    this.#child = new ServerProcess('nats-server', [this.#binary, '-c', this.#configFile])
    await waitUntilReady([this.#child], () => greets(this.port))
  }

  async kill(): Promise<void> {
    await this.#child?.kill()
  }

  pause(): void {
    this.#child?.signal('SIGSTOP')
  }

  continue(): void {
    this.#child?.signal('SIGCONT')
  }

  async stop(): Promise<void> {
    await this.#child?.stop()
    process.off('exit', this.#dieWithTest)
    rmSync(this.#directory, { recursive: true, force: true })
  }
}

function authorization({ auth, authTimeoutSeconds }: NatsServerOptions): string[] {
  if (auth === undefined) return []
  const credentials =
    'token' in auth
      ? [`token: ${JSON.stringify(auth.token)}`]
      : [`user: ${JSON.stringify(auth.user)}`, `password: ${JSON.stringify(auth.password)}`]
  const timeout = authTimeoutSeconds === undefined ? [] : [`timeout: ${authTimeoutSeconds}`]
  return [`authorization { ${[...credentials, ...timeout].join(', ')} }`]
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    // Missing or not executable.
    return false
  }
}

/** Whether a server on the port sends INFO. */
function greets(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1')
    const settle = (response: boolean): void => {
      socket.destroy()
      resolve(response)
    }
    socket.once('data', (bytes) => settle(bytes.toString('latin1').startsWith('INFO ')))
    socket.once('error', () => settle(false))
    socket.once('close', () => settle(false))
  })
}
