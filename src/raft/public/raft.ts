import { assert, EMPTY_BYTES, isBytes, LIMITS, SeededRandom } from '../../base/index.ts'
import { EMPTY_MEMBERSHIP } from '../membership.ts'
import { decodeMembershipChange } from '../membership-codec.ts'
import { RaftNode } from '../raft-node.ts'
import type { Entry, HardState, MembershipState, Message, ReadState, Role, SnapshotMeta, StableLog } from '../types.ts'

export interface RaftConfig {
  /** A positive integer. It must not be used again after its storage is lost. */
  readonly id: number
  readonly log: StableLog
  /** The membership at `appliedIndex`. At index 0, it is the group's initial membership, also for a later member. */
  readonly membership: { readonly voters: readonly number[]; readonly learners?: readonly number[] }
  /** The last one that was stored. Omit it only on the first start. */
  readonly hardState?: HardState | undefined
  /** The last index in the state machine; 0 by default. */
  readonly appliedIndex?: number | undefined
  /** The minimum election timeout; 10 by default. The leader sends a heartbeat on every tick. */
  readonly electionTicks?: number | undefined
}

/** The work that the program must complete, in the order of these fields, before it calls `advance`. */
export interface Ready {
  /** Replaces the log and the state machine. Store it, `entries` and `hardState` atomically and durably. */
  readonly snapshot: SnapshotMeta | undefined
  /** They replace all stored entries from the first one's index. */
  readonly entries: readonly Entry[]
  readonly hardState: HardState | undefined
  /** They may be lost, repeated or reordered. */
  readonly messages: readonly Message[]
  /** Apply these. Skip empty ones, and pass those of type `membership` to `applyMembership`. */
  readonly committedEntries: readonly Entry[]
  readonly readStates: readonly ReadState[]
}

/** An accepted proposal has taken effect once an entry with its index and term is committed. */
export type Proposal =
  | { readonly ok: true; readonly index: number; readonly term: number }
  | { readonly ok: false; readonly reason: 'not-leader' | 'busy' | 'invalid' }

const MESSAGE_BYTES = 1024 * 1024
const INFLIGHT_MESSAGES = 64
const CHANGES = ['add-voter', 'add-learner', 'remove'] as const
const OPTIONS = {
  heartbeatTicks: 1,
  preVote: true,
  checkQuorum: true,
  readMode: 'safe',
  asyncStorage: false,
  maxMessageBytes: MESSAGE_BYTES,
  maxInflightMessages: INFLIGHT_MESSAGES,
  maxInflightBytes: INFLIGHT_MESSAGES * MESSAGE_BYTES,
  maxUncommittedBytes: LIMITS.uncommittedBytesMax,
  maxCommittedBytesPerReady: 4 * MESSAGE_BYTES,
  forwardProposals: false,
  forwardReads: false,
  validateMembership: true,
  stepDownOnRemoval: true,
  batchAppends: true,
  quietCommits: false,
  vouchedReads: false,
} as const

/** One member of a Raft group, with PreVote and CheckQuorum. Misuse throws, and the instance must then be discarded. */
export class Raft {
  readonly #node: RaftNode

  constructor({ id, log, membership, hardState, appliedIndex = 0, electionTicks = 10, ...unknown }: RaftConfig) {
    assert(Object.keys(unknown).length === 0, `unknown options: ${Object.keys(unknown).join(', ')}`)
    assert(electionTicks > OPTIONS.heartbeatTicks, `electionTicks must exceed ${OPTIONS.heartbeatTicks}`)
    const sorted = (ids: readonly number[] = []): number[] => [...ids].sort((one, other) => one - other)
    const [voters, learners] = [sorted(membership.voters), sorted(membership.learners)]
    const ids = new Set([...voters, ...learners].filter((each) => Number.isSafeInteger(each) && each > 0))
    assert(ids.size === voters.length + learners.length, 'members must have distinct positive integers as ids')
    assert(hardState !== undefined || log.lastIndex() === 0, 'hardState is required unless the log is empty')
    this.#node = new RaftNode({ ...OPTIONS, id, electionTicks, random: new SeededRandom(0, `raft ${id}`) }, log, {
      hardState: hardState ?? { term: 0, votedFor: 0, commitIndex: 0 },
      membership: { ...EMPTY_MEMBERSHIP, voters, learners },
      appliedIndex,
    })
  }

  get role(): Role {
    return this.#node.role
  }

  get term(): number {
    return this.#node.term
  }

  get leader(): number | undefined {
    return this.#node.leader || undefined
  }

  /** The membership after the last applied change or received snapshot. */
  get membership(): MembershipState {
    return this.#node.membership
  }

  /** Advances the logical clock. Call it at a fixed interval, such as 100 ms. */
  tick(): void {
    this.#node.tick()
  }

  /** Processes a message from another member. */
  step(message: Message): void {
    this.#node.step(message)
  }

  /** Appends a command, which must be neither empty nor modified afterwards. */
  propose(command: Uint8Array): Proposal {
    if (!isBytes(command) || command.length === 0) return { ok: false, reason: 'invalid' }
    const result = this.#node.propose([command])
    if (!result.ok) return rejection(result.reason)
    assert(!result.forwarded, 'a proposal was forwarded')
    return { ok: true, index: result.firstIndex, term: result.term }
  }

  /** Only one change can be pending. `add-voter` also promotes a learner. */
  proposeMembership(change: 'add-voter' | 'add-learner' | 'remove', id: number): Proposal {
    if (!CHANGES.includes(change) || !Number.isSafeInteger(id) || id < 1) return { ok: false, reason: 'invalid' }
    const operations = [{ kind: change, replica: id }]
    const result = this.#node.proposeMembership({ transition: 'auto', operations, context: EMPTY_BYTES })
    if (!result.ok) return rejection(result.reason)
    assert(!result.forwarded, 'a proposal was forwarded')
    return { ok: true, index: result.index, term: result.term }
  }

  /** Must be called for each committed entry of type `membership`, in log order. */
  applyMembership(entry: Entry): void {
    const change = decodeMembershipChange(entry.data)
    assert(entry.type === 'membership' && change.ok, `entry ${entry.index} is not a membership change`)
    this.#node.applyMembership(change.value)
  }

  /**
   * Starts a linearizable read and returns its id, which appears in `readStates` unless the role or term changes first.
   * Returns undefined unless this member is a leader that has committed an entry in its term.
   */
  readIndex(): number | undefined {
    const result = this.#node.readIndex()
    return result.ok ? result.readId : undefined
  }

  /** Must be called when the transfer of an `InstallSnapshot` message has succeeded or failed. */
  reportSnapshot(to: number, isDelivered: boolean): void {
    this.#node.reportSnapshot(to, isDelivered)
  }

  /** Returns the pending work, if any. After each result, `advance` must precede the next call. */
  ready(): Ready | undefined {
    if (!this.#node.hasReady()) return undefined
    const ready = this.#node.ready()
    assert(ready.mode === 'sync', 'storage must be synchronous')
    const { snapshot, entries, hardState, messages, committedEntries, readStates } = ready
    return { snapshot, entries, hardState, messages, committedEntries, readStates }
  }

  /** Reports that the last result of `ready` is stored, sent and applied. */
  advance(): void {
    this.#node.advance()
  }
}

function rejection(reason: string): Proposal {
  if (reason === 'not-leader' || reason === 'removed') return { ok: false, reason: 'not-leader' }
  return { ok: false, reason: reason === 'illegal' ? 'invalid' : 'busy' }
}
