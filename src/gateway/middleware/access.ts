/**
 * Authenticates bearer tokens. Each token has a role and optional key prefixes, and only its digest is stored.
 * Admission looks up a request's grant, and handlers check keys against it.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { type Key, keyPrefixEnd } from '../../../shard-map/index.ts'
import { type Clock, type KeyRange, rangeContains } from '../../base/index.ts'
import { type ErrorValue, tokenExpired, tokenRevoked } from '../../protocol/index.ts'
import type { Authority } from '../../router/index.ts'
import { rejection } from '../failures.ts'
import type { RevocationsPort } from '../ports/settings-port.ts'
import { RateLimit, TokenUsage } from './token-usage.ts'

/** Each role includes the preceding ones. */
export type Role = 'read' | 'write' | 'admin'

export interface AccessToken {
  /** Appears in audit events and errors. Not secret. */
  readonly name: string
  /** SHA-256 of the token: 32 bytes. No slow hash is needed, because tokens are random and too long to be guessed. */
  readonly digest: Uint8Array
  readonly role: Role
  /** Empty allows all keys. */
  readonly prefixes: readonly Key[]
  /** Operations per second on each gateway. */
  readonly rate?: number | undefined
  readonly expiresAtMs?: number | undefined
}

const RANK: Readonly<Record<Role, number>> = { read: 0, write: 1, admin: 2 }

/** The permissions of one token. */
export class Grant {
  readonly name: string
  /** Empty if all keys are allowed. */
  readonly prefixes: readonly Key[]
  readonly token: AccessToken
  readonly usage: TokenUsage
  readonly limit: RateLimit | undefined
  /** Renewals have a bucket of their own, so that a throttled tenant keeps its leases. */
  readonly renewalLimit: RateLimit | undefined
  readonly completionLimit: RateLimit | undefined
  /** Set for a stored token, when it is first used. */
  authority: StoredAuthority | undefined
  #isRevoked = false
  readonly #rank: number
  /** Sorted and disjoint. Undefined if all keys are allowed. */
  readonly #ranges: readonly KeyRange[] | undefined

  constructor(token: AccessToken, usage = new TokenUsage()) {
    this.token = token
    this.usage = usage
    this.limit = token.rate === undefined ? undefined : new RateLimit(token.rate)
    this.renewalLimit = token.rate === undefined ? undefined : new RateLimit(token.rate)
    this.completionLimit = token.rate === undefined ? undefined : new RateLimit(token.rate)
    this.name = token.name
    this.prefixes = token.prefixes
    this.#rank = RANK[token.role]
    this.#ranges = token.prefixes.length === 0 ? undefined : mergedRanges(token.prefixes)
  }

  get isScoped(): boolean {
    return this.#ranges !== undefined
  }

  get isRevoked(): boolean {
    return this.#isRevoked
  }

  revoke(): void {
    this.#isRevoked = true
  }

  /** Returns why the token is no longer valid, or undefined if it is. */
  endError(clock: Pick<Clock, 'wallMs'>): ErrorValue | undefined {
    if (this.#isRevoked) return tokenRevoked()
    const { expiresAtMs } = this.token
    return expiresAtMs !== undefined && clock.wallMs() >= expiresAtMs ? tokenExpired(expiresAtMs) : undefined
  }

  includes(role: Role): boolean {
    return this.#rank >= RANK[role]
  }

  covers(key: Key): boolean {
    return this.#ranges === undefined || this.rangeAround(key) !== undefined
  }

  /** The range of a scoped token that contains the key. */
  rangeAround(key: Key): KeyRange | undefined {
    return this.#ranges?.find((range) => rangeContains(range, key))
  }

  /** Throws PERMISSION_DENIED. */
  requireKey(key: Key): void {
    if (!this.covers(key)) throw outOfScope('the token does not cover this key')
  }

  /**
   * Throws PERMISSION_DENIED unless every key of `[start, end)` is covered; `end` undefined means that there is no
   * upper bound.
   */
  requireRange(start: Key, end: Key | undefined): void {
    if (!this.coversRange(start, end)) throw outOfScope('the token does not cover this range of keys')
  }

  coversRange(start: Key, end: Key | undefined): boolean {
    if (this.#ranges === undefined) return true
    return this.#ranges.some(
      (range) => start >= range.start && (range.end === undefined || (end !== undefined && end <= range.end)),
    )
  }
}

/** A stored token can be revoked elsewhere, so its requests check it again before each effect and each output. */
export class StoredAuthority implements Authority {
  readonly #grant: Grant
  readonly #revocations: RevocationsPort

