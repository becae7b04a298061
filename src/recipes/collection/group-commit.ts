/**
 * Group commit in the client. A small transaction costs far more for its request and its log entry than for its keys, so
 * the concurrent transactions of partitions in one shard are sent as one. So are their reads of records.
 *
 * 1. A request joins the open group of its lane, which holds those with the same shard and options.
 * 2. The group is sent at once, unless the lane has several in flight. It then waits until one of them ends, it is full, or
 *    a short time has passed.
 * 3. The group has half of its members' time, because a lock in one partition can hold it up. If it conflicts, or fails
 *    without any effect, each member is sent on its own in the rest. A commit that is merely slow, or whose reply is lost,
 *    is repeated with its idempotency key instead.
 * 4. After such a failure, a partition joins no group until one of its own requests has succeeded.
 *
 * Invariants:
 *
 * - A group has all conditions of its members, and none on a key that an earlier member writes. Its commit therefore equals
 *   theirs in that order.
 * - Members have the same signal, so a gateway, which gives each request its own, never groups those of different tokens.
 * - A member is sent again only if its group certainly had no effect.
 * - A group's idempotency key tells the leader where its members part. Otherwise no split for load could divide the shard.
 * - The client's knowledge of the shards affects only speed. With outdated bounds, a group commits in two phases.
 *
 * Grouping adjacent partitions without knowing the shards would lock the counters of their totals, for which all writers compete.
 */
import { bytesToLatin1, Cancellation, LIMITS, present, sleep } from '../../base/index.ts'
import { type BatchOperation, type RequestOptions, type TxnCondition, toKey } from '../../client/index.ts'
import { groupPrefix } from '../../protocol/calls/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { isTooLarge } from './batches.ts'
import type { Catalog, Stored, Version } from './definition.ts'
import { type Amount, Increments } from './groups.ts'

/** One group is being replicated while the next travels. More would only be smaller. */
const IN_FLIGHT_MAX = 2
const WAIT_MS_MAX = 100
/** In JSON, a group stays below 1 MiB, the default body limit of nginx. */
const GROUP_BYTES_MAX = 512 * 1024
/** The number of creates that are checked by a read after one has met a record. */
const CHECKED_CREATES = 1_000
/** Fewer concurrent creates in a lane form small groups, and would only be delayed by a read. */
const BUSY_CREATES_MIN = 8
/** In place of a revision, marks a key that a member writes. */
const WRITTEN = -1

export type RevisionCondition = Extract<TxnCondition, { readonly revision: number }> & { readonly key: string }

interface Member {
  readonly catalog: Catalog
  readonly request: () => RequestOptions
  /** An upper bound on the bytes of its keys and values. */
  readonly bytes: number
}

/** A transaction that also depends on a version of the definition. */
export interface Commit extends Member {
  readonly version: Version
  readonly conditions: readonly RevisionCondition[]
  readonly increments: readonly Amount[]
  readonly operations: readonly BatchOperation[]
}

interface Read extends Member {
  readonly keys: readonly string[]
}

/** Requests that can be sent as one. */
interface Group<Item extends Member, Result> {
  /** Returns false, without any effect, if the item does not fit. The first always does. */
  add(item: Item): boolean
  /** Returns the result of each item, or undefined if they must be sent separately. */
  send(request: () => RequestOptions): Promise<Result[] | undefined>
}

/** Returns false on a conflict. */
export function commitAlone({
  catalog,
  version,
  conditions,
  increments,
  operations,
  request,
}: Commit): Promise<boolean> {
  // The shard of the first write takes no locks, and a group of a total is often hot.
  return catalog.commit(version, conditions, [...increments.map(toIncrement), ...operations], request())
}

function toIncrement([key, delta]: Amount): BatchOperation {
  return { op: 'increment', key, delta }
}

/** A single create in progress. */
export interface Create {
  readonly groups: GroupCommit
  /** Whether it should check its id, because it may be a repeat and would probably have company. */
  readsFirst(): boolean
  end(): void
}

