/** Authentication by user and password, or by token. Comparisons take constant time to prevent timing attacks. */
import { createHash, timingSafeEqual } from 'node:crypto'
import type { ConnectOptions } from './connect-options.ts'

export type BrokerAuth = { readonly user: string; readonly password: string } | { readonly token: string }

/** Without `auth`, any credentials are accepted, as in nats-server. */
export function isAuthorized(auth: BrokerAuth | undefined, presented: ConnectOptions): boolean {
  if (auth === undefined) return true
  if ('token' in auth) return equalSecrets(auth.token, presented.token)
  // Always compare both, so that timing does not reveal a valid user name.
  const isUser = equalSecrets(auth.user, presented.user)
  const isPassword = equalSecrets(auth.password, presented.password)
  return isUser && isPassword
}

/** Hashing gives `timingSafeEqual` inputs of equal length and hides the length of the secret. */
function equalSecrets(expected: string, presented: string | undefined): boolean {
  const isEqual = timingSafeEqual(digest(expected), digest(presented ?? ''))
  return isEqual && presented !== undefined
}

function digest(secret: string): Buffer {
  return createHash('sha256').update(secret, 'utf8').digest()
}
