/**
 * `flotilla demo`: runs a broker and three store processes, waits until they are ready, and shuts them down gracefully.
 * A store that dies is reported but not restarted, so that the user can observe failover.
 */

import { request } from 'node:http'
import path from 'node:path'
import { type Clock, sleep, type Timer } from '../../src/base/index.ts'
import { type Broker, BrokerListenError, startBroker } from '../../src/broker/index.ts'
import { IDENTIFIER, IDENTIFIER_EXPECTED, withoutCredentials } from '../../src/config/index.ts'
import { CliError, type Context, EXIT, isColoured, shellPath, UsageError, write } from '../cli/index.ts'
import { type ChildEnd, ChildStore } from './child-store.ts'
import { HOST, probePort } from './ports.ts'

const SILENCE_MS_MAX = 5_000
const NAME_WIDTH = 7
/** Numeric log levels. */
const WARN = 40
const ERROR = 50

export interface DemoOptions {
  readonly context: Context
  readonly directory: string
  /** The port of the first gateway. */
  readonly port: number
  readonly cluster: string
  readonly isVerbose: boolean
  readonly version: string
}

const STORES = [
  { id: 's1', host: 'a' },
  { id: 's2', host: 'b' },
  { id: 's3', host: 'c' },
] as const
const SHARDS = 8
const BROKER_PORT = 4222
/** A recently killed demo may not have released its ports yet. */
const PORT_WAIT_MS = 3_000
/** How long the check of an external broker may delay startup. */
const BROKER_MS_MAX = 1_000
/** A slower start is explained. It has no deadline, because the time that a busy machine needs has no bound. */
const SLOW_START_MS = 30_000
const PROBE_MS_MAX = 5_000
const STOP_MS_MAX = 30_000
const POLL_INTERVAL_MS = 100

/** Returns the exit code. Rejects with CliError if the demo cannot start. */
export async function runDemo(options: DemoOptions): Promise<number> {
  if (!IDENTIFIER.test(options.cluster)) {
    throw new UsageError(`--cluster must be ${IDENTIFIER_EXPECTED}, but is ${JSON.stringify(options.cluster)}`)
  }
  const demo = new Demo(options)
  try {
    return await demo.run()
  } finally {
    await demo.end()
  }
}

/** The progress message for each startup event in a store's log. */
const LOGGED: Readonly<Record<string, string>> = {
  node_starting: 'opening its data',
  node_started: 'connecting to its peers',
  cluster_bootstrapped: 'bootstrapped the cluster',
}

/**
 * Prints the demo's startup progress. During long gaps it lists the stores that are not ready, because a slow start on
 * a busy machine would otherwise look like a hang.
 */
export class StartupProgress {
  readonly #clock: Clock
  readonly #print: (text: string) => void
  readonly #startedMs: number
  readonly #missing: Set<string>
  readonly #logs: string
  #isExplained = false
  #timer: Timer | undefined
  #isOver = false

  /** `logs` names the stores' log files. */
  constructor(clock: Clock, stores: readonly string[], logs: string, print: (text: string) => void) {
    this.#logs = logs
    this.#clock = clock
    this.#print = print
    this.#startedMs = clock.nowMs()
    this.#missing = new Set(stores)
    this.#resetReminder()
  }

  report(who: string, what: string): void {
    if (this.#isOver) return
    this.#print(`  ${who.padEnd(NAME_WIDTH)} ${what}\n`)
    this.#resetReminder()
  }

  /** Prints a progress message if the log line is a startup event. */
  handleLogLine(store: string, line: string): void {
    const name = /"msg":"(\w+)"\}$/.exec(line)?.[1] ?? ''
    const step = Object.hasOwn(LOGGED, name) ? LOGGED[name] : undefined
    if (step !== undefined) this.report(store, step)
  }

  ready(store: string): void {
    this.#missing.delete(store)
    this.report(store, 'is ready')
  }

  end(): void {
    this.#isOver = true
    this.#timer?.cancel()
  }

