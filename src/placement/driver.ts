/**
 * The control loop of the placement driver: runs the schedulers and the operator executor, and serves admin requests.
 * `PlacementService` calls it while this store leads group 1.
 *
 * A new leader first collects heartbeats. Each round then plans operators (`scheduling.ts`) and commits them to group 1,
 * and `execution/executor.ts` carries them out. The driver holds only soft state, which the next leader rebuilds from
 * group 1 and from heartbeats.
 */
import {
  type Decision,
  isStoreOperator,
  locate,
  PLACEMENT_SHARD,
  type PlacementIndex,
  type PlannedOperator,
  planAbandoned,
  SCHEDULERS,
  type SchedulerName,
  type Shard,
  type ShardId,
  type StoreId,
  type StoreOperator,
  shardById,
  shardsOnStore,
  storeById,
} from '../../shard-map/index.ts'
import { type EventSink, present, type Timer } from '../base/index.ts'
import {
  inconsistentShards,
  type OperatorRecord,
  type PlacementCommand,
  type PlacementMachine,
  type PlacementResult,
  shardsOf,
} from '../machine/index.ts'
import { errorValue, type OperateRequest } from '../protocol/index.ts'
import { type Call, notLeader, type RequestContext, respondWithError } from '../store/index.ts'
import { operate } from './admin/operate.ts'
import { type LedGroup, refreshGroups } from './admin/refresh-groups.ts'
import { DriverIndex } from './driver-index.ts'
import type { DriverTask, DriverTaskContext } from './driver-task.ts'
import { awaitedOf, REPLICA_SILENT_MS_MAX } from './execution/awaited-stores.ts'
import { OperatorExecutor } from './execution/executor.ts'
import { hasInherited, planInheritance } from './execution/learner-inheritance.ts'
import { HeatCopy } from './heat/heat-copy.ts'
import { HeatHistory } from './heat/heat-history.ts'
import { LeaderCalls } from './leader-calls.ts'
import type { Liveness } from './liveness.ts'
import type { PlacementOptions } from './options.ts'
import type { ClusterPolicy } from './policy/cluster-policy.ts'
import { Movements } from './progress/movements.ts'
import { Scheduling } from './scheduling.ts'
import { isDriverSetting } from './settings/driver-settings.ts'
import type { SettingsPublisher } from './settings-publisher.ts'

const REPEAT_MS = 600_000

export interface DriverContext {
  readonly options: PlacementOptions
  readonly liveness: Liveness
  readonly policy: ClusterPolicy
  readonly publisher: SettingsPublisher
  /** Undefined while this store does not lead group 1. */
  readonly machine: () => PlacementMachine | undefined
  readonly propose: (command: PlacementCommand, done: (result: PlacementResult | undefined) => void) => void
  /** Submits descriptors received from shard leaders to the map. Calls `done` once the attempt has finished. */
  readonly learned: (shards: readonly Shard[], done?: () => void) => void
}

/** A new leader collects heartbeats for this long before it schedules anything. */
const WARM_UP_MS = 3_000
const ROUND_MS = 1_000
/** The interval between batches of leadership transfers. Each takes milliseconds, and thousands may be needed. */
const TRANSFERS_EVERY_MS = 50
/** Long enough for a leadership transfer, a split or the move of a small replica. */
const MANUAL_WAIT_MS_MAX = 2_000
const MANUAL_RETRY_MS = 50

export class Driver {
  readonly #context: DriverContext
  readonly #calls: LeaderCalls
  readonly #executor: OperatorExecutor
  readonly #index = new DriverIndex()
  readonly #scheduling: Scheduling
  readonly #movements = new Movements()
  readonly #heat = new HeatHistory()
  readonly #heatCopy: HeatCopy
  readonly #hotKeys: HotKeyEvents
  readonly #tasks: readonly DriverTask[]
  #findings:
    | { readonly mapVersion: number; readonly version: number; readonly shards: ReadonlySet<ShardId> }
    | undefined
  #store: RequestContext | undefined
  #roundAtMs = 0
  #warmAtMs = 0
  /** Triggers an early round after a move or a batch of leadership transfers. */
  #earlyRound: Timer | undefined
  #starting = false
  /** Decommissioning stores that had no operator in the previous round. */
  #abandoned: ReadonlySet<StoreId> = new Set()

