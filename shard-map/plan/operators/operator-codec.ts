/**
 * Encodes operators as plain arrays for the placement driver's log and state. Decoders validate every field and never
 * throw. `m` and `r` are the membership and range epochs.
 *
 *   shard operator  [kind, shard, m, r, other or null, scheduler, reason, [name, number, ...], [step, ...],
 *                    bytesToSend, [influence, ...]]
 *   other           [shard, m, r]
 *   influence       [shard, leader or null, [store, ...]]
 *   store operator  [kind, store, reason, [step, ...]]
 *   maintenance     [kind, group or null, reason, [step, ...]]
 *
 *   [what, shard, store, replica or null]       add-learner
 *   [what, shard, store]                        wait-caught-up, remove-learner, transfer-leader
 *   [what, shard, [store, ...], [store, ...]]   enter-joint (promote, demote)
 *   [what, shard]                               leave-joint
 *   [what, shard, [key, ...] or policy]         split
 *   [what, shard, into]                         prepare-merge, commit-merge, rollback-merge
 *   [what, store]                               give-leaders, give-replicas, retire, take-back, flush-store
 *   [what, store, group]                        compact-log
 *
 * Kinds, steps and schedulers are indexes into the append-only lists below. A higher index comes from a newer release
 * and is not corruption. `foreignOperator` detects it, and the replica waits for an upgrade because it cannot apply the
 * entry. A new kind must therefore be decodable one release before it is first used.
 */
import { isUnreadable, type Plain, type Unreadable } from '../../codec.ts'
import { shown } from '../../shown.ts'
import type { Epoch } from '../../types.ts'
import type { UpkeepStep } from './maintenance.ts'
import type { Influence, OperatorKind, OperatorStep, PlannedOperator } from './operator.ts'
import { isStoreOperator, type StoreOperator, type StoreOperatorKind, type StoreStep } from './store-operator.ts'

const KINDS = [
  'move',
  'add-replica',
  'remove-replica',
  'remove-learner',
  'promote-learner',
  'leave-joint',
  'transfer-leader',
  'split',
  'merge',
  'drain',
  'decommission',
  'snapshot',
  'compact',
  'recommission',
] as const satisfies readonly (OperatorKind | StoreOperatorKind)[]

const STEP_KINDS = [
  'add-learner',
  'wait-caught-up',
  'enter-joint',
  'leave-joint',
  'remove-learner',
  'transfer-leader',
  'split',
  'prepare-merge',
  'commit-merge',
  'give-leaders',
  'give-replicas',
  'retire',
  'rollback-merge',
  'flush-store',
  'compact-log',
  'take-back',
] as const satisfies readonly (OperatorStep | StoreStep)['what'][]

const OWNERS = [
  'by-hand',
  'repair',
  'isolation',
  'drain',
  'split',
  'merge',
  'balance-load',
  'balance-replicas',
  'balance-leaders',
] as const satisfies readonly PlannedOperator['scheduler'][]

/** Far above anything that a planner produces. Longer input is treated as corrupt. */
const LIST_MAX = 256
const TEXT_MAX = 4096

/**
 * Encodes an operator as a plain array.
 *
 * @example
 * const json = JSON.stringify(operatorToPlain(operator))
 */
export function operatorToPlain(operator: PlannedOperator | StoreOperator): Plain {
  const kind = KINDS.indexOf(operator.kind)
  const steps = operator.steps.map(stepToPlain)
  if (isStoreOperator(operator)) {
    const subject = 'store' in operator ? operator.store : (operator.group ?? null)
    return [kind, subject, operator.reason, steps]
  }
  const { shard, epoch, other, scheduler, reason, numbers, bytesToSend, influence } = operator
  return [
    kind,
    shard,
    epoch.membership,
    epoch.range,
    other === undefined ? null : [other.shard, other.epoch.membership, other.epoch.range],
    OWNERS.indexOf(scheduler),
    reason,
    Object.entries(numbers).flat(),
    steps,
    bytesToSend,
    influence.map((each): Plain => [each.shard, each.leader ?? null, each.replicas]),
  ]
}

/**
 * Encodes a step as a plain array.
 *
 * @example
 * stepToPlain({ what: 'leave-joint', shard: 2 }) // [3, 2]
 */
export function stepToPlain(step: OperatorStep | StoreStep): Plain {
  const kindCode = STEP_KINDS.indexOf(step.what)
  switch (step.what) {
    case 'add-learner':
      return [kindCode, step.shard, step.store, step.replicaId ?? null]
    case 'wait-caught-up':
    case 'remove-learner':
      return [kindCode, step.shard, step.store]
    case 'enter-joint':
      return [kindCode, step.shard, step.promote, step.demote]
    case 'leave-joint':
      return [kindCode, step.shard]
    case 'transfer-leader':
      return [kindCode, step.shard, step.to]
    case 'split':
      return [kindCode, step.shard, 'keys' in step.at ? step.at.keys : step.at.policy]
    case 'prepare-merge':
    case 'commit-merge':
    case 'rollback-merge':
      return [kindCode, step.shard, step.into]
    case 'give-leaders':
    case 'give-replicas':
    case 'retire':
    case 'take-back':
    case 'flush-store':
      return [kindCode, step.store]
    case 'compact-log':
      return [kindCode, step.store, step.group]
  }
}

