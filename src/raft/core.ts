/**
 * The state of one replica (Raft, Figure 2) and its outgoing message queues. The protocol rules are functions over this
 * state in `elections.ts`, `replication.ts` and the other modules. `RaftNode` owns the state and never exposes it.
 */
import { RaftLog } from './log.ts'
import { restoreMembership } from './membership.ts'
import type { RaftOptions } from './options.ts'
import { PendingReads } from './pending-reads.ts'
import { Tracker } from './tracker.ts'
import {
  type InitialState,
  type MembershipState,
  type Message,
  NO_REPLICA,
  type ReadState,
  type ReplicaId,
  type Role,
  type StableLog,
} from './types.ts'

const NO_MESSAGES: readonly Message[] = []
const NO_READ_STATES: readonly ReadState[] = []

export interface Outboxes {
  readonly messages: readonly Message[]
  readonly messagesAfterAppend: readonly Message[]
  readonly readStates: readonly ReadState[]
}

export class RaftCore {
  readonly id: ReplicaId
  readonly options: RaftOptions
  readonly log: RaftLog
  readonly tracker: Tracker

  // Persistent state (Raft, Figure 2). The log is in `log.ts`.
  term: number
  votedFor: ReplicaId

  // Volatile state.
  role: Role = 'follower'
  leader: ReplicaId = NO_REPLICA
  /** The first response from each voter in the current election or PreVote round. */
  readonly votes = new Map<ReplicaId, boolean>()
  /**
   * On a follower, ticks since the last leader message or granted vote. On a leader, ticks since the last quorum check
   * or the start of a leadership transfer.
   */
  electionElapsed = 0
  heartbeatElapsed = 0
  /** Sequence number of the last response received as leader; see `Progress.heardOrder`. */
  responseSequence = 0
  electionTimeoutTicks = 0
  /**
   * The term of the leader that this replica fortifies, or 0. A fortifying replica neither campaigns nor votes until
   * the host releases it, the leader transfers leadership, or a leader of a later term appears. Infinity stands for an
   * unknown promise from before a restart, which only expires with time. See `fortification.ts`.
   */
  fortifiedTerm: number

  // Volatile state on leaders.
  transferee: ReplicaId = NO_REPLICA
  /** Set once TimeoutNow is sent in this term. The recipient can then be elected despite a fortifying quorum. */
  hasSentTimeoutNow = false
  /** Membership changes are rejected until this index is applied (Thesis §4.1). */
  pendingMembershipIndex = 0
  /** Size of the entries that this leader appended and has not yet delivered for applying. */
  uncommittedBytes = 0
  /** True if any peer has a batched append to send with the next Ready. */
  appendsDue = false
  readonly reads = new PendingReads()

  // Outgoing queues, drained by each Ready.
  /** Messages that may be sent immediately. */
  messages: Message[] = []
  /** Votes and acknowledgements, sent only after all earlier writes are durable (Raft, Figure 2). */
  messagesAfterAppend: Message[] = []
  readStates: ReadState[] = []

  constructor(options: RaftOptions, stable: StableLog, initial: InitialState) {
    this.id = options.id
    this.options = options
    this.log = new RaftLog(stable, {
      applyOnlyDurable: options.asyncStorage,
      applyingBytesMax: options.maxCommittedBytesPerReady,
      bufferedBytesMax: options.maxUncommittedBytes,
    })
    this.term = initial.hardState.term
    this.fortifiedTerm = initial.isFortifying === true ? Number.POSITIVE_INFINITY : 0
    this.votedFor = initial.hardState.votedFor
    // Applied entries are committed, even if the commit index was not persisted before the restart.
    this.log.commitTo(Math.max(initial.hardState.commitIndex, initial.appliedIndex))
    this.log.appliedTo(initial.appliedIndex)
    this.tracker = new Tracker(
      restoreMembership(initial.membership),
      this.log.lastIndex,
      options.maxInflightMessages,
      options.maxInflightBytes,
    )
  }

  get membership(): MembershipState {
    return this.tracker.membership
  }

  get isFortifying(): boolean {
    return this.fortifiedTerm !== 0
  }

  /** Whether this replica may become leader: it is a voter and has no pending snapshot. */
  get isPromotable(): boolean {
    const own = this.tracker.get(this.id)
    return own !== undefined && !own.isLearner && this.log.pendingSnapshot === undefined
  }

  /** Drains the outgoing queues. The core never modifies the returned arrays. */
  takeOutboxes(): Outboxes {
    const { messages, messagesAfterAppend, readStates } = this
    if (messages.length > 0) this.messages = []
    if (messagesAfterAppend.length > 0) this.messagesAfterAppend = []
    if (readStates.length > 0) this.readStates = []
    return {
      messages: messages.length > 0 ? messages : NO_MESSAGES,
      messagesAfterAppend: messagesAfterAppend.length > 0 ? messagesAfterAppend : NO_MESSAGES,
      readStates: readStates.length > 0 ? readStates : NO_READ_STATES,
    }
  }

  send(message: Message): void {
    this.messages.push(message)
  }

  /**
   * Queues a message to be sent after the next write is durable. Acknowledgements are cumulative, so with batching,
   * consecutive ones for the same leader and term are coalesced into the highest.
   */
  sendAfterAppend(message: Message): void {
    const outbox = this.messagesAfterAppend
    if (this.options.batchAppends && message.type === 'AppendEntriesReply' && !message.rejected) {
      const last = outbox.at(-1)
      if (
        last?.type === 'AppendEntriesReply' &&
        !last.rejected &&
        last.to === message.to &&
        last.term === message.term &&
        last.index <= message.index
      ) {
        outbox[outbox.length - 1] = message
        return
      }
    }
    outbox.push(message)
  }
}
