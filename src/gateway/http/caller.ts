/** Identifies the sender of a request in audit events. */
import { createHash } from 'node:crypto'
import type { Exchange } from './exchange.ts'

/** `token` is the token's name, never its value. */
export function callerOf({ remoteAddress, requestId, grant }: Exchange): {
  address: string
  requestId: string
  token?: string
} {
  return { address: remoteAddress, requestId, ...(grant === undefined ? {} : { token: grant.name }) }
}

export type Deleter = ReturnType<typeof callerOf> & { retryId?: string }

/** `retryId` is equal for all attempts of an idempotent range delete. It is a hash, because keys are never logged. */
export function deleterOf(exchange: Exchange, range: string, idempotencyKey: string | undefined): Deleter {
  const caller = callerOf(exchange)
  if (idempotencyKey === undefined) return caller
  const hash = createHash('sha256').update(JSON.stringify([caller.token, idempotencyKey, range]))
  return { ...caller, retryId: hash.digest('hex').slice(0, 16) }
}
