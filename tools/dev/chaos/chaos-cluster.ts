/**
 * The cluster under test, with a proxy per store and the state of injected faults. It keeps faults within the failure
 * model: one fault per store at a time, and at most one corrupt disk.
 */
import assert from 'node:assert/strict'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { SeededRandom } from '../../../src/base/index.ts'
import type { ENGINE_DIRECTORIES } from '../../../src/storage/index.ts'
import type { BrokerProcess } from '../cluster/broker-process.ts'
import { json, problem, type ReadinessCause } from '../cluster/http.ts'
import { NetworkNamespace } from '../cluster/network-namespace.ts'
import { FatalPollError, poll } from '../cluster/poll.ts'
import { type ClusterOptions, ProcessCluster } from '../cluster/process-cluster.ts'
import { TOKEN } from '../cluster/test-token.ts'
import type { Recorder } from './recorder.ts'
import { DISK_MIB, SmallDisk } from './small-disk.ts'
import { NO_FAULTS, TcpProxy } from './tcp-proxy.ts'
import { Timeline } from './timeline.ts'

const READY_MS_MAX = 60_000
const BULK_ROUNDS = 10
const BULK_KEYS = 5
const BULK_VALUE_BYTES = 20_000
/** Room for the garbage that compactions and open views retain, per megabyte of the data set. */
const SMALL_DISK_MIB_PER_MEGABYTE = 10

export type Engine = keyof typeof ENGINE_DIRECTORIES

export interface ChaosClusterOptions {
  readonly broker: 'nats-server' | 'embedded'
  readonly stores: number
  readonly shards: number
  /** Assigned to the stores in rotation. Defaults to LevelDB. */
  readonly engines?: readonly Engine[]
  readonly dataMegabytes?: number
  /** Replaces the default configuration. The cluster then has no small disk and no network namespaces. */
  readonly config?: ClusterOptions['config']
  readonly recorder: Recorder
  readonly print: (line: string) => void
}

export class ChaosCluster {
  readonly cluster: ProcessCluster
  readonly recorder: Recorder
  readonly timeline: Timeline
  /** A small tmpfs for the last store, if mounting is permitted. */
  readonly smallDisk: SmallDisk | undefined
  /** Stores reserved by a fault. */
  readonly #faulted = new Set<string>()
  readonly #proxies: ReadonlyMap<string, TcpProxy>
  readonly #networks: ReadonlyMap<string, NetworkNamespace>
  /** Percent-encoded shard start keys, set after start-up. */
  starts: readonly string[] = []
  /** The replicas reported as corrupt; undefined before corruption is injected. */
  damaged: { readonly store: string; readonly shards: readonly number[] } | undefined
  /** Set once corruption is injected, even if it affected no live data. */
  isDamageDone = false
  /** During a move, a shard may have only two replicas, and could not recover from the corruption of one. */
  isMoving = false
  readonly engineOf: (id: string) => Engine
  readonly failures: string[] = []

  private constructor(
    cluster: ProcessCluster,
    options: ChaosClusterOptions,
    proxies: ReadonlyMap<string, TcpProxy>,
    networks: ReadonlyMap<string, NetworkNamespace>,
    smallDisk: SmallDisk | undefined,
  ) {
    this.cluster = cluster
    this.recorder = options.recorder
    this.timeline = new Timeline(() => options.recorder.nowMs(), options.print)
    this.#proxies = proxies
    this.#networks = networks
    this.smallDisk = smallDisk
    this.engineOf = (id) => engineAt(options, cluster.ids.indexOf(id))
  }

  static async open(options: ChaosClusterOptions): Promise<ChaosCluster> {
    const proxies = new Map<string, TcpProxy>()
    const smallDiskMib = DISK_MIB + SMALL_DISK_MIB_PER_MEGABYTE * (options.dataMegabytes ?? 0)
    const smallDisk = options.config
      ? undefined
      : SmallDisk.mount(mkdtempSync(path.join(tmpdir(), 'flotilla-chaos-disk-')), smallDiskMib)
    const last = `s${options.stores}`
    const made = options.config ? [] : NetworkNamespace.make(options.stores)
    const networks = new Map(made.map((network, position) => [`s${position + 1}`, network]))
    const clusterOptions: ClusterOptions = {
      broker: options.broker,
      stores: options.stores,
      shards: options.shards,
      // Small limits make log compaction, snapshots and new segments happen all the time.
      config: options.config ?? { raft: { compactEntries: 100 } },
      configOf: (id) => ({
        storage: {
          engine: engineAt(options, cluster.ids.indexOf(id)),
          // The record cache must evict, and must not grow past the monitor's limit on memory.
          cacheBytes: options.config === undefined ? '1MiB' : '16MiB',
          ...(options.config === undefined && { segmentBytes: '256KiB', overlayBytes: '1MiB' }),
        },
      }),
      brokerUrlOf: (id) => proxies.get(id)?.url ?? cluster.broker.url,
      networkOf: (id) => networks.get(id),
      directoryOf: (id) => (id === last ? smallDisk?.folder(id) : undefined),
    }
    const cluster: ProcessCluster = await ProcessCluster.create(clusterOptions)
    for (const id of cluster.ids) proxies.set(id, await TcpProxy.open(cluster.broker.url, networks.get(id)?.brokerHost))
    return new ChaosCluster(cluster, options, proxies, networks, smallDisk)
  }