/**
 * Describes a kind, scheduler or step from a newer release. Returns undefined for any other input, valid or not.
 *
 * @example
 * foreignOperator([99]) // 'operator kind 99'
 */
export function foreignOperator(plain: unknown): string | undefined {
  if (!Array.isArray(plain)) return undefined
  const [kind, subject] = plain as unknown[]
  if (isBeyond(kind, KINDS)) return `operator kind ${kind}`
  const isOfStore = kind === KINDS.indexOf('snapshot') || kind === KINDS.indexOf('compact') || isText(subject)
  const [owner, steps] = isOfStore ? [0, plain[3] as unknown] : [plain[5] as unknown, plain[8] as unknown]
  if (isBeyond(owner, OWNERS)) return `scheduler ${owner}`
  if (!Array.isArray(steps) || steps.length > LIST_MAX) return undefined
  return firstOf(steps, foreignStep)
}

/**
 * Like `foreignOperator`, for a single step.
 *
 * @example
 * foreignStep([99]) // 'operator step 99'
 */
export function foreignStep(plain: unknown): string | undefined {
  const [what] = Array.isArray(plain) ? (plain as unknown[]) : []
  return isBeyond(what, STEP_KINDS) ? `operator step ${what}` : undefined
}

/**
 * Decodes and validates an operator.
 *
 * @example
 * const operator = operatorFromPlain(JSON.parse(json))
 */
export function operatorFromPlain(plain: unknown): PlannedOperator | StoreOperator | Unreadable {
  if (!Array.isArray(plain)) return unreadable('an operator must be an array')
  const kind = KINDS[plain[0] as number]
  if (kind === undefined) return unreadable(`unknown operator kind ${shown(plain[0])}`)
  switch (kind) {
    case 'drain':
    case 'decommission':
    case 'recommission':
    case 'snapshot':
    case 'compact':
      return storeOperatorFromPlain(kind, plain)
    default:
      return plannedFromPlain(kind, plain)
  }
}

function plannedFromPlain(kind: OperatorKind, plain: readonly unknown[]): PlannedOperator | Unreadable {
  const [, shard, membership, range, otherPlain, owner, reason, numbersPlain, stepsPlain, bytesToSend, influences] =
    plain
  const epoch = readEpoch(membership, range)
  const scheduler = OWNERS[owner as number]
  if (!isCount(shard) || epoch === undefined || scheduler === undefined || !isText(reason) || !isAmount(bytesToSend)) {
    return unreadable('the operator has invalid fields')
  }
  const numbers = readNumbers(numbersPlain)
  const steps = readAll(stepsPlain, shardStepFromPlain)
  const influence = readAll(influences, influenceFromPlain)
  if (numbers === undefined || steps === undefined || influence === undefined) {
    return unreadable('the operator has invalid numbers, steps or influence')
  }
  const operator = { kind, shard, epoch, scheduler, reason, numbers, steps, bytesToSend, influence }
  if (otherPlain === null) return operator
  const other = readOther(otherPlain)
  return other === undefined ? unreadable('the operator has an invalid second shard') : { ...operator, other }
}

function storeOperatorFromPlain(kind: StoreOperatorKind, plain: readonly unknown[]): StoreOperator | Unreadable {
  const [, subject, reason, stepsPlain] = plain
  const steps = readAll(stepsPlain, storeStepFromPlain)
  if (!isText(reason) || steps === undefined) return unreadable('the store operator has invalid fields')
  if (kind !== 'snapshot' && kind !== 'compact') {
    return isText(subject)
      ? { kind, store: subject, reason, steps }
      : unreadable('a store operator must have a store id')
  }
  const maintenanceSteps = steps.filter(isMaintenanceStep)
  if (maintenanceSteps.length < steps.length || !(subject === null || isCount(subject))) {
    return unreadable('the maintenance operator has invalid fields')
  }
  return { kind, group: subject ?? undefined, reason, steps: maintenanceSteps }
}

export function shardStepFromPlain(plain: unknown): OperatorStep | Unreadable {
  const step = stepFromPlain(plain)
  if (isUnreadable(step)) return step
  return 'shard' in step ? step : unreadable('a shard operator must not contain a store step')
}

function isMaintenanceStep(step: StoreStep): step is UpkeepStep {
  return step.what === 'flush-store' || step.what === 'compact-log'
}

