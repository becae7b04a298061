/**
 * Polls one shard for all watches of a router. Live subscribers share one long-poll request. Subscribers that resumed
 * or fell behind catch up in separate shared polls, and then join the live group.
 *
 * Watchers skip changes that they have seen, so a shared poll may start before some subscriptions' positions. A reply
 * must not advance keys that its request did not include, so a new subscription waits for the next poll, which
 * supersedes the pending one.
 */
import type { Shard } from '../../../shard-map/index.ts'
import { LIMITS, type Timer } from '../../base/index.ts'
import {
  type ChangesReply,
  changeWithin,
  commonSpan,
  type ErrorValue,
  type KeySpan,
  lowestWithin,
  type Positions,
  positionsWithin,
  raiseWithin,
} from '../../protocol/index.ts'
import type { RoutingContext } from '../routing-context.ts'
import { type PollRequest, type PollResult, pollChanges } from './poll-changes.ts'
import { SpanAnnouncer } from './span-announcer.ts'
import { SubscriberGroup, type Subscription } from './subscriber-group.ts'

/** Callbacks into the hub, which manages all feeds. */
export interface FeedHooks {
  /** The shard split or merged, and its subscriptions must be reassigned. */
  moved(feed: ShardFeed, subscriptions: readonly Subscription[]): void
  /** The history that the subscription needs is compacted. */
  onCompacted(subscription: Subscription, error: ErrorValue): void
  /** The subscription's queue is full. It resubscribes when the queue has drained. */
  paused(subscription: Subscription): void
  /** The subscription has caught up. */
  joined(subscription: Subscription): void
  /** The shard is unreachable. */
  failed(subscriptions: readonly Subscription[], error: ErrorValue): void
  /** Returns a feed id that is unique across processes. */
  newNumber(): number
}

/** Joins within this interval share one new poll. */
const JOIN_EVERY_MS = 100
/** Above this many positions, the shared poll uses only the lowest revision. */
const POSITIONS_MAX = 64

export class ShardFeed {
  readonly shard: Shard
  readonly announcer: SpanAnnouncer
  readonly #withPrevious: boolean
  readonly #context: RoutingContext
  readonly #hooks: FeedHooks
  readonly #live = new SubscriberGroup()
  /** Subscriptions that become live with the next poll. */
  #joining: Subscription[] = []
  /** The positions delivered to the live subscriptions. Empty if there are none. */
  #at: Positions = []
  readonly #liveNumber: number
  readonly #behindNumber: number
  /** The sequence number of the live poll. Replies to earlier polls are ignored. */
  #turn = 0
  #polledMs = Number.NEGATIVE_INFINITY
  /** The time since which the live subscriptions have had no reply. Undefined if there are none. */
  #silentMs: number | undefined
  #timer: Timer | undefined
  /** The time at which the shard last reported its revision. */
  reportedMs = Number.NEGATIVE_INFINITY
  /** The latest error since the last successful reply. */
  refusal: ErrorValue | undefined
  #behind: (readonly Subscription[])[] = []
  #gathered: Subscription[] = []
  #isCatchingUp = false
  #now: Promise<PollResult> | undefined
  /** The number of pending polls for watches that have not subscribed yet. */
  #unsubscribedPolls = 0
  #isOver = false
  /** Both are set during a refresh. */
  #refreshed: Promise<void> | undefined
  #onRefreshed: (() => void) | undefined

