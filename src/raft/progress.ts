/**
 * The leader's replication state for one member. `replication.ts` consults it before sending, and reports sent messages
 * and responses to it.
 *
 * - `probe`: the match point is unknown. At most one message with entries is outstanding.
 * - `replicate`: the logs match through matchIndex. Entries are pipelined up to the in-flight window.
 * - `snapshot`: the required entries are compacted. The peer receives only heartbeats until the snapshot transfer
 *   succeeds or fails.
 */
import { InflightWindow } from './inflight.ts'

export type ProgressState = 'probe' | 'replicate' | 'snapshot'

/** The append to send with the next Ready: 0 none, 1 only if there are new entries, 2 even if it is empty. */
export type AppendDue = 0 | 1 | 2

export class Progress {
  /** Highest index known to be durable on the peer. Invariant: matchIndex < nextIndex. */
  matchIndex = 0
  nextIndex: number
  state: ProgressState = 'probe'
  isLearner = false
  /** Group-wide sequence number of the peer's last response. It changes whenever the peer responds. */
  heardOrder = 0
  /** Whether the peer has responded since the last quorum check. */
  recentlyActive = true
  /** The value of `recentlyActive` at the last quorum check. */
  #activeBefore = false
  /** The leader's last index at the last quorum check. The peer has until the next check to acknowledge it. */
  #dueIndex = 0
  /** Index of the snapshot in transit, or 0 outside the `snapshot` state. */
  pendingSnapshotIndex = 0
  /** The last commit index sent to the peer. Lowered when that message may have been lost. */
  sentCommitIndex = 0
  /** The highest ReadIndex id that the peer has confirmed in this term. */
  confirmedReadId = 0
  appendDue: AppendDue = 0
  /** True while a periodic heartbeat is outstanding. Its response may trigger retransmission of lost entries. */
  repairDue = false
  readonly inflight: InflightWindow
  #flowPaused = false
  /** The peer fortifies this leader for as long as its store supports the leader's; see `fortification.ts`. */
  isFortifying = false
  /** The host has suspended entries and snapshots for this peer. */
  isWithheld = false

  constructor(nextIndex: number, inflightCountMax: number, inflightBytesMax: number) {
    this.nextIndex = nextIndex
    this.inflight = new InflightWindow(inflightCountMax, inflightBytesMax)
  }

  /** Discards all replication state on a change of term or role. */
  reset(lastIndex: number, matchIndex: number): void {
    this.#enter('probe')
    this.matchIndex = matchIndex
    this.nextIndex = lastIndex + 1
    this.recentlyActive = false
    this.#activeBefore = false
    this.#dueIndex = lastIndex + 1
    this.heardOrder = 0
    this.sentCommitIndex = 0
    this.confirmedReadId = 0
    this.appendDue = 0
    this.repairDue = false
    this.isWithheld = false
    this.isFortifying = false
  }

  /** Starts a new quorum-check interval. */
  startCheckInterval(lastIndex: number): void {
    this.#dueIndex = lastIndex
    this.#activeBefore = this.recentlyActive
    this.recentlyActive = false
  }

  /** Whether the peer counts in CheckQuorum. A fortifying peer may be silent unless an acknowledgement is overdue. */
  get isActive(): boolean {
    return this.recentlyActive || (this.isFortifying && this.matchIndex >= this.#dueIndex)
  }

  /** Whether the peer fortifies this leader or responded in the current or previous quorum-check interval. */
  get heardLately(): boolean {
    return this.recentlyActive || this.#activeBefore || this.isFortifying
  }

  get isPaused(): boolean {
    return this.state === 'snapshot' || this.#flowPaused || this.isWithheld
  }

  /** Allows one more message although earlier ones are unacknowledged. */
  resume(): void {
    this.#flowPaused = false
  }

  pause(): void {
    this.#flowPaused = true
  }

  becomeProbe(): void {
    const afterSnapshot = this.state === 'snapshot' ? this.pendingSnapshotIndex + 1 : 0
    this.#enter('probe')
    this.nextIndex = Math.max(this.matchIndex + 1, afterSnapshot)
    this.sentCommitIndex = Math.min(this.sentCommitIndex, this.nextIndex - 1)
  }

  becomeReplicate(): void {
    this.#enter('replicate')
    this.nextIndex = this.matchIndex + 1
  }

  becomeSnapshot(index: number): void {
    this.#enter('snapshot')
    this.pendingSnapshotIndex = index
    this.nextIndex = index + 1
    this.sentCommitIndex = index
  }

  /** Resumes probing from matchIndex after a failed snapshot transfer. */
  snapshotFailed(): void {
    this.pendingSnapshotIndex = 0
    this.becomeProbe()
  }

  #enter(state: ProgressState): void {
    this.state = state
    this.#flowPaused = false
    this.pendingSnapshotIndex = 0
    this.inflight.reset()
  }

  /** Records an AppendEntries message with `count` entries. */
  sent(count: number, bytes: number, commitIndex: number): void {
    if (this.state === 'replicate') {
      if (count > 0) {
        this.nextIndex += count
        this.inflight.add(this.nextIndex - 1, bytes)
      }
      this.#flowPaused = this.inflight.isFull
    } else if (count > 0) {
      this.#flowPaused = true
    }
    this.sentCommitIndex = commitIndex
  }

  /** Records an acknowledgement through `index`. Returns false if matchIndex did not advance. */
  acknowledge(index: number): boolean {
    if (index <= this.matchIndex) return false
    this.matchIndex = index
    this.nextIndex = Math.max(this.nextIndex, index + 1)
    this.#flowPaused = false
    return true
  }

  /**
   * Lowers nextIndex after the peer rejected an append at `rejectedIndex`; the logs may match at `probeIndex`. Returns
   * false for a stale rejection, which would cause entries that already match to be sent again.
   */
  backOff(rejectedIndex: number, probeIndex: number): boolean {
    if (this.state === 'replicate') {
      if (rejectedIndex <= this.matchIndex) return false
      this.nextIndex = this.matchIndex + 1
    } else {
      if (this.nextIndex - 1 !== rejectedIndex) return false
      this.nextIndex = Math.max(Math.min(rejectedIndex, probeIndex + 1), this.matchIndex + 1)
      this.#flowPaused = false
    }
    this.sentCommitIndex = Math.min(this.sentCommitIndex, this.nextIndex - 1)
    return true
  }
}
