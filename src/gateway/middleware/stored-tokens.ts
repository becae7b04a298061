/**
 * The tokens that the placement group stores. Each is an internal cluster setting, `tokens.<name>`, so it reaches every
 * gateway as settings do. Stores never show the values of such settings. The token itself is
 * `flotilla.<name>.<secret>`, so that a request needs only one comparison.
 *
 * A revocation leaves the token's hash in `tokens.revoked.<number of the revocation>`. That record grants and denies
 * nothing: it only selects the error for the holder of the secret.
 */
import { z } from 'zod'
import { bytesToLatin1, REVOKED_SETTING_PREFIX, TOKEN_SETTING_PREFIX, utf8Encode } from '../../base/index.ts'
import type { ClusterSettings } from '../ports/settings-port.ts'
import type { AccessToken } from './access.ts'

const storedToken = z.strictObject({
  /** SHA-256 in hex. */
  hash: z.string().regex(/^[0-9a-f]{64}$/),
  role: z.enum(['read', 'write', 'admin']),
  prefixes: z.array(z.string()),
  rate: z.number().positive().nullable(),
  createdAtMs: z.number(),
  createdBy: z.string(),
  expiresAtMs: z.number().nullable(),
})

export type StoredToken = z.output<typeof storedToken>

export function isTokenSetting(name: string): boolean {
  return name.startsWith(TOKEN_SETTING_PREFIX)
}

/** Omits a token with unknown fields, since they may be restrictions. */
export function storedTokensIn(settings: ClusterSettings): Map<string, StoredToken> {
  const tokens = new Map<string, StoredToken>()
  for (const [name, value] of settings) {
    if (!isTokenSetting(name) || name.startsWith(REVOKED_SETTING_PREFIX)) continue
    const token = storedToken.safeParse(value).data
    if (token !== undefined) tokens.set(name.slice(TOKEN_SETTING_PREFIX.length), token)
  }
  return tokens
}

/** The hashes of the recently revoked tokens by setting, oldest first. */
export function revokedHashesIn(settings: ClusterSettings): Map<string, string> {
  const numberOf = (name: string): number => Number(name.slice(REVOKED_SETTING_PREFIX.length))
  const names = [...settings.keys()].filter((name) => name.startsWith(REVOKED_SETTING_PREFIX))
  return new Map(names.sort((a, b) => numberOf(a) - numberOf(b)).map((name) => [name, String(settings.get(name))]))
}

export function toAccessToken([name, { hash, role, prefixes, rate, expiresAtMs }]: [string, StoredToken]): AccessToken {
  return {
    name,
    digest: Buffer.from(hash, 'hex'),
    role,
    prefixes: prefixes.map((prefix) => bytesToLatin1(utf8Encode(prefix))),
    rate: rate ?? undefined,
    expiresAtMs: expiresAtMs ?? undefined,
  }
}
