/** The admin API's documents about replica comparisons. The placement driver builds most, and gateways pass them on. */
import type { ShardMap } from '../../../shard-map/index.ts'
import { inconsistentShards } from '../../machine/index.ts'

/** The latest time that a `Date` can hold. */
const TIME_MS_MAX = 8.64e15

/** Append only. `late` means that the replica did not apply the checkpoint in time, or skipped it by a snapshot. */
export const NO_HASH_REASONS = ['unreachable', 'upgrade-required', 'busy', 'no-replica', 'late', 'interrupted'] as const
export type NoHashReason = (typeof NO_HASH_REASONS)[number]

export interface HashedReplicaDocument {
  readonly store: string
  /** Covers the records, the metadata rows and the state machine. */
  readonly hash: string
  /** Covers only the state machine: its revision counter, clock and locks. */
  readonly stateHash: string
  readonly keys: number
  readonly bytes: number
  /** The highest of the revision counter and the revisions of the records. */
  readonly revision: number
}

export interface ComparisonDocument {
  readonly id: string
  readonly shard: number
  /** `different` is confirmed by a second round. `equal` requires a hash from every replica. */
  readonly state: 'running' | 'equal' | 'different' | 'incomplete'
  /** The applied index of the hashes, and the shard's percent-encoded range at that index. Null without a hash. */
  readonly index: number | null
  readonly range: { readonly start: string; readonly end: string | null } | null
  readonly replicas: readonly HashedReplicaDocument[]
  readonly skipped: readonly { readonly store: string; readonly reason: NoHashReason }[]
}

/** The driver's form of the document. Its range is not percent-encoded, and `checkpoint` identifies the stores' views. */
export interface ComparisonReport extends ComparisonDocument {
  readonly checkpoint: number
}

export interface RowVersionDocument {
  readonly store: string
  /** Null if the store lacks the row. */
  readonly record: {
    /** Base64. For a metadata row or an invalid record, these are the stored bytes and `revision` is null. */
    readonly value: string
    readonly revision: number | null
    /** In cluster time. */
    readonly expiresAtMs: number | null
  } | null
}

export interface DifferencesDocument {
  readonly differences: readonly {
    /** The percent-encoded user key. */
    readonly key: string
    /** For a write intent, deduplication record or transaction record of the key: its percent-encoded row name. */
    readonly metadataRow: string | null
    readonly versions: readonly RowVersionDocument[]
  }[]
  /** The cursor of the next page. A page can be empty although more follow. */
  readonly next: string | null
}

export interface InconsistencyDocument {
  readonly shard: number
  /** The stores, grouped by equal hash, largest group first. */
  readonly groups: readonly (readonly string[])[]
  /** Those of the stores that no longer have a replica of the shard. */
  readonly replaced: readonly string[]
  readonly foundAt: string
}

export interface ConsistencyDocument {
  /** 0 if scheduled comparisons are disabled. */
  readonly intervalSeconds: number
  /** The age of the oldest of the shards' last complete comparisons. Null if there is none. */
  readonly oldestCheckAgeSeconds: number | null
  /** The shards with several replicas and no known complete comparison. */
  readonly uncheckedShards: number
  readonly findings: readonly InconsistencyDocument[]
}

/** Describes the findings in the cluster settings, in key order. */
export function inconsistencyDocuments(map: ShardMap, settings: ReadonlyMap<string, unknown>): InconsistencyDocument[] {
  return inconsistentShards(map, { settings }).map(({ shard, finding: { groups, foundMs } }) => ({
    shard: shard.id,
    groups,
    replaced: groups.flat().filter((id) => !shard.replicas.some(({ store }) => store === id)),
    foundAt: new Date(Math.min(foundMs, TIME_MS_MAX)).toISOString(),
  }))
}
