/**
 * A store hosts many Raft groups in one process. This file wires its components together, starts and stops them, and
 * passes incoming traffic to them. `ReplicaTable` tracks replicas, `Lifecycle` creates and destroys them, `Loop` runs
 * them, and `Maintenance` flushes their writes. The work beside the loop is done by services; see `service.ts`.
 *
 * States: `starting -> running -> stopping -> stopped`. A fatal error before `stopped` leads to `failed`, in which the
 * loop has stopped and the process must exit.
 *
 * Start-up loads the replicas, and then starts the loop, maintenance, the sweep timer and the services. `#newServices`
 * lists the services in two orders:
 *
 * - `startUp` is the order of `start` and of each `sweep`, which maintenance follows. `replicaRemoved` and
 *   `leadershipChanged` go through it backwards.
 * - `shutdown` is not its reverse. First the placement driver and the timers stop, so that they create no more work.
 *   Then waiting polls complete, and pending requests, pinned views and Raft snapshots fail. Last, the store waits for
 *   TTL expiry and for the replicas that are being created or destroyed, which may still need the loop.
 *
 * The loop stops after all services, and the final flush after the loop, so that it includes every applied entry.
 */

import { PLACEMENT_SHARD, type Shard, type ShardMap } from '../../shard-map/index.ts'
import { assert, PauseMeter } from '../base/index.ts'
import { isForgotten } from '../machine/index.ts'
import { IdentityError, MapCache, type Reply, type Request } from '../protocol/index.ts'
import type { LogStoreError } from '../storage/index.ts'
import type { IncomingRequest, Lane, PeerAddress } from '../transport/index.ts'
import { DiskMonitor } from './disk/disk-monitor.ts'
import { DiskReserve } from './disk/disk-reserve.ts'
import { Conditions } from './health/conditions.ts'
import { Readiness } from './health/readiness.ts'
import { Shutdown } from './health/shutdown.ts'
import { StallGuard } from './health/stall-guard.ts'
import { ClusterClock } from './heartbeats/cluster-clock.ts'
import { Formats } from './heartbeats/formats.ts'
import { HeartbeatSender } from './heartbeats/heartbeat-sender.ts'
import { RevocationRecord } from './heartbeats/revocation-record.ts'
import { Revocations } from './heartbeats/revocations.ts'
import { SettingsCache } from './heartbeats/settings-cache.ts'
import { IdFence } from './lifecycle/id-fence.ts'
import { Inbox } from './lifecycle/inbox.ts'
import { Lifecycle } from './lifecycle/lifecycle.ts'
import { Expiry } from './maintenance/expiry.ts'
import { Maintenance } from './maintenance/maintenance.ts'
import { OrphanSweeper } from './maintenance/orphan-sweeper.ts'
import { SweepTimer } from './maintenance/sweep-timer.ts'
import { BulkService } from './raft-snapshots/bulk-service.ts'
import { SnapshotBudgets } from './raft-snapshots/byte-budget.ts'
import { SnapshotReceiver, type SnapshotReceiverOptions } from './raft-snapshots/snapshot-receiver.ts'
import { SnapshotSender } from './raft-snapshots/snapshot-sender.ts'
import { PinnedViews } from './read-snapshots/pinned-views.ts'
import { acceptRemoteCall, type Call, LocalCall } from './replica/call.ts'
import type { DirectoryRollback } from './replica/corruption.ts'
import { forgottenMessage, wrongDirectoryMessage } from './replica/errors.ts'
import type { Replica } from './replica/replica.ts'
import { ReplicaTable } from './replica/replica-table.ts'
import { emitMemberChanges } from './replica/shard-membership.ts'
import type { CommandExecutor, PlacementHandler, RequestContext } from './requests/request-context.ts'
import { RequestHandler } from './requests/request-handler.ts'
import { ADDED, type ServiceContext, Services, type StoreService } from './service.ts'
import type { StoreContext, StoreOptions } from './store-context.ts'
import { Loop } from './turn/loop.ts'
import type { LoopHooks } from './turn/loop-hooks.ts'

