/**
 * The plain-data inputs of `ClusterChecks`. The caller reports:
 * - a `ReplicaView` for each replica after start-up and after every event that may change it. Skipping observations
 *   only weakens the checks.
 * - `crashed` when a process exits, before observing its successor, and `wiped` if its disk was emptied.
 * - a `MapView` whenever the placement state machine applies an entry or a store adopts a newer map.
 * - a `LeaseView` for every lease after every event, once the replicas have been observed.
 * - `applied` for each applied entry, if it can intercept them. The views alone detect most of the same faults.
 */

export type StoreName = string

export interface EntryView {
  readonly term: number
  /** A hash of the entry's type and data. */
  readonly hash: number
}

export interface HardStateView {
  readonly term: number
  /** 0 if there is no vote. */
  readonly votedFor: number
}

export interface EpochView {
  readonly membership: number
  readonly range: number
}

export interface RangeView {
  readonly start: string
  /** Exclusive; undefined is the end of the key space. */
  readonly end: string | undefined
}

export interface ReplicaView {
  readonly group: number
  readonly store: StoreName
  readonly replica: number
  readonly role: 'follower' | 'preCandidate' | 'candidate' | 'leader'
  readonly term: number
  readonly votedFor: number
  readonly commitIndex: number
  readonly appliedIndex: number
  /** The bounds of the log, including entries that are not durable yet. */
  readonly firstIndex: number
  readonly lastIndex: number
  /** Undefined if the index is compacted or past the end. Called only for new entries. */
  entry(index: number): EntryView | undefined
  /** The hard state that is known to be durable, undefined while a write of one is under way. */
  readonly durable: HardStateView | undefined
  /** As applied here. */
  readonly epoch: EpochView
  readonly range: RangeView
  readonly voters: readonly number[]
  /** An optional hash of the data, machine state and descriptor at `appliedIndex`. */
  readonly stateHash: number | undefined
}

/** A leader that could serve a lease read now. */
export interface LeaseView {
  readonly group: number
  readonly store: StoreName
  readonly term: number
  /** The index that it would apply before responding. */
  readonly readIndex: number
  /** One, or two while its membership is joint. */
  readonly electorates: readonly Electorate[]
}

export interface Electorate {
  readonly voters: number
  /** The stores of voters that are not fortified, or have voted in a later term. */
  readonly free: readonly StoreName[]
}

export interface ShardView extends RangeView {
  readonly id: number
  readonly epoch: EpochView
}

export interface MapView {
  readonly version: number
  /** Data shards only, in any order. */
  readonly shards: readonly ShardView[]
}

/** A bounded resource, such as a queue, the log or the overlay. */
export interface ResourceView {
  readonly store: StoreName
  readonly name: string
  readonly value: number
  readonly valueMax: number
}

/** A description of a violation, or undefined. */
export type Problem = string | undefined

/** Identifies a replica. A later replica on the same store has a different key and inherits no state. */
export function replicaKey({ group, replica, store }: Pick<ReplicaView, 'group' | 'replica' | 'store'>): string {
  return `${group}/${replica}/${store}`
}
