/** A `flotilla start` child process of the demo, with its configuration file and log file. */

import {
  createWriteStream,
  existsSync,
  openSync,
  readFileSync,
  renameSync,
  statSync,
  type WriteStream,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import { PRIVATE_FILE } from '../../src/base/index.ts'
import { formatSettings } from '../../src/config/index.ts'
import { makeDirectory } from '../../src/storage/index.ts'
import { Subprocess } from '../../src/subprocess/index.ts'
import { STORE_ENVIRONMENT } from '../store-environment.ts'
import { DUPLICATE_STORE } from './duplicate-store.ts'
import { HOST } from './ports.ts'

const LOG_BYTES_MAX_DEFAULT = 8 * 1024 * 1024

export interface ChildStoreOptions {
  readonly id: string
  readonly host: string
  readonly port: number
  readonly cluster: string
  /** The store's data, configuration and log go in a subdirectory named after its id. */
  readonly directory: string
  readonly initialMembers: readonly string[]
  readonly shards: number
  readonly brokers: readonly string[]
  /** The executable and the arguments that precede the subcommand. */
  readonly program: readonly string[]
  readonly env: Readonly<Record<string, string | undefined>>
}

export interface ChildEnd {
  readonly exitCode: number | null
  readonly signal: string | null
}

/** A size-limited log file. When full, it is renamed with the suffix `.1`, replacing the previous rotated file. */
export class LogFile {
  readonly #path: string
  readonly #onError: (error: Error) => void
  readonly #bytesMax: number
  #stream: WriteStream
  #bytes: number

  /** Opens the file for appending, and throws if that fails. Later errors go to `onError`. */
  constructor(path: string, onError: (error: Error) => void, bytesMax = LOG_BYTES_MAX_DEFAULT) {
    this.#path = path
    this.#onError = onError
    this.#bytesMax = bytesMax
    this.#bytes = sizeOf(path)
    this.#stream = this.#open()
  }

  write(text: string): void {
    if (this.#bytes >= this.#bytesMax) this.#rotate()
    this.#bytes += Buffer.byteLength(text)
    this.#stream.write(text)
  }

  close(): Promise<void> {
    return new Promise((resolve) => this.#stream.end(resolve))
  }

  #rotate(): void {
    const full = this.#stream
    this.#bytes = 0
    try {
      renameSync(this.#path, `${this.#path}.1`)
      this.#stream = this.#open()
      // Buffered data goes to the renamed file, because the stream writes through its descriptor.
      full.end()
    } catch (error) {
      // Keep logging, and retry the rotation after another `bytesMax` bytes.
      this.#onError(error as Error)
    }
  }

  #open(): WriteStream {
    const stream = createWriteStream(this.#path, { fd: openSync(this.#path, 'a', PRIVATE_FILE) })
    stream.on('error', this.#onError)
    return stream
  }
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0
}

export class ChildStore {
  readonly id: string
  readonly port: number
  readonly url: string
  readonly directory: string
  readonly configFile: string
  readonly logFile: string
  /** Resolves after the process has exited and all its output has been read. */
  readonly ended: Promise<ChildEnd>
  /** The last error that the process printed, such as `UNAVAILABLE: gateway.listen ... is in use`. */
  lastError: string | undefined
  /** True if startup failed because the store's id is already in use on the broker. */
  isDuplicate = false
  /** The configuration of an earlier run. */
  readonly #formerConfig: string | undefined
  readonly #process: Subprocess
  readonly #log: LogFile

  /** Starts the process. Throws system errors when the directory cannot be written. */
  constructor(options: ChildStoreOptions, onLine: (line: string) => void) {
    const { id, port, program } = options
    this.id = id
    this.port = port
    this.url = `http://${HOST}:${port}`
    this.directory = path.join(options.directory, id)
    this.configFile = path.join(this.directory, 'flotilla.yaml')
    this.logFile = path.join(this.directory, 'flotilla.log')
    makeDirectory(path.resolve(this.directory))
    this.#formerConfig = existsSync(this.configFile) ? readFileSync(this.configFile, 'utf8') : undefined
    writeFileSync(this.configFile, configurationOf(options, path.resolve(this.directory)), { mode: PRIVATE_FILE })
    this.#log = new LogFile(this.logFile, (error) => onLine(`the log file cannot be written: ${error.message}`))
    this.#process = new Subprocess([...program, 'start', '-c', this.configFile], {
      env: { ...STORE_ENVIRONMENT, ...withoutSettings(options.env), NO_COLOR: '1' },
      onLine: (line) => this.#handleLine(line, onLine),
      onMessage: (message) => {
        if (message === DUPLICATE_STORE) this.isDuplicate = true
      },
      onError: (error) => {
        this.lastError = error.message
      },
    })
    this.ended = this.#process.exited.then(async ({ code, signal }) => {
      await this.#log.close()
      return { exitCode: code, signal }
    })
  }

  get pid(): number | undefined {
    return this.#process.pid
  }

  get isRunning(): boolean {
    return this.#process.isRunning
  }

  kill(signal: 'SIGTERM' | 'SIGKILL'): void {
    this.#process.signal(signal)
  }

  /** Call this if startup fails: the directory may belong to another running demo, which needs its original file. */
  restoreConfiguration(): void {
    if (this.#formerConfig !== undefined) writeFileSync(this.configFile, this.#formerConfig)
  }

  #handleLine(line: string, onLine: (line: string) => void): void {
    const error = /^error: (.*)$/.exec(line)?.[1]
    const more = /^ {2}(?!try: |hint: )(.*)$/.exec(line)?.[1]
    if (error !== undefined) this.lastError = error
    else if (more !== undefined && this.lastError !== undefined) this.lastError += `; ${more}`
    this.#log.write(`${line}\n`)
    onLine(line)
  }
}

/** Removes settings from the environment, because they would override the per-store configuration of all three. */
function withoutSettings(env: ChildStoreOptions['env']): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !/^FLOTILLA_.*__/.test(name)))
}

function configurationOf(options: ChildStoreOptions, directory: string): string {
  const settings = {
    'cluster.id': options.cluster,
    'cluster.bootstrap.stores': options.initialMembers,
    'cluster.bootstrap.replicas': options.initialMembers.length,
    'cluster.bootstrap.shards': options.shards,
    'store.id': options.id,
    'store.dir': directory,
    'store.labels': { host: options.host },
    'transport.servers': options.brokers,
    'transport.embedded': false,
    'gateway.listen': `${HOST}:${options.port}`,
    'observability.log.format': 'json',
  }
  return formatSettings(settings, 'Written by `flotilla demo` each time it starts.')
}
