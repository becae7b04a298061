/** The check of a stored token for requests that go to one store, once. `RoutedCall` checks all others. */
import { FlotillaError, type Request, tokenListOutdated, tokenRevoked } from '../protocol/index.ts'
import type { CallOptions } from './types.ts'

/** Throws UNAUTHENTICATED if the caller's token is revoked, and NOT_READY if it may be. */
export function requireAuthority({ authority }: CallOptions): void {
  if (authority === undefined || authority.state === 'valid') return
  throw new FlotillaError(authority.state === 'revoked' ? tokenRevoked() : tokenListOutdated())
}

/** Like `requireAuthority`, and lets the receiving store reject the request if it knows of a later revocation. */
export function authorized<Sent extends Request>(request: Sent, options: CallOptions): Sent {
  requireAuthority(options)
  return options.authority === undefined ? request : { ...request, revocation: options.authority.revocation }
}
