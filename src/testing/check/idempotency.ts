/**
 * Checks idempotent writes on single-writer keys. Each applies once, no later than its first response, and every retry
 * gets the same response. A delayed attempt must not overwrite later writes.
 */
import { PASSED, type Verdict, violation } from './verdict.ts'

/** A response. The steps of a key are in program order, and a client retries a request until it gets one. */
export interface IdempotentStep {
  readonly client: string
  readonly key: string
  readonly calledMs: number
  readonly returnedMs: number
  readonly action: /** `value` is undefined for a delete. `revision` is undefined if the write was wrongly rejected. */
    | {
        readonly kind: 'write'
        readonly request: string
        readonly value: string | undefined
        readonly revision: number | undefined
      }
    | { readonly kind: 'get'; readonly value: string | undefined }
}

interface Known {
  readonly value: string | undefined
  readonly revision: number
  readonly answers: Map<string, number>
}

export function checkIdempotency(steps: readonly IdempotentStep[]): Verdict {
  const keys = new Map<string, Known>()
  for (const step of steps) {
    const { key, action, calledMs } = step
    const known: Known = keys.get(key) ?? { value: undefined, revision: 0, answers: new Map() }
    const problem = contradiction(step, known)
    if (problem !== undefined) {
      const reason = `${step.client} at ${calledMs} ms: ${action.kind} of ${JSON.stringify(key)} ${problem}`
      return violation(reason, { key, fromMs: calledMs, toMs: step.returnedMs })
    }
    if (action.kind === 'get' || known.answers.has(action.request)) continue
    const revision = action.revision ?? known.revision
    known.answers.set(action.request, revision)
    keys.set(key, { value: action.value, revision, answers: known.answers })
  }
  return PASSED
}

/** Describes the violation, if any. */
function contradiction({ action }: IdempotentStep, { value, revision, answers }: Known): string | undefined {
  if (action.kind === 'get') {
    const [found, written] = [JSON.stringify(action.value), JSON.stringify(value)]
    return action.value === value ? undefined : `found ${found}, and the last write was ${written}`
  }
  const { request, revision: answered } = action
  if (answered === undefined) return `was refused as request ${request}, although no other client writes that key`
  const before = answers.get(request)
  if (before !== undefined)
    return before === answered ? undefined : `was answered with revision ${before}, and now with ${answered}`
  // A delete that finds nothing takes no revision.
  const isNew = answered > revision || (action.value === undefined && answered === revision)
  return isNew ? undefined : `has revision ${answered}, and ${revision} was there before`
}
