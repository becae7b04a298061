/**
 * Serves the long-poll requests behind watches. A poll completes as soon as the replica has matching changes, or with
 * an empty response after its wait time. An empty response is confirmed like a linearizable read; otherwise a replica
 * that was removed without noticing would report "no changes" forever.
 *
 * A waiting poll passes over the changes of other keys. It reports how far it has come before it is redirected, and
 * whenever a part of the history has been replaced, so that the router's position is one that other replicas can serve.
 *
 * At the leader, each poll also starts or renews history retention on all replicas (see `ChangeRetention`).
 */
import { type Clock, LIMITS } from '../../base/index.ts'
import { encodeKvCommand } from '../../machine/index.ts'
import { type ChangesRequest, type ErrorValue, errorValue, lowestWithin, type Reply } from '../../protocol/index.ts'
import { type Call, LocalCall, respondWithError } from '../replica/call.ts'
import { draining, frozenForMerge, notLeader, notReady, replicaReplaced, staleEpoch } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import { type WaitingPoll, WaitingPolls } from '../replica/waiting-polls.ts'
import { type ChangeRetention, RENEW_MS } from './change-retention.ts'

/** Timeout for committing and applying a `watched` entry. */
const PROPOSAL_MS = 5_000
/** A waiting poll reports its position once this share of the store's history has been written. */
const REPORT_TURNOVER = 1 / 8
/** A poll with more spans may have combined some across gaps. Those differ from poll to poll, and are not tracked. */
const EXACT_SPANS_MAX = LIMITS.changesSpansMax / 2

export interface ChangePollsOptions {
  readonly clock: Clock
  readonly retention: ChangeRetention
  /** Returns the read index under a valid lease, or undefined if a ReadIndex round is needed. */
  readonly leasedReadIndex: (replica: Replica) => number | undefined
  readonly submitRead: (replica: Replica, call: Call) => void
  readonly submitWrite: (replica: Replica, call: Call) => void
}

export class ChangePolls {
  readonly #options: ChangePollsOptions
  readonly #polled = new Set<Replica>()
  /** Leaders that have proposed `watched` and not applied it yet. */
  readonly #proposing = new Set<Replica>()

  constructor(options: ChangePollsOptions) {
    this.#options = options
  }

  /** The number of waiting polls. */
  get size(): number {
    let size = 0
    for (const { polls } of this.#polled) size += polls?.size ?? 0
    return size
  }

  /** `request` must be the request of `call`, and `replica` must belong to a data shard. */
  submit(replica: Replica, call: Call, request: ChangesRequest): void {
    if (request.after.length === 0 && request.spans.length > 0) {
      this.#acceptAnnouncement(replica, call, request)
      return
    }
    this.#supersede(replica, request.feed)
    const rejection =
      validatePoll(replica, request) ??
      (replica.isLeader ? this.ensureRetention(replica, request.withPrevious) : undefined)
    if (rejection !== undefined) {
      respondWithError(call, rejection)
      return
    }
    const { retention } = this.#options
    // Only the polls of live watches wait. The span of an initial scan differs with every page.
    if (request.waitMs > 0 && request.spans.length <= EXACT_SPANS_MAX) retention.track(replica, request)
    const dueMs = call.arrivedMs + Math.min(request.waitMs, LIMITS.changesWaitMsMax)
    const poll: WaitingPoll = { call, request, dueMs, turnover: retention.history.turnover, passed: undefined }
    if (this.#tryComplete(replica, poll)) return
    replica.polls ??= new WaitingPolls()
    replica.polls.add(poll)
    this.#polled.add(replica)
  }

  #acceptAnnouncement(replica: Replica, call: Call, request: ChangesRequest): void {
    const rejection =
      validatePoll(replica, request) ?? (retains(replica, request) ? undefined : notReady(replica.group, NOT_RETAINED))
    if (rejection !== undefined) {
      respondWithError(call, rejection)
      return
    }
    this.#options.retention.track(replica, request)
    call.respond({ kind: 'changes', more: false, sections: [] })
  }

  /** Re-evaluates the replica's polls if its applied index has advanced. */
  wakeWaiters(replica: Replica, polls: WaitingPolls): void {
    if (polls.checkedIndex === replica.appliedIndex) return
    polls.checkedIndex = replica.appliedIndex
    this.#removeCompleted(replica, (poll) => this.#tryComplete(replica, poll))
  }

  /** Completes a poll whose ReadIndex round has been confirmed. Called by `ReadServer`. */
  serve(replica: Replica, call: Call, request: ChangesRequest): void {
    const poll: WaitingPoll = { call, request, dueMs: 0, turnover: 0, passed: undefined }
    if (!this.#tryComplete(replica, poll, true)) respondWithError(call, notReady(replica.group, NOT_RETAINED))
  }

  /** Completes polls whose wait time has elapsed. */
  sweep(nowMs: number): void {
    for (const replica of this.#polled) {
      this.#removeCompleted(replica, (poll) => {
        if (poll.dueMs > nowMs) return this.#reportIfDue(poll)
        if (replica.changes !== undefined) return this.#confirm(replica, poll)
        if (poll.call.deadlineMs > nowMs) return false
        respondWithError(poll.call, notReady(replica.group, NOT_RETAINED))
        return true
      })
    }
  }

