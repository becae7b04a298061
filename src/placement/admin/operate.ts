import {
  type MapChange,
  type PlacementIndex,
  type PlannedOperator,
  planByHand,
  planRecommission,
  planStoreOperator,
  planUpkeep,
  SCHEDULERS,
  type SchedulerName,
  type ShardId,
  type StoreId,
  type StoreInfo,
  type StoreOperator,
  storeById,
} from '../../../shard-map/index.ts'
import { shellOperands } from '../../base/index.ts'
import {
  type ClusterConfig,
  type ConfigChange,
  type JsonValue,
  type OperatorRecord,
  type PlacementCommand,
  type PlacementMachine,
  type PlacementResult,
  recordForgotten,
} from '../../machine/index.ts'
import {
  type ErrorValue,
  errorValue,
  type OperateRequest,
  type OperateResponse,
  timeout,
} from '../../protocol/index.ts'
import type { DriverTask, TaskOperation } from '../driver-task.ts'
import { planRejected } from '../errors.ts'
import type { OperatorExecutor } from '../execution/executor.ts'
import { stepsDocument } from '../heat/heat-copy.ts'
import { type HeatHistory, heatMapDocument, hotDocument } from '../heat/heat-history.ts'
import type { LeaderReport, Liveness } from '../liveness.ts'
import type { MovementInputs, Movements } from '../progress/movements.ts'
import type { Scheduling } from '../scheduling.ts'
import { decisionDocument, noOpDocument, operatorDocument, previewDocument, timeText } from './responses.ts'

/**
 * Handlers for admin requests: manual operators, the store lifecycle, schedulers, explanations and settings. A dry run
 * uses the same planning functions but proposes nothing. `PlacementService` has already checked leadership.
 */
export interface OperateContext extends ConfigureContext {
  readonly machine: PlacementMachine
  readonly index: PlacementIndex
  readonly liveness: Liveness
  readonly scheduling: Scheduling
  readonly executor: OperatorExecutor
  /** Undefined while a new leader collects heartbeats, because every shard would appear leaderless and empty. */
  readonly movements: Movements | undefined
  readonly snapshotBytesPerSecond: number
  readonly repairBytesPerSecond: number
  readonly heat: HeatHistory
  readonly tasks: readonly DriverTask[]
  /** The latest shard reports from reachable leaders. */
  readonly ledNow: () => ReadonlyMap<ShardId, LeaderReport>
  /** Whether the store has sent a recent heartbeat. */
  readonly isLive: (store: StoreId) => boolean
  /** The replication factor. */
  readonly replicas: number
  readonly paused: ReadonlySet<SchedulerName>
}

type Respond = (response: OperateResponse) => void

export function operate(request: OperateRequest, context: OperateContext, respond: Respond): void {
  const operations = OPERATIONS as Partial<Record<OperateRequest['what'], Operation<OperateRequest['what']>>>
  const operation = operations[request.what] ?? operateByTask
  operation(context, request, respond)
}

function operateByTask({ tasks, machine }: OperateContext, request: OperateRequest, respond: Respond): void {
  const [operation] = tasks.flatMap(({ operations }) => operations?.[request.what as TaskOperation] ?? [])
  if (operation === undefined)
    respond(refused(errorValue('NOT_READY', `no task of the driver handles "${request.what}"`)))
  // The compiler cannot relate an operation to the name by which it was looked up.
  else respond(operation(request as never, machine))
}

type Operation<What extends OperateRequest['what']> = (
  context: OperateContext,
  request: Extract<OperateRequest, { readonly what: What }>,
  respond: Respond,
) => void

