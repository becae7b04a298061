/**
 * Builds `Ready`, which describes the work that the host must perform. With synchronous storage, the host completes
 * each Ready and calls `advance`. With asynchronous storage, writing and applying overlap with later Readys and are
 * acknowledged separately.
 */
import { assert } from '../base/index.ts'
import type { RaftCore } from './core.ts'
import { type EntrySlice, entryBytes } from './entry.ts'
import { leaveJointIfDue } from './proposals.ts'
import { flushAppends, flushReadRound } from './replication.ts'
import { step } from './step.ts'
import type { Entry, HardState, Message, ReadState, SnapshotMeta, SoftState } from './types.ts'

/** Identifies the log prefix and snapshot that become durable when a write completes. */
export interface AppendAck {
  /** The replica's term when the write was issued. Entries written in an older term may have been overwritten. */
  readonly term: number
  /** The last log index. This field and `lastTerm` are 0 if there are no unstable entries. */
  readonly lastIndex: number
  readonly lastTerm: number
  /** 0 if the write contains no snapshot. */
  readonly snapshotIndex: number
}

/** A log write. The host must persist each one atomically and in Ready order. */
export interface AppendWork {
  readonly entries: readonly Entry[]
  readonly hardState: HardState | undefined
  /** Replaces the whole log. The snapshot's data must be durable before any later write. */
  readonly snapshot: SnapshotMeta | undefined
  /**
   * If false, the write changes at most the commit index, which can be relearned after a crash. It may wait for the
   * next fsync, and `responses` may be sent as soon as all earlier writes are durable.
   */
  readonly mustSync: boolean
  /** Sent after the write is durable. The host passes self-addressed responses to `step`. */
  readonly responses: readonly Message[]
  /** Passed to `appended` once the write is durable, after the responses. */
  readonly ack: AppendAck | undefined
}

/** Committed entries and their total size. The host applies them and reports progress with `applied`. */
export interface ApplyWork {
  readonly entries: readonly Entry[]
  readonly bytes: number
}

interface ReadyCommon {
  /** Set if the leader or role changed. Such a change, or a new term, drops all pending ReadIndex requests. */
  readonly softState: SoftState | undefined
  readonly readStates: readonly ReadState[]
  /** May be sent immediately, in this order. */
  readonly messages: readonly Message[]
}

export interface SyncReady extends ReadyCommon {
  readonly mode: 'sync'
  /**
   * Must be persisted together with `entries` and `snapshot` before messages are sent. As an exception, a leader may
   * send AppendEntries in parallel with its write (Thesis §10.2.1).
   */
  readonly hardState: HardState | undefined
  readonly entries: readonly Entry[]
  readonly snapshot: SnapshotMeta | undefined
  readonly committedEntries: readonly Entry[]
  readonly mustSync: boolean
}

export interface AsyncReady extends ReadyCommon {
  readonly mode: 'async'
  readonly append: AppendWork | undefined
  readonly apply: ApplyWork | undefined
}

export type Ready = SyncReady | AsyncReady

/** The work of the last synchronous Ready, which `advance` acknowledges. */
interface PendingAdvance {
  readonly toSelf: readonly Message[]
  readonly ack: AppendAck | undefined
  readonly applying: EntrySlice
}

export class ReadyBuilder {
  readonly #core: RaftCore
  #softState: SoftState
  #hardState: HardState
  #pendingAdvance: PendingAdvance | undefined

  constructor(core: RaftCore) {
    this.#core = core
    this.#softState = { leader: 0, role: 'follower' }
    this.#hardState = { term: core.term, votedFor: core.votedFor, commitIndex: core.log.commitIndex }
  }

  hasReady(): boolean {
    const core = this.#core
    return (
      core.messages.length > 0 ||
      core.messagesAfterAppend.length > 0 ||
      core.appendsDue ||
      core.log.hasEntriesToWrite ||
      core.log.hasEntriesToApply ||
      core.reads.isRoundDue ||
      core.readStates.length > 0 ||
      this.#isHardStateNew() ||
      this.#isSoftStateNew() ||
      core.log.hasSnapshotToWrite
    )
  }

