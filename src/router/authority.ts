/** The check of a stored token for requests that go to a given store. `RoutedCall` checks all others. */
import { FlotillaError, type Request, tokenListOutdated, tokenRevoked } from '../protocol/index.ts'
import type { RoutingContext } from './routing-context.ts'
import type { CallOptions } from './types.ts'

const PAUSE_MS = 20

/** Throws UNAUTHENTICATED if the caller's token is revoked, and NOT_READY if it may be. */
export function requireAuthority({ authority }: CallOptions): void {
  if (authority === undefined || authority.state === 'valid') return
  throw new FlotillaError(authority.state === 'revoked' ? tokenRevoked() : tokenListOutdated())
}

/** Waits until the caller's token is known to be valid or revoked, the deadline is near, or the router closes. */
export async function awaitAuthority(
  { clock, backoffs }: RoutingContext,
  { authority }: CallOptions,
  deadlineMs: number,
): Promise<void> {
  while (authority?.state === 'uncertain' && clock.nowMs() + PAUSE_MS < deadlineMs)
    if (!(await backoffs.pause(PAUSE_MS))) return
}

/** Like `requireAuthority`, and lets the receiving store reject the request if it knows of a later revocation. */
export function authorized<Sent extends Request>(request: Sent, options: CallOptions): Sent {
  requireAuthority(options)
  return options.authority === undefined ? request : { ...request, revocation: options.authority.revocation }
}