  /** Redirects polls to the new leader, which sees changes first. */
  leadershipLost(replica: Replica): void {
    this.#proposing.delete(replica)
    this.#rejectAll(replica, notLeader(replica.group, replica.leaderStore))
  }

  /** Fails the polls and discards the history of a replica that has left the store. */
  replicaRemoved(replica: Replica): void {
    this.#proposing.delete(replica)
    this.#rejectAll(replica, replicaReplaced(replica.group))
    this.#options.retention.end(replica)
  }

  close(): void {
    for (const replica of this.#polled) this.#rejectAll(replica, draining('none'))
  }

  #rejectAll(replica: Replica, error: ErrorValue): void {
    this.#removeCompleted(replica, (poll) => {
      rejectPoll(poll, error)
      return true
    })
  }

  #reportIfDue(poll: WaitingPoll): boolean {
    return this.#options.retention.history.turnover - poll.turnover >= REPORT_TURNOVER && reportPosition(poll)
  }

  #removeCompleted(replica: Replica, hasResponse: (poll: WaitingPoll) => boolean): void {
    replica.polls?.remove(hasResponse)
    if (replica.polls?.size !== 0) return
    replica.polls = undefined
    this.#polled.delete(replica)
  }

  /** Completes the feed's previous poll, which its caller has abandoned. */
  #supersede(replica: Replica, feed: number): void {
    if (replica.polls === undefined) return
    this.#removeCompleted(replica, ({ call, request }) => {
      if (request.feed !== feed) return false
      call.respond({ kind: 'changes', more: false, sections: [] })
      return true
    })
  }

  /**
   * Returns true if the poll was completed or handed to a ReadIndex round. `isConfirmed` means that the replica has
   * applied everything committed before the poll arrived.
   */
  #tryComplete(replica: Replica, poll: WaitingPoll, isConfirmed = false): boolean {
    const { call, request } = poll
    const after = poll.passed === undefined ? request.after : [poll.passed]
    const { changes, group, machine } = replica
    const rejection = validatePoll(replica, request)
    if (rejection !== undefined) {
      rejectPoll(poll, rejection)
      return true
    }
    const isRetained = changes !== undefined && retains(replica, request)
    // Wait for the `watched` entry that the leader has proposed.
    if (!isRetained && replica.isLeader) return false
    if (!isRetained && after.length === 0) {
      respondWithError(call, notLeader(group, replica.leaderStore))
      return true
    }
    const { spans, bytesMax, withPrevious, withExpiry } = request
    const query = { after, spans, bytesMax, withPrevious, withExpiry }
    const present = machine.revision ?? 0
    changes?.compactIfDue(present)
    if (!isRetained || (after.length > 0 && !changes.reaches(query))) {
      const message = `this replica of shard ${group} does not retain changes back to the requested revision`
      rejectPoll(poll, errorValue('WATCH_COMPACTED', message))
      return true
    }
    if (after.length > 0) {
      const response = changes.read(query, present)
      if (!response.isEmpty || response.more || isConfirmed) {
        call.respond({ kind: 'changes', more: response.more, sections: response.sections })
        return true
      }
      // No change matched, so the next evaluation can start here.
      const { shard } = replica
      if (present > lowestWithin(after, shard)) poll.passed = { start: shard.start, end: shard.end, revision: present }
    } else if (isConfirmed) {
      const { start, end } = replica.shard
      call.respond({ kind: 'changes', more: false, sections: [{ start, end, revision: present, changes: NOTHING }] })
      return true
    }
    const isDue = after.length === 0 || this.#options.clock.nowMs() >= poll.dueMs
    return isDue ? this.#confirm(replica, poll) : this.#reportIfDue(poll)
  }

  /** Confirms that nothing has changed: immediately under a lease, otherwise through a ReadIndex round. */
  #confirm(replica: Replica, poll: WaitingPoll): boolean {
    const leased = replica.isLeader ? this.#options.leasedReadIndex(replica) : undefined
    if (leased !== undefined && leased <= replica.appliedIndex) return this.#tryComplete(replica, poll, true)
    this.#options.submitRead(replica, poll.call)
    return true
  }

  /** Proposes a `watched` entry if retention must be started or renewed. Returns an error if that is impossible. */
  ensureRetention(replica: Replica, withPrevious: boolean): ErrorValue | undefined {
    const { retention, clock, submitWrite } = this.#options
    const { group, machine, shard } = replica
    if (machine.revision === undefined)
      return errorValue(
        'INVALID_ARGUMENT',
        `the state machine of shard ${group} has no revisions and cannot be watched`,
      )
    if (retention.sinceRenewalMs(replica, withPrevious) < RENEW_MS || this.#proposing.has(replica)) return undefined
    this.#proposing.add(replica)
    const command = encodeKvCommand({ kind: 'watched', rangeEpoch: shard.epoch.range, withPrevious })
    const request = { kind: 'write', shard: group, rangeEpoch: shard.epoch.range, command } as const
    const onReply = (reply: Reply): void => {
      this.#proposing.delete(replica)
      // Fail polls only if no history exists. A failed renewal is retried by later polls before retention lapses.
      if (reply.kind === 'error' && replica.changes === undefined) this.#rejectAll(replica, reply.error)
    }
    submitWrite(replica, new LocalCall(request, clock.nowMs(), PROPOSAL_MS, onReply))
    return undefined
  }
}