  constructor(context: DriverContext) {
    this.#context = context
    const { liveness, machine, propose, learned, options } = context
    const { clock, events, transport, bootstrap } = options
    this.#hotKeys = new HotKeyEvents(events)
    this.#scheduling = new Scheduling(
      (decisions) => this.#hotKeys.record(decisions, clock.nowMs()),
      (plan, index) => this.#awaitsComparison(plan, index),
    )
    this.#calls = new LeaderCalls({ transport, leaderOf: (shard) => liveness.led.get(shard)?.leader })
    this.#heatCopy = new HeatCopy(this.#heat, this.#calls, clock)
    this.#tasks = options.tasks?.(this.#taskContext()) ?? []
    this.#executor = new OperatorExecutor({
      clock,
      events,
      calls: this.#calls,
      running: () => machine()?.operators.running ?? new Map(),
      shard: (id) => {
        const map = machine()?.map
        return map === undefined ? undefined : shardById(map, id)
      },
      owner: (key) => {
        const map = machine()?.map
        return map === undefined ? undefined : locate(map, key)
      },
      // Heartbeats do not report the leadership of group 1.
      leadersOn: (id) => liveness.leadersOn(id) + (this.#self === id ? 1 : 0),
      maybeLedOn: (id) => {
        const map = machine()?.map
        const shards = map === undefined ? [] : shardsOnStore(map, id)
        return shards.filter((shard) => (this.#leaderOf(shard.id) ?? id) === id).length
      },
      recordTransfer: (shard, store) => liveness.recordTransfer(shard, store, clock.nowMs()),
      isSilent: (id, shard, silentMsMax) => {
        const map = machine()?.map
        if (map === undefined) return false
        const nowMs = clock.nowMs()
        // The local store is always reachable, but its replica can still fail.
        if (id !== this.#self && liveness.silentMs(id, nowMs) >= silentMsMax) return true
        const mapped = shardById(map, shard)
        return mapped !== undefined && liveness.downReplicas(mapped, nowMs, REPLICA_SILENT_MS_MAX).includes(id)
      },
      isDamaged: (id, shard) => liveness.isDamaged(id, shard),
      downAfterMs: () => this.#downAfterMs(),
      replicasOn: (id) => {
        const map = machine()?.map
        return map === undefined ? 0 : shardsOnStore(map, id).length
      },
      stateOf: (id) => {
        const map = machine()?.map
        return map === undefined ? undefined : storeById(map, id)?.state
      },
      replicas: () => {
        const current = machine()
        return current === undefined ? bootstrap.replicas : this.#context.policy.settings(current).plan.replicas
      },
      hasInherited: (split, shards) => {
        const current = machine()
        return current !== undefined && hasInherited(current, split, shards)
      },
      propose,
      learned,
      onFinished: (operator) => {
        const map = machine()?.map
        if (map !== undefined) this.#movements.onFinished(operator, map)
        if (operator.state === 'failed') this.#startCooldown(operator)
        else if (isBatchedMove(operator)) this.#scheduleEarlyRound()
        else if (isBatchedTransfer(operator)) this.#scheduleEarlyRound()
      },
    })
  }

  #taskContext(): DriverTaskContext {
    const { liveness, policy, machine, propose, options } = this.#context
    return {
      clock: options.clock,
      events: options.events,
      calls: this.#calls,
      liveness,
      machine,
      propose,
      livenessOf: (id) => this.#livenessOf(id),
      settings: (current) => policy.settings(current),
      random: () => present(this.#store, 'a started store').options.random,
    }
  }

  start(store: RequestContext): void {
    this.#store = store
    this.#calls.start(store)
  }

  stop(): void {
    for (const task of this.#tasks) task.reset?.()
    this.#earlyRound?.cancel()
    this.#executor.reset()
  }

  /** Discards soft state when this store gains or loses leadership of group 1. */
  reset(): void {
    this.#calls.reset()
    this.#executor.reset()
    this.#index.reset()
    this.#scheduling.reset()
    this.#movements.reset()
    this.#hotKeys.reset()
    for (const task of this.#tasks) task.reset?.()
    this.#findings = undefined
    this.#heat.restart()
    this.#starting = false
    this.#earlyRound?.cancel()
    this.#earlyRound = undefined
    this.#abandoned = new Set()
    this.#warmAtMs = this.#context.options.clock.nowMs() + WARM_UP_MS
    this.#roundAtMs = this.#warmAtMs
  }

  /** Advances the running operators and runs a scheduling round if one is due. */
  act(machine: PlacementMachine): void {
    this.#cancelUnsafeOperators(machine)
    this.#executor.tick()
    for (const task of this.#tasks) task.tick?.(machine)
    const nowMs = this.#context.options.clock.nowMs()
    this.#context.publisher.announceLeader(machine)
    const { liveness } = this.#context
    this.#heat.sample(machine.map.shards, liveness.ledNow(nowMs), nowMs, this.#wallMs(), liveness.ledRevision)
    // This precedes the round, in which repair would remove an unrecorded learner.
    if (!this.#starting) this.#startOperators(planInheritance(machine), this.#wallMs())
    if (nowMs < this.#roundAtMs || this.#starting) return
    this.#roundAtMs = nowMs + ROUND_MS
    const atMs = this.#wallMs()
    const index = this.#refreshIndex(machine)
    if (this.#context.policy.delaysPlanning) return
    const planned = this.#scheduling.run(index, atMs, this.#paused(machine, atMs))
    this.#startOperators([...this.#resumeDecommissions(machine), ...planned], atMs)
  }

  #awaitsComparison(plan: PlannedOperator, index: PlacementIndex): boolean {
    const machine = this.#context.machine()
    if (machine === undefined || !this.#discardsWorkingReplica(plan, index)) return false
    return this.#tasks.some((task) => task.defers?.(machine, shardsOf(plan)) === true)
  }

  /** A merge counts, because it moves replicas to align them. Repair does so only to lower the replication factor. */
  #discardsWorkingReplica(plan: PlannedOperator, index: PlacementIndex): boolean {
    const { kind, scheduler } = plan
    if (scheduler !== 'repair') return kind === 'move' || kind === 'merge' || kind === 'remove-replica'
    const entry = kind === 'remove-replica' ? index.shard(plan.shard) : undefined
    return (
      entry?.statistics.downReplicas.length === 0 && entry.stores.every(({ id }) => this.#livenessOf(id) !== 'down')
    )
  }

  /** The shards whose replicas were found to differ. */
  #inconsistent({ map, config }: PlacementMachine): ReadonlySet<ShardId> {
    if (this.#findings?.mapVersion !== map.version || this.#findings.version !== config.version) {
      const shards = new Set(inconsistentShards(map, config).map(({ shard }) => shard.id))
      this.#findings = { mapVersion: map.version, version: config.version, shards }
    }
    return this.#findings.shards
  }

  /** Rolls back the moves and merges that began before a shard's replicas were found to differ. */
  #cancelUnsafeOperators(machine: PlacementMachine): void {
    const inconsistent = this.#inconsistent(machine)
    if (inconsistent.size === 0) return
    for (const operator of machine.operators.running.values()) {
      const { plan, unwinding } = operator
      if (unwinding !== undefined || isStoreOperator(plan) || (plan.kind !== 'move' && plan.kind !== 'merge')) continue
      if (
        plan.scheduler !== 'repair' &&
        plan.scheduler !== 'by-hand' &&
        shardsOf(plan).some((id) => inconsistent.has(id))
      )
        this.#executor.unwind(operator, 'cancelled', 'the replicas of the shard differ', () => {})
    }
  }

  #startOperators(operators: readonly (PlannedOperator | StoreOperator)[], atMs: number): void {
    if (operators.length === 0) return
    this.#starting = true
    this.#context.propose({ kind: 'start-operators', operators, atMs }, (result) => {
      this.#starting = false
      if (result?.kind !== 'operators-started') return
      for (const started of result.started) {
        if (started.ok) continue
        this.#context.options.logger.log('debug', `an operator was not started: ${started.message}`)
      }
      this.#executor.begin(result.started.flatMap((started) => (started.ok ? [started.operator] : [])))
    })
  }

  /** Starts the next round early, unless the driver is warming up or a batch of leadership transfers is running. */
  #scheduleEarlyRound(): void {
    if (this.#earlyRound !== undefined) return
    this.#earlyRound = this.#context.options.clock.after(TRANSFERS_EVERY_MS, () => {
      this.#earlyRound = undefined
      const machine = this.#context.machine()
      if (machine === undefined || [...machine.operators.running.values()].some(isBatchedTransfer)) return
      this.#roundAtMs = this.#warmAtMs
      this.act(machine)
    })
  }

