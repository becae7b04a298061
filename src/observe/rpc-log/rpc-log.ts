/**
 * The RPC log records the Raft messages that this store sends. It periodically drains the hot-path buffer, matches
 * responses, and writes the results to a ring file. Heartbeats use a separate ring so that they do not evict other
 * calls.
 */
import { mkdir } from 'node:fs/promises'
import path from 'node:path'
import { alignedDelayMs, type Clock, isError, type RpcRecorder, type Timer } from '../../base/index.ts'
import { CALL_ERRORS, CALL_TYPES, type Call, type CallFilter, type CallPosition, type CompletedCall } from './call.ts'
import { type CallStats, StatsBuilder } from './call-stats.ts'
import { Matcher } from './matcher.ts'
import { Names } from './names.ts'
import { PendingRows } from './pending-rows.ts'
import { Recorder } from './recorder.ts'
import { RingFile } from './ring-file.ts'
import type { Row } from './row.ts'

export interface RpcLogOptions {
  readonly store: string
  readonly clock: Clock
  /** If undefined, the log is kept in memory. */
  readonly directory: string | undefined
  readonly maxRows: number
  /** Called once after a write error, which disables further recording. */
  readonly onFailure?: (error: Error) => void
}

/** The buffer is also drained when it is half full, and before each query. */
const DRAIN_INTERVAL_MS = 1_000
const HEARTBEAT_SHARE = 10
const ROWS_MIN = 16
/** Rows are ordered by completion, so a call that timed out can appear this long after its send time. */
const REORDER_WINDOW_MS = 15_000

interface Track {
  readonly ring: RingFile
  readonly pending: PendingRows
}

export class RpcLog {
  readonly #options: RpcLogOptions
  readonly #names: Names
  readonly #calls: Track
  readonly #heartbeats: Track
  readonly #recorder: Recorder
  readonly #matcher: Matcher
  /** Wall time minus monotonic time. Refreshed periodically, because the wall clock can change. */
  #wallOffsetMs: number
  /** The interned ids of this store and, indexed by the recorder's numbering, of its peers. */
  readonly #from: number
  readonly #to: number[] = []
  #timer: Timer | undefined
  #writing: Promise<void> = Promise.resolve()
  #isBusy = false
  #isClosed = false
  #hasFailed = false
  #dropped = 0

  private constructor(options: RpcLogOptions, names: Names, calls: RingFile, heartbeats: RingFile) {
    const { clock } = options
    this.#options = options
    this.#names = names
    this.#from = names.number(options.store)
    this.#calls = { ring: calls, pending: new PendingRows(calls.next) }
    this.#heartbeats = { ring: heartbeats, pending: new PendingRows(heartbeats.next) }
    this.#recorder = new Recorder(clock, () => clock.soon(() => this.#drain()))
    this.#matcher = new Matcher((call) => this.#onCompleted(call))
    this.#wallOffsetMs = clock.wallMs() - clock.nowMs()
    this.#arm()
  }

  /** Rejects with a file system error if the directory is unusable. */
  static async open(options: RpcLogOptions): Promise<RpcLog> {
    const { directory, maxRows } = options
    const at = (name: string): string | undefined => (directory === undefined ? undefined : path.join(directory, name))
    if (directory !== undefined) await mkdir(directory, { recursive: true })
    const calls = await RingFile.open(at('calls.ring'), Math.max(ROWS_MIN, maxRows))
    const heartbeatRows = Math.max(ROWS_MIN, Math.floor(maxRows / HEARTBEAT_SHARE))
    const heartbeats = await RingFile.open(at('heartbeats.ring'), heartbeatRows)
    return new RpcLog(options, await Names.open(at('names.json')), calls, heartbeats)
  }

  get recorder(): RpcRecorder {
    return this.#recorder
  }

  /** The number of messages dropped because a buffer was full or the log had failed. */
  get dropped(): number {
    return this.#dropped + this.#recorder.dropped
  }

  get rows(): number {
    return this.#calls.ring.rows
  }