const NOTHING = new Uint8Array(0)
const NOT_RETAINED = 'this shard does not retain a change history yet'

function retains({ changes }: Replica, { withPrevious }: ChangesRequest): boolean {
  return changes !== undefined && (!withPrevious || changes.keepsPrevious)
}

/**
 * Completes a poll with its position, if that has advanced. `more` says that the position need not be the newest, so it
 * requires no confirmation, and the router polls again.
 */
function reportPosition({ call, passed }: WaitingPoll): boolean {
  if (passed === undefined) return false
  call.respond({ kind: 'changes', more: true, sections: [{ ...passed, changes: NOTHING }] })
  return true
}

/** A poll that has advanced reports its position instead. The router's next poll receives the error. */
function rejectPoll(poll: WaitingPoll, error: ErrorValue): void {
  if (!reportPosition(poll)) respondWithError(poll.call, error)
}

function validatePoll(replica: Replica, { rangeEpoch }: ChangesRequest): ErrorValue | undefined {
  const { group, shard, merging, successors, leaderStore } = replica
  if (replica.installing) return replicaReplaced(group)
  if (rangeEpoch !== shard.epoch.range) return staleEpoch(group, successors)
  if (merging === undefined) return undefined
  return leaderStore === undefined ? replicaReplaced(group) : frozenForMerge(group, leaderStore)
}
