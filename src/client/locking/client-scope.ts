/** Gives recipes access to the leases of a client, through any number of namespaces. */
import type { ClientWorld } from '../transactions.ts'
import type { Lock, LockOptions } from '../types.ts'
import type { Locks } from './locks.ts'

export const CLIENT_SCOPE: unique symbol = Symbol.for('flotilla.client')

export interface ClientScope {
  readonly namespace: Uint8Array
  readonly world: ClientWorld
  readonly locks: Locks
  /** Runs an acquisition so that closing a namespace cancels it, or releases its lock. */
  track<Held extends { readonly lock?: Lock }>(
    options: LockOptions,
    acquire: (options: LockOptions) => Promise<Held>,
  ): Promise<Held>
}

/** Throws if the client is closed. Returns undefined for an application's own implementation of `Client`. */
export function clientScopeOf(client: object): ClientScope | undefined {
  return (client as { [CLIENT_SCOPE]?: () => ClientScope | undefined })[CLIENT_SCOPE]?.()
}