const OPERATIONS: { readonly [What in Exclude<OperateRequest['what'], TaskOperation>]: Operation<What> } = {
  start: startManual,
  'list-operators': (context, _, respond) =>
    respond(
      success({
        operators: allOperators(context).map((operator) => documentOf(context, operator)),
        movements: context.movements?.list(movementInputs(context)) ?? [],
      }),
    ),
  'show-operator': (context, request, respond) =>
    withOperator(context, request.operator, respond, (operator) => respond(success(documentOf(context, operator)))),
  'cancel-operator': (context, request, respond) =>
    withOperator(context, request.operator, respond, (operator) => cancel(context, operator, respond)),
  drain: leave,
  decommission: leave,
  recommission: (context, { store, dryRun }, respond) => recommission(context, store, dryRun, respond),
  'register-store': (context, { store: id, address, labels }, respond) => {
    const store = { id, address, labels, incarnation: '', version: '', state: 'registered' } as const
    change(context, { kind: 'register-store', store }, respond)
  },
  'forget-store': (context, { store }, respond) =>
    withStore(context, store, respond, (info) => forget(context, info, respond)),
  'label-store': (context, { store, labels }, respond) =>
    withStore(context, store, respond, () => change(context, { kind: 'label-store', store, labels }, respond)),
  snapshot: startMaintenance,
  compact: startMaintenance,
  rebalance: (context, { dryRun }, respond) => rebalance(context, dryRun, respond),
  'list-schedulers': (context, _, respond) =>
    respond(success({ schedulers: SCHEDULERS.map((name) => schedulerDocument(context, name)) })),
  'pause-scheduler': (context, { scheduler, seconds }, respond) => pause(context, scheduler, seconds, respond),
  'explain-shard': (context, { shard }, respond) => explain(context, { shard }, respond),
  'explain-store': (context, { store }, respond) => explain(context, { store }, respond),
  hot: (context, _, respond) => respond(success(hotDocument(context.ledNow()))),
  'heat-map': (context, _, respond) => respond(success(heatMapDocument(context.heat.map(context.wallMs)))),
  'heat-steps': (context, { after }, respond) => respond(success(stepsDocument(context.heat, after))),
  'show-settings': (context, _, respond) => respond(success(settingsDocument(context))),
  'settings-history': (context, _, respond) => respond(success(historyDocument(context))),
  configure: (context, request, respond) =>
    configure(context, request, (document, error) =>
      respond(error === undefined ? success(document ?? {}) : refused(error)),
    ),
}

function startManual(
  context: OperateContext,
  { request, dryRun }: OperateRequest & { readonly what: 'start' },
  respond: Respond,
): void {
  const plan = planByHand(context.index, request)
  const { kind, shard } = request
  // A transfer to the current leader succeeds, so that it can be retried after a lost response.
  if (!plan.ok && plan.code === 'nothing-to-do' && kind === 'transfer-leader')
    respond(success(noOpDocument(kind, shard, plan.message, context.wallMs)))
  else if (!plan.ok) respond(refused(planRejected(plan, shard)))
  else if (dryRun) respond(success(previewDocument(plan.operator, context.wallMs)))
  else start(context, plan.operator, respond)
}

function start(
  context: OperateContext,
  operator: PlannedOperator | StoreOperator,
  respond: Respond,
  forecast: object = {},
): void {
  const command = { kind: 'start-operators', operators: [operator], atMs: context.wallMs } as const
  context.propose(command, (result) => {
    if (result?.kind !== 'operators-started') {
      respond(refused(outcomeUnknown('the operator may have been started')))
      return
    }
    const [started] = result.started
    if (started?.ok !== true) {
      respond(refused(errorValue('OPERATOR_CONFLICT', started?.message ?? 'the operator was not started')))
      return
    }
    respond(success({ ...operatorDocument(started.operator, undefined), ...forecast }))
    context.executor.begin([started.operator])
  })
}

function cancel(context: OperateContext, operator: OperatorRecord, respond: Respond): void {
  const { id, plan, state, unwinding } = operator
  if (state !== 'running') {
    const how = state === 'cancelled' ? 'been cancelled' : state
    respond(
      refused(
        errorValue('OPERATOR_CONFLICT', `operator ${id} has already ${how}`, {
          hint: 'only a running operator can be cancelled',
        }),
      ),
    )
    return
  }
  if (unwinding !== undefined) {
    respond(refused(errorValue('OPERATOR_CONFLICT', `operator ${id} is already rolling back`)))
    return
  }
  const unwind = (): void => {
    context.executor.unwind(operator, 'cancelled', 'cancelled manually', (result) => {
      if (result?.kind === 'operator') respond(success(operatorDocument(result.operator, undefined)))
      else if (result?.kind === 'refused') respond(refused(errorValue('OPERATOR_CONFLICT', result.message)))
      else respond(refused(outcomeUnknown('the operator may have been cancelled')))
    })
  }
  if (!('store' in plan)) {
    unwind()
    return
  }
  const back = { kind: 'set-store-state', store: plan.store, state: 'up' } as const
  context.propose({ kind: 'change', change: back }, (result) => {
    if (result?.kind === 'applied') unwind()
    else respond(refused(outcomeUnknown(`store ${plan.store} may have been returned to service`)))
  })
}