export class Store implements RequestContext {
  readonly options: StoreOptions
  readonly budgets: SnapshotBudgets
  readonly bulk: BulkService
  readonly map = new MapCache()
  readonly settings = new SettingsCache()
  readonly revocations: Revocations
  readonly revocationRecord: RevocationRecord
  readonly time: ClusterClock
  readonly formats = new Formats(this, () => this.#heartbeats.expedite())
  readonly fence = new IdFence(this, (upTo) => this.#lifecycle.quarantine.fenced(upTo))
  readonly replicas: ReadonlyMap<number, Replica>
  /** Quarantined groups and the reasons. */
  readonly damaged: ReadonlyMap<number, string>
  readonly loop: Loop
  readonly shutdown = new Shutdown(this)
  readonly unfinished = new OrphanSweeper(this)
  readonly disk: DiskMonitor
  readonly reserve = new DiskReserve(this)
  readonly readiness: Readiness
  readonly views: PinnedViews
  readonly conditions: Conditions
  /** Set by the composition root once the local router exists. */
  executor: CommandExecutor | undefined
  /** Called within a turn when a replica is added or removed, or may have changed its range or role. */
  onReplicasChanged: (() => void) | undefined
  readonly #table: ReplicaTable
  readonly #lifecycle: Lifecycle
  readonly #requests: RequestHandler
  readonly #maintenance: Maintenance
  readonly #heartbeats: HeartbeatSender
  readonly #stallGuard = new StallGuard(this)
  readonly #expiry = new Expiry(this)
  readonly #services: Services
  readonly #pauses: PauseMeter
  readonly #sweeps = new SweepTimer(this, (nowMs) => {
    this.#services.sweep(nowMs)
    this.#maintenance.step(nowMs)
  })
  readonly #sender: SnapshotSender
  readonly #receiver: SnapshotReceiver
  readonly #inbox: Inbox
  readonly #startedMs: number
  #placement: PlacementHandler | undefined
  #installRebuild: SnapshotReceiverOptions['rebuild'] = (_, snapshot) =>
    snapshot.discard('no service rebuilds replicas')
  #state: 'starting' | 'running' | 'stopping' | 'stopped' | 'failed' = 'starting'
  /**
   * Whether this directory is known to hold the store's earlier votes and entries: it contains data, it bootstrapped
   * the cluster, or the placement driver has registered its incarnation. Until then the store joins no group, because
   * after data loss it could vote twice under its old replica ids.
   */
  #isConfirmed = false
  #isNew = false
  #failure: Error | undefined
  /** Ends the wait of `stop` for a last write, which a failed log never completes. */
  #abandonCheckpoint: (() => void) | undefined

