/**
 * Polls one shard for all watches of a router. Live subscribers share one long-poll request. Subscribers that resumed
 * or fell behind catch up in separate shared polls, and then join the live group.
 *
 * Watchers skip changes that they have seen, so a shared poll may start before some members' positions. A reply must
 * not advance keys that its request did not include, so a new member waits for the next poll, which supersedes the
 * pending one.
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
import { type Member, SubscriberGroup } from './subscriber-group.ts'

/** Callbacks into the hub, which manages all feeds. */
export interface FeedHooks {
  /** The shard split or merged, and its members must be reassigned. */
  moved(feed: ShardFeed, members: readonly Member[]): void
  /** The history that the member needs is compacted. */
  gone(member: Member, error: ErrorValue): void
  /** The member's queue is full. It resubscribes when the queue has drained. */
  paused(member: Member): void
  /** The member has caught up. */
  joined(member: Member): void
  /** The shard is unreachable. */
  failed(members: readonly Member[], error: ErrorValue): void
  /** Returns a feed id that is unique across processes. */
  newNumber(): number
}

/** Joins within this interval share one new poll. */
const JOIN_EVERY_MS = 100
/** Above this many positions, the shared poll uses only the lowest revision. */
const POSITIONS_MAX = 64

export class ShardFeed {
  readonly shard: Shard
  readonly #withPrevious: boolean
  readonly #context: RoutingContext
  readonly #hooks: FeedHooks
  readonly #live = new SubscriberGroup()
  /** Members that become live with the next poll. */
  #joining: Member[] = []
  /** The positions delivered to the live members. Empty if there are none. */
  #at: Positions = []
  readonly #liveNumber: number
  readonly #behindNumber: number
  /** The sequence number of the live poll. Replies to earlier polls are ignored. */
  #turn = 0
  #askedMs = Number.NEGATIVE_INFINITY
  /** The time since which the live members have had no reply. Undefined if there are none. */
  #silentMs: number | undefined
  #timer: Timer | undefined
  /** The time at which the shard last reported its revision. */
  heardMs = Number.NEGATIVE_INFINITY
  /** The latest error since the last successful reply. */
  refusal: ErrorValue | undefined
  #behind: (readonly Member[])[] = []
  #gathered: Member[] = []
  #isCatchingUp = false
  #now: Promise<PollResult> | undefined
  /** The number of pending polls for watches that are not members yet. */
  #nonMemberPolls = 0
  #isOver = false

  constructor(context: RoutingContext, shard: Shard, withPrevious: boolean, hooks: FeedHooks) {
    this.#context = context
    this.shard = shard
    this.#withPrevious = withPrevious
    this.#hooks = hooks
    this.#liveNumber = hooks.newNumber()
    this.#behindNumber = hooks.newNumber()
  }

  get isOver(): boolean {
    return this.#isOver
  }

  // ---- Membership ----

