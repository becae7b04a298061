/**
 * Frame authentication with the cluster key. Each frame is prefixed with an HMAC of its subject and content, so frames
 * from a publisher without the key are dropped. It does not encrypt (use TLS) and does not distinguish members, which
 * share the key.
 *
 * Format: 0xc1, version 1, 16 bytes of HMAC-SHA-256 (truncated as in RFC 2104, section 5), the frame. No msgpack value
 * starts with 0xc1, so signed and unsigned frames cannot be confused.
 */
import { createHash, createHmac, timingSafeEqual } from 'node:crypto'
import { TransportError } from './transport-error.ts'

export interface FrameKeys {
  /** The key that signs and verifies frames; at least 32 characters. Without it, frames are unsigned. */
  readonly clusterKey?: string | undefined
  /** Also accepted during key rotation: another key, or `none` for unsigned frames. */
  readonly clusterKeyAccepted?: string | undefined
}

const CLUSTER_KEY_CHARS_MIN = 32
/** The value of `clusterKeyAccepted` that admits unsigned frames. */
const NO_KEY = 'none'

const FIRST_BYTE = 0xc1
const VERSION = 1
const CODE_OFFSET = 2
const CODE_BYTES = 16
/** The size of the authentication prefix. */
export const AUTH_PREFIX_BYTES = CODE_OFFSET + CODE_BYTES

/** Describes an invalid key without revealing it. */
export interface UnusableKey {
  readonly name: keyof FrameKeys
  /** The rest of a sentence that starts with the setting's name. */
  readonly reason: string
}

/** Returns undefined if the keys are valid. */
export function findUnusableKey({ clusterKey, clusterKeyAccepted }: FrameKeys): UnusableKey | undefined {
  const isShort = (key: string): boolean => key.length < CLUSTER_KEY_CHARS_MIN
  const wanted = `expected at least ${CLUSTER_KEY_CHARS_MIN} characters, as \`openssl rand -base64 32\` gives`
  if (clusterKey !== undefined && isShort(clusterKey))
    return { name: 'clusterKey', reason: `has ${clusterKey.length} characters; ${wanted}` }
  if (clusterKeyAccepted === undefined) return undefined
  if (clusterKeyAccepted === NO_KEY) {
    const reason = `is "${NO_KEY}", but frames without a key are accepted anyway; expected transport.clusterKey beside it`
    return clusterKey === undefined ? { name: 'clusterKeyAccepted', reason } : undefined
  }
  if (!isShort(clusterKeyAccepted)) return undefined
  return {
    name: 'clusterKeyAccepted',
    reason: `has ${clusterKeyAccepted.length} characters; ${wanted}, or "${NO_KEY}"`,
  }
}

export class FrameAuthenticator {
  readonly #own: Buffer | undefined
  readonly #accepted: readonly Buffer[]
  readonly #acceptsUnauthenticated: boolean

  private constructor(own: string | undefined, accepted: string | undefined) {
    this.#own = own === undefined ? undefined : secretOf(own)
    const other = accepted === undefined || accepted === NO_KEY ? undefined : secretOf(accepted)
    this.#accepted = [this.#own, other].filter((secret) => secret !== undefined)
    this.#acceptsUnauthenticated = own === undefined || accepted === NO_KEY
  }

  /** Returns undefined if no key is configured. Throws TransportError `BAD_OPTIONS`. */
  static of(keys: FrameKeys): FrameAuthenticator | undefined {
    const unusable = findUnusableKey(keys)
    if (unusable !== undefined) throw new TransportError('BAD_OPTIONS', `transport.${unusable.name} ${unusable.reason}`)
    const { clusterKey, clusterKeyAccepted } = keys
    if (clusterKey === undefined && clusterKeyAccepted === undefined) return undefined
    return new FrameAuthenticator(clusterKey, clusterKeyAccepted)
  }

  /** Returns the frame with its authentication prefix. */
  sign(subject: string, frame: Uint8Array): Uint8Array {
    if (this.#own === undefined) return frame
    const signed = Buffer.allocUnsafe(AUTH_PREFIX_BYTES + frame.length)
    signed[0] = FIRST_BYTE
    signed[1] = VERSION
    codeOf(this.#own, subject, frame).copy(signed, CODE_OFFSET, 0, CODE_BYTES)
    signed.set(frame, AUTH_PREFIX_BYTES)
    return signed
  }

  /** Returns a view of the enclosed frame, or undefined if verification fails. */
  verify(subject: string, bytes: Uint8Array): Uint8Array | undefined {
    if (bytes[0] !== FIRST_BYTE) return this.#acceptsUnauthenticated ? bytes : undefined
    if (bytes.length < AUTH_PREFIX_BYTES || bytes[1] !== VERSION) return undefined
    const frame = bytes.subarray(AUTH_PREFIX_BYTES)
    const code = bytes.subarray(CODE_OFFSET, AUTH_PREFIX_BYTES)
    for (const secret of this.#accepted) {
      if (timingSafeEqual(codeOf(secret, subject, frame).subarray(0, CODE_BYTES), code)) return frame
    }
    return undefined
  }
}

/** Derives the HMAC key with domain separation, because the configured text may be used elsewhere. */
function secretOf(key: string): Buffer {
  return createHash('sha256').update('flotilla cluster key\0').update(key, 'utf8').digest()
}

/** Covers the subject, so that a frame cannot be replayed to another store or channel. */
function codeOf(secret: Buffer, subject: string, frame: Uint8Array): Buffer {
  return createHmac('sha256', secret).update(subject).update('\0').update(frame).digest()
}