  #resetReminder(): void {
    this.#timer?.cancel()
    this.#timer = this.#clock.after(SILENCE_MS_MAX, () => {
      const waitedMs = this.#clock.nowMs() - this.#startedMs
      this.report('', `still waiting for ${[...this.#missing].join(', ')} after ${Math.round(waitedMs / 1000)} s`)
      if (waitedMs < SLOW_START_MS || this.#isExplained) return
      this.#isExplained = true
      this.report('', 'a busy machine can take minutes, so the demo waits for as long as the stores are running')
      this.report('', `Ctrl-C stops them; their logs are in ${this.#logs}`)
    })
  }
}

interface Style {
  bold(text: string): string
  dim(text: string): string
}

export function styleOf(isColoured: boolean): Style {
  const styled = (code: number) => (text: string) => (isColoured ? `\u001b[${code}m${text}\u001b[0m` : text)
  return { bold: styled(1), dim: styled(2) }
}

interface Running {
  readonly version: string
  readonly stores: readonly ChildStore[]
  readonly shards: number
  /** The broker's address, and its process if it is embedded. */
  readonly broker: string
  /** The command that invokes this program. */
  readonly command: string
  readonly directory: string
}

function welcome({ version, stores, shards, broker, command, directory }: Running, style: Style): string {
  const [first, second, third] = stores.map((store) => store.url)
  const rows = stores.map(
    (store) =>
      `  ${style.bold(store.id.padEnd(7))} ${store.url}   pid ${String(store.pid).padEnd(8)} ${store.directory}`,
  )
  const endpoint = first === 'http://127.0.0.1:8080' ? '' : ` -e ${first}`
  return `
${style.bold(`Flotilla ${version} is running: ${stores.length} stores, ${shards} shards, every key on ${stores.length} disks`)}

  ${style.bold('broker ')} ${broker}
${rows.join('\n')}

${style.bold('Try')}
  curl -X PUT --data-binary 'hello' ${first}/kv/greeting
  curl ${second}/kv/greeting
  curl '${third}/kv?prefix=gree'
  ${command} put answer 42${endpoint}
  ${command} scan${endpoint}
  ${command} status${endpoint}
  ${command} shard ls${endpoint}
  kill -9 ${stores[1]?.pid}      ${style.dim('test failover: the other two stores take over')}

${style.dim(`The console is at ${first}/console, and the API reference at ${first}/docs. Logs are in ${logsIn(directory)}.`)}
${style.dim('Ctrl-C stops everything; the data is kept for the next run.')}
`
}

function logsIn(directory: string): string {
  return path.join(directory, '*', 'flotilla.log')
}

/** Describes the unexpected exit of a store. */
function exitNotice(store: ChildStore, end: ChildEnd, running: number, command: string): string {
  const how = end.signal === null ? `exit code ${end.exitCode}` : end.signal
  const why = store.lastError === undefined ? '' : `: ${store.lastError}`
  const rest =
    running >= 2
      ? 'The other stores keep serving.'
      : 'The cluster has no quorum, so requests fail until two stores are running.'
  return `\n${store.id} exited (${how})${why}. ${rest} To restart it, run this in another terminal:\n  ${command} start -c ${shellPath(store.configFile)}\n`
}

/** Formats a log line if it is a warning or an error, and otherwise returns undefined. */
export function formatWarning(line: string): string | undefined {
  if (!line.startsWith('{')) return line.startsWith('warning: ') || line.startsWith('error: ') ? line : undefined
  try {
    const { level, msg, ...fields } = JSON.parse(line) as Record<string, unknown>
    if (typeof level !== 'number' || level < WARN) return undefined
    const { time, store, ...rest } = fields
    const details = Object.entries(rest).map(([name, value]) => ` ${name}=${JSON.stringify(value)}`)
    return `${level >= ERROR ? 'error' : 'warning'}: ${String(msg)}${details.join('')}`
  } catch {
    // Malformed JSON did not come from the logger. The line is still in the log file.
    return undefined
  }
}

class Demo {
  readonly #options: DemoOptions
  readonly #context: Context
  readonly #stores: ChildStore[] = []
  readonly #steps: StartupProgress
  #broker: Broker | undefined
  #isStopping = false

  constructor(options: DemoOptions) {
    this.#options = options
    this.#context = options.context
    const ids = STORES.map(({ id }) => id)
    const logs = logsIn(options.directory)
    this.#steps = new StartupProgress(this.#context.clock, ids, logs, (text) => this.#print(text))
  }