/** Starts a drain or decommission: sets the state that the drain scheduler acts on, then starts a tracking operator. */
function leave(
  context: OperateContext,
  { what: kind, store, dryRun }: OperateRequest & { readonly what: 'drain' | 'decommission' },
  respond: Respond,
): void {
  const running = storeOperator(context, store)
  // A repeated request attaches to the running operator.
  if (running?.plan.kind === kind) {
    respond(success(documentOf(context, running)))
    return
  }
  const { map } = context.machine
  const plan = planStoreOperator(map, kind, store, context.replicas)
  if (!plan.ok) {
    respond(refused(planRejected(plan)))
    return
  }
  const forecast = progressOf(context, plan.operator, false)
  if (dryRun) {
    respond(success({ ...previewDocument(plan.operator, context.wallMs), ...forecast }))
    return
  }
  const state = kind === 'drain' ? 'draining' : 'decommissioning'
  const begin = (): void => {
    context.propose({ kind: 'change', change: { kind: 'set-store-state', store, state } }, (result) => {
      if (result?.kind === 'applied') start(context, plan.operator, respond, forecast)
      else if (result?.kind === 'refused') respond(refused(storeConflict(store, result.message)))
      else respond(refused(outcomeUnknown(`store ${store} may be ${state} now`)))
    })
  }
  if (running === undefined) begin()
  // A decommission supersedes a running drain.
  else context.executor.unwind(running, 'cancelled', `superseded by the decommission of store ${store}`, begin)
}

function recommission(context: OperateContext, store: StoreId, dryRun: boolean, respond: Respond): void {
  const plan = planRecommission(context.machine.map, store)
  if (!plan.ok) {
    respond(refused(planRejected(plan)))
    return
  }
  if (dryRun) {
    respond(success(previewDocument(plan.operator, context.wallMs)))
    return
  }
  const running = storeOperator(context, store)
  const begin = (): void => start(context, plan.operator, respond)
  if (running === undefined) begin()
  else context.executor.unwind(running, 'cancelled', `store ${store} was recommissioned`, begin)
}

/** Only a decommissioned store gets a tombstone. That state is final, so the tombstone is right even if the rest fails. */
function forget(context: OperateContext, info: StoreInfo, respond: Respond): void {
  const remove = (): void => change(context, { kind: 'forget-store', store: info.id }, respond)
  if (info.state !== 'gone' || info.incarnation === '') {
    remove()
    return
  }
  context.propose(recordForgotten(context.machine.config, info, context.wallMs), (result) => {
    if (result?.kind === 'configured') remove()
    else respond(refused(outcomeUnknown(`store ${info.id} is still listed, but may have been told to stop`)))
  })
}

function startMaintenance(
  context: OperateContext,
  { what: kind, shard, dryRun }: OperateRequest & { readonly what: 'snapshot' | 'compact' },
  respond: Respond,
): void {
  const { machine, isLive, wallMs } = context
  const plan = planUpkeep(machine.map, kind, shard, isLive)
  if (!plan.ok) respond(refused(planRejected(plan, shard)))
  else if (dryRun) respond(success(previewDocument(plan.operator, wallMs)))
  else start(context, plan.operator, respond)
}

function rebalance(context: OperateContext, dryRun: boolean, respond: Respond): void {
  const { scheduling, index, wallMs, paused } = context
  if (dryRun) {
    const operators = scheduling.preview(index, wallMs, paused)
    respond(success({ operators: operators.map((operator) => previewDocument(operator, wallMs)) }))
    return
  }
  const operators = scheduling.run(index, wallMs, paused)
  if (operators.length === 0) {
    respond(success({ operators: [] }))
    return
  }
  context.propose({ kind: 'start-operators', operators, atMs: wallMs }, (result) => {
    if (result?.kind !== 'operators-started') {
      respond(refused(outcomeUnknown('operators may have been started')))
      return
    }
    const started = result.started.flatMap((each) => (each.ok ? [each.operator] : []))
    respond(success({ operators: started.map((operator) => operatorDocument(operator, undefined)) }))
    context.executor.begin(started)
  })
}

