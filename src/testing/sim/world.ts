/** The composition root of a simulation: time, network, disks, stores and clients. `scenario.ts` defines the phases. */

import { type Key, locate, PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import {
  AssertionFailure,
  type EventRecord,
  errorMessage,
  FORMAT_READ,
  isError,
  type KeyRange,
  SeededRandom,
} from '../../base/index.ts'
import { featureAdmin, type RouterWithFeatures } from '../../features/index.ts'
import { createRouter } from '../../router/index.ts'
import { DataStoreError, LogStoreError } from '../../storage/index.ts'
import { CONNECTIONS, FrameTransport } from '../../transport/index.ts'
import { checkWatch, type HighestUse, type HistoryFocus } from '../check/index.ts'
import type { RunningStore } from '../monitors/lease-monitor.ts'
import { type CommandListener, StoreMonitor } from '../monitors/store-monitor.ts'
import { FaultCounts } from '../nemesis/fault-counts.ts'
import type { FaultPlan } from '../nemesis/fault-plan.ts'
import { ShardChanger } from '../nemesis/shard-changer.ts'
import type { SimulationFailure } from '../simulation.ts'
import { Recorder } from '../workloads/recorder.ts'
import { type Gateway, SimulatedClient } from '../workloads/simulated-client.ts'
import { SimulatedWatcher } from '../workloads/simulated-watcher.ts'
import { type DiskCopy, SimulatedDisk } from './disk.ts'
import { frameLines } from './frame-lines.ts'
import { Freezes } from './freezes.ts'
import { Hosts } from './hosts.ts'
import { Network, type SimulatedWire } from './network.ts'
import { SimulatedProcess } from './simulated-process.ts'
import { CLUSTER_ID, SimulatedStore } from './simulated-store.ts'
import { type EventOwner, Timeline } from './timeline.ts'
import { Trace, type TraceLine } from './trace.ts'
import type { WorldSettings } from './world-settings.ts'

const RESTART_MS_MAX = 3_000
/** The format of a simulated next release. It changes nothing but the number. */
const FORMAT_NEXT = FORMAT_READ + 2

export class World {
  readonly settings: WorldSettings
  readonly plan: FaultPlan
  readonly counts = new FaultCounts()
  readonly timeline: Timeline
  readonly trace: Trace
  /** The nemesis's random stream. Other components have their own. */
  readonly random: SeededRandom
  readonly network: Network
  readonly recorder = new Recorder()
  readonly changer = new ShardChanger(this)
  readonly #stores: SimulatedStore[]
  readonly clients: readonly SimulatedClient[]
  readonly watchers: readonly SimulatedWatcher[]
  /** The number of replicas per group that may be lost permanently. */
  readonly lossesMax: number
  failure: SimulationFailure | undefined
  readonly #watch: StoreMonitor
  readonly #clientProcesses: Gateway[] = []
  readonly #storeOf = new Map<SimulatedProcess, SimulatedStore>()
  /** The reader of the change stream, once the scenario has started it. */
  readonly streams: Pick<SimulatedWatcher, 'records'>[] = []
  readonly freezes: Freezes
  #processes = 0
  #isOver = false
  /** True during the fault phase. */
  hasFaults = false
  readonly #duplicates = new Set<SimulatedStore>()
  #duplicatesStarted = 0
  #isUpgrading = false

  constructor(settings: WorldSettings, plan: FaultPlan, live: ((line: TraceLine) => void) | undefined) {
    this.settings = settings
    this.plan = plan
    this.freezes = new Freezes(plan.driftPerMillionMax)
    const { seed } = settings
    this.random = new SeededRandom(seed, 'nemesis')
    this.trace = new Trace(live)
    this.timeline = new Timeline({
      afterEvent: (owner) => this.#afterEvent(owner),
      onError: (owner, error) => this.onError(owner, error),
    })
    this.#watch = new StoreMonitor(
      settings,
      () => this.nowMs,
      (message, group) => this.fail(message, group),
    )
    this.network = new Network(this.timeline, new SeededRandom(seed, 'network'), this.counts)
    if (settings.brokers > 1) this.network.hosts = new Hosts(settings.brokers, settings.cluster.bootstrap.stores)
    this.network.observe = (outcome, from, to, bytes) => {
      const { nowUs } = this.timeline
      this.trace.add(() => frameLines(nowUs, outcome, from, to, bytes))
    }
    this.lossesMax = Math.floor((settings.cluster.bootstrap.replicas - 1) / 2)
    this.#stores = []
    for (const id of settings.cluster.bootstrap.stores) this.addStore(id)
    this.clients = Array.from({ length: settings.clients }, (_, number) => {
      const name = `c${number + 1}`
      return new SimulatedClient(
        name,
        this.timeline,
        new SeededRandom(seed, `client ${name}`),
        this.recorder,
        settings.load,
        {
          gateways: () => this.gateways(),
          log: (kind, client, keys, text) => this.log(client, `${kind} ${text}`, undefined, keys),
          fail: (message, keys) => this.fail(message, undefined, keys),
        },
      )
    })
    this.watchers = Array.from({ length: settings.watchers }, (_, number) => this.#newWatcher(`w${number + 1}`))
  }

  #newWatcher(name: string): SimulatedWatcher {
    const random = new SeededRandom(this.settings.seed, `watcher ${name}`)
    return new SimulatedWatcher(name, this.timeline, random, this.settings.load.keys, {
      gateways: () => this.gateways(),
      log: (watcher, text) => this.log(watcher, text),
      count: (description) => this.counts.add(description),
      fail: (message) => this.fail(message),
    })
  }

  /** Returns watch violations. `isWhole` means that writes have stopped and watchers have had time to catch up. */
  watchViolations(isWhole: boolean): string[] {
    const { changes, observesAll } = this.#watch
    return [...this.watchers, ...this.streams].flatMap((watcher) =>
      watcher.records(isWhole).flatMap((watch) => checkWatch(watch, changes, observesAll) ?? []),
    )
  }

  /** The initial stores and those that have joined. */
  get stores(): readonly SimulatedStore[] {
    return this.#stores
  }

  /** A store with an empty disk that does not run yet. */
  addStore(id: string): SimulatedStore {
    const { seed, cluster } = this.settings
    const disk = new SimulatedDisk(new SeededRandom(seed, `disk ${id}`), this.counts, cluster.capacityBytes)
    const store = new SimulatedStore(id, disk, this.network, cluster, {
      newProcess: (name) => this.#newProcess(name),
      onEvent: (from, event) => this.#onStoreEvent(from, event),
      onUp: (up) => this.log(up.id, 'is up'),
      formatRead: () => this.#formatRead(),
      onExit: (ended, reason) => this.#onExit(ended, reason),
    })
    this.#stores.push(store)
    return store
  }

  /**
   * Temporarily runs a duplicate of `store` on its own disk. Clients do not use it. If it takes over the id from a
   * partitioned original, the original's disk becomes stale.
   */
  startDuplicate(store: SimulatedStore, copy: DiskCopy | undefined, durationMs: number): void {
    const { id } = store
    const disk = new SimulatedDisk(
      new SeededRandom(this.settings.seed, `twin ${++this.#duplicatesStarted}`),
      this.counts,
    )
    if (copy !== undefined) disk.rollBackTo(copy)
    const duplicate = new SimulatedStore(id, disk, this.network, this.settings.cluster, {
      newProcess: () => this.#newProcess(`${id}-twin`),
      formatRead: () => this.#formatRead(),
      onEvent: () => {},
      onUp: () => {
        this.counts.add('twin-up')
        this.log(`${id}-twin`, 'is up')
      },
      onIdClaimed: () => {
        if (copy !== undefined) store.disk.isSetBack = true
      },
      onExit: (_, reason) => {
        this.#duplicates.delete(duplicate)
        this.log(`${id}-twin`, `has ended: ${String(reason)}`)
        if (reason instanceof AssertionFailure) this.fail(`a second ${id} failed: ${errorText(reason)}`)
        else this.counts.add('twin-refused')
      },
    })
    this.#duplicates.add(duplicate)
    duplicate.start()
    this.later(durationMs, () => this.#stopDuplicate(duplicate))
  }

  /** Whether a duplicate of this store is running. */
  hasDuplicate({ id }: SimulatedStore): boolean {
    return [...this.#duplicates].some((duplicate) => duplicate.id === id)
  }

  /** Stops all duplicates. */
  stopDuplicates(): void {
    for (const duplicate of this.#duplicates) this.#stopDuplicate(duplicate)
  }

  #stopDuplicate(duplicate: SimulatedStore): void {
    if (this.#duplicates.delete(duplicate)) duplicate.crash('kill')
  }

  set onCommand(listener: CommandListener | undefined) {
    this.#watch.onCommand = listener
  }

  get isOver(): boolean {
    return this.#isOver
  }

  get nowMs(): number {
    return this.timeline.nowUs / 1000
  }

  /** The peak use of each bounded resource. */
  highestUse(): readonly HighestUse[] {
    return this.#watch.checks.highestUse()
  }

  // Steps of a scenario

  /** Client processes never crash, but can be paused and partitioned. */
  startClientProcesses(): void {
    for (let i = 1; i <= this.settings.clientProcesses; i++) {
      const process = this.#newProcess(`app${i}`)
      const router = openClientProcess(process, this.network, this.settings.cluster.bootstrap.stores)
      this.#clientProcesses.push({ process, router })
    }
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.later(ms, resolve))
  }

  later(ms: number, run: () => void): void {
    this.timeline.schedule(ms * 1000, 'world', undefined, run)
  }

  /** Until this is called, replicas must never differ. */
  allowDivergence(): void {
    this.#watch.checks.mayDiverge = true
  }

  end(): void {
    this.#isOver = true
  }

  fail(message: string, group?: number, keys?: readonly Key[]): void {
    if (this.failure !== undefined) return
    this.failure = { message, timeMs: this.nowMs, group, keys }
    this.#isOver = true
  }

  /** Fails the run for a history violation, which occurred before it was detected. */
  failHistory(reason: string, focus: HistoryFocus | undefined): void {
    if (focus === undefined) {
      this.fail(reason)
      return
    }
    const { key, fromMs, toMs } = focus
    const map = this.stores.find(({ node }) => node !== undefined)?.node?.store.map.map
    this.fail(reason, map === undefined ? undefined : locate(map, key)?.id, [key])
    if (this.failure !== undefined) this.failure = { ...this.failure, fromMs, toMs }
  }

  log(actor: string, text: string, group?: number, keys?: readonly Key[]): void {
    const groups = group === undefined ? undefined : [group]
    this.trace.add({ timeUs: this.timeline.nowUs, actor, groups, keys, text })
  }

  /** The final invariant check. */
  checkConverged(): void {
    const nodes = this.stores.flatMap(({ id, node, isLost, disk }) =>
      node === undefined || isLost || disk.isDamaged || disk.isSetBack ? [] : [[id, node] as const],
    )
    const map = nodes[0]?.[1].store.map.map
    // Skip it if any store is unobserved, because that store may hold a leader.
    if (map !== undefined && nodes.length === this.stores.length) this.#watch.checkConverged(nodes, map)
  }

  // Nemesis targets

  /** Stores' routers and those of processes without a store. */
  gateways(): readonly Gateway[] {
    const gateways: Gateway[] = [...this.#clientProcesses]
    for (const { process, node, isStopping } of this.stores)
      if (process !== undefined && node !== undefined && !isStopping) gateways.push({ process, router: node.router })
    return gateways
  }

  addresses(): string[] {
    return [...this.stores.map(({ id }) => id), ...this.#clientProcesses.map(({ process }) => process.name)]
  }

  processes(): SimulatedProcess[] {
    const running = this.stores.flatMap(({ process }) => (process === undefined ? [] : [process]))
    return [...running, ...this.#clientProcesses.map(({ process }) => process)]
  }

  shardIds(): number[] {
    const ids = new Set<number>()
    for (const { node } of this.stores) for (const group of node?.store.replicas.keys() ?? []) ids.add(group)
    return [...ids].sort((a, b) => a - b)
  }

  crash(store: SimulatedStore, how: 'kill' | 'power'): void {
    const { process } = store
    if (process === undefined) return
    this.counts.add(`crash-${how}`)
    store.crash(how)
    this.#onProcessExit(process)
  }

  /** Returns false if the process is paused already. */
  freeze(process: SimulatedProcess, durationMs: number, lateMs: number): boolean {
    if (!process.freeze(durationMs)) return false
    this.network.holdInput(process.name, this.timeline.nowUs + (durationMs + lateMs) * 1000)
    const store = this.#storeOf.get(process)
    if (store !== undefined) {
      const freeze = this.freezes.add(process.name, this.nowMs, durationMs, lateMs)
      this.later(durationMs, () => {
        freeze.ranges = this.#rangesWithoutOtherLeader(store)
      })
    }
    this.counts.add('machine-freeze')
    return true
  }

  #rangesWithoutOtherLeader(store: SimulatedStore): KeyRange[] {
    return [...(store.node?.store.replicas.values() ?? [])].flatMap(({ group, raft, shard }) => {
      const hasOtherLeader = this.#stores.some((other) => {
        const replica = other.node?.store.replicas.get(group)
        return other !== store && replica?.isLeader === true && replica.raft.term >= raft.term
      })
      return group === PLACEMENT_SHARD || hasOtherLeader ? [] : [shard]
    })
  }

  startLater(store: SimulatedStore, ms: number): void {
    this.later(ms, () => {
      if (store.process !== undefined) return
      if (!store.isLost && this.random.chance(800)) store.disk.heal()
      if (this.hasFaults) store.disk.speed = this.plan.disk
      store.start()
    })
  }

  stopInOrder(store: SimulatedStore, downMs: number): void {
    const { process } = store
    this.counts.add('stop-in-order')
    if (process === undefined) return
    process.soon(() => {
      // A paused process can have been asked twice. Only the first stop ends it.
      if (store.isStopping) return
      store.stop().then(
        () => {
          this.#onProcessExit(process)
          this.startLater(store, downMs)
        },
        (error: unknown) => this.onError(process, error),
      )
    })
  }

  /** Sends a request that is not recorded in the history. */
  sendUnrecorded(gateway: Gateway, run: (router: RouterWithFeatures) => Promise<unknown>): void {
    gateway.process.arrival(0, () => {
      run(gateway.router).catch(() => {
        // Nemesis requests may fail.
      })
    })
  }

  // Process exits

  /** Handles an uncaught exception or an unhandled rejection. */
  onError(owner: EventOwner | undefined, error: unknown): void {
    if (!(owner instanceof SimulatedProcess)) {
      this.fail(`the simulator itself failed: ${errorText(error)}`)
      return
    }
    // Errors in a dead process are irrelevant.
    if (!owner.isAlive) return
    const store = this.#storeOf.get(owner)
    if (store === undefined || !this.#isExpectedExit(store, error)) {
      this.fail(`${owner.name} failed: ${errorText(error)}`)
      return
    }
    store.crash('kill')
    this.#onExit(store, error)
  }

  /** Once faults have begun, each start installs the next release, so that restarts end in a format upgrade. */
  #formatRead(): number {
    this.#isUpgrading ||= this.hasFaults
    return this.#isUpgrading ? FORMAT_NEXT : FORMAT_READ
  }

  #onExit(store: SimulatedStore, reason: unknown): void {
    for (const [process, of] of this.#storeOf) if (of === store && !process.isAlive) this.#onProcessExit(process)
    this.log(store.id, `has ended: ${errorMessage(reason)}`)
    if (!this.#isExpectedExit(store, reason)) {
      this.fail(`${store.id} ended without a fault that explains it: ${errorText(reason)}`)
      return
    }
    this.counts.add('process-ended-by-itself')
    if (!store.isLost) this.startLater(store, this.random.between(1, RESTART_MS_MAX))
  }

  /** Whether an injected fault explains this exit. A failed assertion is always a bug. */
  #isExpectedExit(store: SimulatedStore, error: unknown): boolean {
    if (error instanceof AssertionFailure) return false
    if (store.isLost) return true
    // A rollback or a duplicate explains an identity conflict.
    if (isError(error) && error.name === 'IdentityError') return store.disk.isSetBack || this.#duplicatesStarted > 0
    const isStorage = error instanceof LogStoreError || error instanceof DataStoreError
    return isStorage && (store.disk.errorsInjected > 0 || store.disk.isDamaged)
  }

  #onProcessDeath(process: SimulatedProcess): void {
    // Handle the crash in a separate event, after the current one.
    this.later(0, () => {
      const store = this.#storeOf.get(process)
      if (store?.process !== process) return
      this.log(process.name, 'died in the middle of its work')
      this.counts.add('died-inside')
      store.crash(this.random.chance(500) ? 'kill' : 'power')
      this.#onProcessExit(process)
      this.startLater(store, this.random.between(1, RESTART_MS_MAX))
    })
  }

  #onProcessExit(process: SimulatedProcess): void {
    const store = this.#storeOf.get(process)
    if (store !== undefined) this.#watch.onProcessExit(store.id, store.isLost)
    this.#storeOf.delete(process)
    for (const client of this.clients) client.onProcessExit(process)
    for (const watcher of this.watchers) watcher.onProcessExit(process)
  }

  #newProcess(name: string): SimulatedProcess {
    const number = ++this.#processes
    const random = new SeededRandom(this.settings.seed, `process ${number}`)
    const { driftPerMillionMax } = this.plan
    if (driftPerMillionMax > 0) this.counts.add('clock-drift')
    const process = new SimulatedProcess(
      name,
      number,
      this.timeline,
      random,
      {
        driftPerMillion: random.between(-driftPerMillionMax, driftPerMillionMax),
        wallOffsetMs: driftPerMillionMax === 0 ? 0 : random.between(-60_000, 60_000),
      },
      (dead) => this.#onProcessDeath(dead),
    )
    const store = this.#stores.find(({ id }) => id === name)
    if (store !== undefined) this.#storeOf.set(process, store)
    return process
  }

  #afterEvent(owner: EventOwner | undefined): void {
    if (owner === undefined) return
    const store = this.#storeOf.get(owner as SimulatedProcess)
    if (store?.node === undefined || store.isLost || store.process?.isAlive !== true) return
    const { disk, id, node } = store
    // An unreadable log would appear to have holes, and reading it would reveal latent corruption to the store.
    if (isSound(disk)) this.#watch.poll(id, node, () => disk.isWriting)
    else this.#watch.stopObserving(id)
    this.#watch.checkLeases(this.#running())
  }

  #running(): RunningStore[] {
    const running: RunningStore[] = []
    for (const { id, node, process, disk, isLost } of this.#stores) {
      if (node === undefined || process?.isAlive !== true || isLost || !isSound(disk)) continue
      running.push({ id, node, isPaused: process.pausedUntilUs > this.timeline.nowUs })
    }
    return running
  }

  #onStoreEvent(store: SimulatedStore, event: EventRecord): void {
    const { type, group, term, index, peer, data } = event
    const timeUs = this.timeline.nowUs
    this.trace.add(() => {
      const parts = [
        type,
        group === undefined ? '' : `group ${group}`,
        term === undefined ? '' : `term ${term}`,
        index === undefined ? '' : `index ${index}`,
        peer ?? '',
        data === undefined ? '' : JSON.stringify(data),
      ].filter((word) => word !== '')
      const groups = group === undefined ? undefined : [group]
      return [{ timeUs, actor: store.id, groups, keys: undefined, text: parts.join(' ') }]
    })
    if (type === 'operator_finished' && data?.kind === 'merge') this.counts.add(`(driver merges ${data.state})`)
    if (group !== PLACEMENT_SHARD && type === 'leader_changed') this.counts.add('(leader changes)')
    if (type === 'formats_raised') this.#checkMarks(store, Number(data?.format))
    if (type === 'replicas_compared') this.#checkComparison(event)
  }

  /** Even an unconfirmed difference is a failure, because the second round would hide a rare false alarm. */
  #checkComparison({ group, data }: EventRecord & { readonly type: 'replicas_compared' }): void {
    this.counts.add(`(comparisons ${data?.result})`)
    if (data?.rounds !== 1 && !this.#watch.checks.mayDiverge)
      this.fail(`the replicas of group ${group} have different hashes`, group)
  }

  /** After a format upgrade, every directory must be marked, so that releases without it cannot open it. */
  #checkMarks(driver: SimulatedStore, format: number): void {
    if (format === FORMAT_NEXT) this.counts.add('(formats raised)')
    for (const { id, incarnation, state } of driver.node?.store.map.map.stores ?? []) {
      const disk = this.#stores.find((store) => store.id === id && !store.isLost)?.disk
      const isMember = disk?.incarnation === incarnation && state !== 'gone' && !disk.isSetBack
      if (isMember && disk.format < format)
        this.fail(`format ${format} is used, and the directory of ${id} is marked with ${disk.format}`)
    }
  }
}

function isSound({ errorsInjected, isDamaged, isSetBack }: SimulatedDisk): boolean {
  return errorsInjected === 0 && !isDamaged && !isSetBack
}

function errorText(error: unknown): string {
  return isError(error) ? (error.stack ?? error.message) : String(error)
}

/** A simulated process with a router and no store, like an application connected over NATS. */
function openClientProcess(process: SimulatedProcess, network: Network, stores: readonly string[]): RouterWithFeatures {
  const { clock, random, name } = process
  const wireOf: SimulatedWire[] = []
  for (const channels of CONNECTIONS.client) {
    const wire = network.connect(process, name)
    for (const channel of channels) wireOf[channel] = wire
  }
  const transport = new FrameTransport(
    { clusterId: CLUSTER_ID, address: name, incarnation: '', clock, random },
    wireOf,
    network.brokerPort('client', wireOf),
  )
  let next = random.below(stores.length)
  return createRouter({
    addAdmin: featureAdmin,
    clock,
    random,
    transport,
    anyStore: () => stores[next++ % stores.length] ?? '',
    close: () => transport.close(),
  })
}