  async run(): Promise<number> {
    const stopRequested = this.#stopRequest()
    await this.#checkPorts()
    const brokers = await this.#openBroker()
    const broker =
      this.#broker === undefined
        ? brokers.map(withoutCredentials).join(', ')
        : `${this.#broker.url} (this process, pid ${process.pid})`
    this.#steps.report('broker', broker)
    this.#startStores(brokers)
    const ready = await Promise.race([this.#allReady(), stopRequested])
    this.#steps.end()
    if (ready !== 'ready') return EXIT.ok
    for (const store of this.#stores) void this.#reportEnd(store)
    this.#context.stdout.write(
      welcome(
        {
          version: this.#options.version,
          stores: this.#stores,
          shards: SHARDS,
          broker,
          command: this.#context.self.command,
          directory: this.#options.directory,
        },
        styleOf(isColoured(this.#context.stdout, this.#context.env)),
      ),
    )
    await stopRequested
    this.#print('\nstopping ...\n')
    return EXIT.ok
  }

  /** Stops the stores first, because they need the broker for a graceful shutdown. */
  async end(): Promise<void> {
    this.#isStopping = true
    this.#steps.end()
    for (const store of this.#stores) store.kill('SIGTERM')
    const timer = this.#context.clock.after(STOP_MS_MAX, () => this.#killAll())
    await Promise.all(this.#stores.map((store) => store.ended))
    timer.cancel()
    await this.#broker?.stop()
  }

  #killAll(): void {
    for (const store of this.#stores) store.kill('SIGKILL')
  }

  #stopRequest(): Promise<'stop'> {
    return new Promise((resolve) => {
      this.#context.onSignal((signal) => {
        if (this.#isStopping && signal === 'SIGINT') {
          this.#killAll()
          this.#context.exit(EXIT.interrupted)
        }
        this.#isStopping = true
        resolve('stop')
      })
    })
  }

  async #checkPorts(): Promise<void> {
    const { clock } = this.#context
    const deadlineMs = clock.nowMs() + PORT_WAIT_MS
    for (let i = 0; i < STORES.length; i++) {
      const port = this.#options.port + i
      let rejection = await probePort(port)
      while (rejection === 'EADDRINUSE' && clock.nowMs() < deadlineMs) {
        await this.#pause()
        rejection = await probePort(port)
      }
      if (rejection === undefined) continue
      if (rejection === 'EADDRINUSE') {
        throw new CliError(EXIT.failed, 'UNAVAILABLE', `port ${port} is in use by another process`, [
          `flotilla demo --port ${this.#options.port + 1000}`,
        ])
      }
      throw new CliError(EXIT.failed, 'PERMISSION_DENIED', `cannot listen on port ${port} (${rejection})`, [
        'flotilla demo --port 8080',
      ])
    }
  }

  /** Returns the broker addresses from FLOTILLA_NATS, or starts an embedded broker. */
  async #openBroker(): Promise<readonly string[]> {
    const named = (this.#context.env.FLOTILLA_NATS ?? '').split(',').filter((server) => server !== '')
    if (named.length > 0) {
      // Import lazily, and check before the starting stores saturate the CPU.
      const { brokerFailure } = await import('../../src/node/index.ts')
      await Promise.race([this.#warnAboutBroker(brokerFailure(named)), this.#pause(BROKER_MS_MAX)])
      return named
    }
    // If the default port is taken, use any free port.
    this.#broker = await this.#listen(BROKER_PORT).catch((error: unknown) => {
      if (error instanceof BrokerListenError && error.code === 'ADDRESS_IN_USE') return this.#listen(0)
      throw error
    })
    return [this.#broker.url]
  }

  /** Stores wait for their broker indefinitely, so warn the user if it is unreachable. */
  async #warnAboutBroker(check: Promise<string | undefined>): Promise<void> {
    const problem = await check.catch((error: Error) => error.message)
    if (problem === undefined || this.#isStopping) return
    await write(this.#context.stderr, `warning: FLOTILLA_NATS: ${problem}\n`)
  }

  async #listen(port: number): Promise<Broker> {
    return startBroker({ host: HOST, port, clock: this.#context.clock })
  }

  #startStores(brokers: readonly string[]): void {
    const { directory, port, cluster, isVerbose } = this.#options
    const { self, env } = this.#context
    STORES.forEach(({ id, host }, index) => {
      const onLine = (line: string): void => {
        this.#steps.handleLogLine(id, line)
        const text = isVerbose ? line : this.#isStopping ? undefined : formatWarning(line)
        if (text !== undefined) void write(this.#context.stderr, `${id} | ${text}\n`)
      }
      const initialMembers = STORES.map((store) => store.id)
      try {
        const place = { id, host, port: port + index, cluster, directory }
        const store = new ChildStore(
          { ...place, initialMembers, shards: SHARDS, brokers, program: self.argv, env },
          onLine,
        )
        this.#stores.push(store)
        this.#steps.report(id, `started process ${store.pid}`)
      } catch (error) {
        throw directoryError(error as NodeJS.ErrnoException, path.join(directory, id))
      }
    })
  }

  /** Resolves when all stores are ready. Rejects if one exits. */
  async #allReady(): Promise<'ready'> {
    await Promise.all(this.#stores.map((store) => this.#ready(store)))
    return 'ready'
  }

  async #ready(store: ChildStore): Promise<void> {
    while (!(await isReady(store.url))) {
      if (this.#isStopping) return
      const ended = this.#stores.find((candidate) => !candidate.isRunning)
      if (ended !== undefined) {
        await ended.ended
        throw this.#startFailure(ended, ended.lastError ?? 'it exited without an error message')
      }
      await this.#pause()
    }
    this.#steps.ready(store.id)
  }

  #startFailure(store: ChildStore, reason: string): CliError {
    for (const each of this.#stores) each.restoreConfiguration()
    const { cluster, directory, port } = this.#options
    if (store.isDuplicate) {
      return new CliError(
        EXIT.failed,
        'STORE_LOCKED',
        `a cluster named ${cluster} already uses this broker: ${reason.replace(/^STORE_LOCKED: /, '')}`,
        [`flotilla demo --cluster ${cluster}-2 --dir ${shellPath(directory)} --port ${port}`],
      )
    }
    return new CliError(EXIT.failed, 'NOT_READY', `store ${store.id} did not start: ${reason}`, [
      `tail ${store.logFile}`,
    ])
  }

  async #reportEnd(store: ChildStore): Promise<void> {
    const end = await store.ended
    if (this.#isStopping) return
    const running = this.#stores.filter((candidate) => candidate.isRunning).length
    this.#print(exitNotice(store, end, running, this.#context.self.command))
  }

  /** Does not wait for the write, because the output may have no reader. */
  #print(text: string): void {
    write(this.#context.stdout, text).catch(() => {})
  }

  #pause(delayMs = POLL_INTERVAL_MS): Promise<void> {
    return sleep(this.#context.clock, delayMs)
  }
}

function isReady(url: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = request(`${url}/readyz`, { timeout: PROBE_MS_MAX, agent: false }, (response) => {
      response.resume()
      resolve(response.statusCode === 200)
    })
    probe.on('timeout', () => probe.destroy())
    // The gateway is not listening yet.
    probe.on('error', () => resolve(false))
    probe.end()
  })
}

function directoryError(error: NodeJS.ErrnoException, directory: string): Error {
  switch (error.code) {
    case 'EACCES':
    case 'EPERM':
    case 'EROFS':
    // Node reports ENOENT for a recursive mkdir on a read-only file system.
    case 'ENOENT':
      return new CliError(EXIT.failed, 'PERMISSION_DENIED', `${directory} cannot be written by this user`, [
        'flotilla demo --dir PATH',
      ])
    case 'ENOSPC':
      return new CliError(EXIT.failed, 'DISK_FULL', `${directory} cannot be written: the disk is full`)
    case 'ENOTDIR':
    case 'EEXIST':
      return new CliError(EXIT.failed, 'INVALID_ARGUMENT', `${directory} is not a directory`, [
        'flotilla demo --dir PATH',
      ])
    default:
      return error
  }
}
