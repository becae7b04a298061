/**
 * A client has no incarnation, so that field of its frames carries `@` and the identity of the cluster that it expects,
 * or a `provisionalIdentity`.
 */
const PREFIX = '@'

export function clientIncarnation(identity: string): string {
  return PREFIX + identity
}

export function isClientIncarnation(incarnation: string): boolean {
  return incarnation.startsWith(PREFIX)
}

/** Undefined for a store, and for a client that accepts any cluster. */
export function expectedIdentity(incarnation: string): string | undefined {
  return isClientIncarnation(incarnation) ? incarnation.slice(PREFIX.length) : undefined
}