  constructor(grant: Grant, revocations: RevocationsPort) {
    this.#grant = grant
    this.#revocations = revocations
  }

  get state(): Authority['state'] {
    if (this.#grant.isRevoked) return 'revoked'
    return this.#revocations.isBehind ? 'uncertain' : 'valid'
  }

  get revocation(): number {
    return this.#revocations.applied
  }

  /** Resolves once the state is certain, or after `waitMs`. */
  async settled(waitMs: number): Promise<void> {
    if (this.state === 'uncertain') await this.#revocations.catchUp(waitMs)
  }
}

export function outOfScope(message: string): Error {
  return rejection('PERMISSION_DENIED', message, 'Stay within the prefixes of the token, or use another token.')
}

/** Merges adjacent prefixes, so that a range spanning both is covered. */
function mergedRanges(prefixes: readonly Key[]): KeyRange[] {
  const merged: KeyRange[] = []
  for (const prefix of prefixes.toSorted()) {
    const range = { start: prefix, end: keyPrefixEnd(prefix) }
    const last = merged.at(-1)
    if (last === undefined || (last.end !== undefined && range.start > last.end)) merged.push(range)
    else merged[merged.length - 1] = { start: last.start, end: higherEnd(last.end, range.end) }
  }
  return merged
}

function higherEnd(a: Key | undefined, b: Key | undefined): Key | undefined {
  if (a === undefined || b === undefined) return undefined
  return a > b ? a : b
}

/** An immutable set of tokens. */
export class TokenSet {
  /** By name. A configured and a stored token with the same name share an entry. */
  readonly usage = new Map<string, TokenUsage>()
  readonly #configured: readonly Grant[]
  readonly #stored: ReadonlyMap<string | undefined, Grant>

  /** Takes over the unchanged grants of `previous`, and revokes its others. */
  constructor(configured: readonly AccessToken[], stored: readonly AccessToken[] = [], previous?: TokenSet) {
    const dropped = new Set(previous === undefined ? [] : [...previous.#configured, ...previous.#stored.values()])
    const grantOf = (token: AccessToken): Grant => {
      const usage = this.usage.get(token.name) ?? previous?.usage.get(token.name) ?? new TokenUsage()
      this.usage.set(token.name, usage)
      for (const grant of dropped)
        if (grant.name === token.name && isDeepStrictEqual(grant.token, token) && dropped.delete(grant)) return grant
      return new Grant(token, usage)
    }
    this.#configured = configured.map(grantOf)
    this.#stored = new Map(stored.map((token) => [token.name, grantOf(token)]))
    for (const grant of dropped) grant.revoke()
  }

  isStored(grant: Grant): boolean {
    return this.#stored.get(grant.name) === grant
  }

  /** Returns undefined if the Authorization header has no known token. */
  grantOf(authorization: string | undefined): Grant | undefined {
    const offered = digestOf(authorization)
    if (offered === undefined) return undefined
    let found: Grant | undefined
    // Always compare against every configured token, so that timing reveals nothing.
    for (const grant of this.#configured) if (timingSafeEqual(grant.token.digest, offered)) found = grant
    const stored = this.#stored.get(storedNameOf(authorization))
    return stored !== undefined && timingSafeEqual(stored.token.digest, offered) ? stored : found
  }
}

/** Returns undefined if the Authorization header has no bearer token. */
export function digestOf(authorization: string | undefined): Buffer | undefined {
  const token = /^Bearer +([^ ]+)$/i.exec(authorization ?? '')?.[1]
  return token === undefined ? undefined : createHash('sha256').update(token, 'latin1').digest()
}

/** The name within a stored token. It is not secret. */
export function storedNameOf(authorization: string | undefined): string | undefined {
  return / flotilla\.([\w-]+)\./.exec(authorization ?? '')?.[1]
}
