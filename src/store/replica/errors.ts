import type { Shard, StoreId } from '../../../shard-map/index.ts'
import { LIMITS } from '../../base/index.ts'
import type { LockConflict } from '../../machine/index.ts'
import {
  type ErrorValue,
  errorValue,
  memoryExhausted,
  overloaded as overloadedError,
  timeout,
} from '../../protocol/index.ts'

/**
 * The errors that a store returns, with the hints and routing information needed to recover from them. Outcome `none`
 * guarantees that the request has not been applied and never will be.
 */
export { draining, notLeader, staleEpoch } from '../../protocol/index.ts'

export function quorumLost(shard: number, outcome: 'none' | 'unknown', leaderlessMs: number): ErrorValue {
  const seconds = Math.round(leaderlessMs / 100) / 10
  const message = `shard ${shard} has had no leader for ${seconds} s: a majority of its replicas is unreachable`
  return errorValue('QUORUM_LOST', message, { shard, outcome })
}

/** A diagnostics query failed. The caller continues without this store's contribution. */
export function diagnosticsUnavailable(store: StoreId, reason: string): ErrorValue {
  return errorValue('INVALID_ARGUMENT', `store ${store} cannot serve the diagnostics query: ${reason}`, {})
}

/** `shards` is this store's best knowledge of where the keys are. */
export function shardNotHere(shard: number, shards: readonly Shard[]): ErrorValue {
  const message = `this store holds no replica of shard ${shard}`
  return errorValue('SHARD_NOT_FOUND', message, { shard, shards, retryable: true })
}

/** The store id is registered with another incarnation, whose votes and entries this directory lacks. */
export function wrongDirectoryMessage(store: StoreId): string {
  return (
    `store ${store} is registered with a different data directory. Start it with its original directory. If that is lost, start with an empty directory and a ` +
    `new store.id, and then remove the old store: flotilla store decommission ${store}. If the id is fixed, as on Kubernetes, add a store unless placement.replicas others are up, decommission this one, run this command and restart: ` +
    `flotilla store forget ${store}`
  )
}

export function forgottenMessage(store: StoreId): string {
  return `store ${store} was decommissioned and forgotten, so its data directory cannot rejoin the cluster. To add this machine again, start it with an empty directory`
}

export function replicaDamaged(shard: number, reason: string): ErrorValue {
  return errorValue('NOT_READY', `this store's replica of shard ${shard} is not running: ${reason}`, {
    shard,
    hint: 'retry on another replica; if the shard has no other, restore a backup. /readyz of this store names the corruption',
  })
}

/** The replica's data is being replaced by a snapshot or deleted, so a read could miss keys. */
export function replicaReplaced(shard: number): ErrorValue {
  return errorValue('NOT_READY', `this store's replica of shard ${shard} is being replaced`, {
    shard,
    hint: 'retry shortly, or on another replica',
  })
}

/** A temporary condition, described by `description`, prevents the request. */
export function notReady(shard: number, description: string): ErrorValue {
  return errorValue('NOT_READY', description, { shard, hint: 'retry shortly' })
}

/** The store cannot timestamp a TTL or a deduplication record. */
export function timeUnknown(shard: number, leader: StoreId | undefined): ErrorValue {
  const rejection = notReady(
    shard,
    'this store has not yet received the cluster time from the placement driver; TTLs and idempotency keys require it',
  )
  return leader === undefined ? rejection : { ...rejection, leader }
}

/** A merge source serves no requests until the merge commits or is rolled back. The router should retry at `leader`. */
export function frozenForMerge(shard: number, leader: StoreId): ErrorValue {
  return { ...notReady(shard, `shard ${shard} is being merged into its neighbour`), leader }
}

/** The request had no effect because of a lock conflict. The router should resolve `lock` and retry at `leader`. */
export function locked(shard: number, leader: StoreId, lock: LockConflict | undefined): ErrorValue {
  if (lock === undefined) return { ...notReady(shard, 'older transactions are waiting for the key'), leader }
  return { ...notReady(shard, 'the key is locked by an unresolved transaction'), leader, lock }
}

