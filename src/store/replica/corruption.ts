import type { ReplicaId } from '../../raft/index.ts'
import { DataStoreError, LogStoreError } from '../../storage/index.ts'

/**
 * The faults that disqualify a replica from its group: unreadable log or data, and a rolled-back data directory.
 * `Quarantine` acts on them.
 */

/** Returns the message of a corruption error, or undefined for any other error, which affects the whole store. */
export function corruptionIn(error: unknown): string | undefined {
  const isStorage = error instanceof LogStoreError || error instanceof DataStoreError
  return isStorage && error.code === 'DAMAGED' ? error.message : undefined
}

export function rethrow(error: unknown): never {
  throw error
}

/**
 * Records that the data directory was rolled back, for example from a file backup or a VM snapshot. Its contents are
 * consistent, but lack later votes and acknowledged writes. Every replica that it holds, or may have held since, is
 * therefore treated as corrupt and rebuilt from its peers.
 *
 * Replica ids ascend, so a newly allocated id separates affected replicas from later ones (see `IdFence`).
 */
export interface DirectoryRollback {
  /** A human-readable explanation. */
  readonly reason: string
  /** The highest affected replica id. While it is undefined, all replicas are affected. */
  readonly upTo: ReplicaId | undefined
}
