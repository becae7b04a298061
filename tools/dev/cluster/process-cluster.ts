/**
 * A cluster of real store processes and a broker, with operations to kill, stop, pause, restart and wipe stores. It
 * observes them only through HTTP, logs and exit codes.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { StatusDocument } from '../../../src/gateway/documents/index.ts'
import { ClusterLauncher, type Sections, waitUntilServing } from '../../../src/subprocess/index.ts'
import { STORE_ENVIRONMENT } from '../../store-environment.ts'
import { type BrokerKind, type BrokerProcess, startBrokerProcess } from './broker-process.ts'
import { type HttpRequest, http, json, type RawResponse } from './http.ts'
import { type Exit, ManagedProcess } from './managed-process.ts'
import type { NetworkNamespace } from './network-namespace.ts'
import { poll } from './poll.ts'
import { freePort } from './ports.ts'
import { gatewayCommand, storeCommand } from './programs.ts'
import { TEST_TOKENS } from './test-token.ts'

export interface ClusterOptions {
  readonly broker: BrokerKind
  readonly stores?: number
  readonly shards?: number
  /** Sections of the configuration that differ from the defaults. */
  readonly config?: Readonly<Record<string, unknown>>
  /** Sections of one store, which replace those of `config`. */
  readonly configOf?: (store: string) => Readonly<Record<string, unknown>>
  /** Log lines of level error that this test provokes. */
  readonly expectedErrors?: readonly RegExp[]
  /** Where a store keeps its data; a folder of the cluster's own by default. */
  readonly directoryOf?: (store: string) => string | undefined
  /** Overrides the command that runs a store, for example with another release. Called at each start. */
  readonly commandOf?: (store: string, configFile: string) => string[] | undefined
  /** Overrides a store's broker URL, for example with a proxy. */
  readonly brokerUrlOf?: (store: string) => string
  /** The store's network namespace, if any. */
  readonly networkOf?: (store: string) => NetworkNamespace | undefined
}

/** A gateway without a store. */
export interface GatewayProcess {
  readonly address: string
  readonly process: ManagedProcess
  readonly file: string
}

/** The fields of `/admin/shards` that tests use. */
export interface ShardView {
  readonly id: number
  readonly kind: 'placement' | 'data'
  readonly start?: string
  readonly end?: string | null
  readonly leader: string | null
  readonly term: number
  readonly commitIndex: number
  readonly bytes?: number | null
  readonly replicas: readonly { readonly store: string; readonly matchIndex: number | null }[]
}

const READY_MS = 60_000
const STOP_MS = 30_000

export class ProcessCluster {
  readonly ids: readonly string[]
  readonly broker: BrokerProcess
  readonly #options: ClusterOptions
  readonly #root: string
  readonly #launcher: ClusterLauncher<ManagedProcess>
  /** Kept for their output and for cleanup. */
  readonly #past: ManagedProcess[] = []