  /** Adds a member whose position may be behind. */
  catchUp(member: Member): void {
    this.#gathered.push(member)
    if (this.#isCatchingUp) return
    this.#isCatchingUp = true
    // Defer the poll, so that members added in the same tick share it.
    this.#context.clock.soon(() => void this.#catchUp())
  }

  remove(member: Member): void {
    const isNot = (other: Member): boolean => other !== member
    this.#live.remove(member)
    this.#joining = this.#joining.filter(isNot)
    this.#gathered = this.#gathered.filter(isNot)
    this.#behind = this.#behind.map((group) => group.filter(isNot))
  }

  get isIdle(): boolean {
    const members = this.#live.members.size + this.#joining.length + this.#gathered.length
    return members + this.#nonMemberPolls === 0 && !this.#isCatchingUp && this.#now === undefined
  }

  /** Advances a live member's own position to that of the feed. */
  settle(member: Member): void {
    if (this.#live.members.has(member)) this.#settle(member)
  }

  #settle(member: Member): void {
    const [only] = this.#at
    // Fast path for the common case, which runs for thousands of members in a row.
    if (this.#at.length === 1 && only !== undefined) {
      member.watcher.advance(member.span, only.revision)
      return
    }
    const heard = positionsWithin(this.#at, member.span)
    for (const [place, { start, revision }] of heard.entries())
      advanceWithin(member, { start, end: heard[place + 1]?.start ?? member.span.end, revision })
  }

  /** Whether the subscription receives the shard's current changes, or will from the next poll on. */
  hasJoined(member: Member): boolean {
    return this.#live.members.has(member) || this.#joining.includes(member)
  }

  /** Stops all polling. */
  close(): void {
    this.#isOver = true
    this.#turn++
    this.#timer?.cancel()
  }

  // ---- Live members ----

  #join(member: Member): void {
    this.#joining.push(member)
    this.#hooks.joined(member)
    const waitMs = this.#askedMs + JOIN_EVERY_MS - this.#context.clock.nowMs()
    if (waitMs <= 0) this.#pollLive()
    else this.#timer ??= this.#context.clock.after(waitMs, () => this.#pollLive())
  }

  #pollLive(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#admit()
    const turn = ++this.#turn
    if (this.#live.members.size === 0) this.#silentMs = undefined
    if (this.#live.members.size === 0 || this.#isOver) return
    this.#askedMs = this.#context.clock.nowMs()
    this.#silentMs ??= this.#askedMs
    // A superseding poll inherits the remaining wait, so that constant joins cannot postpone the reply forever.
    const waitMs = Math.max(0, Math.round(this.#silentMs + LIMITS.changesWaitMsMax - this.#askedMs))
    const request = this.#pollRequest(this.#live.spans, this.#at, waitMs, this.#liveNumber)
    void this.#poll(request, () => turn === this.#turn).then((polled) => {
      if (turn === this.#turn) this.#toldLive(polled)
    })
  }

  /** Makes the joining members live, and rewinds the poll to the one that is furthest behind. */
  #admit(): void {
    const { start } = this.shard
    if (this.#live.members.size === 0) this.#at = []
    for (const member of this.#joining) {
      const lowest = lowestWithin(member.watcher.positions, member.span)
      if (this.#at.length === 0) this.#at = [{ start, revision: lowest }]
      this.#at = changeWithin(this.#at, member.span, (revision) => Math.min(revision, lowest), this.shard.end)
      this.#live.add(member)
    }
    this.#joining = []
    if (this.#at.length > POSITIONS_MAX) this.#at = [{ start, revision: lowestWithin(this.#at, this.shard) }]
  }

  #toldLive(polled: PollResult): void {
    const members = [...this.#live.members]
    const turn = this.#turn
    switch (polled.kind) {
      case 'told':
        // A reply without sections means that the poll was superseded.
        if (polled.reply.sections.length === 0 || !this.#deliverLive(polled.reply)) break
        this.#pollLive()
        return
      case 'moved':
        this.#move()
        return
      case 'gone':
        // The history may be missing only for some members, so let them catch up separately.
        for (const member of members) {
          this.#settle(member)
          this.#live.remove(member)
          this.catchUp(member)
        }
        this.#pollLive()
        return
      case 'failed':
        this.#hooks.failed(members, polled.error)
        break
      case 'unwanted':
        return
    }
    this.#context.clock.after(JOIN_EVERY_MS, () => {
      if (turn === this.#turn) this.#pollLive()
    })
  }

  /** Returns false if the reply is malformed. */
  #deliverLive({ sections }: ChangesReply): boolean {
    for (const section of sections) {
      const full = this.#live.deliver(section)
      if (full === undefined) return false
      for (const member of full) {
        this.#settle(member)
        this.#hooks.paused(member)
      }
      this.#at = raiseWithin(this.#at, section, section.revision, this.shard.end)
    }
    this.heardMs = this.#context.clock.nowMs()
    this.#silentMs = this.heardMs
    return true
  }

  #move(): void {
    if (this.#isOver) return
    const members = [...this.#live.members, ...this.#joining, ...this.#gathered, ...this.#behind.flat()]
    for (const member of members) this.settle(member)
    this.close()
    this.#hooks.moved(this, members)
  }

  // ---- Lagging members ----

  /** Polls the lagging groups round-robin, so that a large backlog does not block the others. */
  async #catchUp(): Promise<void> {
    for (;;) {
      if (this.#gathered.length > 0) this.#behind.push(this.#gathered)
      this.#gathered = []
      const group = this.#behind.shift()
      if (group === undefined || this.#isOver) break
      if (group.length === 0) continue
      const subscribers = new SubscriberGroup()
      for (const member of group) subscribers.add(member)
      const request = this.#pollRequest(subscribers.spans, positionsOf(group, this.shard), 0, this.#behindNumber)
      // Keep the group in the list during the poll, so that departing members are removed from it.
      this.#behind.unshift(group)
      const polled = await this.#poll(request, () => !this.#isOver)
      if (this.#isOver) break
      const present = this.#behind.shift() ?? []
      for (const member of group) if (!present.includes(member)) subscribers.remove(member)
      this.#toldBehind(polled, subscribers)
    }
    this.#isCatchingUp = false
  }

  #toldBehind(polled: PollResult, subscribers: SubscriberGroup): void {
    const { members } = subscribers
    switch (polled.kind) {
      case 'told':
        if (!this.#deliverBehind(polled.reply, subscribers) || polled.reply.more) this.#behind.push([...members])
        else for (const member of members) this.#join(member)
        return
      case 'moved':
        this.#behind.push([...members])
        this.#move()
        return
      case 'gone': {
        const group = [...members]
        const [only] = group
        if (group.length === 1 && only !== undefined) {
          this.#hooks.gone(only, polled.error)
          return
        }
        // Bisect the group, because only its oldest positions may be compacted.
        const middle = Math.ceil(group.length / 2)
        this.#behind.push(group.slice(0, middle), group.slice(middle))
        return
      }
      case 'failed':
        this.#behind.push([...members])
        this.#hooks.failed([...members], polled.error)
        return
      case 'unwanted':
    }
  }

  /** Returns false if the reply is malformed or has no sections. */
  #deliverBehind({ sections }: ChangesReply, subscribers: SubscriberGroup): boolean {
    for (const section of sections) {
      const full = subscribers.deliver(section)
      if (full === undefined) return false
      for (const member of full) this.#hooks.paused(member)
      for (const member of subscribers.members) advanceWithin(member, section)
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
        resolve(this.#askOnce(request, () => !this.#isOver))
      })
    })
    return this.#now
  }

  async #poll(request: PollRequest, isWanted: () => boolean): Promise<PollResult> {
    const polled = await pollChanges(this.#context, this.shard, request, isWanted, (error) => {
      this.refusal = error
    })
    if (polled.kind === 'told') this.refusal = undefined
    return polled
  }

  async #askOnce(request: PollRequest, isWanted: () => boolean): Promise<PollResult> {
    this.#nonMemberPolls++
    const polled = await this.#poll(request, isWanted)
    this.#nonMemberPolls--
    return polled
  }

  /** Delivers one batch of changes to a member without subscribing it. A full queue counts as having more to read. */
  async readFor(
    member: Member,
  ): Promise<{ readonly kind: 'read'; readonly more: boolean } | Exclude<PollResult, { kind: 'told' }>> {
    const subscribers = new SubscriberGroup()
    subscribers.add(member)
    const after = positionsOf([member], this.shard)
    const request = this.#pollRequest(subscribers.spans, after, 0, this.#hooks.newNumber())
    const polled = await this.#askOnce(request, () => !member.watcher.isOver)
    if (polled.kind !== 'told') return polled
    for (const section of polled.reply.sections) {
      if (subscribers.deliver(section)?.length !== 0) return { kind: 'read', more: true }
      advanceWithin(member, section)
    }
    return { kind: 'read', more: polled.reply.more }
  }

  #pollRequest(spans: readonly KeySpan[], after: Positions, waitMs: number, feed: number): PollRequest {
    return { feed, withPrevious: this.#withPrevious, bytesMax: LIMITS.changesBytesMax, waitMs, after, spans }
  }
}

/** Advances a member's position past a delivered section. */
function advanceWithin({ watcher, span }: Member, section: KeySpan & { readonly revision: number }): void {
  const heard = commonSpan(span, section)
  if (heard !== undefined) watcher.advance(heard, section.revision)
}

/**
 * The positions from which to poll for a group. They are exact for a single member, because the halves of a merged
 * shard have separate histories.
 */
function positionsOf(group: readonly Member[], { start }: Shard): Positions {
  const [only] = group
  if (group.length === 1 && only !== undefined) return positionsWithin(only.watcher.positions, only.span)
  const lowest = group.map(({ watcher, span }) => lowestWithin(watcher.positions, span))
  return [{ start, revision: lowest.reduce((one, other) => Math.min(one, other)) }]
}