  constructor(options: StoreOptions) {
    this.options = options
    this.revocationRecord = new RevocationRecord(options)
    this.revocations = new Revocations(this.settings, options.transport, options.clock, this.revocationRecord)
    this.budgets = new SnapshotBudgets(options.clock)
    this.bulk = new BulkService(options, this.budgets.pacer)
    this.#startedMs = options.clock.nowMs()
    this.time = new ClusterClock(options.clock)
    const table = new ReplicaTable({
      ...options,
      lossOf: (replica) => this.fence.lossOf(replica),
      onChange: () => this.onReplicasChanged?.(),
    })
    const { replicas, damaged } = table
    this.#table = table
    this.replicas = replicas
    this.damaged = damaged
    this.loop = new Loop({ ...options, time: this.time, storeId: this.id, replicas, hooks: this.#hooks() })
    this.#lifecycle = new Lifecycle(this, {
      table,
      fence: this.fence,
      onRemoved: (replica, reason) => this.#services.replicaRemoved(replica, reason),
      onBootstrapped: (replica) => this.#inbox.deliverEarly(replica),
      changed: (replica) => this.#rangeChanged(replica),
    })
    const { creation, quarantine } = this.#lifecycle
    this.#sender = new SnapshotSender(
      options,
      (replica) => this.loop.wake(replica),
      (replica, reason) => quarantine.retire(replica, reason),
      this.budgets.out,
      options.random.below(2 ** 31),
    )
    this.#receiver = this.#newReceiver()
    this.#inbox = new Inbox({
      ...options,
      map: this.map,
      replicas,
      creation,
      sender: this.#sender,
      receiver: this.#receiver,
      traces: this.loop.traces,
      liveness: this.loop.liveness,
      receive: (replica, message) =>
        this.shutdown.refuses(message) ||
        this.#stallGuard.refuses(replica, message) ||
        this.loop.receive(replica, message),
    })
    this.disk = this.#newDiskMonitor()
    this.#maintenance = new Maintenance(this, this.#sender)
    this.views = new PinnedViews({
      ...options,
      store: this,
      time: this.time,
      bulk: this.bulk,
      flush: () => this.#maintenance.flushAndCompact(undefined),
    })
    this.conditions = new Conditions(this, [this.#sender.failures, this.#receiver.failures], () =>
      this.#services.conditions(),
    )
    this.#heartbeats = new HeartbeatSender(this)
    this.#requests = new RequestHandler(this, this.#maintenance, (call, request) =>
      this.#services.handle(call, request),
    )
    this.readiness = this.#createReadiness()
    this.#pauses = new PauseMeter(options.clock, () => options.transport.readBacklog())
    this.#services = this.#newServices()
    this.settings.follow((config) => {
      if (isForgotten(config, options.info.incarnation))
        this.#fail(new IdentityError('STORE_MISMATCH', forgottenMessage(this.id)))
      this.readiness.notify()
    })
  }

  #newServices(): Services {
    const placement: StoreService = {
      start: () => this.#placement?.start(this),
      leadershipChanged: (replica) => {
        if (replica.group === PLACEMENT_SHARD) this.#placement?.leadershipChanged(replica)
      },
      stop: () => this.#placement?.stop(),
    }
    return new Services({
      startUp: [
        this.#heartbeats,
        this.disk,
        this.#lifecycle,
        placement,
        this.readiness,
        this.shutdown,
        this.#requests,
        { replicaRemoved: (replica) => this.loop.forget(replica) },
        this.reserve,
        this.views,
        ADDED,
        this.#receiver,
        this.#sender,
        this.conditions,
        { sweep: () => this.bulk.sweep(this.loop.stats.entriesApplied, this.budgets.in) },
        this.#expiry,
        this.unfinished,
        this.revocationRecord,
        this.#pauses,
      ],
      shutdown: [
        placement,
        this.readiness,
        this.#heartbeats,
        this.disk,
        { stop: () => this.#completePolls() },
        this.#requests,
        this.views,
        ADDED,
        this.#receiver,
        this.#sender,
        this.#expiry,
        this.#lifecycle,
        this.revocationRecord,
        this.#pauses,
      ],
    })
  }

  /** Adds the service that `create` returns, and starts it if the store has started. */
  addService<Service extends StoreService>(create: (context: ServiceContext) => Service): Service {
    const service = create({
      store: this,
      table: this.#table,
      creation: this.#lifecycle.creation,
      sender: this.#sender,
      compactStore: () => this.#maintenance.compactStore(),
      servingLeader: (call, shard, rangeEpoch) => this.#requests.servingLeader(call, shard, rangeEpoch),
      reportChange: ({ group }) => this.#heartbeats.changed(group),
      fail: (error) => this.#fail(error),
      receiveRebuilds: (install) => {
        this.#installRebuild = install
      },
      keepLeaderlessReplicasWhile: (condition) => this.#lifecycle.keepLeaderlessReplicasWhile(condition),
    })
    this.#services.add(service)
    return service
  }

  #newReceiver(): SnapshotReceiver {
    return new SnapshotReceiver({
      ...this.options,
      table: this.#table,
      budget: this.budgets.in,
      received: (replica, snapshot) => this.loop.offerSnapshot(replica, snapshot),
      rebuild: (replica, snapshot, source) => this.#installRebuild(replica, snapshot, source),
      receive: (replica, message) => this.loop.receive(replica, message),
      displace: ({ group }, covered) => this.#lifecycle.displace(group, covered),
    })
  }

  #createReadiness(): Readiness {
    const { options, replicas, damaged } = this
    return new Readiness({
      ...options,
      storeId: this.id,
      state: () => this.#state,
      map: () => this.map.map,
      replicas,
      damaged,
      initialMembers: options.placementShard.replicas.map(({ store }) => store),
      stall: () => this.disk.stall,
      mergedInto: (shard) => this.mergedInto(shard),
      refresh: (replica) => this.loop.stale.refresh(replica),
      supportedMs: () => this.loop.liveness.respondedMs,
      checkQuorum: options.raft.checkQuorum,
      // The placement driver then knows the leaders of a store that is ready.
      onCaughtUp: () => this.expediteHeartbeat(),
    })
  }

  #newDiskMonitor(): DiskMonitor {
    return new DiskMonitor(
      {
        ...this.options,
        writeStartedMs: (disk) => (disk === 'log' ? this.loop.syncStartedMs : this.#maintenance.flushStartedMs),
        flushProgress: () => this.options.data.undoBytes,
        onChecked: (suspect) => this.#stallGuard.update(suspect),
      },
      (plan) => {
        this.views.applyPlan(plan)
        this.reserve.onMeasured()
      },
    )
  }

  #hooks(): LoopHooks {
    return {
      resume: (call) => this.#requests.handle(call),
      resolveLock: (lock) => this.unfinished.lockResolver?.settle(lock),
      responded: (call) => this.budgets.pacer.onResponse(call),
      becameActive: () => this.#sweeps.becameActive(),
      leadershipChanged: (replica) => this.#leadershipChanged(replica),
      termApplied: (replica) => this.#termApplied(replica),
      refreshed: (replica) => this.readiness.replicaAdvanced(replica),
      membershipChanged: (replica, before) => this.#membershipChanged(replica, before),
      changeShard: (replica, entry) => this.#lifecycle.changes.apply(replica, entry),
      createMachine: this.options.createMachine,
      logFailed: (error) => this.#fail(error),
      replicaDamaged: (replica, reason) => this.#lifecycle.quarantine.retire(replica, reason),
      logRolledBack: (reason) => this.#lifecycle.quarantine.handleRollback(reason),
    }
  }

  get state(): 'starting' | 'running' | 'stopping' | 'stopped' | 'failed' {
    return this.#state
  }

  /** The fatal error, if there has been one. */
  get failure(): Error | undefined {
    return this.#failure
  }

  /** Whether it started without any data. */
  get isNew(): boolean {
    return this.#isNew
  }

  get id(): string {
    return this.options.info.id
  }

  mergedInto(shard: number): number | undefined {
    return this.#table.tombstoneOf(shard)?.mergedInto
  }

  get placement(): PlacementHandler | undefined {
    return this.#placement
  }

  get uptimeSeconds(): number {
    return Math.floor((this.options.clock.nowMs() - this.#startedMs) / 1000)
  }

  get isSized(): boolean {
    return this.#maintenance.isSized
  }

  get hasDriver(): boolean {
    return this.#heartbeats.hasDriver
  }

  get unansweredMs(): number {
    return this.#heartbeats.unansweredMs
  }

  get snapshots(): StoreContext['snapshots'] {
    return { sending: this.#sender.active, exporting: this.#sender.exports, receiving: this.#receiver.active }
  }

  /**
   * Loads the replicas on disk and starts serving. `found` allows this store to bootstrap the cluster. `rollback` is
   * defined if the directory was ever rolled back.
   */
  async start(placement: PlacementHandler | undefined, found: boolean, rollback?: DirectoryRollback): Promise<void> {
    assert(this.#state === 'starting', `a store can be started only once, but is ${this.#state}`)
    await this.formats.markDirectory(found)
    if (this.state !== 'starting') return
    this.#placement = placement
    this.#isNew = this.#isEmpty()
    if (!this.#isNew) this.loop.liveness.restarted()
    // An initial member can fortify the placement leader before it is registered, and can then be emptied unnoticed.
    else if (!found) this.loop.liveness.restartedEmpty(PLACEMENT_SHARD)
    this.#lifecycle.load(rollback)
    const data = { replicas: this.replicas.size, damaged: this.damaged.size }
    this.options.events.emit({ type: 'store_recovered', data })
    this.#isConfirmed = found || !this.#isEmpty()
    if (found && !this.replicas.has(PLACEMENT_SHARD))
      await this.#lifecycle.creation.bootstrapPlacement(this.options.placementShard)
    this.#state = 'running'
    this.loop.start(this.options.raft.tickMs, this.#sender)
    this.#maintenance.start()
    this.#sweeps.start()
    this.#services.start()
  }

  /** Bootstraps the cluster when the store learns only after startup that it is an initial member. */
  async found(): Promise<void> {
    if (this.#state === 'running' && !this.#isConfirmed) await this.formats.markDirectory(true)
    if (this.#state !== 'running' || this.#isConfirmed) return
    this.#isConfirmed = true
    // The data store reports a disk failure itself, which ends the process.
    void this.#lifecycle.creation.bootstrapPlacement(this.options.placementShard)
  }

  #isEmpty(): boolean {
    const { data, log } = this.options
    return [...data.groups()].length === 0 && log.groups().size === 0 && this.damaged.size === 0
  }

  /**
   * Transfers all leaderships before a graceful shutdown, so that clients need not wait for elections. Time-limited.
   */
  async drainLeaders(): Promise<void> {
    if (this.#state === 'running') await this.shutdown.drainLeaders()
  }

  /**
   * Must be called before watches get their last positions in a graceful shutdown. If no other replica has the history of
   * a watched shard, later writes stay unflushed, so that the next start rebuilds their history by replaying the log.
   */
  preserveChangeHistory(): void {
    for (const { changes, shard } of this.replicas.values())
      if (changes !== undefined && shard.replicas.length === 1) this.#maintenance.deferFlushes()
  }

  /** Stops the store. Acknowledged writes are preserved, and pending requests fail with their known outcome. */
  async stop(): Promise<void> {
    if (this.#state !== 'running' && this.#state !== 'failed') return
    const failed = this.#state === 'failed'
    this.#state = 'stopping'
    const checkpoint = failed ? undefined : this.#placement?.checkpointTime?.()
    if (checkpoint !== undefined)
      await new Promise<void>((resolve) => {
        this.#abandonCheckpoint = resolve
        void checkpoint.then(resolve)
      })
    for (const service of this.#services.inShutdownOrder) {
      const stopping = service.stop?.()
      // Awaiting a synchronous stop would let other work run between two services.
      if (stopping !== undefined) await stopping
    }
    this.loop.stop()
    this.#sweeps.stop()
    await this.#maintenance.stop(!failed)
    this.options.transport.flush()
    this.#state = 'stopped'
  }

  /** Completing the waiting polls gives the watches of other processes their last positions. */
  #completePolls(): void {
    if (this.#failure !== undefined || this.loop.polls.size === 0) return
    this.preserveChangeHistory()
    this.loop.polls.sweep(Number.POSITIVE_INFINITY)
  }

  /** Stops the loop immediately, without acknowledging pending requests, and calls `onFatal`. */
  fail(reason: Error): void {
    this.#fail(reason)
  }

  request(request: Request, timeoutMs: number, done: (reply: Reply) => void): void {
    this.submit(new LocalCall(request, this.options.clock.nowMs(), timeoutMs, done))
  }

  submit(call: Call): void {
    if (this.loop.admission.accept(call)) this.#requests.handle(call)
  }

  onRequest(incoming: IncomingRequest): void {
    const nowMs = this.options.clock.nowMs()
    const call = acceptRemoteCall(incoming, nowMs, this.#pauses.pausedMs(nowMs), this.options.memory)
    if (call === undefined) return
    // Only the placement driver sends this request.
    if (call.request.kind === 'learn-settings') this.#heartbeats.onDriverPush(incoming.from)
    this.submit(call)
  }

  expediteHeartbeat(): void {
    this.#heartbeats.expedite()
  }

  /** Receives messages from another store. */
  onItems(from: PeerAddress, lane: Lane, items: readonly Uint8Array[], incarnation: string): void {
    if (this.revocationRecord.isPending) this.#deferItems(from, lane, [...items], incarnation)
    else if (this.#state === 'running' && this.#isConfirmed) this.#inbox.take(from, lane, items, incarnation)
    else this.#inbox.keepEarly(from, lane, items, incarnation)
  }

  #deferItems(from: PeerAddress, lane: Lane, items: readonly Uint8Array[], incarnation: string): void {
    const bytes = items.reduce((sum, { length }) => sum + length, 0)
    this.revocationRecord.defer(bytes, () => this.onItems(from, lane, items, incarnation))
  }

  learnMap(map: ShardMap, leaders: Readonly<Record<number, string>>): void {
    this.map.learnLeaders(leaders)
    if (!this.map.update(map)) return
    this.#takeMap(map)
    this.readiness.mapChanged()
  }

  #takeMap(map: ShardMap): void {
    const self = map.stores.find((store) => store.id === this.id)
    if (self === undefined) return
    if (self.incarnation !== '' && self.incarnation !== this.options.info.incarnation) {
      this.#fail(new IdentityError('STORE_MISMATCH', wrongDirectoryMessage(this.id)))
      return
    }
    // Not registered yet. Another process with this id could still register first.
    if (self.incarnation === '') return
    this.#isConfirmed = true
    this.#lifecycle.follow(map)
  }

  #rangeChanged(replica: Replica): void {
    this.onReplicasChanged?.()
    this.#heartbeats.changed(replica.group)
    if (replica.isLeader) this.#expiry.reconsider()
  }

  #membershipChanged(replica: Replica, before: Shard | undefined): void {
    this.onReplicasChanged?.()
    if (before !== undefined) emitMemberChanges(this.options.events, before, replica.shard)
    this.#heartbeats.changed(replica.group)
    this.loop.liveness.membershipChanged()
    this.#lifecycle.changes.wakeTarget(replica)
    this.#sender.membersChanged(replica)
    this.#lifecycle.leaveIfRemoved(replica)
  }

  #leadershipChanged(replica: Replica): void {
    this.onReplicasChanged?.()
    const leader = replica.leaderStore
    if (leader !== undefined && this.map.leaders[replica.group] !== leader) {
      this.map.learnLeader(replica.group, leader)
      this.options.events.emit({ type: 'leader_changed', group: replica.group, term: replica.raft.term, peer: leader })
    }
    this.#heartbeats.changed(replica.group)
    this.#services.leadershipChanged(replica)
    if (replica.group === PLACEMENT_SHARD && leader !== undefined) this.expediteHeartbeat()
  }

  #termApplied(replica: Replica): void {
    if (replica.group === PLACEMENT_SHARD) this.#placement?.termApplied(replica)
    this.readiness.replicaAdvanced(replica)
  }

  #fail(error: LogStoreError | Error): void {
    if (this.#state === 'failed' || this.#state === 'stopped') return
    this.#failure ??= error
    this.#abandonCheckpoint?.()
    this.#state = 'failed'
    this.loop.stop()
    const isFull = 'code' in error && error.code === 'DISK_FULL'
    this.options.events.emit({ type: isFull ? 'disk_full' : 'store_failed', data: { error: error.message } })
    this.options.onFatal(error)
    this.readiness.notify()
  }
}
