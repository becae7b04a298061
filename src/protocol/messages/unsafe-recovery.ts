/**
 * The messages of unsafe recovery after permanent quorum loss (`flotilla recover`). All steps are idempotent. The
 * coordinator and the safety argument are in `src/features/unsafe-recovery/router/`.
 */
import {
  bytes,
  count,
  flag,
  flatList,
  list,
  measure,
  nested,
  omittable,
  orNull,
  record,
  shard,
  storeInfo,
  text,
  type ValueOf,
  variants,
} from '../encoding/fields.ts'
import { DONE, reply, request } from './declare.ts'
import { clusterConfig } from './heartbeat.ts'

/** Stores that are identified by their incarnation. */
const incarnations = flatList({ store: text, incarnation: text })
/** A permanently lost store. */
export type FencedStore = ValueOf<typeof incarnations>[number]

const step = variants('kind', {
  /** Returns a page of the store's replica inventory, for shard ids above `after`. */
  inventory: { after: count },
  /** Durably fences these store incarnations: their messages are rejected from now on, and they are notified. */
  fence: { stores: incarnations, atMs: count },
  /** Force-commits the replica's whole log. Completes when it is applied. */
  'force-commit': { shard: count, replica: count },
  /** Durably votes for `to` in `term`, given the end of its log. The replica rejects a vote that would be unsafe. */
  vote: { shard: count, replica: count, to: count, term: count, lastIndex: count, lastTerm: count },
  /**
   * Forces a new configuration with this replica as the sole voter; `shard` gives the range, epoch and learners. All
   * other survivors must have voted for it in `term`. The log continues after `index`. The step is rejected if the log
   * does not end as stated.
   */
  'force-configuration': { shard, replica: count, term: count, index: count, lastIndex: count, lastTerm: count },
  /** Bootstraps a group that has no surviving replica, from the saved state `machine`. */
  bootstrap: { shard, replica: count, machine: bytes },
  /** Stores a human-readable recovery report. */
  report: { report: text },
})
export type RecoveryStep = ValueOf<typeof step>

const entry = record({
  /** The descriptor as of the applied index. */
  shard,
  replica: count,
  term: count,
  lastIndex: count,
  lastTerm: count,
  commitIndex: count,
  appliedIndex: count,
  /** The revision of the last change, or 0 for a machine without revisions. */
  revision: count,
  leader: orNull(text),
  /** The time since the replica last knew a leader, or 0 if it knows one. */
  leaderlessMs: measure,
  /** The merge target, if the shard is frozen. */
  merging: orNull(shard),
  /** True if the replica is uninitialised or is installing a snapshot. */
  lacksState: flag,
  /** The time since the replica last had every committed entry, if known. */
  dataAgeMs: omittable(orNull(measure)),
})
export type InventoryEntry = ValueOf<typeof entry>

/** The replica inventory of a surviving store. */
const inventory = record({
  store: text,
  info: storeInfo,
  /** The stores known to this store. An incarnation is empty if it is unknown. */
  known: incarnations,
  /** The incarnations of fenced stores. */
  fencedIncarnations: list(text),
  /** Sorted by shard id. */
  replicas: list(nested(entry)),
  /** Whether more replicas follow this page. */
  hasMore: flag,
  /** Corrupt replicas, which are not running. */
  damaged: flatList({ shard: count, reason: text }),
  /** The version of the cached shard map, or 0 if none was received since startup. */
  mapVersion: count,
  /** The store's copy of the cluster settings. */
  config: nested(clusterConfig),
  /** Stored recovery reports, oldest first. */
  reports: list(text),
})
export type StoreInventory = ValueOf<typeof inventory>

export const RECOVER = request('recover', {
  code: 27,
  target: 'service',
  fields: record({ step }),
  replies: [DONE, reply('survey', { code: 19, fields: record({ survey: inventory }) })],
})
