/**
 * Read snapshots across stores. Storage keeps no versions and shards share no clock, so there is no timestamp to read
 * at. Instead, all leaders briefly stop their writes at the same time, and each store pins a view: an engine snapshot
 * plus a copy of the overlay. Nothing is written to the Raft log. A range that one store leads usually needs no barrier
 * (`take-snapshot.ts`).
 *
 * This is the coordinator; `src/store/read-snapshots/pinned-views.ts` is the store's side. Concurrent calls for one
 * range and token share a *round*, whose phases each go to all leaders in parallel:
 *
 * 1. `admit-barrier`. Each store flushes a large overlay, and waits until its shards are due for a barrier. Nothing is
 *    blocked yet, so no store holds up its transactions while another is still in its gap
 *    (`src/store/read-snapshots/barrier-pacer.ts`).
 * 2. `drain` rejects new cross-shard transactions until the pin arrives, and lets the open ones finish, to keep the
 *    write barrier short. It may last four times as long as the shard last needed: at least 250 ms, and at most a
 *    second. If it times out, the shard admits no round until the transactions that outlasted it have ended.
 * 3. `pin` sets a write barrier for at most half a second. The store pins a view for each call, once all proposals are
 *    applied and no transaction is open. When the last reply arrives, all shards are paused.
 * 4. `release`. Each leader checks that its log is unchanged, lifts the barrier, and confirms that it still leads in
 *    the same term.
 *
 * If all succeed, no shard changed between the last pin and the first release, so all views equal the cluster's state
 * at that instant. Otherwise the router discards them and retries. It also sends `end-drain`, so that healthy stores do
 * not wait for a pin that will not come. Barriers and drains expire, so a dead coordinator blocks nothing for long.
 *
 * A call can join until the pins are sent, and no later: its snapshot must show a time after the call. Rounds of other
 * ranges and other routers are admitted together, so they share the barrier too.
 */
import { LIMITS } from '../../base/index.ts'
import { errorValue, type KeySpan } from '../../protocol/index.ts'
import type { RoutingContext } from '../routing-context.ts'
import {
  type AttemptResult,
  abandonRound,
  closeParts,
  holeIn,
  type LeaderShards,
  partsIn,
  RESPONSE_MS,
  type Refusal,
  rejectionIn,
  type SnapshotPart,
  sendAll,
} from './leader-requests.ts'

/** The fields of a pin that the calls of a round have in common. */
interface Scope extends KeySpan {
  readonly isBackup?: true
  readonly tokenName: string | undefined
  /** See `Request.revocation`. The steps that only end a barrier omit it. */
  readonly revocation: number | undefined
}

export interface Attempt {
  readonly deadlineMs: number
  readonly retries: number
  readonly failedBarriers: number
}

interface Caller {
  readonly failedBarriers: number
  readonly resolve: (result: AttemptResult) => void
  readonly reject: (error: unknown) => void
}

interface Round {
  readonly id: number
  /** Equal for equal scopes. */
  readonly name: string
  readonly scope: Scope
  readonly targets: readonly LeaderShards[]
  /** That of the first call, and the earliest of all. */
  readonly deadlineMs: number
  readonly callers: Caller[]
}

const BARRIER_MS_FIRST = LIMITS.restMsMax / 5
/** Under load, a barrier may take this multiple of the previous round's. */
const BARRIER_FACTOR = 4
/**
 * A call joins a round whose deadline is at most this much earlier than its own. A short timeout thus fails no other
 * call, and a round that waits for a dead store stops attracting calls.
 */
const DEADLINE_SPREAD_MS = 1_000

const NO_VIEW_LEFT: Refusal = {
  error: errorValue('NOT_READY', 'other calls have taken the last snapshots that a store allows'),
  isFinal: false,
  usedBarrier: false,
}

export class BarrierRounds {
  readonly #context: RoutingContext
  /** The rounds that can be joined, by name. */
  readonly #open = new Map<string, Round[]>()
  /** The time that the pins of the last round took. */
  #pinMs = 0

  constructor(context: RoutingContext) {
    this.#context = context
  }

