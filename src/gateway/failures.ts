/** Errors raised by the gateway itself. Unless stated otherwise, nothing was written. */
import { type ErrorCode, type ErrorValue, errorValue, FlotillaError } from '../protocol/index.ts'
import type { Served } from '../router/index.ts'

/** Rejects a request that had no effect. `hint` overrides the default hint for the code. */
export function rejection(code: ErrorCode, message: string, hint?: string): FlotillaError {
  return new FlotillaError(errorValue(code, message, hint === undefined ? {} : { hint }))
}

export function invalidArgument(message: string, hint?: string): FlotillaError {
  return rejection('INVALID_ARGUMENT', message, hint)
}

/** Returned rather than thrown. `revision` is the key's current revision, or undefined if it is absent. */
export function conditionFailed(revision: number | undefined, served?: Served): ErrorValue {
  const message = revision === undefined ? 'the key does not exist' : `the key has revision ${revision}`
  return errorValue('PRECONDITION_FAILED', message, { ...originOf(served), revision: revision ?? null })
}

export function keyNotFound(served: Served): ErrorValue {
  return errorValue('KEY_NOT_FOUND', 'the key does not exist', originOf(served))
}

function originOf(served: Served | undefined): { readonly shard?: number; readonly leader?: string } {
  if (served === undefined) return {}
  const { shard, leader } = served
  return leader === undefined ? { shard } : { shard, leader }
}