function pause(context: OperateContext, scheduler: SchedulerName, seconds: number | undefined, respond: Respond): void {
  const untilMs = seconds === undefined ? undefined : context.wallMs + seconds * 1000
  context.propose({ kind: 'pause-scheduler', scheduler, untilMs }, (result) => {
    if (result?.kind === 'scheduler-paused') respond(success(schedulerDocument(context, scheduler)))
    else respond(refused(outcomeUnknown(`scheduler ${scheduler} may have been changed`)))
  })
}

function schedulerDocument({ machine, scheduling, wallMs }: OperateContext, name: SchedulerName): object {
  const untilMs = machine.operators.pauses.get(name) ?? 0
  const isPaused = untilMs > wallMs
  const lastMs = scheduling.lastRunMs(name)
  return {
    name,
    paused: isPaused,
    pausedUntil: isPaused ? timeText(untilMs) : null,
    lastRunAt: lastMs === undefined ? null : timeText(lastMs),
  }
}

function explain(
  context: OperateContext,
  subject: { readonly shard: number } | { readonly store: StoreId },
  respond: Respond,
): void {
  const { scheduling, index, wallMs, paused } = context
  if ('shard' in subject) {
    const decisions = scheduling.explainShard(index, subject.shard, wallMs, paused)
    if (decisions === undefined) {
      respond(
        refused(errorValue('SHARD_NOT_FOUND', `there is no shard ${subject.shard}`, { hint: 'flotilla shard ls' })),
      )
    } else respond(success({ subject, decisions: decisions.map(decisionDocument) }))
    return
  }
  const decisions = scheduling.explainStore(index, subject.store, wallMs, paused)
  if (decisions === undefined) respond(refused(storeUnknown(subject.store)))
  else respond(success({ subject, decisions: decisions.map(decisionDocument) }))
}

function change(context: OperateContext, mapChange: MapChange & { readonly store: unknown }, respond: Respond): void {
  const { store } = mapChange
  const id = typeof store === 'string' ? store : (store as { readonly id: StoreId }).id
  context.propose({ kind: 'change', change: mapChange }, (result) => {
    if (result?.kind === 'applied') respond(success({ store: id }))
    else if (result?.kind === 'refused') respond(refused(storeConflict(id, result.message)))
    else respond(refused(outcomeUnknown('the change may have been applied')))
  })
}

function allOperators({ machine }: OperateContext): OperatorRecord[] {
  const { running, finished } = machine.operators
  return [...running.values(), ...finished.values()].sort((a, b) => b.id - a.id)
}

function documentOf(context: OperateContext, operator: OperatorRecord): object {
  if (operator.state !== 'running') return operatorDocument(operator, undefined)
  const document = operatorDocument(operator, context.executor.waitReason(operator.id))
  return { ...document, ...progressOf(context, operator.plan, true) }
}

/** The progress fields of a drain or decommission. An obstacle replaces `waitsFor`. */
function progressOf(context: OperateContext, plan: PlannedOperator | StoreOperator, hasStarted: boolean): object {
  if (plan.kind !== 'drain' && plan.kind !== 'decommission') return {}
  const movement = context.movements?.describe({ kind: plan.kind, store: plan.store }, movementInputs(context))
  if (movement === undefined) return { waitsFor: 'the placement driver is new and still collects heartbeats' }
  return {
    ...(plan.kind === 'drain' ? {} : { movement: hasStarted ? movement : { ...movement, limit: null } }),
    ...(movement.obstacle === null ? {} : { waitsFor: movement.obstacle }),
  }
}

function movementInputs(context: OperateContext): MovementInputs {
  const { machine, index, paused, snapshotBytesPerSecond, repairBytesPerSecond, wallMs } = context
  const { map, operators } = machine
  const { deferred } = context.scheduling
  return {
    map,
    running: operators.running,
    deferred,
    index,
    paused,
    snapshotBytesPerSecond,
    repairBytesPerSecond,
    wallMs,
  }
}

