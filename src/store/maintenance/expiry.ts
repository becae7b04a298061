/**
 * TTL expiry. If each replica deleted or hid keys by its own clock, replicas would disagree on reads and conditions.
 * Only the log command `expire` therefore ends a TTL, and the clocks merely decide when the leader proposes it.
 *
 * 1. The sender leaves the command's time field empty. When proposing, the leader fills in its upper bound of cluster
 *    time plus one second (`src/store/turn/submission.ts`).
 * 2. The applied record contains its expiry time, and the data store adds an *expiry index entry*.
 * 3. Twice a second, this class scans the index up to the store's lower bound of cluster time, and proposes `expire` in
 *    the shards that the store leads. While nothing is due, this costs one comparison.
 * 4. On each replica, `expire` deletes the records whose expiry time still equals the one in the command. A key that
 *    was rewritten or touched survives.
 *
 * Invariants:
 *
 * - No key expires early, because a TTL starts at the upper bound and expires by the lower
 *   (`src/placement/time-keeper.ts`).
 * - An index entry can be stale, but is never missing.
 *
 * Expiry can be late: it waits while the store has no cluster time, or the shard has no quorum. A locked key is reserved
 * like that of any blocked write, and its `expire` is proposed again once it is free. A shard that does not respond is
 * skipped until the next scan, so that it does not delay the others. Index entries of shards led elsewhere are skipped
 * until this store gains a leadership. The data store prunes the stale entries that no leader proposes.
 */

import { PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import { LIMITS, ownerOfRow, partitionPoint, rangeContains, type Timer } from '../../base/index.ts'
import { encodeKvCommand, type KvExpiry, type KvHolder } from '../../machine/index.ts'
import { DataStoreError, expiryRowsFrom, readExpiryRowKey } from '../../storage/index.ts'
import { LocalCall } from '../replica/call.ts'
import type { Replica } from '../replica/replica.ts'
import type { StoreService } from '../service.ts'
import type { StoreContext } from '../store-context.ts'
import type { OrphanSweeper } from './orphan-sweeper.ts'

const INTERVAL_MS = 500
/** Index entries per scan, about one millisecond of work. */
const PAGE_ROWS = 512
/**
 * Index entries grouped by shard at a time. Large enough to batch keys per command, and to fill several waves when this
 * store leads a third of the shards.
 */
const ROUND_ROWS = 6_144
/** Keys deleted concurrently, in one command per shard. A wave costs each replica a few milliseconds of one turn. */
const WAVE_KEYS = LIMITS.expireKeysMax
/**
 * Minimum interval between waves; each is also followed by a pause of `PAUSE_RATIO` times its duration. This limits
 * mass expiry to about 20,000 keys per second and leaves time for requests.
 */
const WAVE_MS_MIN = 25
const PAUSE_RATIO = 0.35
/** A shard that does not commit within this time may lack a quorum, and must not delay expiry in other shards. */
const PROPOSAL_TIMEOUT_MS = 1_000
/** Retry delay after a failed index scan. */
const FAILED_MS = 10_000
const ALL_KEYS = { start: '', end: undefined }

type Entry = readonly [replica: Replica, due: readonly KvExpiry[]]

interface Host extends StoreContext {
  readonly unfinished: Pick<OrphanSweeper, 'deletable'>
}

interface Round {
  readonly rows: readonly KvExpiry[]
  /** The cluster time by which all `rows` have expired. */
  readonly clockMs: number
  /** The start key of the next round, or undefined if nothing else has expired. */
  readonly next: string | undefined
  /** The expiry time of the first entry that has not expired yet. */
  readonly laterMs: number
}

export class Expiry implements StoreService {
  readonly #store: Host
  /** No key that this store is responsible for expires before this time. */
  #nextMs = 0
  #sweptMs = Number.NEGATIVE_INFINITY
  #running: Promise<void> | undefined
  #pause: { readonly timer: Timer; readonly end: () => void } | undefined
  /** The locked keys whose `expire` is waiting. */
  readonly #reserved = new Set<string>()
  #stopped = false

  constructor(store: Host) {
    this.#store = store
  }

  /** Rescans the index from the start, because this store now leads keys whose entries it may have skipped. */
  reconsider(): void {
    this.#nextMs = 0
  }

  leadershipChanged(replica: Replica): void {
    if (replica.isLeader) this.reconsider()
  }

  sweep(nowMs: number): void {
    const { time, options } = this.#store
    if (nowMs - this.#sweptMs < INTERVAL_MS) return
    if (this.#running !== undefined || this.#stopped) return
    this.#sweptMs = nowMs
    this.#lower(options.data.takeEarliestExpiry())
    // Reading cluster time makes the driver persist it more often, so avoid that while no key has a TTL.
    if (this.#nextMs === Number.POSITIVE_INFINITY) return
    const lowMs = time.low()
    if (lowMs === undefined || this.#nextMs > lowMs) return
    this.#running = this.#run().finally(() => {
      this.#running = undefined
    })
  }

  /** Resolves when the current scan has ended. Pending proposals must already have been failed. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#pause?.timer.cancel()
    this.#pause?.end()
    await this.#running
  }

  #lower(dueMs: number): void {
    if (dueMs < this.#nextMs) this.#nextMs = dueMs
  }

  async #run(): Promise<void> {
    const fromMs = this.#nextMs
    // Lowered again by any entry that is left over or written during the run.
    this.#nextMs = Number.POSITIVE_INFINITY
    const silent = new Set<Replica>()
    try {
      let round = await this.#read(expiryRowsFrom(fromMs).start)
      while (round.next !== undefined) {
        // Read the next round while this one is being committed.
        const [next, sent] = await Promise.allSettled([this.#read(round.next), this.#sendAll(round, silent)])
        if (sent.status === 'rejected') throw sent.reason
        if (next.status === 'rejected') throw next.reason
        round = next.value
      }
      await this.#sendAll(round, silent)
      this.#lower(round.laterMs)
    } catch (error) {
      if (!(error instanceof DataStoreError)) throw error
      this.#failed(error, fromMs)
    }
  }

  async #sendAll({ rows, clockMs }: Round, silent: Set<Replica>): Promise<void> {
    const { clock } = this.#store.options
    const waves = this.#wavesOf(rows)
    for (const wave of waves) {
      const startedMs = clock.nowMs()
      await Promise.all(wave.map(([replica, due]) => this.#send(replica, due, clockMs, silent)))
      await this.#pauseAfter(clock.nowMs() - startedMs)
    }
    if (waves.length === 0) await this.#pauseAfter(0)
  }

  /** Schedules a retry after an index read error. On corruption, a scrub identifies the affected replicas. */
  #failed(error: DataStoreError, fromMs: number): void {
    this.#lower(fromMs)
    if (this.#stopped) return
    const { clock, data, logger } = this.#store.options
    this.#sweptMs = clock.nowMs() + FAILED_MS - INTERVAL_MS
    logger.log('warn', `the expiry index could not be read: ${error.message}`)
    if (error.code === 'DAMAGED') data.examine(ALL_KEYS)
  }

  /** Reads one round of expired index entries, in expiry order. */
  async #read(from: string): Promise<Round> {
    const rows: KvExpiry[] = []
    const clockMs = this.#store.time.low()
    if (clockMs === undefined || this.#stopped)
      return { rows, clockMs: 0, next: undefined, laterMs: readExpiryRowKey(from).dueMs }
    let range = { ...expiryRowsFrom(0), start: from }
    while (rows.length < ROUND_ROWS) {
      const page = await this.#store.options.data.scan({
        ...range,
        reverse: false,
        itemsMax: PAGE_ROWS,
        bytesMax: Number.MAX_SAFE_INTEGER,
        keysOnly: true,
      })
      for (const { key } of page.items) {
        const row = readExpiryRowKey(key)
        if (row.dueMs > clockMs) return { rows, clockMs, next: undefined, laterMs: row.dueMs }
        rows.push(row)
      }
      const last = page.items.at(-1)
      if (!page.more || last === undefined) return { rows, clockMs, next: undefined, laterMs: Number.POSITIVE_INFINITY }
      range = { ...range, start: `${last.key}\0` }
    }
    return { rows, clockMs, next: range.start, laterMs: Number.POSITIVE_INFINITY }
  }

  /** Groups the rows of locally led shards into waves of at most `WAVE_KEYS` keys. */
  #wavesOf(rows: readonly KvExpiry[]): Entry[][] {
    const waves: Entry[][] = []
    let capacity = 0
    for (const [replica, due] of this.#byLeader(rows)) {
      for (let from = 0; from < due.length;) {
        if (capacity === 0) {
          waves.push([])
          capacity = WAVE_KEYS
        }
        const part = due.slice(from, from + capacity)
        waves.at(-1)?.push([replica, part])
        from += part.length
        capacity -= part.length
      }
    }
    return waves
  }

  #byLeader(rows: readonly KvExpiry[]): ReadonlyMap<Replica, KvExpiry[]> {
    if (rows.length === 0) return new Map()
    const led = [...this.#store.replicas.values()]
      .filter(({ group, isLeader, isInitialised }) => isLeader && isInitialised && group !== PLACEMENT_SHARD)
      .sort((one, other) => (one.shard.start < other.shard.start ? -1 : 1))
    const due = new Map<Replica, KvExpiry[]>()
    for (const row of rows) {
      const replica = ownerOf(ownerOfRow(row.key), led)
      if (replica === undefined) continue
      const own = due.get(replica)
      if (own === undefined) due.set(replica, [row])
      else own.push(row)
    }
    return due
  }

  /**
   * Proposes one deletion and waits for its result. A replica that fails is added to `silent`, skipped for the rest of
   * this run, and retried in the next.
   */
  async #send(replica: Replica, due: readonly KvExpiry[], clockMs: number, silent: Set<Replica>): Promise<void> {
    const rows = await this.#store.unfinished.deletable(due)
    const firstMs = due[0]?.dueMs ?? 0
    if (silent.has(replica) || rows.length < due.length) this.#lower(firstMs)
    if (silent.has(replica) || rows.length === 0 || this.#stopped) return
    const { group: shard, shard: now } = replica
    const rangeEpoch = now.epoch.range
    const command = encodeKvCommand({ kind: 'expire', rangeEpoch, clockMs, rows })
    const request = { kind: 'write', shard, rangeEpoch, command, isOverdue: true } as const
    await new Promise<void>((resolve) => {
      this.#store.request(request, PROPOSAL_TIMEOUT_MS, (reply) => {
        const isDone = reply.kind === 'write' && reply.result.kind === 'delete-range'
        if (!isDone) silent.add(replica)
        if (!isDone || reply.result.more) this.#lower(firstMs)
        if (isDone && reply.result.more) this.#reserveLocked(replica, rows, clockMs)
        resolve()
      })
    })
  }

  /** Nothing waits for the result, and each holder's keys wait separately, so that a stuck lock delays only its own. */
  #reserveLocked(replica: Replica, rows: readonly KvExpiry[], clockMs: number): void {
    const { group: shard, shard: now, machine } = replica
    const { loop, options } = this.#store
    const byHolder = new Map<KvHolder, KvExpiry[]>()
    for (const row of rows) {
      const holder = machine.locks?.against(row.key, 'write')
      if (holder === undefined || this.#reserved.has(row.key)) continue
      this.#reserved.add(row.key)
      byHolder.getOrInsert(holder, []).push(row)
    }
    for (const locked of byHolder.values()) {
      const rangeEpoch = now.epoch.range
      const command = encodeKvCommand({ kind: 'expire', rangeEpoch, clockMs, rows: locked })
      const request = { kind: 'write', shard, rangeEpoch, command, isOverdue: true } as const
      const call = new LocalCall(request, options.clock.nowMs(), LIMITS.requestTimeoutMsDefault, () => {
        for (const { key } of locked) this.#reserved.delete(key)
      })
      loop.contention.waitToWrite(replica, call, true)
    }
  }

  #pauseAfter(elapsedMs: number): Promise<void> {
    if (this.#stopped) return Promise.resolve()
    const ms = Math.max(WAVE_MS_MIN - elapsedMs, PAUSE_RATIO * elapsedMs)
    return new Promise((resolve) => {
      this.#pause = { timer: this.#store.options.clock.after(ms, resolve), end: resolve }
    })
  }
}

/** `replicas` must be sorted by start key. */
function ownerOf(key: string, replicas: readonly Replica[]): Replica | undefined {
  const replica = replicas[partitionPoint(replicas, key, startsAtOrBefore) - 1]
  return replica !== undefined && rangeContains(replica.shard, key) ? replica : undefined
}

function startsAtOrBefore({ shard }: Replica, key: string): boolean {
  return shard.start <= key
}
