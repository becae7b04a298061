import type { LockConflict, ParticipantId, PreparedParticipant } from '../../machine/index.ts'

/** A participant of a committed cross-shard transaction. */
export interface CommittedParticipant extends PreparedParticipant, Pick<ParticipantId, 'id'> {}

/** Lock resolution, which a store delegates to its local router because it requires requests to other shards. */
export interface LockResolver {
  /** Starts resolving a long-held lock in the background. */
  settle(lock: LockConflict): void
  /** Returns the participants that hold no more locks, and starts resolving the others. Takes a few seconds at most. */
  finished(parts: readonly CommittedParticipant[]): Promise<ReadonlySet<CommittedParticipant>>
}
