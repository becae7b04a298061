/**
 * The sequential model of one key. Revisions strictly increase. After a write with an unknown outcome, the revision is
 * unbound until an operation observes it.
 */
import { unreachable } from '../../base/index.ts'
import type { Condition, IncrementAction, Operation, Outcome } from './history.ts'

export interface RegisterState {
  /** Undefined when the key is absent. */
  readonly value: string | undefined
  /** Undefined if the key is absent or the revision is unbound. */
  readonly revision: number | undefined
  /** The highest known revision. Later writes must exceed it. */
  readonly highest: number
}

export const EMPTY_REGISTER: RegisterState = { value: undefined, revision: undefined, highest: 0 }

/**
 * Returns the state after `operation`, the same object if it is unchanged, or undefined if the outcome is impossible.
 * An unknown write without effect is rejected, because omitting it is equivalent.
 *
 * @param knownRevision The revision of an unknown put, if a read has revealed it.
 */
export function applyOperation(
  operation: Operation,
  state: RegisterState,
  knownRevision: number | undefined,
): RegisterState | undefined {
  const { action, outcome } = operation
  if (action.kind === 'increment') return increment(action, outcome, state)
  switch (outcome.kind) {
    case 'incremented':
      return undefined
    case 'none':
      return state
    case 'read':
      if (outcome.found === undefined) return state.value === undefined ? state : undefined
      return state.value === outcome.found.value ? bind(state, outcome.found.revision) : undefined
    case 'listed':
      return state.value === undefined ? undefined : bind(state, outcome.revision)
    case 'refused':
      return action.kind === 'get' ? undefined : refuse(action.condition, outcome.revision, state)
    case 'written':
    case 'deleted':
    case 'unknown':
      break
    default:
      return unreachable(outcome)
  }
  if (action.kind === 'get') return undefined
  const before = satisfy(action.condition, state)
  if (before === undefined) return undefined
  if (action.kind === 'put') {
    if (outcome.kind === 'deleted') return undefined
    const revision = outcome.kind === 'written' ? outcome.revision : knownRevision
    if (revision !== undefined && revision <= before.highest) return undefined
    return { value: action.value, revision, highest: revision ?? before.highest }
  }
  if (outcome.kind === 'written') return undefined
  const existed = before.value !== undefined
  if (outcome.kind === 'unknown') {
    if (existed) return absentAfter(before.highest)
    // Later steps of a batch depend on it, so it is placed even without effect.
    return operation.batch === undefined ? undefined : before
  }
  if (outcome.existed !== existed) return undefined
  if (!existed) return outcome.revision === undefined || outcome.revision >= before.highest ? state : undefined
  if (outcome.revision === undefined) return absentAfter(before.highest)
  return outcome.revision > before.highest ? absentAfter(outcome.revision) : undefined
}

function increment(action: IncrementAction, outcome: Outcome, state: RegisterState): RegisterState | undefined {
  if (outcome.kind === 'none') return state
  const sum = sumOf(action, state.value)
  if (outcome.kind === 'refused') {
    if (sum !== undefined || (outcome.revision === undefined) !== (state.value === undefined)) return undefined
    return outcome.revision === undefined ? state : bind(state, outcome.revision)
  }
  if (sum === undefined) return undefined
  const after = { value: String(sum), revision: undefined, highest: state.highest }
  if (outcome.kind === 'unknown') return after
  if (outcome.kind !== 'incremented' || outcome.sum !== sum) return undefined
  return outcome.revision === undefined ? after : bind(after, outcome.revision)
}

/** Deliberately independent of the state machine's arithmetic. Returns undefined if the increment must fail. */
function sumOf(
  { delta, min = Number.MIN_SAFE_INTEGER, max = Number.MAX_SAFE_INTEGER }: IncrementAction,
  value = '0',
): number | undefined {
  if (!/^-?\d{1,16}$/.test(value) || !Number.isSafeInteger(Number(value))) return undefined
  const sum = Number(value) + delta
  return sum >= min && sum <= max ? sum : undefined
}

/** With increments, a value need not come from a put, and one that was never read can still affect later results. */
export function hasIncrements(operations: readonly Operation[]): boolean {
  return operations.some(({ action }) => action.kind === 'increment')
}

function absentAfter(highest: number): RegisterState {
  return { value: undefined, revision: undefined, highest }
}

/** Binds the state's revision; undefined if it cannot be `revision`. */
function bind(state: RegisterState, revision: number): RegisterState | undefined {
  if (state.revision !== undefined) return state.revision === revision ? state : undefined
  return revision > state.highest ? { value: state.value, revision, highest: revision } : undefined
}

function refuse(condition: Condition, seen: number | undefined, state: RegisterState): RegisterState | undefined {
  if (seen === undefined) {
    const holdsForNothing = condition.kind === 'none' || condition.kind === 'absent'
    return state.value === undefined && !holdsForNothing ? state : undefined
  }
  const holdsForSeen =
    condition.kind === 'none' ||
    condition.kind === 'exists' ||
    (condition.kind === 'revision' && condition.revision === seen)
  return state.value === undefined || holdsForSeen ? undefined : bind(state, seen)
}

/** Returns the state, with its revision bound if necessary, if the condition can hold. */
function satisfy(condition: Condition, state: RegisterState): RegisterState | undefined {
  switch (condition.kind) {
    case 'none':
      return state
    case 'absent':
      return state.value === undefined ? state : undefined
    case 'exists':
      return state.value === undefined ? undefined : state
    case 'revision':
      return state.value === undefined ? undefined : bind(state, condition.revision)
    default:
      return unreachable(condition)
  }
}