  /** Resumes decommissions that have no operator. Waits one round, in case a request is about to create it. */
  #resumeDecommissions({ map, operators }: PlacementMachine): StoreOperator[] {
    const running = [...operators.running.values()]
    const hasOperator = (store: StoreId): boolean => running.some(({ plan }) => 'store' in plan && plan.store === store)
    const planned = planAbandoned(map, hasOperator)
    const before = this.#abandoned
    this.#abandoned = new Set(planned.map(({ store }) => store))
    return planned.filter(({ store }) => before.has(store))
  }

  /** Called periodically while this store is a follower in group 1. */
  follow(leader: StoreId): void {
    this.#heatCopy.follow(leader)
  }

  operate(call: Call, request: OperateRequest, machine: PlacementMachine): void {
    if (machine.map.shards.length === 0) {
      respondWithError(call, errorValue('NOT_READY', 'the cluster is not bootstrapped yet'))
      return
    }
    // The dry run could not name an obstacle yet. The router retries it.
    if (request.what === 'decommission' && request.dryRun && this.#context.options.clock.nowMs() < this.#warmAtMs) {
      const message = 'the placement driver is new and still collects heartbeats'
      respondWithError(call, errorValue('NOT_READY', message, { leader: this.#self }))
      return
    }
    if (request.what !== 'start') {
      this.#respond(call, request, machine)
      return
    }
    refreshGroups(request.request, machine.map, this.#calls, (report) => {
      const now = this.#context.machine()
      if (now === undefined) respondWithError(call, notLeader(PLACEMENT_SHARD, undefined))
      else if (report.kind === 'refused') call.respond({ kind: 'operate', answer: { ok: false, error: report.error } })
      else if (report.kind === 'not-yet') respondWithError(call, { ...report.error, leader: this.#self })
      else this.#learn(report.groups, () => this.#startManual(call, request, report.groups))
    })
  }

  /** Waits briefly for a scheduler's operator on the same shards, because the caller cannot foresee that conflict. */
  #startManual(call: Call, request: OperateRequest, groups: readonly LedGroup[]): void {
    const { clock } = this.#context.options
    const untilMs = call.arrivedMs + Math.min(MANUAL_WAIT_MS_MAX, (call.deadlineMs - call.arrivedMs) / 2)
    // The operators of a round that is still being committed are not in the state machine yet.
    const mustWait = (machine: PlacementMachine): boolean =>
      clock.nowMs() + MANUAL_RETRY_MS <= untilMs &&
      (this.#starting || groups.some(({ description }) => isScheduled(machine, description.shard.id)))
    // The groups are queried again only after the wait, because each query of a silent store stays open for a second.
    const check = (proceed: (machine: PlacementMachine) => void): void =>
      this.#asLeader(call, (machine) => {
        if (mustWait(machine)) clock.after(MANUAL_RETRY_MS, () => check((now) => this.operate(call, request, now)))
        else proceed(machine)
      })
    check((machine) => this.#respond(call, request, machine))
  }

  #asLeader(call: Call, proceed: (machine: PlacementMachine) => void): void {
    const machine = this.#context.machine()
    if (machine === undefined) respondWithError(call, notLeader(PLACEMENT_SHARD, undefined))
    else proceed(machine)
  }

  /** Records the groups' current state, so that the response is not based on older data. */
  #learn(groups: readonly LedGroup[], done: () => void): void {
    const { liveness, learned, options } = this.#context
    for (const { leader, description } of groups) liveness.described(leader, description, options.clock.nowMs())
    learned(
      groups.map(({ description }) => description.shard),
      done,
    )
  }

  #respond(call: Call, request: OperateRequest, machine: PlacementMachine): void {
    const wallMs = this.#wallMs()
    const context = {
      machine,
      index: this.#refreshIndex(machine),
      liveness: this.#context.liveness,
      scheduling: this.#scheduling,
      executor: this.#executor,
      movements: this.#context.options.clock.nowMs() < this.#warmAtMs ? undefined : this.#movements,
      snapshotBytesPerSecond: this.#context.policy.settings(machine).snapshotBytesPerSecond,
      repairBytesPerSecond: this.#context.policy.settings(machine).repairBytesPerSecond,
      heat: this.#heat,
      tasks: this.#tasks,
      ledNow: () => this.#context.liveness.ledNow(this.#context.options.clock.nowMs()),
      wallMs,
      replicas: this.#context.policy.settings(machine).plan.replicas,
      paused: this.#paused(machine, wallMs),
      propose: this.#context.propose,
      acceptsSetting: this.#context.options.acceptsSetting ?? isDriverSetting,
      isLive: (id: StoreId) => this.#isLive(id),
      spread: (done: (unreached: readonly StoreId[]) => void) => this.#context.publisher.publish(machine, done),
    }
    operate(request, context, (answer) => call.respond({ kind: 'operate', answer }))
  }

  #livenessOf(id: StoreId): ReturnType<Liveness['state']> {
    const { liveness, options } = this.#context
    return liveness.state(id, options.clock.nowMs(), this.#downAfterMs())
  }

  #downAfterMs(): number {
    const machine = this.#context.machine()
    return machine === undefined ? Number.POSITIVE_INFINITY : this.#context.policy.settings(machine).downAfterMs
  }

  #isLive(id: StoreId): boolean {
    return this.#context.liveness.isLive(id, this.#context.options.clock.nowMs())
  }

  /** Starts the cooldown after a failed operator. */
  #startCooldown(operator: OperatorRecord): void {
    const { plan } = operator
    if (isStoreOperator(plan)) return
    // Delay repair only if it would repeat the same plan. If a target became unreachable, it will choose another.
    const wouldRepeat =
      plan.scheduler === 'repair' && awaitedOf(plan).every((id) => id === this.#self || this.#isLive(id))
    this.#index.hold(shardsOf(plan), wouldRepeat ? 'all' : 'all-but-repair', this.#context.options.clock.nowMs())
  }

  #refreshIndex(machine: PlacementMachine): PlacementIndex {
    const { map, operators } = machine
    const { plan: settings, downAfterMs } = this.#context.policy.settings(machine)
    const nowMs = this.#context.options.clock.nowMs()
    const { liveness } = this.#context
    const onShardRemoved = (shard: ShardId): void => {
      liveness.removeShard(shard)
      this.#calls.forget(shard)
    }
    return this.#index.refresh({
      map,
      operators,
      liveness,
      settings,
      downAfterMs,
      nowMs,
      self: this.#self,
      inconsistent: this.#inconsistent(machine),
      isLeaving: (id) => this.#store?.shutdown.isLeaving(id) === true,
      onShardRemoved,
    })
  }

  #paused({ operators }: PlacementMachine, wallMs: number): ReadonlySet<SchedulerName> {
    const { schedulers } = this.#context.options
    return new Set(
      SCHEDULERS.filter((name) => {
        const untilMs = operators.pauses.get(name) ?? 0
        return untilMs > wallMs || schedulers?.includes(name) === false
      }),
    )
  }

  #leaderOf(shard: ShardId): StoreId | undefined {
    return shard === PLACEMENT_SHARD ? this.#self : this.#context.liveness.led.get(shard)?.leader
  }

  get #self(): StoreId {
    return this.#store?.id ?? ''
  }

  #wallMs(): number {
    return Math.max(0, Math.floor(this.#context.options.clock.wallMs()))
  }
}