/** What the partitions of one collection share. */
export class GroupCommit {
  readonly #names = new LaneNames()
  readonly #commits = new Lanes(this.#names, () => new CommitGroup(), commitAlone)
  readonly #reads = new Lanes(
    this.#names,
    () => new ReadGroup(),
    ({ catalog, keys, request }: Read) => catalog.scope.getEntries(keys, request()),
  )
  /** The number of single creates in progress, by lane. */
  readonly #creates = new Map<string, number>()
  #checksLeft = 0
  #recordBytesMax: number | undefined

  /** The number of entries that are kept for calls in progress. */
  get size(): number {
    return this.#creates.size + this.#commits.size + this.#reads.size
  }

  /** The size of the largest stored record that a write has read, if any. */
  get recordBytesMax(): number | undefined {
    return this.#recordBytesMax
  }

  /** One create of an existing record fails its whole group, which costs more than reading all of their records first. */
  get expectsRepeats(): boolean {
    return this.#checksLeft > 0
  }

  /** Counts a single create in its lane, until `end` is called. */
  beginCreate(catalog: Catalog, options: RequestOptions): Create {
    const lane = this.#names.of(catalog, options)
    const creates = this.#creates
    const add = (delta: number): void => {
      if (lane === undefined) return
      creates.set(lane, (creates.get(lane) ?? 0) + delta)
      if (creates.get(lane) === 0) creates.delete(lane)
    }
    add(1)
    const isBusy = (): boolean => lane !== undefined && (creates.get(lane) ?? 0) >= BUSY_CREATES_MIN
    return { groups: this, readsFirst: () => this.expectsRepeats && isBusy(), end: () => add(-1) }
  }

  measure(record: Stored | undefined): void {
    if (record !== undefined) this.#recordBytesMax = Math.max(this.#recordBytesMax ?? 0, record.value.length)
  }

  /** Records whether any of `count` writes has met a record. */
  observe(existed: boolean, count = 1): void {
    this.#checksLeft = existed ? CHECKED_CREATES : Math.max(0, this.#checksLeft - count)
  }

  commit(commit: Commit): Promise<boolean> {
    return this.#commits.run(commit)
  }

  /** As `Catalog.readRecords`, but returns an empty array if the records of its group are too large for one response. */
  async read(catalog: Catalog, ids: readonly string[], request: () => RequestOptions): Promise<(Stored | undefined)[]> {
    const keys = catalog.absoluteKeys(ids)
    const bytes = keys.reduce((sum, key) => sum + key.length, 0)
    const records = await this.#reads.run({ catalog, keys, request, bytes })
    if (records.length < ids.length) this.#recordBytesMax = LIMITS.valueBytesMax
    for (const record of records) this.measure(record)
    return records
  }
}

class CommitGroup implements Group<Commit, boolean> {
  readonly #commits: Commit[] = []
  /** The revision that the next member must expect of each key, if it has a condition on it. */
  readonly #expected = new Map<string, number>()
  readonly #conditions: RevisionCondition[] = []
  readonly #increments = new Increments()
  readonly #operations: BatchOperation[] = []

