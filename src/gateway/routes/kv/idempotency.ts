/** The `Idempotency-Key` and `Flotilla-Attempt-Id` headers. */
import { LIMITS } from '../../../base/index.ts'
import { errorValue, FlotillaError } from '../../../protocol/index.ts'
import { invalidArgument } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'

const PRINTABLE = /^[\x20-\x7e]+$/

/** The key is opaque, including any quotes. An invalid key throws INVALID_ARGUMENT rather than being ignored. */
export function idempotencyKeyOf(exchange: Exchange, header = 'idempotency-key'): string | undefined {
  const key = exchange.requestHeaders[header]
  if (key === undefined) return undefined
  if (key.length <= LIMITS.idempotencyKeyCharsMax && PRINTABLE.test(key)) return key
  throw invalidArgument(
    `${header === 'idempotency-key' ? 'Idempotency-Key' : 'Flotilla-Attempt-Id'} must be 1 to ${LIMITS.idempotencyKeyCharsMax} printable ASCII characters`,
    'Generate a random key, such as a UUID, for each request, and reuse it for retries.',
  )
}

/**
 * Lets only the first request with this id proceed, on any gateway. It is for writes whose results cannot be
 * stored. The claim is an idempotent write without effect, next to `key`. Its TTL is random, so the shard rejects a
 * second claim as a different request.
 */
export async function claimAttempt(exchange: Exchange, id: string, key: string): Promise<void> {
  const { router, random } = exchange.services
  const unusedKey = `${key.slice(0, LIMITS.keyBytesMax - id.length - 1)}\0${id}`
  const options = exchange.callOptions({ idempotencyKey: id, trace: exchange.span?.context, witness: exchange })
  try {
    const { result } = await router.touch(
      unusedKey,
      1 + random.below(LIMITS.ttlSecondsMax),
      { kind: 'absent' },
      options,
    )
    if (result.kind !== 'touch') throw invalidArgument('Flotilla-Attempt-Id must be random')
  } catch (error) {
    if (!(error instanceof FlotillaError) || error.code !== 'IDEMPOTENCY_KEY_REUSED') throw error
    const message = 'the request arrived twice; the first one may have been applied'
    throw new FlotillaError(errorValue('UNAVAILABLE', message, { outcome: 'unknown', retryable: false }))
  }
}
