/**
 * Group commit in the client. A small transaction costs far more for its request and its log entry than for its keys, so
 * the concurrent transactions of partitions in one shard are sent as one. So are their reads of records.
 *
 * 1. A request joins the open group of its lane, which holds those with the same shard and options.
 * 2. The group is sent at once, unless the lane has several in flight. It then waits until one of them ends, it is full, or
 *    a short time has passed.
 * 3. If the group is rejected for a reason that may concern only one member, each member is sent on its own.
 *
 * Invariants:
 *
 * - A group has all conditions of its members, and none on a key that an earlier member writes. Its commit therefore equals
 *   theirs in that order.
 * - Members have the same signal, so a gateway, which gives each request its own, never groups those of different tokens.
 * - A member is sent again only if its group certainly had no effect.
 * - The client's knowledge of the shards affects only speed. With outdated bounds, a group commits in two phases.
 *
 * Grouping adjacent partitions without knowing the shards would lock the counters of their totals, for which all writers compete.
 */
import { bytesToLatin1, Cancellation, LIMITS, present, sleep } from '../../base/index.ts'
import { type BatchOperation, type RequestOptions, type TxnCondition, toKey } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import type { Catalog, Stored, Version } from './definition.ts'
import { type Amount, Increments } from './groups.ts'

/** One group is being replicated while the next travels. More would only be smaller. */
const IN_FLIGHT_MAX = 2
const WAIT_MS_MAX = 100
/** In JSON, a group stays below 1 MiB, the default body limit of nginx. */
const GROUP_BYTES_MAX = 512 * 1024
/** The number of creates that are checked by a read after one has met a record. */
const CHECKED_CREATES = 1_000
/** Fewer concurrent creates form small groups, and would only be delayed by a read. */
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
  send(options: RequestOptions): Promise<Result[] | undefined>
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

/** What the partitions of one collection share. */
export class GroupCommit {
  /** The number of single creates in progress, which their callers maintain. */
  creates = 0
  readonly #commits = new Lanes(() => new CommitGroup(), commitAlone)
  readonly #reads = new Lanes(
    () => new ReadGroup(),
    ({ catalog, keys, request }: Read) => catalog.scope.getEntries(keys, request()),
  )
  #checksLeft = 0

  /** One create of an existing record fails its whole group, which costs more than reading all of their records first. */
  get expectsRepeats(): boolean {
    return this.#checksLeft > 0
  }

  /** Whether a create would probably have company. */
  get isBusy(): boolean {
    return this.creates >= BUSY_CREATES_MIN
  }

  /** Records whether any of `count` writes has met a record. */
  observe(existed: boolean, count = 1): void {
    this.#checksLeft = existed ? CHECKED_CREATES : Math.max(0, this.#checksLeft - count)
  }

  commit(commit: Commit): Promise<boolean> {
    return this.#commits.run(commit)
  }

  /** As `Catalog.readRecords`. */
  async read(catalog: Catalog, ids: readonly string[], request: () => RequestOptions): Promise<(Stored | undefined)[]> {
    const keys = catalog.absoluteKeys(ids)
    return await this.#reads.run({ catalog, keys, request, bytes: keys.reduce((sum, key) => sum + key.length, 0) })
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

  async send(options: RequestOptions): Promise<boolean[] | undefined> {
    if (!this.#commits.every(({ catalog, version }) => catalog.isInClusterOf(version))) return undefined
    const hasCommitted = await commitAlone({
      ...present(this.#commits[0], 'a member'),
      // `Catalog.commit` adds the condition on the definition of the first member.
      conditions: this.#conditions.slice(1),
      increments: this.#increments.list(),
      operations: this.#operations,
      request: () => options,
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

  async send(options: RequestOptions): Promise<(Stored | undefined)[][]> {
    const records = await present(this.#reads[0], 'a member').catalog.scope.getEntries(this.#keys, options)
    return this.#reads.map(({ keys }) => records.splice(0, keys.length))
  }
}

/** A group that has not been sent. */
class Pending<Item extends Member, Result> {
  readonly group: Group<Item, Result>
  /** Aborts when the group need not wait any longer. */
  readonly released = new Cancellation()
  readonly results = Promise.withResolvers<Result[] | undefined>()
  size = 0
  bytes = 0
  /** The earliest of its members. */
  deadlineMs = Number.POSITIVE_INFINITY

  constructor(group: Group<Item, Result>) {
    this.group = group
  }

  add(item: Item, deadlineMs: number): boolean {
    if ((this.size > 0 && this.bytes + item.bytes > GROUP_BYTES_MAX) || !this.group.add(item)) return false
    this.size++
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

class Lanes<Item extends Member, Result> {
  readonly #newGroup: () => Group<Item, Result>
  readonly #sendAlone: (item: Item) => Promise<Result>
  readonly #lanes = new Map<string, Lane<Item, Result>>()
  readonly #signalIds = new WeakMap<object, number>()
  #signals = 0

  constructor(newGroup: () => Group<Item, Result>, sendAlone: (item: Item) => Promise<Result>) {
    this.#newGroup = newGroup
    this.#sendAlone = sendAlone
  }

  async run(item: Item): Promise<Result> {
    const { scope, layout } = item.catalog
    const path = bytesToLatin1(scope.namespace) + toKey(layout.path)
    const shard = scope.cachedShard(`${path}/`)
    // A partition in several shards commits in two phases.
    if (shard === undefined || (shard.end !== undefined && shard.end < `${path}0`)) return await this.#sendAlone(item)
    const options = item.request()
    const lane = this.#laneOf(shard.start, options)
    const deadlineMs = scope.world.clock.nowMs() + (options.timeout ?? LIMITS.requestTimeoutMsDefault)
    let pending = lane.open
    if (pending === undefined || !pending.add(item, deadlineMs)) {
      pending?.released.abort()
      pending = lane.open = new Pending(this.#newGroup())
      pending.add(item, deadlineMs)
      pending.results.resolve(this.#send(lane, pending, item, options))
    }
    const position = pending.size - 1
    const results = await pending.results.promise
    return results === undefined ? await this.#sendAlone(item) : present(results[position], 'a result')
  }

  /** The timeouts in a lane differ by less than a fifth, because a group has the shortest. */
  #laneOf(shard: string, { signal, traceparent = '', timeout = 1 }: RequestOptions): Lane<Item, Result> {
    if (signal !== undefined && !this.#signalIds.has(signal)) this.#signalIds.set(signal, this.#signals++)
    const name = `${signal && this.#signalIds.get(signal)}\n${Math.round(4 * Math.log2(timeout))}\n${traceparent}\n${shard}`
    const lane = this.#lanes.get(name) ?? { name, open: undefined, groups: 0 }
    this.#lanes.set(name, lane)
    return lane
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
    try {
      if (pending.size === 1) return [await this.#sendAlone(first)]
      return await pending.group.send({ ...options, timeout: Math.max(1, pending.deadlineMs - clock.nowMs()) })
    } catch (error) {
      const mayConcernOne = error instanceof FlotillaError && error.outcome === 'none' && !error.retryable
      if (pending.size === 1 || !mayConcernOne) throw error
      return undefined
    } finally {
      if (--lane.groups <= IN_FLIGHT_MAX) lane.open?.released.abort()
      if (lane.groups === 0) this.#lanes.delete(lane.name)
    }
  }
}