  add(commit: Commit): boolean {
    const { catalog, version, increments, operations } = commit
    const conditions = [{ key: catalog.layout.definition, revision: version.revision }, ...commit.conditions]
    const writes = this.#increments.size + this.#operations.length + increments.length + operations.length
    const fits =
      Math.max(writes, this.#conditions.length + conditions.length) <= LIMITS.batchOpsMax &&
      conditions.every(({ key, revision }) => (this.#expected.get(key) ?? revision) === revision)
    if (!fits && this.#commits.length > 0) return false
    this.#commits.push(commit)
    for (const condition of conditions) {
      if (!this.#expected.has(condition.key)) this.#conditions.push(condition)
      this.#expected.set(condition.key, condition.revision)
    }
    for (const amount of increments) this.#increments.add(amount)
    for (const operation of operations) {
      this.#operations.push(operation)
      this.#expected.set(operation.key as string, WRITTEN)
    }
    return true
  }

  async send(request: () => RequestOptions): Promise<boolean[] | undefined> {
    if (!this.#commits.every(({ catalog, version }) => catalog.isInClusterOf(version))) return undefined
    const first = present(this.#commits[0], 'a member')
    const { catalog } = first
    const idempotencyKey = groupPrefix(pathOf(catalog).split('/').length) + catalog.randomName() + catalog.randomName()
    const commit = {
      ...first,
      // `Catalog.commit` adds the condition on the definition of the first member.
      conditions: this.#conditions.slice(1),
      increments: this.#increments.list(),
      operations: this.#operations,
    }
    const attempt = async (options: () => RequestOptions): Promise<boolean> =>
      await commitAlone({ ...commit, request: () => ({ ...options(), idempotencyKey }) })
    const hasCommitted = await attempt(() => halved(request())).catch(async (error: unknown) => {
      // Only a success is conclusive, because the first attempt can still be applied after a rejection.
      if (!hadNoEffect(error) && (await attempt(request).catch(() => false))) return true
      throw error
    })
    return hasCommitted ? this.#commits.map(() => true) : undefined
  }
}

class ReadGroup implements Group<Read, (Stored | undefined)[]> {
  readonly #reads: Read[] = []
  readonly #keys: string[] = []

  add(read: Read): boolean {
    if (this.#reads.length > 0 && this.#keys.length + read.keys.length > LIMITS.batchOpsMax) return false
    this.#reads.push(read)
    this.#keys.push(...read.keys)
    return true
  }

  async send(request: () => RequestOptions): Promise<(Stored | undefined)[][]> {
    const { scope } = present(this.#reads[0], 'a member').catalog
    const records = await scope.getEntries(this.#keys, halved(request())).catch((error: unknown) => {
      if (isTooLarge(error)) return []
      throw error
    })
    return this.#reads.map(({ keys }) => records.splice(0, keys.length))
  }
}

/** The absolute prefix of a partition, without its final slash. */
function pathOf({ scope, layout }: Catalog): string {
  return bytesToLatin1(scope.namespace) + toKey(layout.path)
}

function halved({ timeout = LIMITS.requestTimeoutMsDefault, ...options }: RequestOptions): RequestOptions {
  return { ...options, timeout: Math.ceil(timeout / 2) }
}

function hadNoEffect(error: unknown): boolean {
  return error instanceof FlotillaError && error.outcome === 'none'
}

/** A group that has not been sent. */
class Pending<Item extends Member, Result> {
  readonly group: Group<Item, Result>
  /** Aborts when the group need not wait any longer. */
  readonly released = new Cancellation()
  readonly results = Promise.withResolvers<Result[] | undefined>()
  readonly items: Item[] = []
  bytes = 0
  /** The earliest of its members. */
  deadlineMs = Number.POSITIVE_INFINITY

  constructor(group: Group<Item, Result>) {
    this.group = group
  }

  add(item: Item, deadlineMs: number): boolean {
    if ((this.items.length > 0 && this.bytes + item.bytes > GROUP_BYTES_MAX) || !this.group.add(item)) return false
    this.items.push(item)
    this.bytes += item.bytes
    this.deadlineMs = Math.min(this.deadlineMs, deadlineMs)
    return true
  }
}

interface Lane<Item extends Member, Result> {
  readonly name: string
  open: Pending<Item, Result> | undefined
  /** Includes the open one. */
  groups: number
}

class LaneNames {
  readonly #signalIds = new WeakMap<object, number>()
  #signals = 0

  /** Undefined if the request can join no group. The timeouts in a lane differ by less than a fifth, as a group has the shortest. */
  of(catalog: Catalog, { signal, traceparent = '', timeout = 1 }: RequestOptions): string | undefined {
    const path = pathOf(catalog)
    const shard = catalog.scope.cachedShard(`${path}/`)
    // A partition in several shards commits in two phases.
    if (shard === undefined || (shard.end !== undefined && shard.end < `${path}0`)) return undefined
    if (signal instanceof Object && !this.#signalIds.has(signal)) this.#signalIds.set(signal, this.#signals++)
    return `${signal && this.#signalIds.get(signal)}\n${Math.round(4 * Math.log2(timeout))}\n${traceparent}\n${shard.start}`
  }
}

class Lanes<Item extends Member, Result> {
  readonly #names: LaneNames
  readonly #newGroup: () => Group<Item, Result>
  readonly #sendOne: (item: Item) => Promise<Result>
  readonly #lanes = new Map<string, Lane<Item, Result>>()
  /** The partitions that may have caused the failure of a group, and would delay the next. */
  readonly #suspects = new WeakSet<Catalog>()

  constructor(names: LaneNames, newGroup: () => Group<Item, Result>, sendOne: (item: Item) => Promise<Result>) {
    this.#names = names
    this.#newGroup = newGroup
    this.#sendOne = sendOne
  }

  get size(): number {
    return this.#lanes.size
  }

  async run(item: Item): Promise<Result> {
    const { catalog } = item
    const options = item.request()
    const name = this.#suspects.has(catalog) ? undefined : this.#names.of(catalog, options)
    if (name === undefined) return await this.#sendAlone(item)
    const lane = this.#lanes.get(name) ?? { name, open: undefined, groups: 0 }
    this.#lanes.set(name, lane)
    const deadlineMs = catalog.scope.world.clock.nowMs() + (options.timeout ?? LIMITS.requestTimeoutMsDefault)
    let pending = lane.open
    if (pending === undefined || !pending.add(item, deadlineMs)) {
      pending?.released.abort()
      pending = lane.open = new Pending(this.#newGroup())
      pending.add(item, deadlineMs)
      pending.results.resolve(this.#send(lane, pending, item, options))
    }
    const position = pending.items.length - 1
    const results = await pending.results.promise
    return results === undefined ? await this.#sendAlone(item) : present(results[position], 'a result')
  }

  async #sendAlone(item: Item): Promise<Result> {
    const result = await this.#sendOne(item)
    this.#suspects.delete(item.catalog)
    return result
  }

  async #send(
    lane: Lane<Item, Result>,
    pending: Pending<Item, Result>,
    first: Item,
    options: RequestOptions,
  ): Promise<Result[] | undefined> {
    const { clock, awaited } = first.catalog.scope.world
    const waitMs = Math.min(WAIT_MS_MAX, (pending.deadlineMs - clock.nowMs()) / 10)
    // Even without a wait, the requests that were started together can join.
    await (++lane.groups > IN_FLIGHT_MAX ? sleep(awaited, waitMs, options.signal, pending.released) : undefined)
    if (lane.open === pending) lane.open = undefined
    const { items } = pending
    try {
      if (items.length === 1) return [await this.#sendAlone(first)]
      return await pending.group.send(() => ({ ...options, timeout: Math.max(1, pending.deadlineMs - clock.nowMs()) }))
    } catch (error) {
      if (items.length === 1 || !hadNoEffect(error)) throw error
      for (const { catalog } of items) this.#suspects.add(catalog)
      return undefined
    } finally {
      if (--lane.groups <= IN_FLIGHT_MAX) lane.open?.released.abort()
      if (lane.groups === 0) this.#lanes.delete(lane.name)
    }
  }
}