  /** Makes one attempt. `targets` is used if the call starts a round. */
  join(
    scope: Scope,
    targets: readonly LeaderShards[],
    { deadlineMs, failedBarriers }: Attempt,
  ): Promise<AttemptResult> {
    const name = JSON.stringify([scope.start, scope.end, scope.isBackup, scope.tokenName, scope.revocation])
    const open = this.#open.get(name) ?? []
    const joined = open.find(
      (round) => round.deadlineMs <= deadlineMs && deadlineMs <= round.deadlineMs + DEADLINE_SPREAD_MS,
    )
    return new Promise((resolve, reject) => {
      const caller = { failedBarriers, resolve, reject }
      if (joined !== undefined) {
        joined.callers.push(caller)
        return
      }
      const round = { id: this.#context.random.below(2 ** 32), name, scope, targets, deadlineMs, callers: [caller] }
      this.#open.set(name, [...open, round])
      this.#run(round).catch((error: unknown) => {
        this.#close(round)
        for (const each of round.callers) each.reject(error)
      })
    })
  }

  #close(round: Round): void {
    const others = this.#open.get(round.name)?.filter((other) => other !== round) ?? []
    if (others.length === 0) this.#open.delete(round.name)
    else this.#open.set(round.name, others)
  }

  async #run(round: Round): Promise<void> {
    const context = this.#context
    const { id, targets, callers } = round
    const { revocation } = round.scope
    const admitted = await this.#sendAll(round, (shards) => ({ kind: 'admit-barrier', shards, revocation }))
    let failure = rejectionIn(context, targets, admitted, 'done')
    if (failure === undefined) {
      const drained = await this.#sendAll(round, (shards) => ({ kind: 'drain', shards, round: id, revocation }))
      failure = rejectionIn(context, targets, drained, 'done')
      if (failure !== undefined) abandonRound(context, targets, id)
    }
    this.#close(round)
    if (failure !== undefined) {
      for (const { resolve } of callers) resolve({ ...failure, usedBarrier: false })
      return
    }
    const result = await this.#pinAndRelease(round)
    for (const [i, { resolve }] of callers.entries()) resolve('error' in result ? result : (result[i] ?? NO_VIEW_LEFT))
  }

  /** Returns a snapshot for each caller, or for as many as the limits of the stores allow. */
  async #pinAndRelease(round: Round): Promise<readonly SnapshotPart[][] | Refusal> {
    const context = this.#context
    const { id, scope, targets, callers } = round
    const failedBarriers = callers.reduce((most, caller) => Math.max(most, caller.failedBarriers), 0)
    const wantedMs = Math.max(BARRIER_MS_FIRST * 2 ** failedBarriers, Math.ceil(BARRIER_FACTOR * this.#pinMs))
    const restMs = Math.min(LIMITS.restMsMax, wantedMs)
    const pin = { kind: 'pin', ...scope, restMs, round: id, furtherViews: callers.length - 1 } as const
    const sentMs = context.clock.nowMs()
    const pins = await this.#sendAll(round, (shards) => ({ ...pin, shards }), restMs + RESPONSE_MS)
    this.#pinMs = context.clock.nowMs() - sentMs
    const parts = partsIn(targets, pins)
    let failure = rejectionIn(context, targets, pins, 'pinned')
    // A store that no longer leads all of its shards has rejected the pin without ending its drain.
    if (failure !== undefined) abandonRound(context, targets, id)
    failure ??= holeIn(scope, parts) ?? (await this.#release(round, parts))
    const views = parts.map(viewsOf)
    const count = failure === undefined ? Math.min(...views.map(({ length }) => length)) : 0
    for (const own of views) closeParts(context, own.slice(count))
    return failure ?? Array.from({ length: count }, (_, i) => views.map((own) => own[i] as SnapshotPart))
  }

  /** `parts` has one entry for each target of the round. */
  async #release(round: Round, parts: readonly SnapshotPart[]): Promise<Refusal | undefined> {
    const release = (_: unknown, i: number) =>
      ({ kind: 'view', view: (parts[i] as SnapshotPart).pinned.view, step: 'release' }) as const
    return rejectionIn(this.#context, round.targets, await this.#sendAll(round, release, RESPONSE_MS), 'done')
  }

  #sendAll(
    { targets, deadlineMs }: Round,
    request: Parameters<typeof sendAll>[2],
    timeoutMs = Number.POSITIVE_INFINITY,
  ): ReturnType<typeof sendAll> {
    return sendAll(this.#context, targets, request, Math.min(timeoutMs, deadlineMs - this.#context.clock.nowMs()))
  }
}

/** One part for each view that the store has pinned. */
function viewsOf({ store, pinned: { furtherViews = [], ...pinned } }: SnapshotPart): SnapshotPart[] {
  return [pinned.view, ...furtherViews].map((view) => ({ store, pinned: { ...pinned, view } }))
}