  /** Returns the newest `limit` matching calls, newest first. */
  async query(filter: CallFilter, limit: number): Promise<Call[]> {
    const rows: Row[] = []
    await this.#visit(filter, limit, (row) => rows.push(row))
    return newestFirst(rows)
      .slice(0, limit)
      .map((row) => this.#call(row))
  }

  /** Aggregates all matching calls. */
  async stats(filter: CallFilter): Promise<CallStats> {
    const builder = new StatsBuilder()
    await this.#visit(filter, Number.POSITIVE_INFINITY, (row) => builder.add(this.#call(row)))
    return builder.finish({ rows: this.rows, rowsMax: this.#calls.ring.capacity, dropped: this.dropped })
  }

  /** Writes the completed calls and discards outstanding ones. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#drain()
    this.#isClosed = true
    this.#timer?.cancel()
    await this.#writing
    // Rows added just as the last write finished are still pending.
    if (!this.#hasFailed) await this.#write()
    await this.#calls.ring.close()
    await this.#heartbeats.ring.close()
  }

  /** Flushes the log and returns its end position. */
  async end(): Promise<CallPosition> {
    this.#drain()
    await this.#writing
    return { calls: this.#calls.ring.next - 1, heartbeats: this.#heartbeats.ring.next - 1 }
  }

  /** Visits matching rows, newest first within each ring. */
  async #visit(filter: CallFilter, limit: number, take: (row: Row) => void): Promise<void> {
    await this.end()
    const { sinceMs, between } = filter
    for (const track of filter.heartbeats === true ? (['calls', 'heartbeats'] as const) : (['calls'] as const)) {
      const { ring } = track === 'calls' ? this.#calls : this.#heartbeats
      const since = sinceMs === undefined ? 0 : await ring.since(sinceMs, this.#options.clock.wallMs())
      if (since === undefined) continue
      const first = Math.max(since, (between?.after[track] ?? 0) + 1)
      const last = between?.upTo[track] ?? Number.POSITIVE_INFINITY
      let count = 0
      await ring.backward((row) => {
        if (row.sequence < first) return false
        if (row.sequence > last || !this.#passes(row, filter)) return true
        take(row)
        return ++count < limit
      })
    }
  }

  #passes(row: Row, { types, group, peer, sinceMs }: CallFilter): boolean {
    return (
      (types === undefined || types.includes(typeOf(row))) &&
      (group === undefined || row.group === group) &&
      (peer === undefined || this.#names.name(row.from) === peer || this.#names.name(row.to) === peer) &&
      // Exclude calls sent shortly before `sinceMs`. A much older timestamp at this position means that the clock was
      // wrong.
      (sinceMs === undefined || row.wallMs >= sinceMs || row.wallMs < sinceMs - REORDER_WINDOW_MS)
    )
  }

  #call(row: Row): Call {
    const error = CALL_ERRORS[row.error] ?? 'none'
    return {
      id: `${row.heartbeat ? 'h' : 'c'}${row.sequence}`,
      ts: new Date(row.wallMs).toISOString(),
      from: this.#names.name(row.from),
      to: this.#names.name(row.to),
      type: typeOf(row),
      group: row.group,
      term: row.term,
      entries: row.entries,
      bytes: row.bytes,
      latencyMs: row.latencyMs ?? null,
      heartbeat: row.heartbeat,
      error: error === 'none' ? null : error,
    }
  }

  #arm(): void {
    const { clock } = this.#options
    this.#timer = clock.after(alignedDelayMs(clock, DRAIN_INTERVAL_MS), () => {
      this.#wallOffsetMs = clock.wallMs() - clock.nowMs()
      this.#matcher.expire(clock.nowMs())
      this.#drain()
      if (!this.#isClosed) this.#arm()
    })
  }

  #drain(): void {
    if (this.#isClosed) return
    this.#recorder.drain((message) => this.#matcher.take(message))
    if (this.#isBusy || this.#hasFailed) return
    if (this.#calls.pending.isEmpty && this.#heartbeats.pending.isEmpty) return
    this.#isBusy = true
    this.#writing = this.#write().then(
      () => {
        this.#isBusy = false
      },
      (error: unknown) => {
        // A disk error here disables only the RPC log. The storage layer decides whether the store must stop.
        this.#isBusy = false
        this.#hasFailed = true
        this.#options.onFailure?.(isError(error) ? error : new Error(String(error)))
      },
    )
  }

  #onCompleted(call: CompletedCall): void {
    const { pending } = call.heartbeat ? this.#heartbeats : this.#calls
    const wallMs = Math.round(call.sentMs + this.#wallOffsetMs)
    const to = this.#to[call.peer] ?? this.#nameOf(call.peer)
    if (this.#hasFailed || !pending.add(call, wallMs, this.#from, to)) this.#dropped++
  }

  #nameOf(peer: number): number {
    const number = this.#names.number(this.#recorder.names[peer] ?? '?')
    this.#to[peer] = number
    return number
  }

  async #write(): Promise<void> {
    while (!this.#calls.pending.isEmpty || !this.#heartbeats.pending.isEmpty) {
      const batches = [this.#calls, this.#heartbeats].map(({ ring, pending }) => ({ ring, rows: pending.take() }))
      await this.#names.save()
      for (const { ring, rows } of batches) if (rows.length > 0) await ring.append(rows)
    }
  }
}

function typeOf({ type }: Row): Call['type'] {
  return CALL_TYPES[type] ?? 'AppendEntries'
}

/**
 * Sorts by send time, correcting for a clock that was set back. Input is newest first within each ring. If a row's
 * timestamp is much later than its successor's, that row and all older ones predate the clock change.
 */
function newestFirst(rows: readonly Row[]): Row[] {
  let before: Row | undefined
  let aheadMs = 0
  let atMs = 0
  const placed = rows.map((row) => {
    if (before === undefined || row.heartbeat !== before.heartbeat) aheadMs = 0
    else if (row.wallMs - aheadMs > atMs + REORDER_WINDOW_MS) aheadMs = row.wallMs - atMs
    before = row
    atMs = row.wallMs - aheadMs
    return { row, atMs }
  })
  return placed.sort((left, right) => right.atMs - left.atMs).map(({ row }) => row)
}