  /** `root` is an empty folder of its own, removed by `cleanUp`. See `ProcessCluster.create`. */
  constructor(options: ClusterOptions, broker: BrokerProcess, root: string) {
    this.#options = options
    this.broker = broker
    this.#root = root
    this.#launcher = new ClusterLauncher({
      clusterId: path.basename(root),
      root,
      stores: options.stores ?? 3,
      shards: options.shards ?? 4,
      directoryOf: options.directoryOf,
      brokerUrlOf: (id) => options.brokerUrlOf?.(id) ?? broker.url,
      sectionsOf: (id) => this.#sections(id),
      spawn: (id, file) => this.#spawn(id, this.#command(id, file), STORE_ENVIRONMENT),
    })
    this.ids = this.#launcher.ids
  }

  /** Starts the broker and chooses the addresses; starts no store. */
  static async create<Cluster extends ProcessCluster>(
    this: new (
      options: ClusterOptions,
      broker: BrokerProcess,
      root: string,
    ) => Cluster,
    options: ClusterOptions,
  ): Promise<Cluster> {
    const broker = await startBrokerProcess(options.broker)
    const cluster = new this(options, broker, mkdtempSync(path.join(tmpdir(), 'flotilla-cluster-')))
    for (const id of cluster.ids) await cluster.#launcher.reserve(id, options.networkOf?.(id)?.storeHost)
    return cluster
  }

  // Store lifecycle

  /** Starts the stores that are not running, and waits until they are ready. */
  async startAll(): Promise<void> {
    const stopped = this.ids.filter((id) => !this.#launcher.isRunning(id))
    for (const id of stopped) this.start(id)
    await Promise.all(stopped.map((id) => this.waitReady(id)))
  }

  /** Starts a store and does not wait for it. */
  start(id: string): ManagedProcess {
    return this.#launcher.start(id)
  }

  /** Starts a duplicate of a store. `settings` are `FLOTILLA_*` overrides. */
  startTwin(id: string, settings: Readonly<Record<string, string>> = {}): ManagedProcess {
    const command = this.#command(id, this.#launcher.writeConfig(id))
    return this.#spawn(`a second ${id}`, command, { ...STORE_ENVIRONMENT, ...settings })
  }

  /**
   * Starts a standalone gateway with the first store's configuration, overridden by `sections`. It stops with the
   * cluster. With TLS, the caller waits until it serves.
   */
  async startGateway(name: string, sections: Readonly<Record<string, unknown>> = {}): Promise<GatewayProcess> {
    const { tls, listen = `127.0.0.1:${await freePort()}` } = (sections.gateway ?? {}) as {
      readonly tls?: object
      readonly listen?: string
    }
    const { cluster, transport, observability } = this.#launcher.sections(this.ids[0] ?? '')
    const file = this.#launcher.writeConfig(name, {
      cluster,
      transport,
      observability,
      gateway: { listen },
      ...sections,
    })
    const child = this.#spawn(name, gatewayCommand(file))
    if (tls === undefined) await waitUntilServing([child], [listen], READY_MS)
    return { address: listen, process: child, file }
  }

  async restart(id: string): Promise<void> {
    this.start(id)
    await this.waitReady(id)
  }

  async waitReady(id: string, deadlineMs = READY_MS): Promise<void> {
    await this.#launcher.waitReady([id], deadlineMs)
  }

  async kill9(...ids: readonly string[]): Promise<void> {
    for (const id of ids) void this.process(id).kill()
    await Promise.all(ids.map((id) => this.process(id).exited))
  }

  /** Sends SIGTERM and resolves with the exit status and the shutdown time. */
  async stop(id: string): Promise<Exit & { readonly tookMs: number }> {
    const startedMs = performance.now()
    this.process(id).signal('SIGTERM')
    const exit = await this.process(id).ended(STOP_MS + 5_000)
    return { ...exit, tookMs: performance.now() - startedMs }
  }

  pause(id: string): void {
    this.process(id).signal('SIGSTOP')
  }

  continue(id: string): void {
    this.process(id).signal('SIGCONT')
  }

  /** Empties the data directory of a store that does not run. */
  wipe(id: string): void {
    assert(!this.process(id).isRunning, `${id} runs`)
    rmSync(this.directory(id), { recursive: true, force: true })
  }

  directory(id: string): string {
    return this.#launcher.directory(id)
  }

  process(id: string): ManagedProcess {
    return this.#launcher.process(id)
  }

  /** All processes ever started, including running ones. */
  get past(): readonly ManagedProcess[] {
    return [...this.#past]
  }

  get running(): readonly string[] {
    return this.ids.filter((id) => this.#launcher.isRunning(id))
  }

  // Queries

  address(id: string): string {
    return this.#launcher.address(id)
  }

  http(id: string, request: HttpRequest): Promise<RawResponse> {
    return http(this.address(id), request)
  }

  async json(id: string, path: string): Promise<unknown> {
    const response = await this.http(id, { method: 'GET', path })
    assert.equal(response.status, 200, `GET ${path} at ${id}: ${response.body.toString('utf8').slice(0, 300)}`)
    return json(response)
  }

  async shards(via = this.#anyRunning()): Promise<readonly ShardView[]> {
    const { shards } = (await this.json(via, '/admin/shards')) as { shards: ShardView[] }
    return shards
  }

  /** The codes of the health findings, as one store sees them. */
  async findings(via = this.#anyRunning()): Promise<readonly string[]> {
    const { findings = [] } = (await this.json(via, '/admin/status')) as StatusDocument
    return findings.map(({ code }) => code)
  }

  async dataShards(via?: string): Promise<readonly ShardView[]> {
    return (await this.shards(via)).filter((shard) => shard.kind === 'data')
  }

  /** Waits until every group has a leader, and counts the leaders per store, including the placement group's. */
  async leaders(via?: string): Promise<ReadonlyMap<string, number>> {
    return await poll('every shard has a leader', READY_MS, async () => {
      const counts = new Map<string, number>(this.running.map((id) => [id, 0]))
      for (const { id, leader } of await this.shards(via)) {
        if (leader === null) throw new Error(`shard ${id} has none`)
        counts.set(leader, (counts.get(leader) ?? 0) + 1)
      }
      return counts
    })
  }

  async busiestLeader(): Promise<string> {
    const [first] = [...(await this.leaders())].sort((left, right) => right[1] - left[1])
    assert(first !== undefined, 'no store leads anything')
    return first[0]
  }

  /** Reads a metric of one store. `name` includes any labels. */
  async metric(id: string, name: string): Promise<number> {
    const response = await this.http(id, { method: 'GET', path: '/metrics' })
    const line = response.body
      .toString('utf8')
      .split('\n')
      .find((candidate) => candidate.startsWith(`${name} `))
    assert(line !== undefined, `${id} has no metric ${name}`)
    return Number(line.slice(name.length + 1))
  }

  /** The local Raft state of a store's replica. */
  async replica(id: string, shard: number): Promise<Record<string, unknown>> {
    const { replica } = (await this.json(id, `/debug/raft/${shard}`)) as { replica: Record<string, unknown> }
    return replica
  }

  /** `count` keys in every data shard, percent-encoded for a path. Workloads on one cluster need distinct suffixes. */
  async keysPerShard(count: number, suffix = ''): Promise<string[]> {
    const shards = await this.dataShards()
    return shards.flatMap(({ start = '' }) =>
      Array.from({ length: count }, (_, number) => `${start}!${number}${suffix}`),
    )
  }

  /** The gateway addresses of the running stores. */
  get addresses(): readonly string[] {
    return this.running.map((id) => this.address(id))
  }

  // Logs.

  /** Log lines of a store's present process that contain `text`. */
  logged(id: string, text: string): readonly string[] {
    return this.process(id).lines.filter((line) => line.includes(text))
  }

  /** Error log lines, prefixed with their process, that match none of `expected`. */
  complaints(expected: readonly RegExp[] = this.#options.expectedErrors ?? []): readonly string[] {
    return this.past.flatMap((child) =>
      child.lines
        .filter((line) => isErrorLine(line) && !expected.some((pattern) => pattern.test(line)))
        .map((line) => `${child.name}: ${line}`),
    )
  }

  assertQuiet(): void {
    const complaints = this.complaints()
    assert.equal(complaints.length, 0, `unexpected errors in the store logs:\n${complaints.slice(0, 10).join('\n')}`)
  }

  logs(): string {
    return this.past.map((child) => child.output()).join('\n')
  }

  async cleanUp(): Promise<void> {
    await Promise.all(this.past.map((child) => child.kill()))
    await this.broker.stop()
    rmSync(this.#root, { recursive: true, force: true })
  }

  #anyRunning(): string {
    const [first] = this.running
    assert(first !== undefined, 'no store runs')
    return first
  }

  #spawn(name: string, command: readonly string[], environment?: NodeJS.ProcessEnv): ManagedProcess {
    const child = new ManagedProcess(name, command, environment)
    this.#past.push(child)
    return child
  }

  #command(id: string, file: string): readonly string[] {
    const command = this.#options.commandOf?.(id, file) ?? storeCommand(file)
    return this.#options.networkOf?.(id)?.inside(command) ?? command
  }

  #sections(id: string): Sections {
    const isRemote = this.#options.networkOf?.(id) !== undefined
    return {
      ...(isRemote && { gateway: { listen: this.address(id), tokens: TEST_TOKENS } }),
      observability: { log: { level: 'info', format: 'json' } },
      ...this.#options.config,
      ...this.#options.configOf?.(id),
    }
  }
}

/** Level 50 is `error`. A line that is not JSON is a Node warning or a crash. */
function isErrorLine(line: string): boolean {
  // A CLI hint follows an error line, which is checked separately.
  if (line.trim() === '' || line.startsWith('  try: ')) return false
  try {
    const { level } = JSON.parse(line) as { level?: unknown }
    return typeof level !== 'number' || level >= 50
  } catch {
    // Not JSON.
    return true
  }
}
