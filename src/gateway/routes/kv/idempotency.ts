/** Parses the `Idempotency-Key` header. */
import { LIMITS } from '../../../base/index.ts'
import { invalidArgument } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'

const PRINTABLE = /^[\x20-\x7e]+$/

/** The key is opaque, including any quotes. An invalid key throws INVALID_ARGUMENT rather than being ignored. */
export function idempotencyKeyOf(exchange: Exchange): string | undefined {
  const key = exchange.requestHeaders['idempotency-key']
  if (key === undefined) return undefined
  if (key.length <= LIMITS.idempotencyKeyCharsMax && PRINTABLE.test(key)) return key
  throw invalidArgument(
    `Idempotency-Key must be 1 to ${LIMITS.idempotencyKeyCharsMax} printable ASCII characters`,
    'Generate a random key, such as a UUID, for each request, and reuse it for retries.',
  )
}