  constructor(context: RoutingContext, shard: Shard, withPrevious: boolean, hooks: FeedHooks) {
    this.#context = context
    this.shard = shard
    this.#withPrevious = withPrevious
    this.#hooks = hooks
    this.#liveNumber = hooks.newNumber()
    this.#behindNumber = hooks.newNumber()
    this.announcer = new SpanAnnouncer(context, shard, this.#live, hooks.newNumber(), withPrevious)
  }

  get isOver(): boolean {
    return this.#isOver
  }

  // ---- Subscriptions ----

  /** Adds a subscription whose position may be behind. */
  catchUp(subscription: Subscription): void {
    this.#gathered.push(subscription)
    if (this.#isCatchingUp) return
    this.#isCatchingUp = true
    // Defer the poll, so that subscriptions added in the same tick share it.
    this.#context.clock.soon(() => void this.#catchUp())
  }

  remove(subscription: Subscription): void {
    const isNot = (other: Subscription): boolean => other !== subscription
    this.#live.remove(subscription)
    this.#joining = this.#joining.filter(isNot)
    this.#gathered = this.#gathered.filter(isNot)
    this.#behind = this.#behind.map((group) => group.filter(isNot))
  }

  get isIdle(): boolean {
    const subscriptions = this.#live.subscriptions.size + this.#joining.length + this.#gathered.length
    return subscriptions + this.#unsubscribedPolls === 0 && !this.#isCatchingUp && this.#now === undefined
  }

  /** Advances a live subscription's own position to that of the feed. */
  settle(subscription: Subscription): void {
    if (this.#live.subscriptions.has(subscription)) this.#settle(subscription)
  }

  #settle(subscription: Subscription): void {
    const [only] = this.#at
    // Fast path for the common case, which runs for thousands of subscriptions in a row.
    if (this.#at.length === 1 && only !== undefined) {
      subscription.watcher.advance(subscription.span, only.revision)
      return
    }
    const reported = positionsWithin(this.#at, subscription.span)
    for (const [index, { start, revision }] of reported.entries())
      advanceWithin(subscription, { start, end: reported[index + 1]?.start ?? subscription.span.end, revision })
  }

  /** Whether the subscription receives the shard's current changes, or will from the next poll on. */
  hasJoined(subscription: Subscription): boolean {
    return this.#live.subscriptions.has(subscription) || this.#joining.includes(subscription)
  }

  /** Stops all polling. */
  close(): void {
    this.#isOver = true
    this.#turn++
    this.#timer?.cancel()
  }

  // ---- Live subscriptions ----

  /** Polls without waiting for a change, and resolves if the live subscriptions reach the shard's current revision. */
  refresh(): Promise<void> {
    this.#refreshed ??= new Promise((resolve) => {
      this.#onRefreshed = resolve
      // Deferred, so that no reply arrives before all callers of this turn share the poll.
      this.#turn++
      this.#context.clock.soon(() => this.#pollLive())
    })
    return this.#refreshed
  }

  #join(subscription: Subscription): void {
    this.#joining.push(subscription)
    this.#hooks.joined(subscription)
    const waitMs = this.#polledMs + JOIN_EVERY_MS - this.#context.clock.nowMs()
    if (waitMs <= 0) this.#pollLive()
    else this.#timer ??= this.#context.clock.after(waitMs, () => this.#pollLive())
  }

