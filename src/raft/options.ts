/** The options of a replica. They are validated on construction and never change. */
import { assert, type Random } from '../base/index.ts'
import type { TraceEvent } from './trace.ts'
import { NO_REPLICA, type ReplicaId } from './types.ts'

export interface RaftOptions {
  readonly id: ReplicaId
  /** Minimum election timeout. The actual timeout is randomized within [electionTicks, 2 * electionTicks). */
  readonly electionTicks: number
  readonly heartbeatTicks: number
  /** Run PreVote before incrementing the term, so that a hopeless candidate cannot disrupt a leader (Thesis §9.6). */
  readonly preVote: boolean
  /**
   * Enables CheckQuorum and leader stickiness: a leader without an active quorum steps down (Thesis §6.2), and voters
   * ignore candidates while they have a live leader (Thesis §4.2.3).
   */
  readonly checkQuorum: boolean
  /**
   * - `safe`: confirm leadership with a heartbeat round for each batch of reads (Thesis §6.4).
   * - `lease`: rely on a recent round. Requires `checkQuorum`, and assumes that clocks advance at the same rate and
   *   that a restarted replica does not vote for one election timeout.
   */
  readonly readMode: 'safe' | 'lease'
  /** If true, the host reports progress with `appended` and `applied`. Otherwise it calls `advance` per Ready. */
  readonly asyncStorage: boolean
  /** Size limit for the entries in one AppendEntries message. An oversized entry is sent alone. */
  readonly maxMessageBytes: number
  /** Limit on unacknowledged AppendEntries messages per peer. */
  readonly maxInflightMessages: number
  readonly maxInflightBytes: number
  /** Size limit for entries proposed but not yet delivered for applying. Further proposals fail as `overloaded`. */
  readonly maxUncommittedBytes: number
  /** Size limit for entries that are delivered to the host but not yet applied. */
  readonly maxCommittedBytesPerReady: number
  /** Followers forward proposals to the leader instead of rejecting them. */
  readonly forwardProposals: boolean
  /** Followers forward ReadIndex requests to the leader instead of rejecting them. */
  readonly forwardReads: boolean
  /** Reject membership changes that are invalid in the current state. Only tests disable this. */
  readonly validateMembership: boolean
  /** A leader steps down when it applies its own removal or demotion. */
  readonly stepDownOnRemoval: boolean
  /** Coalesce appends and acknowledgements per Ready, instead of sending one message per call. */
  readonly batchAppends: boolean
  /** Piggyback the commit index on the next append or heartbeat, except for membership and shard changes. */
  readonly quietCommits: boolean
  /**
   * A follower includes its term (a voucher) in ReadIndex requests, which can save the leader a heartbeat round. It
   * also advances its commit index from the response; otherwise `quietCommits` would delay the read until the next
   * heartbeat.
   */
  readonly vouchedReads: boolean
  readonly random: Random
  readonly trace?: ((event: TraceEvent) => void) | undefined
}

export function checkOptions(options: RaftOptions): void {
  assert(
    Number.isSafeInteger(options.id) && options.id > NO_REPLICA,
    `replica id must be a positive integer, but is ${options.id}`,
  )
  assert(options.heartbeatTicks >= 1, `heartbeatTicks must be at least 1, but is ${options.heartbeatTicks}`)
  assert(
    options.electionTicks > options.heartbeatTicks,
    `electionTicks (${options.electionTicks}) must be greater than heartbeatTicks (${options.heartbeatTicks})`,
  )
  assert(options.readMode === 'safe' || options.checkQuorum, 'lease reads require checkQuorum')
  for (const [name, limit] of [
    ['maxMessageBytes', options.maxMessageBytes],
    ['maxInflightMessages', options.maxInflightMessages],
    ['maxInflightBytes', options.maxInflightBytes],
    ['maxUncommittedBytes', options.maxUncommittedBytes],
    ['maxCommittedBytesPerReady', options.maxCommittedBytesPerReady],
  ] as const) {
    assert(limit > 0, `${name} must be positive, but is ${limit}`)
  }
}
