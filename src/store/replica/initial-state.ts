import { PLACEMENT_SHARD, type Shard } from '../../../shard-map/index.ts'
import { EMPTY_BYTES } from '../../base/index.ts'
import { EMPTY_MEMBERSHIP } from '../../raft/index.ts'
import type { KeyRange } from '../../storage/index.ts'
import type { Absorbed, StateRecord, Watched } from './state-record.ts'

/**
 * The initial state of a group, either an empty shard or a split child. Every initial member derives the same state at
 * a fixed log position from the shard descriptor, so members can start in any order without communicating.
 */
export const INITIAL_INDEX = 5
const INITIAL_TERM = 1

/** A split child inherits `machine`, `absorbed` and `watched` from its parent. */
export function initialRecord(
  shard: Shard,
  replica: number,
  machine: Uint8Array = EMPTY_BYTES,
  absorbed: readonly Absorbed[] = [],
  watched: Watched | undefined = undefined,
): StateRecord {
  const idsOf = (isLearner: boolean): number[] =>
    shard.replicas
      .filter(({ role }) => (role === 'learner') === isLearner)
      .map(({ id }) => id)
      .sort((left, right) => left - right)
  return {
    appliedIndex: INITIAL_INDEX,
    appliedTerm: INITIAL_TERM,
    replica,
    shard,
    membership: { ...EMPTY_MEMBERSHIP, voters: idsOf(false), learners: idsOf(true) },
    merging: undefined,
    absorbed,
    watched,
    machine,
  }
}

/** The state of a replica that knows only its id. It covers no keys and waits for a snapshot. */
export function uninitialisedRecord(group: number, replica: number): StateRecord {
  return {
    appliedIndex: 0,
    appliedTerm: 0,
    replica,
    shard: { id: group, start: '', end: '', epoch: { membership: 0, range: 0 }, replicas: [] },
    membership: EMPTY_MEMBERSHIP,
    merging: undefined,
    absorbed: [],
    machine: EMPTY_BYTES,
  }
}

/** Whether the shard is unchanged since bootstrap, in which case its members create their own replicas. */
export function isBootstrapShard(shard: Shard): boolean {
  return shard.epoch.membership === 1 && shard.epoch.range === 1
}

/** The user keys that a group owns. The placement group owns none. */
export function dataRange(shard: Shard): KeyRange {
  return shard.id === PLACEMENT_SHARD ? { start: '', end: '' } : { start: shard.start, end: shard.end }
}
