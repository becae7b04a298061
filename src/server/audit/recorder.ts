/** Maintains the audit entries of the deletes that this store leads, and emits their events. */
import type { Clock, EventSink, Timer } from '../../base/index.ts'
import type { Deletion } from './deletion.ts'
import { type Entry, enclosingRange, eventOf, mayHaveDeleted, RECORD_GAP_MS, subjectKey } from './entry.ts'
import type { AuditRecord, AuditTable } from './table.ts'

/** An event is emitted once its record has not changed for this long. */
const SWEEP_MS = 1_000
const OPEN_MAX = 1_000
const RETRY_KEYS_MAX = 1_000
/** Well below the retention of deduplication records, after which a request with the same key deletes again. */
const RETRY_MS_MAX = 60_000

/** An entry to which further requests are added. */
interface OpenEntry {
  entry: Entry
  running: number
  isEmitted: boolean
  /** The end of its record at the last sweep, and for how long that has not changed. */
  recordEndedMs: number
  quietMs: number
}

interface RecorderOptions {
  readonly store: string
  /** Unique to this run of the store. */
  readonly instance: string
  readonly clock: Clock
  readonly events: EventSink
  readonly table: AuditTable
  readonly onChange: () => void
}

export class AuditRecorder {
  readonly #options: RecorderOptions
  /** By subject. */
  readonly #open = new Map<string, OpenEntry>()
  /** When each idempotent request was counted, oldest first. */
  readonly #counted = new Map<string, number>()
  #created = 0
  #timer: Timer | undefined

  constructor(options: RecorderOptions) {
    this.#options = options
  }

  /** Records a request before it is proposed. The returned function takes the number of keys removed, if known. */
  begin(deletion: Deletion): (deleted: number | undefined) => void {
    const { clock } = this.#options
    const { subject, retryKey } = deletion
    const open = this.#openEntry(deletion)
    // A restore point dated the current millisecond could already contain the effect.
    const startedMs = Math.floor(clock.wallMs()) - 1
    open.running++
    this.#update(open, {
      ...(mayHaveDeleted(open.entry) ? {} : { ...subject, startedMs, endedMs: startedMs }),
      unresolved: open.entry.unresolved + 1,
    })
    this.#timer ??= clock.after(SWEEP_MS, this.#sweep)
    return (deleted) => {
      const { entry } = open
      open.running--
      if (deleted === 0 || (deleted !== undefined && this.#isRepeat(retryKey))) {
        this.#update(open, { unresolved: entry.unresolved - 1 })
        return
      }
      open.isEmitted = false
      open.quietMs = 0
      this.#update(open, {
        ...enclosingRange(entry, subject),
        // The wall clock may have been set back.
        startedMs: Math.min(entry.startedMs, startedMs),
        endedMs: Math.max(entry.endedMs, Math.ceil(clock.wallMs())),
        ...(deleted === undefined ? {} : { deleted: entry.deleted + deleted, unresolved: entry.unresolved - 1 }),
      })
    }
  }

  /** Emits the outstanding events. */
  close(): void {
    this.#timer?.cancel()
    const records = this.#recordsByEntry()
    for (const open of this.#open.values()) this.#emit(open, records.get(open.entry.id))
  }

  #openEntry({ subject }: Deletion): OpenEntry {
    const key = subjectKey(subject)
    const known = this.#open.get(key)
    if (known !== undefined) return known
    for (const [oldestKey, oldest] of this.#open) {
      if (this.#open.size < OPEN_MAX) break
      if (oldest.running > 0) continue
      this.#emit(oldest, undefined)
      this.#open.delete(oldestKey)
    }
    const { store, instance } = this.#options
    const id = `${instance}-${++this.#created}`
    const entry = { ...subject, id, version: 0, store, startedMs: 0, endedMs: 0, deleted: 0, unresolved: 0 }
    const open = { entry, running: 0, isEmitted: true, recordEndedMs: 0, quietMs: 0 }
    this.#open.set(key, open)
    return open
  }

  #update(open: OpenEntry, changes: Partial<Entry>): void {
    open.entry = { ...open.entry, ...changes, version: open.entry.version + 1 }
    this.#options.table.put(open.entry)
    this.#options.onChange()
  }

  /** A retry receives the stored result of the first attempt, which must not be counted again. */
  #isRepeat(retryKey: string | undefined): boolean {
    if (retryKey === undefined) return false
    const nowMs = this.#options.clock.nowMs()
    for (const [key, countedMs] of this.#counted) {
      if (this.#counted.size < RETRY_KEYS_MAX && nowMs - countedMs < RETRY_MS_MAX) break
      this.#counted.delete(key)
    }
    if (this.#counted.has(retryKey)) return true
    this.#counted.set(retryKey, nowMs)
    return false
  }

  readonly #sweep = (): void => {
    const records = this.#recordsByEntry()
    for (const [key, open] of this.#open) {
      const record = records.get(open.entry.id)
      const { endedMs } = record?.total ?? open.entry
      open.quietMs = endedMs === open.recordEndedMs ? open.quietMs + SWEEP_MS : 0
      open.recordEndedMs = endedMs
      if (open.quietMs === 0 || open.running > 0) continue
      this.#emit(open, record)
      if (open.quietMs >= RECORD_GAP_MS - SWEEP_MS) this.#open.delete(key)
    }
    this.#timer = this.#open.size === 0 ? undefined : this.#options.clock.after(SWEEP_MS, this.#sweep)
  }

  /** Only the store that served the last request emits. Without a record, the event covers this store's share. */
  #emit(open: OpenEntry, record: AuditRecord | undefined): void {
    if (open.isEmitted) return
    open.isEmitted = true
    const last = record?.entries.findLast(({ endedMs }) => endedMs === record.total.endedMs) ?? open.entry
    if (last.id === open.entry.id) this.#options.events.emit(eventOf(record?.total ?? open.entry))
  }

  #recordsByEntry(): Map<string, AuditRecord> {
    return new Map(this.#options.table.records().flatMap((record) => record.entries.map(({ id }) => [id, record])))
  }
}