  #pollLive(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#admit()
    const turn = ++this.#turn
    if (this.#live.subscriptions.size === 0) this.#silentMs = undefined
    if (this.#live.subscriptions.size === 0 || this.#isOver) return
    this.#polledMs = this.#context.clock.nowMs()
    this.#silentMs ??= this.#polledMs
    // A superseding poll inherits the remaining wait, so that constant joins cannot postpone the reply forever.
    const remainingMs = Math.max(0, Math.round(this.#silentMs + LIMITS.changesWaitMsMax - this.#polledMs))
    const waitMs = this.#refreshed === undefined ? remainingMs : 0
    const request = this.#pollRequest(this.#live.spans, this.#at, waitMs, this.#liveNumber)
    void this.#poll(request, () => turn === this.#turn).then((polled) => {
      if (turn === this.#turn) this.#handleLivePoll(polled)
    })
  }

  /** Makes the joining subscriptions live, and rewinds the poll to the one that is furthest behind. */
  #admit(): void {
    const { start } = this.shard
    if (this.#live.subscriptions.size === 0) this.#at = []
    for (const subscription of this.#joining) {
      const lowest = lowestWithin(subscription.watcher.positions, subscription.span)
      if (this.#at.length === 0) this.#at = [{ start, revision: lowest }]
      this.#at = changeWithin(this.#at, subscription.span, (revision) => Math.min(revision, lowest), this.shard.end)
      if (this.#live.add(subscription)) this.announcer.add(subscription.span)
    }
    this.#joining = []
    if (this.#at.length > POSITIONS_MAX) this.#at = [{ start, revision: lowestWithin(this.#at, this.shard) }]
  }

  #handleLivePoll(polled: PollResult): void {
    const subscriptions = [...this.#live.subscriptions]
    const turn = this.#turn
    switch (polled.kind) {
      case 'changes':
        // A reply without sections means that the poll was superseded.
        if (polled.reply.sections.length === 0 || !this.#deliverLive(polled.reply)) break
        this.#pollLive()
        return
      case 'moved':
        this.#move()
        return
      case 'gone':
        // The history may be missing only for some subscriptions, so let them catch up separately.
        for (const subscription of subscriptions) {
          this.#settle(subscription)
          this.#live.remove(subscription)
          this.catchUp(subscription)
        }
        this.#pollLive()
        return
      case 'failed':
        this.#hooks.failed(subscriptions, polled.error)
        break
      case 'unwanted':
        return
    }
    this.#context.clock.after(JOIN_EVERY_MS, () => {
      if (turn === this.#turn) this.#pollLive()
    })
  }

  /** Returns false if the reply is malformed. */
  #deliverLive({ sections, more }: ChangesReply): boolean {
    for (const section of sections) {
      const full = this.#live.deliver(section)
      if (full === undefined) return false
      for (const subscription of full) {
        this.#settle(subscription)
        this.#hooks.paused(subscription)
      }
      this.#at = raiseWithin(this.#at, section, section.revision, this.shard.end)
    }
    this.reportedMs = this.#context.clock.nowMs()
    this.#silentMs = this.reportedMs
    if (!more) {
      this.#onRefreshed?.()
      this.#refreshed = undefined
      this.#onRefreshed = undefined
    }
    return true
  }

  #move(): void {
    if (this.#isOver) return
    const subscriptions = [...this.#live.subscriptions, ...this.#joining, ...this.#gathered, ...this.#behind.flat()]
    for (const subscription of subscriptions) this.settle(subscription)
    this.close()
    this.#hooks.moved(this, subscriptions)
  }

  // ---- Lagging subscriptions ----

  /** Polls the lagging groups round-robin, so that a large backlog does not block the others. */
  async #catchUp(): Promise<void> {
    for (;;) {
      if (this.#gathered.length > 0) this.#behind.push(this.#gathered)
      this.#gathered = []
      const group = this.#behind.shift()
      if (group === undefined || this.#isOver) break
      if (group.length === 0) continue
      const subscribers = new SubscriberGroup()
      for (const subscription of group) subscribers.add(subscription)
      const request = this.#pollRequest(subscribers.spans, positionsOf(group, this.shard), 0, this.#behindNumber)
      // Keep the group in the list during the poll, so that departing subscriptions are removed from it.
      this.#behind.unshift(group)
      const polled = await this.#poll(request, () => !this.#isOver)
      if (this.#isOver) break
      const present = this.#behind.shift() ?? []
      for (const subscription of group) if (!present.includes(subscription)) subscribers.remove(subscription)
      this.#onCatchUpResult(polled, subscribers)
    }
    this.#isCatchingUp = false
  }

  #onCatchUpResult(polled: PollResult, subscribers: SubscriberGroup): void {
    const { subscriptions } = subscribers
    switch (polled.kind) {
      case 'changes':
        if (!this.#deliverBehind(polled.reply, subscribers) || polled.reply.more) this.#behind.push([...subscriptions])
        else for (const subscription of subscriptions) this.#join(subscription)
        return
      case 'moved':
        this.#behind.push([...subscriptions])
        this.#move()
        return
      case 'gone': {
        const group = [...subscriptions]
        const [only] = group
        if (group.length === 1 && only !== undefined) {
          this.#hooks.onCompacted(only, polled.error)
          return
        }
        // Bisect the group, because only its oldest positions may be compacted.
        const middle = Math.ceil(group.length / 2)
        this.#behind.push(group.slice(0, middle), group.slice(middle))
        return
      }
      case 'failed':
        this.#behind.push([...subscriptions])
        this.#hooks.failed([...subscriptions], polled.error)
        return
      case 'unwanted':
    }
  }

  /** Returns false if the reply is malformed or has no sections. */
  #deliverBehind({ sections }: ChangesReply, subscribers: SubscriberGroup): boolean {
    for (const section of sections) {
      const full = subscribers.deliver(section)
      if (full === undefined) return false
      for (const subscription of full) this.#hooks.paused(subscription)
      for (const subscription of subscribers.subscriptions) advanceWithin(subscription, section)
    }
    return sections.length > 0
  }

  // ---- Polls ----

  /** Returns the leader's revision at some time after this call. All replicas retain the changes after it. */
  now(): Promise<PollResult> {
    // Concurrent callers share one request.
    this.#now ??= new Promise((resolve) => {
      this.#context.clock.soon(() => {
        this.#now = undefined
        const request = this.#pollRequest([], [], 0, this.#hooks.newNumber())
        resolve(this.#pollOnce(request, () => !this.#isOver))
      })
    })
    return this.#now
  }

  async #poll(request: PollRequest, isWanted: () => boolean): Promise<PollResult> {
    const polled = await pollChanges(this.#context, this.shard, request, isWanted, (error) => {
      this.refusal = error
    })
    if (polled.kind === 'changes') this.refusal = undefined
    return polled
  }

  async #pollOnce(request: PollRequest, isWanted: () => boolean): Promise<PollResult> {
    this.#unsubscribedPolls++
    const polled = await this.#poll(request, isWanted)
    this.#unsubscribedPolls--
    return polled
  }

