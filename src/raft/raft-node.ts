/**
 * The interface of the Raft core for one replica, comparable to `RawNode` in etcd. It is pure and synchronous: the host
 * feeds it messages, ticks and proposals, and receives the resulting work as a `Ready`.
 *
 * With asynchronous storage, the host (`src/store/turn/loop.ts`) must do the following in each turn of its loop:
 *
 * 1. Call `step` for all received messages before `tick`. Otherwise a process that was paused campaigns while the
 *    leader's heartbeat is waiting in its queue.
 * 2. Call `ready()` and send `messages` immediately, in order. They do not depend on pending writes.
 * 3. Persist the entries, hard state and snapshot of each `append` atomically, in Ready order. Only then send
 *    `append.responses` and pass `append.ack` to `appended`. A vote or acknowledgement sent earlier can be lost in a
 *    crash, which allows two leaders in one term or the loss of a committed entry (Raft, Figure 2).
 * 4. Apply `apply.entries` in order, exactly once, and report progress with `applied`. Call `applyMembership` for each
 *    membership entry, or quorums will be computed over the wrong replicas.
 * 5. Serve a read once its `ReadState` has arrived and that index is applied. Retry pending reads when `softState` or
 *    the term changes, because a deposed leader drops them (Thesis §6.4).
 * 6. Call `reportSnapshot` with the result of each `InstallSnapshot`. Until then the peer receives only heartbeats.
 *
 * With synchronous storage, the host completes the whole `Ready` and then calls `advance`. The trace callback must not
 * call back into the core.
 */
import { assert } from '../base/index.ts'
import { adoptCommitted } from './adopt.ts'
import { RaftCore } from './core.ts'
import { isAboutToCampaign, ordinaryCampaign, startCampaign, tickElection } from './elections.ts'
import { canQuiesce, defortify, fortify, quiescentReply, setFortifiedBy, supportedReadIndex } from './fortification.ts'
import { tickLeader } from './leader.ts'
import { applyMembership } from './membership-apply.ts'
import { encodeMembershipChange } from './membership-codec.ts'
import { checkOptions, type RaftOptions } from './options.ts'
import { type LeaderProposal, type Payload, proposeAsLeader } from './proposals.ts'
import { requestRead, vouchedReadIndex, vouchingTerm, widenReadRound } from './read-index.ts'
import { type AppendAck, acknowledgeAppend, acknowledgeApply, type Ready, ReadyBuilder } from './ready.ts'
import { reportSnapshot, reportUnreachable, withhold } from './replication.ts'
import type { ProposeMembershipResult, ProposeResult, ReadIndexResult, StepResult } from './results.ts'
import { becomeFollower } from './roles.ts'
import { type RaftStatus, statusOf } from './status.ts'
import { checkAddress, step } from './step.ts'
import { startTransfer } from './transfer.ts'
import {
  type Entry,
  type InitialState,
  type MembershipChange,
  type MembershipState,
  type Message,
  NO_REPLICA,
  type ReplicaId,
  type Role,
  type StableLog,
} from './types.ts'

export class RaftNode {
  readonly #core: RaftCore
  readonly #ready: ReadyBuilder