function withOperator(
  { machine }: OperateContext,
  text: string,
  respond: Respond,
  use: (operator: OperatorRecord) => void,
): void {
  const id = /^[0-9]{1,15}$/.test(text) ? Number(text) : -1
  const operator = machine.operators.running.get(id) ?? machine.operators.finished.get(id)
  if (operator !== undefined) use(operator)
  else {
    const hint = 'flotilla operator ls lists running and recently finished operators'
    respond(refused(errorValue('OPERATOR_NOT_FOUND', `there is no operator ${text.slice(0, 40)}`, { hint })))
  }
}

function withStore({ machine }: OperateContext, id: StoreId, respond: Respond, use: (info: StoreInfo) => void): void {
  const info = storeById(machine.map, id)
  if (info === undefined) respond(refused(storeUnknown(id)))
  else use(info)
}

function storeOperator({ machine }: OperateContext, store: StoreId): OperatorRecord | undefined {
  return [...machine.operators.running.values()].find(({ plan }) => 'store' in plan && plan.store === store)
}

function storeUnknown(id: StoreId): ErrorValue {
  return errorValue('STORE_NOT_FOUND', `there is no store ${id}`, { hint: 'flotilla store ls' })
}

/** The error for a request that the store's current state does not allow. */
function storeConflict(id: StoreId, message: string): ErrorValue {
  return errorValue('OPERATOR_CONFLICT', message, { hint: `flotilla store show ${shellOperands(id)}` })
}

function outcomeUnknown(description: string): ErrorValue {
  return timeout(`the placement driver lost leadership: ${description}`, 'unknown')
}

function success(document: object): OperateResponse {
  return { ok: true, document }
}

function refused(error: ErrorValue): OperateResponse {
  return { ok: false, error }
}

interface ConfigureContext {
  readonly machine: { readonly config: ClusterConfig; readonly configHistory: readonly ConfigChange[] }
  readonly wallMs: number
  readonly acceptsSetting: (name: string, value: JsonValue) => boolean
  readonly propose: (command: PlacementCommand, done: (result: PlacementResult | undefined) => void) => void
  /** Pushes the settings to all stores and reports those that did not acknowledge. */
  readonly spread: (done: (unreached: readonly StoreId[]) => void) => void
}

function settingsDocument({ machine }: ConfigureContext): object {
  const { version, settings } = machine.config
  return { version, settings: Object.fromEntries(settings) }
}

/** The change history, newest first. */
function historyDocument({ machine }: ConfigureContext): object {
  const changes = machine.configHistory.map(({ version, atMs, by, settings }) => ({
    version,
    ts: timeText(atMs),
    by,
    settings: settings.map(([name, before, after]) => ({ name, before, after })),
  }))
  return { changes: changes.reverse() }
}

/** The gateway has validated the values against the schema. This only rejects those that cannot apply at runtime. */
function configure(
  context: ConfigureContext,
  request: OperateRequest & { readonly what: 'configure' },
  done: (document: object | undefined, error: ErrorValue | undefined) => void,
): void {
  const { settings, expectedVersion, by } = request
  const unsupported = settings.find(([name, value]) => !context.acceptsSetting(name, value))
  if (unsupported !== undefined) {
    const message = `${unsupported[0]} cannot be set to this value while the cluster is running`
    const hint = 'flotilla config show lists the dynamic settings; stores on an older release may support fewer'
    done(undefined, errorValue('INVALID_ARGUMENT', message, { hint }))
    return
  }
  const author = by === undefined ? {} : { by }
  context.propose({ kind: 'configure', settings, expectedVersion, ...author, atMs: context.wallMs }, (result) => {
    if (result?.kind === 'refused') {
      done(
        undefined,
        errorValue('OPERATOR_CONFLICT', result.message, { hint: 'read the settings again, then retry the change' }),
      )
    } else if (result?.kind !== 'configured') {
      done(undefined, timeout('the placement driver lost leadership: the settings may have been changed', 'unknown'))
    } else context.spread((unreached) => done({ ...settingsDocument(context), unreached }, undefined))
  })
}