/** Whether an operator that a scheduler started is changing the shard. */
function isScheduled({ operators }: PlacementMachine, shard: ShardId): boolean {
  return [...operators.running.values()].some(
    ({ plan }) => !isStoreOperator(plan) && plan.scheduler !== 'by-hand' && shardsOf(plan).includes(shard),
  )
}

/**
 * A finished move frees a slot for which the next one is waiting. `disk-trend.ts` covers the lag of the disk
 * measurements, whereas a move by load must wait for new ones.
 */
function isBatchedMove({ plan, state }: OperatorRecord): boolean {
  if (state !== 'finished' || isStoreOperator(plan)) return false
  if (plan.scheduler === 'balance-replicas') return plan.kind === 'move'
  return plan.bytesToSend > 0 && ['repair', 'drain'].includes(plan.scheduler)
}

/** Leader counts are accurate as soon as a transfer ends. Load-based transfers must wait for new measurements. */
function isBatchedTransfer({ plan }: OperatorRecord): boolean {
  return plan.kind === 'transfer-leader' && (plan.scheduler === 'balance-leaders' || plan.scheduler === 'drain')
}

/**
 * Emits rate-limited `hot_key_found` events. A single hot key produces no operator and would otherwise go unnoticed.
 */
export class HotKeyEvents {
  readonly #events: EventSink
  readonly #emittedMs = new Map<ShardId, number>()

  constructor(events: EventSink) {
    this.#events = events
  }

  reset(): void {
    this.#emittedMs.clear()
  }

  record(decisions: readonly Decision[], nowMs: number): void {
    for (const [shard, emittedMs] of this.#emittedMs) if (nowMs - emittedMs >= REPEAT_MS) this.#emittedMs.delete(shard)
    for (const { shard, refusal, numbers } of decisions) {
      if (refusal !== 'single-hot-key' || shard === undefined || this.#emittedMs.has(shard)) continue
      this.#emittedMs.set(shard, nowMs)
      const { hottestKeyShare: keyShare = 0, opsPerSecond = 0 } = numbers
      this.#events.emit({ type: 'hot_key_found', group: shard, data: { keyShare, opsPerSecond } })
    }
  }
}
