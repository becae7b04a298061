import {
  isStoreOperator,
  locate,
  PLACEMENT_SHARD,
  type PlacementIndex,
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
import type { Timer } from '../base/index.ts'
import {
  type OperatorRecord,
  type PlacementCommand,
  type PlacementMachine,
  type PlacementResult,
  shardsOf,
} from '../machine/index.ts'
import { errorValue, type OperateRequest } from '../protocol/index.ts'
import { answerError, type Call, notLeader, type RequestContext } from '../store/index.ts'
import { awaitedOf, REPLICA_SILENT_MS_MAX } from './awaited-stores.ts'
import { consult, type LedGroup } from './consult.ts'
import { DriverIndex } from './driver-index.ts'
import { OperatorExecutor } from './executor.ts'
import { HeatCopy } from './heat-copy.ts'
import { HeatHistory } from './heat-history.ts'
import { HotKeyEvents } from './hot-key-events.ts'
import { LeaderCalls } from './leader-calls.ts'
import type { Liveness } from './liveness.ts'
import { operate } from './operate.ts'
import type { PlacementOptions } from './options.ts'
import { Scheduling } from './scheduling.ts'
import { type DriverSettings, driverSettings, isDriverSetting, PLACEMENT_DEFAULTS } from './settings.ts'
import { spreadSettings } from './spread-settings.ts'

/**
 * The acting half of the placement driver: lets schedulers plan, has operators carried out, and answers people. The service calls it while this
 * store leads group 1, and tells it when that changes; it keeps nothing that would matter to the next leader.
 */
export interface DriverContext {
  readonly options: PlacementOptions
  readonly liveness: Liveness
  /** Undefined while this store does not lead group 1. */
  readonly machine: () => PlacementMachine | undefined
  readonly propose: (command: PlacementCommand, done: (result: PlacementResult | undefined) => void) => void
  /** Shards as their leaders say they are now. `done` is called when the map has them, as far as it can. */
  readonly learned: (shards: readonly Shard[], done?: () => void) => void
}

/** A new picture of the cluster settles for so long before anything is moved because of it. */
const SETTLE_MS = 3_000
const ROUND_MS = 1_000
/** A leader is handed over within milliseconds, and thousands of shards may have theirs on the wrong stores. */
const TRANSFERS_EVERY_MS = 50
const SEEK_INTERVAL_MS = 1_000

export class Driver {
  readonly #context: DriverContext
  readonly #calls: LeaderCalls
  readonly #executor: OperatorExecutor
  readonly #index = new DriverIndex()
  readonly #scheduling: Scheduling
  readonly #heat = new HeatHistory()
  readonly #heatCopy: HeatCopy
  readonly #hotKeys: HotKeyEvents
  #settings: { readonly version: number; readonly value: DriverSettings } | undefined
  #store: RequestContext | undefined
  #roundAtMs = 0
  /** To the next round, where there is more to hand over. */
  #again: Timer | undefined
  #seekAtMs = 0
  #starting = false
  /** Stores that were to leave in the last round and had no operator. */
  #abandoned: ReadonlySet<StoreId> = new Set()

  constructor(context: DriverContext) {
    this.#context = context
    const { liveness, machine, propose, learned, options } = context
    const { clock, events, transport, bootstrap } = options
    this.#hotKeys = new HotKeyEvents(events)
    this.#scheduling = new Scheduling((decisions) => this.#hotKeys.note(decisions, clock.nowMs()))
    this.#calls = new LeaderCalls({ transport, leaderOf: (shard) => liveness.led.get(shard)?.leader })
    this.#heatCopy = new HeatCopy(this.#heat, this.#calls, clock)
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
      // The leader of group 1 sends no heartbeat about it.
      leadersOn: (id) => liveness.leadersOn(id) + (this.#self === id ? 1 : 0),
      maybeLedOn: (id) => {
        const map = machine()?.map
        const shards = map === undefined ? [] : shardsOnStore(map, id)
        return shards.filter((shard) => (this.#leaderOf(shard.id) ?? id) === id).length
      },
      tookOver: (shard, store) => liveness.tookOver(shard, store, clock.nowMs()),
      isSilent: (id, shard, silentMsMax) => {
        const map = machine()?.map
        if (map === undefined) return false
        const nowMs = clock.nowMs()
        // This store lives, but its replica may be lost like any other.
        if (id !== this.#self && liveness.silentMs(id, nowMs) >= silentMsMax) return true
        const mapped = shardById(map, shard)
        return mapped !== undefined && liveness.downReplicas(mapped, nowMs, REPLICA_SILENT_MS_MAX).includes(id)
      },
      isDamaged: (id, shard) => liveness.isDamaged(id, shard),
      downAfterMs: () => {
        const current = machine()
        return current === undefined ? Number.POSITIVE_INFINITY : this.settings(current).downAfterMs
      },
      replicasOn: (id) => {
        const map = machine()?.map
        return map === undefined ? 0 : shardsOnStore(map, id).length
      },
      stateOf: (id) => {
        const map = machine()?.map
        return map === undefined ? undefined : storeById(map, id)?.state
      },
      replicas: () => bootstrap.replicas,
      propose,
      learned,
      ended: (operator) => {
        if (operator.state === 'failed') this.#hold(operator)
        else if (isOneOfManyTransfers(operator)) this.#goOn()
      },
    })
  }

  start(store: RequestContext): void {
    this.#store = store
    this.#calls.start(store)
  }

  stop(): void {
    this.#again?.cancel()
    this.#executor.reset()
  }

  /** This store begins or ceases to lead group 1. */
  reset(): void {
    this.#calls.forgetAll()
    this.#executor.reset()
    this.#index.forgetAll()
    this.#scheduling.forgetAll()
    this.#hotKeys.forgetAll()
    this.#heat.restart()
    this.#starting = false
    this.#again?.cancel()
    this.#again = undefined
    this.#abandoned = new Set()
    this.#roundAtMs = this.#context.options.clock.nowMs() + SETTLE_MS
  }

  settings({ config }: PlacementMachine): DriverSettings {
    if (this.#settings?.version !== config.version) {
      const { bootstrap, defaults = PLACEMENT_DEFAULTS } = this.#context.options
      const value = driverSettings(config, defaults, bootstrap.replicas, bootstrap.shards)
      this.#settings = { version: config.version, value }
    }
    return this.#settings.value
  }

  /** Goes on with what runs, and lets the schedulers plan when it is time to. */
  act(machine: PlacementMachine): void {
    this.#executor.tick()
    const nowMs = this.#context.options.clock.nowMs()
    this.#seek(machine, nowMs)
    const { liveness } = this.#context
    this.#heat.note(machine.map.shards, liveness.ledNow(nowMs), nowMs, this.#wallMs(), liveness.ledRevision)
    if (nowMs < this.#roundAtMs || this.#starting) return
    this.#roundAtMs = nowMs + ROUND_MS
    const atMs = this.#wallMs()
    const planned = this.#scheduling.run(this.#look(machine), atMs, this.#paused(machine, atMs))
    const operators = [...this.#takeOver(machine), ...planned]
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

  /** Once the leaders of a round have all been handed over, the next ones follow. */
  #goOn(): void {
    if (this.#again !== undefined) return
    this.#again = this.#context.options.clock.after(TRANSFERS_EVERY_MS, () => {
      this.#again = undefined
      const machine = this.#context.machine()
      if (machine === undefined || [...machine.operators.running.values()].some(isOneOfManyTransfers)) return
      this.#roundAtMs = 0
      this.act(machine)
    })
  }

  /** For stores that nobody sees to. One that somebody calls leaving at this moment gets until the next round to have its operator. */
  #takeOver({ map, operators }: PlacementMachine): StoreOperator[] {
    const running = [...operators.running.values()]
    const isSeenTo = (store: StoreId): boolean => running.some(({ plan }) => 'store' in plan && plan.store === store)
    const planned = planAbandoned(map, isSeenTo)
    const before = this.#abandoned
    this.#abandoned = new Set(planned.map(({ store }) => store))
    return planned.filter(({ store }) => before.has(store))
  }

  /** This store is a member of group 1 and does not lead it. */
  follow(leader: StoreId): void {
    this.#heatCopy.follow(leader)
  }

  operate(call: Call, request: OperateRequest, machine: PlacementMachine): void {
    if (machine.map.shards.length === 0) {
      answerError(call, errorValue('NOT_READY', 'the cluster is not founded yet'))
      return
    }
    if (request.what !== 'start') {
      this.#answer(call, request, machine)
      return
    }
    consult(request.request, machine.map, this.#calls, (heard) => {
      const now = this.#context.machine()
      if (now === undefined) answerError(call, notLeader(PLACEMENT_SHARD, undefined))
      else if (heard.kind === 'refused') call.answer({ kind: 'operate', answer: { ok: false, error: heard.error } })
      else if (heard.kind === 'not-yet') answerError(call, { ...heard.error, leader: this.#self })
      else this.#learn(heard.groups, () => this.#answer(call, request, this.#context.machine() ?? now))
    })
  }

  /** What the groups have just said of themselves, so that the next answer tells no older state. */
  #learn(groups: readonly LedGroup[], done: () => void): void {
    const { liveness, learned, options } = this.#context
    for (const { leader, description } of groups) liveness.described(leader, description, options.clock.nowMs())
    learned(
      groups.map(({ description }) => description.shard),
      done,
    )
  }

  #answer(call: Call, request: OperateRequest, machine: PlacementMachine): void {
    const wallMs = this.#wallMs()
    const context = {
      machine,
      index: this.#look(machine),
      liveness: this.#context.liveness,
      scheduling: this.#scheduling,
      executor: this.#executor,
      heat: this.#heat,
      ledNow: () => this.#context.liveness.ledNow(this.#context.options.clock.nowMs()),
      wallMs,
      replicas: this.#context.options.bootstrap.replicas,
      paused: this.#paused(machine, wallMs),
      propose: this.#context.propose,
      acceptsSetting: this.#context.options.acceptsSetting ?? isDriverSetting,
      lives: (id: StoreId) => this.#lives(id),
      spread: (done: (unreached: readonly StoreId[]) => void) => this.spread(machine, done),
    }
    operate(request, context, (answer) => call.answer({ kind: 'operate', answer }))
  }

  /** Hands the settings of the cluster to every store that lives; `done` is told who did not confirm. */
  spread({ map, config }: PlacementMachine, done: (unreached: readonly StoreId[]) => void): void {
    const store = this.#store
    if (store === undefined) {
      done([])
      return
    }
    const members = map.stores.filter(({ incarnation, state }) => incarnation !== '' && state !== 'gone')
    const ids = members.map(({ id }) => id).filter((id) => this.#lives(id))
    spreadSettings({ transport: this.#context.options.transport, store }, ids, config, done)
  }

  /**
   * Lets stores that are silent hear who leads. One that restarts knows only the founders, and group 1 may have moved away from all of them: then it
   * cannot find the leader, and only the leader knows of it.
   */
  #seek({ map, config }: PlacementMachine, nowMs: number): void {
    const store = this.#store
    if (store === undefined || nowMs < this.#seekAtMs) return
    this.#seekAtMs = nowMs + SEEK_INTERVAL_MS
    const silent = map.stores.map(({ id }) => id).filter((id) => id !== store.id && !this.#lives(id))
    if (silent.length === 0) return
    // Stores that hear it answer with their next heartbeat.
    spreadSettings({ transport: this.#context.options.transport, store }, silent, config, () => {})
  }

  /** It is heard, however long a store may be silent before it counts as down. */
  #lives(id: StoreId): boolean {
    const { liveness, options } = this.#context
    return liveness.state(id, options.clock.nowMs(), Number.POSITIVE_INFINITY) === 'up'
  }

  /** An operator ended badly: its shard is left alone for a while. */
  #hold(operator: OperatorRecord): void {
    const { plan } = operator
    if (isStoreOperator(plan)) return
    // Where a store fell silent the next plan has another one in its place.
    const wouldRepeat =
      plan.scheduler === 'repair' && awaitedOf(plan).every((id) => id === this.#self || this.#lives(id))
    this.#index.hold(shardsOf(plan), wouldRepeat ? 'all' : 'all-but-repair', this.#context.options.clock.nowMs())
  }

  #look(machine: PlacementMachine): PlacementIndex {
    const { map, operators } = machine
    const { plan: settings, downAfterMs } = this.settings(machine)
    const nowMs = this.#context.options.clock.nowMs()
    const { liveness } = this.#context
    const ended = (shard: ShardId): void => {
      liveness.ended(shard)
      this.#calls.forget(shard)
    }
    return this.#index.look({ map, operators, liveness, settings, downAfterMs, nowMs, self: this.#self, ended })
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

/** Balancing and draining go by counts, which are right as soon as a transfer has ended. Transfers for load have to wait for new measurements. */
function isOneOfManyTransfers({ plan }: OperatorRecord): boolean {
  return plan.kind === 'transfer-leader' && (plan.scheduler === 'balance-leaders' || plan.scheduler === 'drain')
}
