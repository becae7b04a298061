/**
 * Constructors for common errors. `retryable` means that resending the request is safe and may succeed, so it is false
 * for a write whose outcome is unknown.
 */
import type { Shard, ShardId, StoreId } from '../../../shard-map/index.ts'
import { ERROR_TABLE } from './error-table.ts'
import type { ErrorCode, ErrorValue, Outcome } from './errors.ts'

/** Creates an error. The hint and retry policy default to those of `ERROR_TABLE`. */
export function errorValue(
  code: ErrorCode,
  message: string,
  details: Partial<Omit<ErrorValue, 'code' | 'message'>> = {},
): ErrorValue {
  const { retryable, cure } = ERROR_TABLE[code]
  const outcome = details.outcome ?? 'none'
  return {
    code,
    message,
    hint: cure,
    ...details,
    outcome,
    retryable: details.retryable ?? (retryable && outcome === 'none'),
  }
}

export function notLeader(shard: ShardId, leader: StoreId | undefined): ErrorValue {
  const message =
    leader === undefined ? `this store does not lead shard ${shard}` : `shard ${shard} is led by store ${leader}`
  return errorValue('NOT_LEADER', message, { shard, ...(leader === undefined ? {} : { leader }) })
}

/** `shards` are the current owners of the requested keys. */
export function staleEpoch(shard: ShardId, shards: readonly Shard[]): ErrorValue {
  return errorValue('STALE_EPOCH', `shard ${shard} has changed its range`, { shard, shards })
}

export function overloaded(description: string, shard?: ShardId): ErrorValue {
  return errorValue('OVERLOADED', description, shard === undefined ? {} : { shard })
}

export function memoryExhausted(outcome: Outcome = 'none'): ErrorValue {
  const hint = 'Send fewer large requests at once, allow a longer timeout, or raise store.memoryBytes.'
  return errorValue('OVERLOADED', 'the memory budget is in use by other requests', { reason: 'memory', outcome, hint })
}

/** `outcome` must be `unknown` for a write that was sent and got no reply. */
export function timeout(message: string, outcome: Outcome, shard?: ShardId): ErrorValue {
  return errorValue('TIMEOUT', message, { outcome, ...(shard === undefined ? {} : { shard }) })
}

/** `revision` is the key's current revision, if it exists. `index` identifies the operation in an atomic batch. */
export function preconditionFailed(shard: ShardId, revision: number | undefined, index?: number): ErrorValue {
  const message = revision === undefined ? 'the key does not exist' : `the key is at revision ${revision}`
  return errorValue('PRECONDITION_FAILED', message, {
    shard,
    revision: revision ?? null,
    ...(index === undefined ? {} : { index }),
  })
}

export function draining(outcome: Outcome = 'none'): ErrorValue {
  return errorValue('DRAINING', 'the store is stopping', { outcome })
}

/** Reports a bug. The message must not reveal internal details. */
export function internal(message: string, outcome: Outcome): ErrorValue {
  return errorValue('INTERNAL', message, { outcome })
}

/** Whether a store has rejected a request that only a newer release knows. */
export function isFromOlderStore({ code, reason }: ErrorValue): boolean {
  return code === 'INVALID_ARGUMENT' && reason === 'upgrade-required'
}

const NEW_TOKEN_HINT = 'Use a new token. An administrator creates one with flotilla token create.'

export function tokenRevoked(outcome: 'none' | 'unknown' = 'none'): ErrorValue {
  return errorValue('UNAUTHENTICATED', 'the token was revoked', {
    reason: 'token-revoked',
    hint: NEW_TOKEN_HINT,
    outcome,
  })
}

export function tokenExpired(expiresAtMs: number): ErrorValue {
  const message = `the token expired at ${new Date(expiresAtMs).toISOString()}`
  return errorValue('UNAUTHENTICATED', message, { reason: 'token-expired', hint: NEW_TOKEN_HINT })
}

/** The token may be the revoked one. `leader` keeps a router's retry on the store that has rejected it. */
export function tokenListOutdated(fields: { outcome?: 'none' | 'unknown'; leader?: string } = {}): ErrorValue {
  const message = 'a token was revoked, and the gateway has not received the new list of tokens yet'
  return errorValue('NOT_READY', message, { hint: 'Retry, or use another gateway.', ...fields })
}