  get broker(): BrokerProcess {
    return this.cluster.broker
  }

  /** The admin token, if the gateways require one. */
  get token(): string | undefined {
    return this.#networks.size > 0 ? TOKEN : undefined
  }

  get storeOnSmallDisk(): string | undefined {
    return this.smallDisk === undefined ? undefined : this.cluster.ids.at(-1)
  }

  proxy(id: string): TcpProxy {
    const proxy = this.#proxies.get(id)
    if (proxy === undefined) throw new Error(`there is no store ${id}`)
    return proxy
  }

  /** The store's network namespace, if any. */
  network(id: string): NetworkNamespace | undefined {
    return this.#networks.get(id)
  }

  get lostMessages(): number {
    return [...this.#proxies.values()].reduce((sum, { lostMessages }) => sum + lostMessages, 0)
  }

  /** Reserves `count` stores until `release`. Returns none if too few are free. */
  reserve(count: number, random: SeededRandom, wanted: (id: string) => boolean = () => true): string[] {
    const free = random.shuffled(this.cluster.ids.filter((id) => !this.#faulted.has(id) && wanted(id)))
    const chosen = free.slice(0, count)
    if (chosen.length < count) return []
    for (const id of chosen) this.#faulted.add(id)
    return chosen
  }

  release(ids: readonly string[]): void {
    for (const id of ids) this.#faulted.delete(id)
  }

  /** Running stores without an active fault. */
  get sound(): readonly string[] {
    return this.cluster.running.filter((id) => !this.#faulted.has(id))
  }

  /** Starts a stopped store and waits until it serves. */
  async start(id: string): Promise<void> {
    this.cluster.start(id)
    await this.waitServing(id)
  }

  /**
   * Waits until a store is ready, apart from known corruption. While other faults are active, waiting for peers also
   * counts as started.
   */
  async waitServing(id: string, deadlineMs = READY_MS_MAX): Promise<void> {
    await poll(`${id} serves again`, deadlineMs, async () => {
      if (!this.cluster.process(id).isRunning) throw new FatalPollError(`${id} ended instead of becoming ready`)
      const reasons = await this.reasonsOf(id)
      const left = reasons.filter((reason) => !this.isKnownDamage(id, reason))
      const isLonely =
        this.#faulted.size > 1 && left.every(({ code }) => ['no-leader', 'no-map', 'isolated'].includes(code))
      if (left.length > 0 && !isLonely) throw new Error(JSON.stringify(left))
      return true
    })
  }

  /** The store's readiness reasons. Throws if it does not respond. */
  async reasonsOf(id: string): Promise<readonly ReadinessCause[]> {
    const response = await this.cluster.http(id, { method: 'GET', path: '/readyz', hangMs: 5_000 })
    if (response.status === 200) return []
    return problem(response)?.causes ?? [{ code: 'unknown', message: `status ${response.status}` }]
  }

  /** Sends an admin request, and throws unless it succeeds. */
  async send(via: string, method: string, route: string, body?: object): Promise<unknown> {
    const response = await this.cluster.http(via, { method, path: route, ...(body && { body: JSON.stringify(body) }) })
    assert(response.status < 300, `${method} ${route}: ${response.body}`)
    return json(response)
  }

  isKnownDamage(id: string, cause: ReadinessCause): boolean {
    if (this.damaged?.store !== id) return false
    return cause.code === 'corrupt' && this.damaged.shards.some((shard) => shard === cause.shard)
  }

  /** Writes a few megabytes of unchecked data to advance the logs. Failures are ignored. */
  async writeBulk(random: SeededRandom): Promise<void> {
    for (let round = 0; round < BULK_ROUNDS; round++) {
      const via = random.pick(this.sound)
      if (via === undefined) return
      await Promise.all(
        this.starts.flatMap((start) =>
          Array.from({ length: BULK_KEYS }, async (_, number) => {
            const path = `/kv/${start}~bulk${number}`
            const body = `${round}.${'x'.repeat(BULK_VALUE_BYTES)}`
            const headers = { 'Flotilla-Timeout-Ms': '2000' }
            await this.cluster.http(via, { method: 'PUT', path, body, headers }).catch(ignoreRefusal)
          }),
        ),
      )
    }
  }

  fail(what: string): void {
    this.failures.push(what)
    this.timeline.note(`FAILED: ${what}`)
  }

  /** Removes all remaining faults. */
  async heal(): Promise<void> {
    for (const id of this.cluster.ids) {
      this.proxy(id).behave(NO_FAULTS)
      this.network(id)?.heal()
      if (this.cluster.running.includes(id)) this.cluster.continue(id)
    }
    this.smallDisk?.free()
    this.#faulted.clear()
    for (const id of this.cluster.ids) if (!this.cluster.running.includes(id)) this.cluster.start(id)
  }

  async close(): Promise<void> {
    for (const proxy of this.#proxies.values()) proxy.close()
    await this.cluster.cleanUp()
    for (const network of this.#networks.values()) network.remove()
    this.smallDisk?.unmount()
  }
}

function engineAt({ engines = [] }: ChaosClusterOptions, position: number): Engine {
  return engines[position % engines.length] ?? 'classic-level'
}

function ignoreRefusal(): undefined {
  return undefined
}
