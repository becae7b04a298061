/**
 * Checks TTLs on single-writer keys: a key exists until its expiry time, never reappears, and never expires without a
 * TTL. Eventual expiry is checked after healing (`scenario.ts`), because it requires a leader and a placement driver.
 */
import { PASSED, type Verdict, violation } from './verdict.ts'

/** An operation with a known outcome. The steps of a key are in program order. */
export interface TtlStep {
  readonly client: string
  readonly key: string
  readonly calledMs: number
  readonly returnedMs: number
  readonly action: /** `ttlMs` is undefined for a key without a TTL. */
    | { readonly kind: 'put'; readonly value: string; readonly ttlMs: number | undefined }
    | { readonly kind: 'touch'; readonly found: boolean; readonly ttlMs: number }
    | { readonly kind: 'get'; readonly value: string | undefined }
    | { readonly kind: 'delete'; readonly found: boolean }
}

interface Held {
  readonly value: string
  /** The key must exist until this time. */
  readonly untilMs: number
}

/** `fastest` is the maximum rate of the cluster's clock relative to the history's. */
export function checkTtls(steps: readonly TtlStep[], fastest = 1): Verdict {
  const held = new Map<string, Held | undefined>()
  for (const step of steps) {
    const { key, action, calledMs } = step
    const before = held.get(key)
    const problem = contradiction(step, before)
    if (problem !== undefined) {
      const reason = `${step.client} at ${calledMs} ms: ${action.kind} of ${JSON.stringify(key)} says that ${problem}`
      return violation(reason, { key, fromMs: before?.untilMs ?? calledMs, toMs: step.returnedMs })
    }
    if (action.kind === 'put') held.set(key, { value: action.value, untilMs: endOf(calledMs, action.ttlMs, fastest) })
    else if (action.kind === 'delete' || !isFound(action)) held.set(key, undefined)
    else if (action.kind === 'touch' && before !== undefined)
      held.set(key, { value: before.value, untilMs: endOf(calledMs, action.ttlMs, fastest) })
  }
  return PASSED
}

function endOf(calledMs: number, ttlMs: number | undefined, fastest: number): number {
  return ttlMs === undefined ? Number.POSITIVE_INFINITY : calledMs + ttlMs / fastest
}

function isFound(action: Exclude<TtlStep['action'], { kind: 'put' }>): boolean {
  return action.kind === 'get' ? action.value !== undefined : action.found
}

/** Describes the violation, if any. */
function contradiction({ action, returnedMs }: TtlStep, before: Held | undefined): string | undefined {
  if (action.kind === 'put') return undefined
  if (!isFound(action)) {
    if (before === undefined || returnedMs >= before.untilMs) return undefined
    return Number.isFinite(before.untilMs)
      ? `it is gone, ${Math.round(before.untilMs - returnedMs)} ms before its time`
      : 'it is gone, although it has no lifetime'
  }
  if (before === undefined) return 'it is there, and was gone before'
  const isOther = action.kind === 'get' && action.value !== before.value
  return isOther ? `it has ${JSON.stringify(action.value)} instead of ${JSON.stringify(before.value)}` : undefined
}