function storeStepFromPlain(plain: unknown): StoreStep | Unreadable {
  const step = stepFromPlain(plain)
  if (isUnreadable(step)) return step
  return 'shard' in step ? unreadable('a store operator must not contain a shard step') : step
}

/**
 * Decodes and validates a step.
 *
 * @example
 * stepFromPlain([3, 2]) // { what: 'leave-joint', shard: 2 }
 */
export function stepFromPlain(plain: unknown): OperatorStep | StoreStep | Unreadable {
  if (!Array.isArray(plain)) return unreadable('a step must be an array')
  const what = STEP_KINDS[plain[0] as number]
  if (what === undefined) return unreadable(`unknown step ${shown(plain[0])}`)
  const [, subject, first, second] = plain as unknown[]
  return readAnyStep(what, subject, first, second) ?? unreadable(`the ${what} step has invalid fields`)
}

function readAnyStep(
  what: (typeof STEP_KINDS)[number],
  subject: unknown,
  first: unknown,
  second: unknown,
): OperatorStep | StoreStep | undefined {
  switch (what) {
    case 'give-leaders':
    case 'give-replicas':
    case 'retire':
    case 'take-back':
    case 'flush-store':
      return isText(subject) ? { what, store: subject } : undefined
    case 'compact-log':
      return isText(subject) && isCount(first) ? { what, store: subject, group: first } : undefined
    default:
      return isCount(subject) ? readStep(what, subject, first, second) : undefined
  }
}

function readStep(
  what: OperatorStep['what'],
  shard: number,
  first: unknown,
  second: unknown,
): OperatorStep | undefined {
  switch (what) {
    case 'add-learner':
      if (!isText(first)) return undefined
      if (second === null) return { what, shard, store: first }
      return isCount(second) ? { what, shard, store: first, replicaId: second } : undefined
    case 'wait-caught-up':
    case 'remove-learner':
      return isText(first) ? { what, shard, store: first } : undefined
    case 'enter-joint':
      return isTexts(first) && isTexts(second) ? { what, shard, promote: first, demote: second } : undefined
    case 'leave-joint':
      return { what, shard }
    case 'transfer-leader':
      return isText(first) ? { what, shard, to: first } : undefined
    case 'split':
      if (first === 'size' || first === 'load') return { what, shard, at: { policy: first } }
      return isTexts(first) && first.length > 0 ? { what, shard, at: { keys: first } } : undefined
    case 'prepare-merge':
    case 'commit-merge':
    case 'rollback-merge':
      return isCount(first) ? { what, shard, into: first } : undefined
  }
}

function influenceFromPlain(plain: unknown): Influence | Unreadable {
  const [shard, leader, replicas] = Array.isArray(plain) ? (plain as unknown[]) : []
  if (!isCount(shard) || !isTexts(replicas) || !(leader === null || isText(leader))) {
    return unreadable('an influence with wrong fields')
  }
  return { shard, leader: leader ?? undefined, replicas }
}

function readOther(plain: unknown): { readonly shard: number; readonly epoch: Epoch } | undefined {
  const [shard, membership, range] = Array.isArray(plain) ? (plain as unknown[]) : []
  const epoch = readEpoch(membership, range)
  return isCount(shard) && epoch !== undefined ? { shard, epoch } : undefined
}

function readEpoch(membership: unknown, range: unknown): Epoch | undefined {
  return isCount(membership) && isCount(range) ? { membership, range } : undefined
}

function readNumbers(plain: unknown): Record<string, number> | undefined {
  if (!Array.isArray(plain) || plain.length > LIST_MAX || plain.length % 2 !== 0) return undefined
  const numbers: [string, number][] = []
  for (let i = 0; i < plain.length; i += 2) {
    const [name, value] = [plain[i] as unknown, plain[i + 1] as unknown]
    if (!isText(name) || typeof value !== 'number') return undefined
    numbers.push([name, value])
  }
  return Object.fromEntries(numbers)
}

function readAll<T extends object>(plain: unknown, read: (item: unknown) => T | Unreadable): T[] | undefined {
  if (!Array.isArray(plain) || plain.length > LIST_MAX) return undefined
  const items: T[] = []
  for (const each of plain) {
    const item = read(each)
    if (isUnreadable(item)) return undefined
    items.push(item)
  }
  return items
}

function isBeyond(index: unknown, list: readonly unknown[]): index is number {
  return isCount(index) && index >= list.length
}

function firstOf<T>(items: readonly unknown[], find: (item: unknown) => T | undefined): T | undefined {
  for (const item of items) {
    const found = find(item)
    if (found !== undefined) return found
  }
  return undefined
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

function isAmount(value: unknown): value is number {
  return typeof value === 'number' && Number.isFinite(value) && value >= 0
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value.length <= TEXT_MAX
}

function isTexts(value: unknown): value is string[] {
  return Array.isArray(value) && value.length <= LIST_MAX && value.every(isText)
}

function unreadable(reason: string): Unreadable {
  return { unreadable: reason }
}