/** `behind` is the lag in entries, or Infinity while the replica receives a snapshot. */
export function lagging(shard: number, store: StoreId, behind: number): ErrorValue {
  const lag = Number.isFinite(behind)
    ? `is ${behind} entries behind, and at most ${LIMITS.transferLagEntriesMax} are allowed`
    : 'is receiving its snapshot'
  const hint = `try again when it has caught up: flotilla shard show ${shard}`
  return errorValue('OPERATOR_CONFLICT', `the replica of shard ${shard} on store ${store} cannot lead now: it ${lag}`, {
    shard,
    hint,
  })
}

export function leavingStore(shard: number, store: StoreId): ErrorValue {
  const hint = 'choose another store, or try again when it is back: flotilla store ls'
  return errorValue(
    'OPERATOR_CONFLICT',
    `store ${store} is stopping or has a hung disk, and cannot accept leadership`,
    { shard, hint },
  )
}

/** A shard change that is invalid, and for which a retry cannot help. */
export function invalidChange(shard: number, description: string): ErrorValue {
  return errorValue('INVALID_ARGUMENT', description, {
    shard,
    hint: 'check the current state of the shard: flotilla shard show',
  })
}

/** The pinned view does not exist on this store, or has been released. */
export function snapshotLost(store: StoreId, reason: string): ErrorValue {
  return errorValue('SNAPSHOT_LOST', `store ${store} does not have its part of the snapshot: ${reason}`)
}

/** The shard depends on `stores`, whose free space is below their reserve. */
export function diskFull(shard: number, stores: readonly StoreId[]): ErrorValue {
  const disks =
    stores.length === 1 ? `the disk of store ${stores[0]} is` : `the disks of stores ${stores.join(', ')} are`
  return errorValue('DISK_FULL', `shard ${shard} rejects writes that add data: ${disks} nearly full`, { shard })
}

/** The disk of `store` is above its reserve, but the engine needs the space. */
export function compactionLacksRoom(shard: number, store: StoreId): ErrorValue {
  const cause = `a pending compaction needs the free disk space of store ${store}`
  return errorValue('DISK_FULL', `shard ${shard} rejects writes that add data: ${cause}; retry shortly`, {
    shard,
    hint: 'retry the write, and free or add disk space if the error persists',
  })
}

/** The command comes from a newer release; `description` names its format. */
export function unknownCommand(shard: number, description: string): ErrorValue {
  return errorValue('INVALID_ARGUMENT', description, {
    shard,
    reason: 'upgrade-required',
    hint: 'upgrade stores before gateways and clients',
  })
}

export function overloaded(shard: number): ErrorValue {
  return overloadedError(`shard ${shard} has too many writes waiting`, shard)
}

/** `outcome` describes the writes in the same request. */
export function responseTooLarge(outcome: 'none' | 'applied', bytes: number): ErrorValue {
  const message = `the requested values must total at most ${LIMITS.answerValuesBytesMax} bytes`
  return errorValue('BATCH_TOO_LARGE', message, { outcome, bytes, hint: 'request fewer keys at once' })
}

/** The code is TIMEOUT, which routers of all releases retry. `bytes` lets a router pace its retries. */
export function deferredForMemory(bytes: number): ErrorValue {
  return { ...memoryExhausted(), code: 'TIMEOUT', bytes }
}

/** Like `deferredForMemory`, for a write that has waited in the `WritePacer` or found its queue full. */
export function deferredForPacing(shard: number, bytes: number): ErrorValue {
  const message = `writes to shard ${shard} are paced, because the disk is slow to save the old values for a snapshot or backup`
  const hint = 'Send fewer writes at once, allow a longer timeout, or close the snapshot.'
  return errorValue('TIMEOUT', message, { reason: 'paced', outcome: 'none', shard, bytes, hint })
}

export function deadlinePassed(shard: number, outcome: 'none' | 'unknown'): ErrorValue {
  const message =
    outcome === 'none'
      ? `shard ${shard} did not respond in time`
      : `shard ${shard} did not confirm the write in time; it may still be applied`
  return timeout(message, outcome, shard)
}

/** This store can no longer determine whether a proposed write was committed. */
export function outcomeUnknown(shard: number): ErrorValue {
  const message = `the leader of shard ${shard} changed during the write; it may have been applied`
  return timeout(message, 'unknown', shard)
}

export function commandTooLarge(shard: number, message: string, outcome: 'none' | 'unknown'): ErrorValue {
  return errorValue('BATCH_TOO_LARGE', message, { shard, outcome, hint: 'use fewer keys at once' })
}
