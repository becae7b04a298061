/** The value stored under a lock's key. It is JSON, so that operators can read it. */
import { LIMITS, utf8Decode } from '../../base/index.ts'
import { FlotillaError } from '../error-api/index.ts'

/** Follows the prefix of a semaphore in the keys of its waiters. */
export const TICKET_PREFIX = '\0waiting/'
const SHOWN_CHARS_MAX = 100

interface LockValue {
  /** The holder's self-chosen name. */
  readonly holder: string | undefined
  /** Unique to one acquisition. */
  readonly id: string
  /** The default for renewals. A stored lock may have none. */
  readonly ttl?: number | undefined
  /** For a job: its backoff in milliseconds, or undefined on its last attempt. */
  readonly backoff?: number | undefined
  /** For a job: when it was taken, in Unix milliseconds. */
  readonly since?: number | undefined
}

export function encodeLock(lock: LockValue): string {
  return JSON.stringify(lock)
}

/** Returns undefined if the value was not written by a lock. */
export function decodeLock(value: Uint8Array): LockValue | undefined {
  try {
    const { holder, id, ttl, backoff, since } = JSON.parse(utf8Decode(value) ?? '')
    if (typeof id !== 'string') return undefined
    return {
      holder: typeof holder === 'string' ? holder : undefined,
      id,
      ...(Number.isInteger(ttl) && ttl >= 1 && ttl <= LIMITS.ttlSecondsMax ? { ttl } : {}),
      ...(typeof backoff === 'number' && backoff >= 0 && backoff <= LIMITS.delayMsMax ? { backoff } : {}),
      ...(Number.isSafeInteger(since) ? { since } : {}),
    }
  } catch {
    // The value is not a JSON object.
    return undefined
  }
}

export function lockHeld(key: string | Uint8Array, holder: string | undefined, revision: number): FlotillaError {
  const message = `the lock ${shownKey(key)} is held by ${holder?.slice(0, SHOWN_CHARS_MAX) ?? 'another client'}`
  return new FlotillaError({ code: 'PRECONDITION_FAILED', message, outcome: 'none', retryable: true, revision })
}

export function shownKey(key: string | Uint8Array): string {
  const text = typeof key === 'string' ? key : (utf8Decode(key) ?? '(binary key)')
  return JSON.stringify(text.slice(0, SHOWN_CHARS_MAX))
}