  #isHardStateNew(): boolean {
    const core = this.#core
    const known = this.#hardState
    return known.commitIndex !== core.log.commitIndex || known.term !== core.term || known.votedFor !== core.votedFor
  }

  #isSoftStateNew(): boolean {
    return this.#softState.leader !== this.#core.leader || this.#softState.role !== this.#core.role
  }

  make(): Ready {
    const core = this.#core
    assert(this.#pendingAdvance === undefined, 'advance must be called before the next Ready')
    flushReadRound(core)
    flushAppends(core)
    const entries = core.log.entriesToWrite()
    const snapshot = core.log.snapshotToWrite()
    const applying = core.log.entriesToApply()
    const hardState = this.#takeHardState(entries.length > 0)
    const softState = this.#takeSoftState()
    const { readStates, messages, messagesAfterAppend: responses } = core.takeOutboxes()
    const ack = this.#acknowledgement(snapshot)
    core.log.acceptWrites()
    this.#acceptApplying(applying)
    if (core.options.asyncStorage) {
      const isAppend =
        entries.length > 0 || hardState.state !== undefined || snapshot !== undefined || responses.length > 0
      return {
        mode: 'async',
        softState,
        readStates,
        messages,
        append: isAppend
          ? { entries, hardState: hardState.state, snapshot, mustSync: hardState.mustSync, responses, ack }
          : undefined,
        apply: applying.entries.length > 0 ? applying : undefined,
      }
    }
    const toSelf = responses.filter((message) => message.to === core.id)
    const toOthers = responses.length > 0 ? responses.filter((message) => message.to !== core.id) : responses
    this.#pendingAdvance = { toSelf, ack, applying }
    return {
      mode: 'sync',
      softState,
      readStates,
      messages: messages.concat(toOthers),
      hardState: hardState.state,
      entries,
      snapshot,
      committedEntries: applying.entries,
      mustSync: hardState.mustSync,
    }
  }

  /** Synchronous storage: acknowledges that the last Ready is fully persisted, sent and applied. */
  advance(): void {
    const unfinished = this.#pendingAdvance
    assert(unfinished !== undefined, 'advance was called without an outstanding Ready')
    this.#pendingAdvance = undefined
    for (const message of unfinished.toSelf) step(this.#core, message)
    if (unfinished.ack !== undefined) acknowledgeAppend(this.#core, unfinished.ack)
    const last = unfinished.applying.entries[unfinished.applying.entries.length - 1]
    if (last !== undefined) acknowledgeApply(this.#core, last.index)
  }

  #takeHardState(hasEntries: boolean): { state: HardState | undefined; mustSync: boolean } {
    if (!this.#isHardStateNew()) return { state: undefined, mustSync: hasEntries }
    const core = this.#core
    const before = this.#hardState
    const state = { term: core.term, votedFor: core.votedFor, commitIndex: core.log.commitIndex }
    this.#hardState = state
    // Raft, Figure 2: term, vote and entries must be durable. The commit index is stored only to speed up restarts.
    return { state, mustSync: hasEntries || state.term !== before.term || state.votedFor !== before.votedFor }
  }

  #takeSoftState(): SoftState | undefined {
    if (!this.#isSoftStateNew()) return undefined
    this.#softState = { leader: this.#core.leader, role: this.#core.role }
    return this.#softState
  }

  /**
   * Requests an acknowledgement whenever unstable entries exist, even if this write adds none. A term change
   * invalidates earlier acknowledgements, and this one must then mark their entries as durable.
   */
  #acknowledgement(snapshot: SnapshotMeta | undefined): AppendAck | undefined {
    const { log, term } = this.#core
    const awaitsEntries = log.hasUnstableEntries
    if (!awaitsEntries && snapshot === undefined) return undefined
    return {
      term,
      lastIndex: awaitsEntries ? log.lastIndex : 0,
      lastTerm: awaitsEntries ? log.lastTerm : 0,
      snapshotIndex: snapshot?.index ?? 0,
    }
  }

  #acceptApplying(applying: EntrySlice): void {
    const core = this.#core
    core.log.acceptApplying(applying)
    if (core.role !== 'leader' || core.uncommittedBytes === 0) return
    // `uncommittedBytes` includes only entries that this leader appended, which are those of its term.
    let bytes = 0
    for (const entry of applying.entries) if (entry.term === core.term) bytes += entryBytes(entry)
    core.uncommittedBytes -= bytes
    if (core.uncommittedBytes < 0) assert(false, `uncommitted bytes fell to ${core.uncommittedBytes}`)
  }
}

/** Handles a completed write, whose entries may have been overwritten since; see `RaftLog.stableTo`. */
export function acknowledgeAppend(core: RaftCore, ack: AppendAck): void {
  if (ack.lastIndex !== 0) {
    // Ignore writes from an older term. The write that persists the new term carries its own acknowledgement.
    const isCurrent = ack.term === core.term && core.log.stableTo(ack.lastIndex, ack.lastTerm)
    // A later write without entries repeats the acknowledgement. That does not mean that the entry was overwritten.
    const isLost = !isCurrent && !core.log.isStable(ack.lastIndex, ack.lastTerm)
    if (isLost) core.options.trace?.({ kind: 'write-superseded', index: ack.lastIndex, term: ack.lastTerm })
  }
  if (ack.snapshotIndex !== 0) {
    core.log.snapshotStableTo(ack.snapshotIndex)
    acknowledgeApply(core, ack.snapshotIndex)
  }
}

export function acknowledgeApply(core: RaftCore, index: number): void {
  core.log.appliedTo(index)
  leaveJointIfDue(core)
}