  /** Starts as a follower from persisted state. `initial.appliedIndex` must be within [firstIndex - 1, lastIndex]. */
  constructor(options: RaftOptions, log: StableLog, initial: InitialState) {
    checkOptions(options)
    const { appliedIndex } = initial
    assert(
      appliedIndex >= log.firstIndex() - 1 && appliedIndex <= log.lastIndex(),
      `applied index ${appliedIndex} is outside of the log (${log.firstIndex() - 1} to ${log.lastIndex()})`,
    )
    this.#core = new RaftCore(options, log, initial)
    options.trace?.({ kind: 'membership-switched', membership: this.#core.membership })
    becomeFollower(this.#core, this.#core.term, NO_REPLICA)
    this.#ready = new ReadyBuilder(this.#core)
  }

  // ---- State ----

  get id(): ReplicaId {
    return this.#core.id
  }

  get role(): Role {
    return this.#core.role
  }

  get isLeader(): boolean {
    return this.#core.role === 'leader'
  }

  get term(): number {
    return this.#core.term
  }

  /** The known leader, or 0. */
  get leader(): ReplicaId {
    return this.#core.leader
  }

  get commitIndex(): number {
    return this.#core.log.commitIndex
  }

  get appliedIndex(): number {
    return this.#core.log.appliedIndex
  }

  get lastIndex(): number {
    return this.#core.log.lastIndex
  }

  /** Whether some entries are not yet durable locally. They cannot be applied until they are. */
  get isWriting(): boolean {
    return this.#core.log.hasUnstableEntries
  }

  get membership(): MembershipState {
    return this.#core.membership
  }

  /** Returns a copy of the state for diagnostics. Allocates, so avoid it on the hot path. */
  status(): RaftStatus {
    return statusOf(this.#core)
  }

  /** Returns the term of an entry, durable or not, or undefined if the entry is compacted or does not exist. */
  termOf(index: number): number | undefined {
    const term = this.#core.log.term(index)
    return term < 0 ? undefined : term
  }

  // ---- Inputs ----

  /** Advances the logical clock by one tick. */
  tick(): void {
    if (this.#core.role === 'leader') tickLeader(this.#core)
    else tickElection(this.#core)
  }

  /** Whether the next tick will start a campaign. The host can rate-limit elections by withholding that tick. */
  get isAboutToCampaign(): boolean {
    return isAboutToCampaign(this.#core)
  }

  /** Whether the log has an unapplied membership change, committed or not. It reads all unapplied entries. */
  hasPendingMembershipChange(): boolean {
    const { log } = this.#core
    return log.hasUnappliedMembershipChange(log.lastIndex)
  }

  /** Campaigns immediately, unless this replica is the leader, is ineligible, or fortifies a leader. */
  campaign(): void {
    startCampaign(this.#core, ordinaryCampaign(this.#core))
  }

  /** Processes a message from a peer or, with asynchronous storage, a self-addressed response. */
  step(message: Message): StepResult {
    const address = checkAddress(this.#core, message)
    return address.ok ? step(this.#core, message) : address
  }

  /** Proposes one entry per command, all or none. They start at `firstIndex` unless a later term overwrites them. */
  propose(data: readonly Uint8Array[], type: 'normal' | 'shard' = 'normal'): ProposeResult {
    const payloads = data.map((bytes): Payload => ({ type, data: bytes }))
    const proposed = this.#propose(payloads)
    if (proposed === 'forwarded') return { ok: true, forwarded: true, leader: this.#core.leader }
    if (!proposed.ok) return { ok: false, reason: proposed.reason, leader: this.#core.leader }
    return { ok: true, forwarded: false, firstIndex: proposed.firstIndex, term: this.#core.term }
  }

  /**
   * Proposes a membership change (Raft §6, Thesis §4), which takes effect when the host calls `applyMembership`. Only
   * one change can be pending. The type 'membership-v1' is the legacy form with a single operation.
   */
  proposeMembership(
    change: MembershipChange,
    type: 'membership' | 'membership-v1' = 'membership',
  ): ProposeMembershipResult {
    assert(type === 'membership' || change.operations.length === 1, 'membership-v1 must have exactly one operation')
    assert(type === 'membership' || change.transition === 'auto', 'membership-v1 cannot enter a joint membership')
    const proposed = this.#propose([{ type, data: encodeMembershipChange(change) }])
    if (proposed === 'forwarded') return { ok: true, forwarded: true, leader: this.#core.leader }
    if (!proposed.ok) return { ok: false, reason: proposed.reason, leader: this.#core.leader }
    const { firstIndex: index, membershipRefusal } = proposed
    const { term } = this.#core
    if (membershipRefusal !== undefined) return { ok: false, reason: membershipRefusal, index, term }
    return { ok: true, forwarded: false, index, term }
  }

  #propose(payloads: readonly Payload[]): LeaderProposal | 'forwarded' {
    const core = this.#core
    if (payloads.length === 0 && core.role === 'leader') {
      return { ok: true, firstIndex: core.log.lastIndex + 1, membershipRefusal: undefined }
    }
    if (core.role === 'leader') return proposeAsLeader(core, payloads)
    if (!core.options.forwardProposals || core.role !== 'follower' || core.leader === NO_REPLICA) {
      return { ok: false, reason: 'not-leader' }
    }
    core.send({ type: 'Propose', from: core.id, to: core.leader, term: 0, entries: payloads })
    return 'forwarded'
  }

  /**
   * Starts a linearizable read (Thesis §6.4). The read may be served once a Ready contains a ReadState with the
   * returned id and its index is applied. If `softState` or the term changes first, the request is dropped and must be
   * retried. Each call returns a new id, and all requests before the next Ready share one heartbeat round.
   * `voters` limits the recipients of that round.
   */
  readIndex(voters?: readonly ReplicaId[]): ReadIndexResult {
    return requestRead(this.#core, voters)
  }

  /** Repeats the round of a request to all voters. Returns false if the request is no longer pending. */
  widenReadRound(readId: number): boolean {
    return widenReadRound(this.#core, readId)
  }

  /**
   * ReadIndex without a heartbeat round, using a voucher: evidence that `voter` was in `term` after the read started.
   * Returns the index to wait for, or undefined if the voucher is insufficient and `readIndex` is required.
   */
  vouchedReadIndex(voter: ReplicaId, term: number): number | undefined {
    return vouchedReadIndex(this.#core, voter, term)
  }

  /** The voucher term to send with a forwarded read. It must be read again for every request. */
  get vouchingTerm(): number {
    return vouchingTerm(this.#core)
  }

  /** Transfers leadership to a voter (Thesis §3.10), best effort; `status` shows the result. Followers forward it. */
  transferLeader(to: ReplicaId): void {
    const core = this.#core
    if (core.role === 'leader') startTransfer(core, to)
    else if (core.role === 'follower' && core.leader !== NO_REPLICA) {
      core.send({ type: 'TransferLeader', from: core.id, to: core.leader, term: 0, transferee: to })
    }
  }

  /**
   * Clears the known leader so that vote requests are no longer ignored, for a host that detects a leader failure
   * before the election timeout. Does not reset the election timer. Has no effect in `lease` mode, whose safety depends
   * on ignoring those requests.
   */
  forgetLeader(): void {
    const core = this.#core
    if (core.role !== 'follower' || core.leader === NO_REPLICA) return
    if (core.options.readMode === 'lease') {
      core.options.trace?.({ kind: 'forget-leader-refused' })
      return
    }
    core.options.trace?.({ kind: 'leader-forgotten', leader: core.leader })
    core.leader = NO_REPLICA
  }

  // ---- Leader fortification (see fortification.ts) ----

  /** Whether this replica has promised a leader not to campaign or vote. */
  get isFortifying(): boolean {
    return this.#core.isFortifying
  }

  /** Whether TimeoutNow was sent in this term. The recipient may be elected at any time, so the lease is void. */
  get hasSentTimeoutNow(): boolean {
    return this.#core.hasSentTimeoutNow
  }

  /** Whether this leader has no pending work and needs no ticks. The unreachable members in `unreachable` may lag. */
  canQuiesce(unreachable: readonly ReplicaId[] = []): boolean {
    return canQuiesce(this.#core, unreachable)
  }

  /** The highest committed index that this leader knows to be durable on `member`. */
  committedAt(member: ReplicaId): number {
    return Math.min(this.#core.tracker.get(member)?.matchIndex ?? 0, this.#core.log.commitIndex)
  }

  /** Fortifies the leader of `term` and advances to `commitIndex`. Returns false unless this replica follows it. */
  fortify(leader: ReplicaId, term: number, commitIndex: number): boolean {
    return fortify(this.#core, leader, term, commitIndex)
  }

  /** Narrows the fortification to the leader of `term`, once any unknown promise from before a restart has expired. */
  narrowFortification(term: number): void {
    if (this.#core.isFortifying) this.#core.fortifiedTerm = term
  }

  /** Ends the fortification. The replica campaigns after `delayTicks` unless a leader contacts it. */
  defortify(delayTicks: number): void {
    defortify(this.#core, delayTicks)
  }

  /** The response to a message that needs neither `step` nor a Ready, if it is one. The host sends it at once. */
  quiescentReply(message: Message): Message | undefined {
    return quiescentReply(this.#core, message)
  }

  /** Records whether `member` fortifies this leader in the current term, in which case it needs no heartbeats. */
  setFortifiedBy(member: ReplicaId, isFortifying: boolean): void {
    setFortifiedBy(this.#core, member, isFortifying)
  }

  /** Lease read. Returns the index to wait for, or undefined unless the leader and its supporters form a quorum. */
  supportedReadIndex(supports: (member: ReplicaId) => boolean): number | undefined {
    return supportedReadIndex(this.#core, supports)
  }

  /**
   * Suspends or resumes entries and snapshots for a member whose disk is full. The suspension ends with the term. The
   * member still receives heartbeats and votes, but cannot acknowledge entries, so the host must suspend only a
   * minority.
   */
  withhold(replica: ReplicaId, isWithheld: boolean): void {
    withhold(this.#core, replica, isWithheld)
  }

  /** Reports that the transport failed to deliver a message to the replica. */
  reportUnreachable(replica: ReplicaId): void {
    reportUnreachable(this.#core, replica)
  }

  /** Reports the final result of a snapshot transfer. Must be called for each InstallSnapshot. */
  reportSnapshot(replica: ReplicaId, ok: boolean): void {
    reportSnapshot(this.#core, replica, ok)
  }

  /** Must be called with the decoded change when a committed membership entry is applied. */
  applyMembership(change: MembershipChange): MembershipState {
    return applyMembership(this.#core, change)
  }

  /** Appends committed entries carried by a merge command; see `adopt.ts`. Returns false if they cannot be appended. */
  adoptCommitted(prevIndex: number, prevTerm: number, entries: readonly Entry[]): boolean {
    return adoptCommitted(this.#core, prevIndex, prevTerm, entries)
  }

  /**
   * Force-commit for unsafe recovery after permanent quorum loss. This is not part of Raft. The host must fence the
   * lost stores first, so that no unknown leader can reach this replica again, and must force a new configuration
   * afterwards.
   *
   * Commits the whole log. Its tail may have been acknowledged to clients, and no quorum remains to rule that out.
   */
  commitAll(): void {
    const core = this.#core
    assert(core.log.pendingSnapshot === undefined, 'cannot force-commit while a snapshot is pending')
    if (core.role !== 'follower') becomeFollower(core, core.term, NO_REPLICA)
    core.log.commitTo(core.log.lastIndex)
  }

  // ---- Outputs ----

  hasReady(): boolean {
    return this.#ready.hasReady()
  }

  /** Drains all pending work. The result can be empty even if `hasReady` returned true. */
  ready(): Ready {
    return this.#ready.make()
  }

  /** Synchronous storage: reports that the last Ready is fully persisted, sent and applied. */
  advance(): void {
    assert(!this.#core.options.asyncStorage, 'advance requires synchronous storage')
    this.#ready.advance()
  }

  /** Asynchronous storage: reports that this write and all earlier ones are durable. */
  appended(ack: AppendAck): void {
    assert(this.#core.options.asyncStorage, 'appended requires asynchronous storage')
    acknowledgeAppend(this.#core, ack)
  }

  /**
   * Asynchronous storage: reports that entries through `index` are applied. Partial progress is allowed. More committed
   * entries are delivered once the outstanding pages are below the size limit.
   */
  applied(index: number): void {
    assert(this.#core.options.asyncStorage, 'applied requires asynchronous storage')
    acknowledgeApply(this.#core, index)
  }

  /** For scripted tests: overrides the election timeout until it is next randomized. */
  overrideElectionTimeout(ticks: number): void {
    this.#core.electionTimeoutTicks = ticks
  }
}
