/**
 * A client has no incarnation, so that field of its frames carries `@` and the identity of the cluster that it expects,
 * or a `provisionalIdentity`. Earlier releases ignore the field in requests.
 */
const PREFIX = '@'

export function clientIncarnation(identity: string): string {
  return PREFIX + identity
}

/** Undefined for a store, and for a client that accepts any cluster. */
export function expectedIdentity(incarnation: string): string | undefined {
  return incarnation.startsWith(PREFIX) ? incarnation.slice(PREFIX.length) : undefined
}
