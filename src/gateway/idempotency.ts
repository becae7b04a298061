/** `Idempotency-Key`: the name under which a write may be sent again. */
import { LIMITS } from '../base/index.ts'
import type { Exchange } from './exchange.ts'
import { invalidArgument } from './failures.ts'

const PRINTABLE = /^[\x20-\x7e]+$/

/** Opaque: quotes belong to it. Throws INVALID_ARGUMENT for what cannot be one: a key that is not understood must never turn into none. */
export function idempotencyKeyOf(exchange: Exchange): string | undefined {
  const key = exchange.requestHeaders['idempotency-key']
  if (key === undefined) return undefined
  if (key.length <= LIMITS.idempotencyKeyCharsMax && PRINTABLE.test(key)) return key
  throw invalidArgument(
    `Idempotency-Key must be 1 to ${LIMITS.idempotencyKeyCharsMax} printable ASCII characters`,
    'Generate a random key, such as a UUID, for each request, and reuse it for retries.',
  )
}
