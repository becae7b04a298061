/**
 * An in-process cluster of real stores on in-memory disks that survive crashes. It runs in virtual time by default (see
 * `virtual-time.ts`). Tests can send requests directly to stores and inspect their state.
 */

import assert from 'node:assert/strict'
import { type Epoch, PLACEMENT_SHARD, planPlacementShard, type Shard, type ShardId } from '../../../shard-map/index.ts'
import { MemoryBudget, SeededRandom, silentEvents, silentLogger } from '../../../src/base/index.ts'
import { RouterClient } from '../../../src/client/router-client.ts'
import { Executor, toMachineTable } from '../../../src/executor/index.ts'
import {
  addFeatures,
  featureAdmin,
  featureTasks,
  type RouterWithFeatures,
  type StoreFeatures,
} from '../../../src/features/index.ts'
import { createMachine } from '../../../src/node/machines.ts'
import { type PlacementOptions, PlacementService } from '../../../src/placement/index.ts'
import type { MembershipStep, Reply, Request } from '../../../src/protocol/index.ts'
import { createRouter, type StoreRouter } from '../../../src/router/index.ts'
import {
  DISK_LIMITS_DEFAULT,
  MemoryDisk,
  MemoryFiles,
  MemoryFormatMark,
  openDataStore,
  openSegmentLog,
  type SmallRecord,
} from '../../../src/storage/index.ts'
import { RAFT_SETTINGS_DEFAULT, type RaftSettings, type Replica, RouterPort, Store } from '../../../src/store/index.ts'
import { newClientWorld, systemClock } from '../../../src/system/adapters.ts'
import { createMemoryHub, type MemoryHub, openMemoryTransport } from '../../../src/transport/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { ClientTarget } from '../client-target.ts'
import { CrashableClock } from '../clocks/crashable-clock.ts'
import { withVirtualTime } from '../clocks/virtual-time.ts'
import { memoryRecord } from '../memory-record.ts'
import { TEST_SEED } from '../seed.ts'
import { Workload } from '../workload.ts'
import { dumpCluster } from './cluster-dump.ts'
import type { TestClusterOptions } from './cluster-options.ts'
import { checkNoOverlap } from './overlap.ts'

export const WAIT_MS = 20_000
const ASK_TIMEOUT_MS = 5_000
const WHOLE_RANGE = { reverse: false, itemsMax: 100_000, bytesMax: 1 << 30, keysOnly: false }

interface Machine {
  readonly id: string
  readonly files: MemoryFiles
  readonly disk: MemoryDisk
  readonly formatMark: MemoryFormatMark
  readonly revocationFile: SmallRecord
  running:
    | {
        readonly store: Store
        readonly features: StoreFeatures
        readonly router: RouterWithFeatures
        readonly clock: CrashableClock
        readonly close: () => Promise<void>
      }
    | undefined
}

export class TestCluster {
  readonly hub: MemoryHub
  readonly random = new SeededRandom(7)
  readonly failures: string[] = []
  readonly files = new Map<string, MemoryFiles>()
  readonly #loads: Workload[] = []
  readonly client: RouterClient
  readonly router: StoreRouter & RouterWithFeatures
  readonly #machines = new Map<string, Machine>()
  readonly #founders: readonly string[]
  readonly #shards: number
  readonly #raft: RaftSettings
  readonly #options: TestClusterOptions
  readonly #placement: Pick<PlacementOptions, 'schedulers' | 'defaults'>
  readonly #routers: TestCluster['router'][] = []