  /** Delivers one batch of changes without adding the subscription. A full queue counts as having more to read. */
  async readFor(
    subscription: Subscription,
  ): Promise<{ readonly kind: 'read'; readonly more: boolean } | Exclude<PollResult, { kind: 'changes' }>> {
    const subscribers = new SubscriberGroup()
    subscribers.add(subscription)
    const after = positionsOf([subscription], this.shard)
    const request = this.#pollRequest(subscribers.spans, after, 0, this.#hooks.newNumber())
    const polled = await this.#pollOnce(request, () => !subscription.watcher.isOver)
    if (polled.kind !== 'changes') return polled
    for (const section of polled.reply.sections) {
      if (subscribers.deliver(section)?.length !== 0) return { kind: 'read', more: true }
      advanceWithin(subscription, section)
    }
    return { kind: 'read', more: polled.reply.more }
  }

  #pollRequest(spans: readonly KeySpan[], after: Positions, waitMs: number, feed: number): PollRequest {
    return { feed, withPrevious: this.#withPrevious, bytesMax: LIMITS.changesBytesMax, waitMs, after, spans }
  }
}

/** Advances a subscription's position past a delivered section. */
function advanceWithin({ watcher, span }: Subscription, section: KeySpan & { readonly revision: number }): void {
  const reported = commonSpan(span, section)
  if (reported !== undefined) watcher.advance(reported, section.revision)
}

/**
 * The positions from which to poll for a group. They are exact for a single subscription, because the halves of a
 * merged shard have separate histories.
 */
function positionsOf(group: readonly Subscription[], { start }: Shard): Positions {
  const [only] = group
  if (group.length === 1 && only !== undefined) return positionsWithin(only.watcher.positions, only.span)
  const lowest = group.map(({ watcher, span }) => lowestWithin(watcher.positions, span))
  return [{ start, revision: lowest.reduce((one, other) => Math.min(one, other)) }]
}
