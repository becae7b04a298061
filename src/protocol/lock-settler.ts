import type { LockConflict, ParticipantId, PreparedParticipant } from '../machine/index.ts'

/** A part of a transaction over several shards that was committed. */
export interface CommittedPart extends PreparedParticipant, Pick<ParticipantId, 'id'> {}

/** What a store asks of the router beside it: it knows which keys of its shards are held, and the router can ask other shards what has become of the transactions that hold them. */
export interface LockSettler {
  /** Somebody has held a key for a while: sees to it that this has an end. Returns at once. */
  settle(lock: LockConflict): void
  /** Which of these parts hold nothing any more, in any shard. The others are being finished. Takes a few seconds at most. */
  finished(parts: readonly CommittedPart[]): Promise<ReadonlySet<CommittedPart>>
}