  private constructor(options: TestClusterOptions) {
    const { stores = 3, founders = Math.min(3, stores), shards = 1 } = options
    this.hub = createMemoryHub({ clock: systemClock, random: this.random })
    this.#shards = shards
    this.#options = options
    this.#raft = { ...RAFT_SETTINGS_DEFAULT, ...options.raft }
    this.#placement = options.placement ?? { schedulers: options.realTime === true ? [] : ['balance-leaders'] }
    const ids = Array.from({ length: stores }, (_, position) => `s${position + 1}`)
    this.#founders = ids.slice(0, founders)
    for (const id of ids) {
      this.files.set(id, new MemoryFiles({ random: this.random, clock: systemClock }))
      this.#machines.set(id, {
        id,
        files: this.files.get(id) as MemoryFiles,
        disk: new MemoryDisk(options.disk?.(id)),
        formatMark: new MemoryFormatMark(),
        revocationFile: memoryRecord(),
        running: undefined,
      })
    }
    this.router = this.addRouter()
    const world = { ...newClientWorld(), random: new SeededRandom(TEST_SEED) }
    this.client = new RouterClient(this.router, () => this.router.close(), undefined, world)
  }

  /** Connects the router of a further native client, which is closed with the cluster. */
  addRouter(): StoreRouter & RouterWithFeatures {
    const { random } = this
    const address = `client${this.#routers.length || ''}`
    const transport = openMemoryTransport(this.hub, {
      clusterId: 'test',
      address,
      incarnation: '',
      clock: systemClock,
      random,
    })
    const ids = [...this.#machines.keys()]
    let next = 0
    const anyStore = (): string => ids[next++ % ids.length] ?? 's1'
    const router = createRouter({
      addAdmin: featureAdmin,
      clock: systemClock,
      random,
      transport,
      anyStore,
      close: () => transport.close(),
    })
    this.#routers.push(router)
    return router
  }

  /** Starts a cluster, waits until every shard has a leader, runs `test`, and shuts the cluster down. */
  static async with(options: TestClusterOptions, test: (cluster: TestCluster) => Promise<void>): Promise<void> {
    if (options.realTime !== true) return await withVirtualTime(TEST_SEED, () => TestCluster.#run(options, test))
    // The stores' timers do not keep the process alive.
    const keepAlive = setInterval(() => {}, 2 ** 30)
    await TestCluster.#run(options, test).finally(() => clearInterval(keepAlive))
  }

  static async #run(options: TestClusterOptions, test: (cluster: TestCluster) => Promise<void>): Promise<void> {
    const cluster = new TestCluster(options)
    try {
      const first = [...cluster.#machines.keys()].filter((id) => options.late?.includes(id) !== true)
      await Promise.all(first.map((id) => cluster.start(id)))
      await poll('a map with every store', WAIT_MS, () => {
        const maps = cluster.runningStores().map((store) => store.map.map)
        const complete = (map: (typeof maps)[number]): boolean =>
          map.shards.length > 0 && map.stores.filter((store) => store.incarnation !== '').length === maps.length
        return maps.every(complete)
      })
      for (const shard of cluster.store(cluster.#founders[0] as string).map.map.shards) await cluster.leader(shard.id)
      await test(cluster)
      assert.deepEqual(cluster.failures, [])
    } catch (error) {
      console.log(dumpCluster(cluster.failures, cluster.runningStores()))
      console.log(`replay with TEST_SEED=${TEST_SEED}`)
      throw error
    } finally {
      await cluster.#close()
    }
  }

  async #close(): Promise<void> {
    for (const load of this.#loads) load.cancel()
    await this.client.close()
    for (const router of this.#routers.slice(1)) await router.close()
    for (const id of this.#machines.keys()) await this.stop(id)
  }

  runningStores(): Store[] {
    return [...this.#machines.values()].flatMap((machine) =>
      machine.running === undefined ? [] : [machine.running.store],
    )
  }

  store(id: string): Store {
    const running = this.#machines.get(id)?.running
    assert(running !== undefined, `store ${id} is not running`)
    return running.store
  }

  features(id: string): StoreFeatures {
    return this.#machines.get(id)?.running?.features ?? assert.fail(`store ${id} is not running`)
  }

  /** The router in the store's process, which sends local calls. */
  routerOf(id: string): RouterWithFeatures {
    return this.#machines.get(id)?.running?.router ?? assert.fail(`store ${id} is not running`)
  }

  isRunning(id: string): boolean {
    return this.#machines.get(id)?.running !== undefined
  }

  /** Returns the store's data disk. */
  disk(id: string): MemoryDisk {
    return this.#machines.get(id)?.disk ?? assert.fail(`there is no store ${id}`)
  }

  /** The format that the store's directory is marked with. */
  markOf(id: string): number {
    return this.#machines.get(id)?.formatMark.format ?? assert.fail(`there is no store ${id}`)
  }

  replica(id: string, shard: ShardId): Replica | undefined {
    return this.store(id).replicas.get(shard)
  }

  async start(id: string): Promise<void> {
    const machine = this.#machines.get(id)
    assert(machine !== undefined && machine.running === undefined, `store ${id} is unknown or already running`)
    const clock = new CrashableClock()
    const random = new SeededRandom(this.random.below(1 << 30))
    const onFatal = (error: Error): void => {
      if (!clock.isDead) this.failures.push(`${id}: ${error.message}`)
    }
    const { logBytes = 1 << 30 } = this.#options
    const segmentBytes = Math.min(1 << 20, logBytes / 16)
    const log = openSegmentLog({ files: machine.files, segmentBytes, random, logger: silentLogger })
    const data = await openDataStore({
      engine: { kind: 'memory', disk: machine.disk },
      overlayBytes: 8 << 20,
      clock,
      hasLog: log.groups().size > 0,
      onFatal,
    })
    const incarnation = `disk-${id}`
    const { diskSpace, events = silentEvents, formatRead } = this.#options
    const transport = openMemoryTransport(this.hub, { clusterId: 'test', address: id, incarnation, clock, random })
    const bootstrap = { stores: this.#founders, replicas: this.#founders.length, shards: this.#shards }
    const store = new Store({
      info: { id, address: '', labels: { ...this.#options.labels }, incarnation, version: '0', state: 'up' },
      placementShard: planPlacementShard(this.#founders, this.#founders.length),
      clock,
      random,
      log,
      data,
      transport,
      memory: new MemoryBudget(clock, this.#options.memoryBytes),
      formatMark: machine.formatMark,
      revocationFile: machine.revocationFile,
      ...(formatRead === undefined ? {} : { formatRead: formatRead(id) }),
      events,
      logger: silentLogger,
      raft: this.#raft,
      createMachine,
      diskSpace: diskSpace === undefined ? undefined : async () => diskSpace(id),
      logLimits: { bytes: logBytes, idleMs: this.#options.logIdleMs ?? 60_000 },
      diskLimits: DISK_LIMITS_DEFAULT,
      watchHistoryBytes: this.#options.watchHistoryBytes,
      onFatal,
    })
    const features = addFeatures(store)
    transport.start({
      onItems: (from, lane, items, theirs) => store.onItems(from, lane, items, theirs),
      onRequest: (request) => store.onRequest(request),
      onWatermark: store.revocations.hear,
      onState: () => {},
    })
    const isNew = [...data.groups()].length === 0 && log.groups().size === 0
    const placement = new PlacementService({
      tasks: featureTasks,
      bootstrap,
      clock,
      logger: silentLogger,
      events,
      transport,
      ...this.#placement,
      ...(this.#options.placementOf && { defaults: this.#options.placementOf(id) }),
    })
    const router = createRouter({
      addAdmin: featureAdmin,
      clock,
      random,
      transport,
      local: new RouterPort(store),
      memory: store.options.memory,
      anyStore: () => id,
      close: async () => {},
    })
    const executor = new Executor({
      router,
      clock,
      random,
      onFatal,
      logger: silentLogger,
      memoryBytes: store.options.memory.limitBytes,
      leads: ({ shard }) => store.replicas.get(shard)?.isLeader === true,
      machines: toMachineTable(this.#options.machines?.(id)),
    })
    store.executor = executor
    store.addService(() => ({
      sweep(nowMs) {
        if (store.replicas.get(PLACEMENT_SHARD)?.isLeader === true) executor.tidy(nowMs)
      },
    }))
    store.unfinished.lockResolver = this.router.locks
    const isFounding = isNew && this.#founders.includes(id)
    await store.start(placement, isFounding)
    machine.running = {
      store,
      features,
      router,
      clock,
      close: async () => {
        await store.stop()
        await transport.close()
        await data.close()
        await log.close()
      },
    }
  }

  /** Stops the store cleanly, flushing all data. */
  async stop(id: string): Promise<void> {
    const machine = this.#machines.get(id)
    const running = machine?.running
    if (machine === undefined || running === undefined) return
    await running.close()
    machine.running = undefined
  }

  /** Simulates a power failure: unsynced data is lost. */
  crash(id: string): void {
    const machine = this.#machines.get(id)
    assert(machine?.running !== undefined, `store ${id} is not running`)
    const { clock, store } = machine.running
    clock.isDead = true
    store.loop.stop()
    machine.files.crash()
    machine.disk.crash()
    machine.running = undefined
    const { transport } = store.options
    transport.close().catch(() => {
      // Errors of a crashed store are irrelevant.
    })
  }

  /** Makes a store's clock jump, as if its process had just been paused. The other clocks are unaffected. */
  skipTime(id: string, durationMs: number): void {
    const { clock } = this.#machines.get(id)?.running ?? assert.fail(`${id} is not running`)
    clock.skippedMs += durationMs
  }

  async restart(id: string): Promise<void> {
    this.crash(id)
    await this.start(id)
  }

  /** Waits until the leader with the highest term has applied its commit index. */
  leader(shard: ShardId): Promise<Replica> {
    return poll(`a leader of shard ${shard}`, WAIT_MS, () => {
      const leading = this.runningStores().flatMap((store) => {
        const replica = store.replicas.get(shard)
        return replica?.isLeader === true ? [replica] : []
      })
      const [newest] = leading.sort((a, b) => b.raft.term - a.raft.term)
      return newest !== undefined && newest.appliedIndex >= newest.raft.commitIndex ? newest : undefined
    })
  }

  async leaderStore(shard: ShardId): Promise<string> {
    const { leaderStore } = await this.leader(shard)
    return leaderStore ?? assert.fail('a leader without a store')
  }

  ask(id: string, request: Request, timeoutMs: number = ASK_TIMEOUT_MS): Promise<Reply> {
    return new Promise((resolve) => this.store(id).request(request, timeoutMs, resolve))
  }

  /** Retries a shard change at the leader until it succeeds. `isDone` detects success after a lost response. */
  async change(
    request: Extract<Request, { epoch: Epoch }>,
    isDone?: (now: Replica) => boolean,
  ): Promise<readonly Shard[]> {
    let last = ''
    return await poll(`${request.kind} of shard ${request.shard}`, WAIT_MS, async () => {
      const reply = await this.ask(await this.leaderStore(request.shard), request)
      if (reply.kind === 'shards') return reply.shards
      assert(reply.kind === 'error', `${request.kind} was answered with ${reply.kind}`)
      last = `${reply.error.code} ${reply.error.message}`
      const leader = await this.leader(request.shard)
      if (reply.error.code === 'STALE_EPOCH' && isDone?.(leader)) return [leader.shard]
      if (!reply.error.retryable && reply.error.outcome === 'none') assert.fail(last)
      throw new Error(last)
    })
  }

  async member(shard: ShardId, step: MembershipStep): Promise<Shard> {
    const { epoch } = (await this.leader(shard)).shard
    const [changed] = await this.change({ kind: 'change-membership', shard, epoch, step })
    return changed ?? assert.fail('no shard came back')
  }

  nextId(count = 1): Promise<number> {
    return poll('fresh ids', WAIT_MS, async () => {
      const reply = await this.ask(await this.leaderStore(1), { kind: 'allocate-ids', count })
      return reply.kind === 'allocate-ids' ? reply.first : undefined
    })
  }

  /** Moves a replica between stores through joint consensus. */
  async move(shard: ShardId, from: string, to: string): Promise<Shard> {
    await this.member(shard, { kind: 'add-learner', store: to, replica: await this.nextId() })
    await this.member(shard, { kind: 'enter-joint', promote: [to], demote: [from], lagEntriesMax: 100, votersMin: 3 })
    await this.member(shard, { kind: 'leave-joint' })
    return await this.member(shard, { kind: 'remove-learner', store: from })
  }

  /** Splits at the keys with fresh ids. */
  async split(shard: ShardId, ...keys: readonly string[]): Promise<readonly Shard[]> {
    const { shard: now } = await this.leader(shard)
    const cuts = []
    for (const key of keys) {
      const first = await this.nextId(1 + now.replicas.length)
      cuts.push({ key, shard: first, replicas: now.replicas.map((_, i) => first + 1 + i) })
    }
    return await this.change({ kind: 'split', shard, epoch: now.epoch, cuts })
  }

  /** Waits until the leader has applied an entry of its own term. Before that, its descriptor may be stale. */
  async #current(shard: ShardId): Promise<Replica> {
    return await poll(`the leader of shard ${shard} is up to date`, WAIT_MS, async () => {
      const leader = await this.leader(shard)
      const { raft, appliedIndex } = leader
      return raft.termOf(raft.commitIndex) === raft.term && appliedIndex >= raft.commitIndex ? leader : undefined
    })
  }

  /** Freezes the right shard for a merge into the left one, and returns both descriptors. */
  async prepareMerge(left: ShardId, right: ShardId): Promise<{ readonly target: Shard; readonly source: Shard }> {
    const { shard: target } = await this.#current(left)
    const { shard } = await this.#current(right)
    const [source] = await this.change({ kind: 'prepare-merge', shard: right, epoch: shard.epoch, target })
    return { target, source: source ?? assert.fail('no shard came back') }
  }

  async commitMerge({ target, source }: { readonly target: Shard; readonly source: Shard }): Promise<Shard> {
    const request = { kind: 'commit-merge', shard: target.id, epoch: target.epoch, source } as const
    const [merged] = await this.change(request, ({ absorbed }) => absorbed.some(({ shard }) => shard === source.id))
    return merged ?? assert.fail('no shard came back')
  }

  /** Fences the target and resumes the source. */
  async rollBackMerge({ target, source }: { readonly target: Shard; readonly source: Shard }): Promise<Shard> {
    const [fenced] = await this.change({
      kind: 'fence-merge',
      shard: target.id,
      epoch: target.epoch,
      source: source.id,
    })
    assert(fenced !== undefined)
    const [back] = await this.change({ kind: 'rollback-merge', shard: source.id, epoch: source.epoch, target: fenced })
    return back ?? assert.fail('no shard came back')
  }

  load(name: string, keys: readonly string[], clients = 8, thinkMsMax = 4): Workload {
    const load = new Workload(name, new ClientTarget(this.client, 3_000), { keys, clients, thinkMsMax }).start()
    this.#loads.push(load)
    return load
  }

  /** Waits until all running members have the same applied index and byte-identical state and data. */
  async agree(shard: ShardId): Promise<void> {
    await poll(`the replicas of shard ${shard} agree`, WAIT_MS, async () => {
      const leader = await this.leader(shard)
      const views = await Promise.all(
        leader.shard.replicas
          .filter((member) => this.isRunning(member.store))
          .map((member) => this.#view(member.store, shard)),
      )
      const [first] = views
      for (const view of views) assert.deepEqual(view, first)
      return true
    })
  }

  async #view(id: string, shard: ShardId): Promise<unknown> {
    const replica = this.replica(id, shard)
    assert(replica?.isInitialised === true && !replica.installing, `store ${id} has no shard ${shard}`)
    const { start, end } = replica.shard
    const { appliedIndex } = replica
    const state = Buffer.from(replica.machine.save()).toString('hex')
    const page = await this.store(id).options.data.scan({ start, end, ...WHOLE_RANGE })
    const items = page.items.map(({ key, value }) => `${key}=${Buffer.from(value).toString('hex')}`)
    return { appliedIndex, shard: replica.shard, state, items }
  }

  checkNoOverlap(): void {
    for (const store of this.runningStores()) checkNoOverlap(store)
  }

  #isLed(shard: ShardId): boolean {
    return this.runningStores().some((store) => store.replicas.get(shard)?.isLeader === true)
  }

  /** Waits until every map has `count` shards, each with a leader, a current descriptor and identical replicas. */
  async settle(count: number): Promise<void> {
    await poll(`maps of ${count} shards that are led`, WAIT_MS, () =>
      this.runningStores().every(({ map }) => {
        const { shards } = map.map
        return shards.length === count && shards.every(({ id }) => this.#isLed(id))
      }),
    )
    for (const { id } of this.store(this.#founders[0] as string).map.map.shards) {
      await this.agree(id)
      await this.mapped(id)
    }
    this.checkNoOverlap()
  }

  /** Waits until every store's map matches the descriptor that the shard's leader has applied. */
  async mapped(shard: ShardId): Promise<void> {
    await poll(`the map knows shard ${shard}`, WAIT_MS, async () => {
      const { shard: truth } = await this.leader(shard)
      for (const store of this.runningStores()) {
        const known = shard === 1 ? store.map.map.placement : store.map.map.shards.find(({ id }) => id === shard)
        assert.deepEqual(known, truth)
      }
      return true
    })
  }
}
