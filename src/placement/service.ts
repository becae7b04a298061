import {
  PLACEMENT_SHARD,
  type PlanSettings,
  planBootstrap,
  type Shard,
  type ShardId,
  type ShardMap,
  type StoreId,
  type StoreInfo,
} from '../../shard-map/index.ts'
import { alignedDelayMs, assert, type Policy, recordedPolicy, type Timer, unreachable } from '../base/index.ts'
import {
  assignIdentity,
  type ClusterConfig,
  clusterIdentityIn,
  encodePlacementCommand,
  isForgotten,
  type PlacementCommand,
  PlacementMachine,
  type PlacementResult,
} from '../machine/index.ts'
import {
  type KindFor,
  mapTagOf,
  type OperateRequest,
  type PlacementStatus,
  type Reply,
  type RequestOf,
  type StoreHeartbeat,
} from '../protocol/index.ts'
import {
  type Call,
  LocalCall,
  notLeader,
  type PlacementHandler,
  type Replica,
  type RequestContext,
  respondWithError,
} from '../store/index.ts'
import { Driver } from './driver.ts'
import { FormatUpgrade } from './format-upgrade.ts'
import { rejectAsNonLeader, whenConfirmed } from './leadership.ts'
import { Liveness, LivenessEvents } from './liveness.ts'
import type { PlacementOptions } from './options.ts'
import { ClusterPolicy } from './policy/cluster-policy.ts'
import { snapshotFloor } from './progress/movements.ts'
import { Registration } from './registration.ts'
import { driverSettings } from './settings/driver-settings.ts'
import { SettingsPublisher } from './settings-publisher.ts'
import { changesFor, isMergedAway, ShardReports } from './shard-reports.ts'
import { TimeKeeper } from './time-keeper.ts'

/**
 * The placement driver's entry point on each store. On the leader of group 1 it bootstraps the map, registers stores,
 * responds to heartbeats and runs the `Driver`. Durable state goes through the group's log; state that heartbeats can
 * rebuild stays in memory. It is not on the data path, so existing shards keep serving without it.
 */
const STEP_MS = 500
const PROPOSAL_TIMEOUT_MS = 5_000
/** The interval of the extra clock checkpoints in a leader's first seconds. */
const EARLY_CHECKPOINT_MS = 500

export class PlacementService implements PlacementHandler {
  readonly #options: PlacementOptions
  readonly #liveness = new Liveness()
  readonly #driver: Driver
  readonly #policy: ClusterPolicy
  readonly #publisher: SettingsPublisher
  readonly #formats: FormatUpgrade
  readonly #time: TimeKeeper
  readonly #registration: Registration
  #store: RequestContext | undefined
  #timer: Timer | undefined
  #leads = false
  #bootstrapping = false
  #isAssigningIdentity = false
  readonly #reports = new ShardReports()
  readonly #livenessEvents: LivenessEvents
  #reporting = false
  /** Stores whose last heartbeat response had no cluster time. */
  readonly #withoutTime = new Set<StoreId>()

  constructor(options: PlacementOptions) {
    this.#options = options
    this.#livenessEvents = new LivenessEvents(options.events)
    this.#time = new TimeKeeper(options.clock)
    this.#formats = new FormatUpgrade(options, (command, done) => this.#propose(command, done))
    this.#registration = new Registration(options, (command, done) => this.#propose(command, done))
    this.#policy = new ClusterPolicy(options, this.#liveness, (command, done) => this.#propose(command, done))
    this.#publisher = new SettingsPublisher(options, this.#liveness)
    this.#driver = new Driver({
      options,
      liveness: this.#liveness,
      policy: this.#policy,
      publisher: this.#publisher,
      machine: () => {
        const replica = this.#replica()
        return replica?.isLeader === true ? this.#machine(replica) : undefined
      },
      propose: (command, done) => this.#propose(command, done),
      learned: (shards, done) => this.#learned(shards, done),
    })
  }

  get startupSettings(): Policy {
    return this.#policy.own
  }

  planSettings(config: ClusterConfig): PlanSettings {
    return driverSettings(config, recordedPolicy(config.settings) ?? this.#policy.own).plan
  }

  start(store: RequestContext): void {
    this.#store = store
    this.#publisher.start(store)
    this.#driver.start(store)
    this.#step()
    this.#arm()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#driver.stop()
    this.#store = undefined
  }

  leadershipChanged(replica: Replica): void {
    if (replica.isLeader === this.#leads) return
    this.#leads = replica.isLeader
    // Soft state from an earlier term is stale.
    this.#liveness.reset(this.#options.clock.nowMs())
    this.#reports.reset()
    this.#formats.reset()
    this.#policy.reset()
    this.#time.begin()
    this.#withoutTime.clear()
    this.#livenessEvents.reset()
    const term = replica.raft.term
    this.#options.events.emit({ type: this.#leads ? 'placement_led' : 'placement_left', term })
    this.#driver.reset()
    if (this.#leads) this.#step()
  }

  termApplied(replica: Replica): void {
    this.#step()
    // Until now, a leader could register no store and serve no time. The time also needs a lease.
    if (replica.isLeader && replica.appliedTerm === replica.raft.term)
      this.#store?.loop.liveness.acquireLease(replica, () => this.#requestHeartbeatsForTime())
  }

  /** Heartbeats are a second apart, which is too long for a store that waits for the driver's next step. */
  #requestHeartbeats(stores?: readonly StoreId[]): void {
    const replica = this.#replica()
    if (replica?.isLeader !== true) return
    const machine = this.#machine(replica)
    const allStores = (): StoreId[] => machine.map.stores.filter(({ state }) => state !== 'gone').map(({ id }) => id)
    this.#publisher.requestHeartbeats(stores ?? allStores(), machine)
  }

  #requestHeartbeatsForTime(): void {
    if (this.#withoutTime.size === 0) return
    this.#requestHeartbeats([...this.#withoutTime])
    this.#withoutTime.clear()
  }

  handle(call: Call): void {
    // A store forwards only these.
    const request = call.request as RequestOf<KindFor<'driver'> | 'map'>
    const store = this.#store
    const replica = this.#replica()
    if (store === undefined || replica?.isLeader !== true) {
      rejectAsNonLeader(store, call)
      return
    }
    switch (request.kind) {
      case 'store-heartbeat':
        this.#heartbeat(call, request.heartbeat)
        return
      case 'placement-status':
        whenConfirmed(store, call, (confirmed) => {
          const status = this.#status(confirmed)
          const map = mapTagOf(status.map) === request.cachedMap ? undefined : status.map
          call.respond({ kind: 'placement-status', status: { ...status, map } })
        })
        return
      case 'allocate-ids':
        this.#propose({ kind: 'allocate-ids', count: request.count }, (result) => {
          if (result?.kind === 'ids') call.respond({ kind: 'allocate-ids', first: result.first })
          else respondWithError(call, notLeader(PLACEMENT_SHARD, replica.leaderStore))
        })
        return
      case 'map':
        whenConfirmed(store, call, (confirmed) => {
          const map = this.#map(confirmed)
          // Compare for equality: a caller with a higher version has the map of an earlier cluster with the same name.
          const { since, cachedMap } = request
          const isCached = cachedMap === undefined ? map.version === since : mapTagOf(map) === cachedMap
          call.respond({ kind: 'map', map: isCached ? undefined : map, leaders: this.#leaders() })
        })
        return
      case 'operate':
        // Cancellation is urgent, and committing it confirms leadership anyway.
        if (isCancellable(request.request, this.#machine(replica)))
          this.#driver.operate(call, request.request, this.#machine(replica))
        else {
          whenConfirmed(store, call, (confirmed) =>
            this.#driver.operate(call, request.request, this.#machine(confirmed)),
          )
        }
        return
      default:
        unreachable(request)
    }
  }

  #arm(): void {
    const { clock } = this.#options
    this.#timer = clock.after(alignedDelayMs(clock, STEP_MS), () => {
      this.#step()
      if (this.#store !== undefined) this.#arm()
    })
  }

  #step(): void {
    this.#liveness.tick(this.#options.clock.nowMs())
    const store = this.#store
    const replica = this.#replica()
    if (store === undefined || replica === undefined) return
    // Every member of group 1 can read the map from its own replica.
    const map = this.#map(replica)
    if (map.version > store.map.map.version) store.learnMap(map, {})
    store.settings.learn(this.#machine(replica).config)
    if (!replica.isLeader) {
      if (replica.leaderStore !== undefined) this.#driver.follow(replica.leaderStore)
      return
    }
    this.#assignIdentity(this.#machine(replica))
    if (map.shards.length === 0) {
      this.#bootstrap()
      return
    }
    this.#reportLiveness(map, replica)
    this.#reports.record(replica.shard, map)
    this.#takeReports(map)
    if (replica.appliedTerm === replica.raft.term) this.#policy.record(this.#machine(replica))
    this.#driver.act(this.#machine(replica))
    const timeMs = this.#time.takeCheckpoint()
    if (timeMs !== undefined) this.#propose({ kind: 'note-time', ms: timeMs }, () => {})
    else if (this.#time.isStarting) void this.checkpointTime(EARLY_CHECKPOINT_MS)
  }

  checkpointTime(advanceMsMin = 1): Promise<void> | undefined {
    const replica = this.#replica()
    if (replica?.isLeader !== true) return undefined
    const { map, timeMs } = this.#machine(replica)
    const others = map.stores.filter(({ id, state }) => id !== this.#store?.id && state !== 'gone').map(({ id }) => id)
    const ms = this.#time.confirmedTime(others)
    if (ms === undefined || ms < timeMs + advanceMsMin) return undefined
    const committed = new Promise<void>((resolve) => this.#propose({ kind: 'note-time', ms }, () => resolve()))
    // With other stores, the quorum may already have stopped.
    return others.length === 0 ? committed : undefined
  }

  /** Updates the map from shard leaders' replies without waiting for their heartbeats. */
  #learned(shards: readonly Shard[], done: () => void = () => {}): void {
    const replica = this.#replica()
    const map = replica?.isLeader === true ? this.#map(replica) : undefined
    const changed = map === undefined ? [] : shards.filter((shard) => this.#reports.record(shard, map))
    // Propose immediately, so that the update precedes the operator's next step in the log.
    if (map === undefined || changed.length === 0) done()
    else this.#update(changed, map, done)
  }

  #update(shards: readonly Shard[], map: ShardMap, done: (result: PlacementResult | undefined) => void): void {
    // The last change is the shard update. Any earlier ones register stores.
    const changes = changesFor(shards, map)
    for (const [index, change] of changes.entries()) {
      this.#propose({ kind: 'change', change }, index === changes.length - 1 ? done : () => {})
    }
  }

  #reportLiveness(map: ShardMap, replica: Replica): void {
    const { downAfterMs } = this.#policy.settings(this.#machine(replica))
    const nowMs = this.#options.clock.nowMs()
    for (const { id } of map.stores) this.#livenessEvents.record(id, this.#liveness.state(id, nowMs, downAfterMs))
  }

  /** Proposes the pending shard reports. */
  #takeReports(map: ShardMap): void {
    const shards = this.#reports.due(map)
    if (shards.length === 0 || this.#reporting) return
    this.#reporting = true
    this.#update(shards, map, (result) => {
      this.#reporting = false
      if (result?.kind !== 'applied' || result.version === map.version) return
      this.#options.events.emit({ type: 'map_updated', data: { version: result.version } })
      this.#step()
    })
  }

  /** In a new cluster, this command precedes the shard map, so no data exists without an identity. */
  #assignIdentity({ map, config }: PlacementMachine): void {
    const { chooseIdentity, foundingSettings } = this.#options
    if (chooseIdentity === undefined || this.#isAssigningIdentity || clusterIdentityIn(config) !== '') return
    this.#isAssigningIdentity = true
    this.#propose(assignIdentity({ map, config }, chooseIdentity(map), foundingSettings), () => {
      this.#isAssigningIdentity = false
    })
  }

  #bootstrap(): void {
    if (this.#bootstrapping) return
    this.#bootstrapping = true
    const { bootstrap, events } = this.#options
    // Only store ids are known at this point. Labels and addresses are added when the stores register.
    const stores = bootstrap.stores.map((id): StoreInfo => {
      const self = this.#store?.options.info
      return self?.id === id ? self : { id, address: '', labels: {}, incarnation: '', version: '', state: 'registered' }
    })
    const { change } = planBootstrap({ stores, replicas: bootstrap.replicas, shards: bootstrap.shards })
    this.#propose({ kind: 'change', change }, (result) => {
      this.#bootstrapping = false
      if (result?.kind === 'applied') {
        events.emit({ type: 'cluster_bootstrapped', data: { shards: change.shards.length } })
        this.#requestHeartbeats()
      }
      this.#step()
    })
  }

  #heartbeat(call: Call, heartbeat: StoreHeartbeat): void {
    const replica = this.#replica()
    assert(this.#store !== undefined && replica !== undefined, 'a heartbeat reached a store without group 1')
    const machine = this.#machine(replica)
    const { map, config } = machine
    // Raft §8: a leader's state is current once it has applied an entry of its own term.
    const isCaughtUp = replica.appliedTerm === replica.raft.term
    // With the whole log applied, no registration can be pending, not even from a proposal that timed out.
    const isSettled = replica.appliedIndex === replica.raft.lastIndex && !this.#registration.isBusy
    const newest = this.#store.formats.reads
    const formats = this.#formats.onHeartbeat(heartbeat, machine, { newest, isCaughtUp, isSettled }, () =>
      this.#publisher.publish(machine, () => {}),
    )
    const isRemoved = (shard: Shard): boolean => isMergedAway(shard, map)
    const complete = this.#liveness.onHeartbeat(heartbeat, this.#options.clock.nowMs(), isRemoved)
    this.#policy.onHeartbeat(heartbeat)
    if (map.shards.length > 0) {
      const isAdmitted = (): boolean =>
        isCaughtUp && !isForgotten(config, heartbeat.info.incarnation) && this.#formats.admits(heartbeat.info.id)
      this.#registration.register(heartbeat.info, map, isAdmitted, (isApplied) => {
        if (isApplied) this.#requestHeartbeats([heartbeat.info.id])
        this.#step()
      })
      let hasChanged = false
      for (const { shard } of heartbeat.led) hasChanged = this.#reports.record(shard, map) || hasChanged
      if (hasChanged) this.#takeReports(map)
    }
    const { snapshotBytesPerSecond, repairBytesPerSecond } = this.#policy.settings(machine)
    const timeMs = isCaughtUp ? this.#timeFor(heartbeat, replica) : undefined
    call.respond({
      kind: 'store-heartbeat',
      answer: {
        resend: !complete,
        map: map.version > heartbeat.mapVersion ? map : undefined,
        leaders: this.#liveness.leadersFor(heartbeat, this.#options.clock.nowMs()),
        config: config.version > heartbeat.configVersion ? config : undefined,
        snapshotBytesPerSecond: Math.round(snapshotBytesPerSecond),
        repairBytesPerSecond: snapshotFloor(machine.operators.running, map, repairBytesPerSecond),
        formats,
        timeMs,
      },
    })
    if (this.#formats.takeNewMark()) this.#requestHeartbeats()
    if (timeMs === undefined) this.#withoutTime.add(heartbeat.info.id)
    else {
      this.#withoutTime.delete(heartbeat.info.id)
      this.#requestHeartbeatsForTime()
    }
  }

  #timeFor({ info, time }: StoreHeartbeat, replica: Replica): number | undefined {
    const store = this.#store
    // Without a lease, another leader may already be serving cluster time.
    if (store?.loop.liveness.isSupported(replica) !== true) {
      // A failed transfer voids the lease for the rest of the term. Force a new term, or cluster time would never
      // resume.
      if (replica.raft.hasSentTimeoutNow) store?.shutdown.transferLeadership(replica)
      return undefined
    }
    return this.#time.onReport(info.id, time, () => {
      const { map, timeMs } = this.#machine(replica)
      const registered = map.stores.filter(({ state, incarnation }) => state !== 'gone' && incarnation !== '')
      const voters = replica.shard.replicas.filter(({ role }) => role !== 'learner')
      return { voters: voters.map(({ store }) => store), stores: registered.map(({ id }) => id), checkpointMs: timeMs }
    })
  }

  #status(replica: Replica): PlacementStatus {
    const { downAfterMs, plan } = this.#policy.settings(this.#machine(replica))
    const nowMs = this.#options.clock.nowMs()
    const map = this.#map(replica)
    return {
      term: replica.raft.term,
      leader: this.#store?.id ?? '',
      map,
      replicas: plan.replicas,
      differingSettings: this.#policy.differences(this.#machine(replica)),
      leaders: this.#leaders(),
      stores: map.stores.map(({ id, state }) => {
        const report = this.#liveness.store(id)
        // A decommissioned store's last report may predate the deletion of its replicas.
        const held = state === 'gone' ? undefined : report
        return {
          id,
          liveness: this.#liveness.state(id, nowMs, downAfterMs),
          lastHeartbeatAgoMs: report === undefined ? Number.MAX_SAFE_INTEGER : Math.round(nowMs - report.receivedMs),
          replicas: held?.replicas ?? 0,
          bytes: held?.bytes ?? 0,
          load: held?.load ?? { readsPerSecond: 0, writesPerSecond: 0 },
          uptimeSeconds: report?.uptimeSeconds ?? 0,
          disk: report?.disk,
        }
      }),
    }
  }

  #leaders(): Readonly<Record<ShardId, StoreId>> {
    const leaders = this.#liveness.leaders()
    leaders[PLACEMENT_SHARD] = this.#store?.id ?? ''
    return leaders
  }

  #replica(): Replica | undefined {
    return this.#store?.replicas.get(PLACEMENT_SHARD)
  }

  #map(replica: Replica): ShardMap {
    return this.#machine(replica).map
  }

  #machine(replica: Replica): PlacementMachine {
    const { machine } = replica
    assert(machine instanceof PlacementMachine, 'group 1 must run the placement state machine')
    return machine
  }

  /** Proposes a command to group 1. The result is undefined if it failed or its outcome is unknown. */
  #propose(command: PlacementCommand, done: (result: PlacementResult | undefined) => void): void {
    const replica = this.#replica()
    if (this.#store === undefined || replica === undefined) {
      done(undefined)
      return
    }
    const { range: rangeEpoch } = replica.shard.epoch
    const request = {
      kind: 'write',
      shard: PLACEMENT_SHARD,
      rangeEpoch,
      command: encodePlacementCommand(command),
    } as const
    const call = new LocalCall(request, this.#options.clock.nowMs(), PROPOSAL_TIMEOUT_MS, (reply: Reply) => {
      // The reply type describes key-value shards, but group 1 returns placement results.
      done(reply.kind === 'write' ? (reply.result as unknown as PlacementResult) : undefined)
      if (reply.kind === 'write' && this.#formats.isWaitingForLog) this.#store?.expediteHeartbeat()
    })
    this.#store.loop.submitWrite(replica, call)
  }
}

function isCancellable(request: OperateRequest, { operators }: PlacementMachine): boolean {
  return request.what === 'cancel-operator' && operators.running.has(Number(request.operator))
}
