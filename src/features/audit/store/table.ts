/** A store's bounded copy of the audit log. Merging is idempotent, so entries may arrive repeatedly and in any order. */
import { ChangeTable } from './change-table.ts'
import {
  type Contents,
  type Entry,
  GROUPING_MS_MAX,
  mayHaveDeleted,
  RECORD_GAP_MS,
  restorePhaseOf,
  subjectKey,
  sumOf,
} from './entry.ts'
import { evictionOrder } from './eviction.ts'

const ENTRIES_MAX = 1_000
const BYTES_MAX = 256 * 1024
/** An entry without effect only has to supersede its running version on other stores, so it gets a smaller share. */
const EMPTY_ENTRY_WEIGHT = 8

interface Row {
  readonly entry: Entry
  readonly subject: string
  readonly bytes: number
  readonly sequence: number
}

interface AuditRecord {
  total: Entry
  readonly entries: Entry[]
  bytes: number
}

export class AuditTable {
  /** Counts the updates of this copy. */
  sequence = 0
  discardedMs = 0
  /** It has a limit of its own, so that deletes and cluster changes never displace each other. */
  readonly changes = new ChangeTable(() => ++this.sequence)
  readonly #rows = new Map<string, Row>()
  #bytes = 0

  /** Eviction is amortised: between reads, the table may grow to twice its limit. */
  put(entry: Entry): void {
    this.#accept(entry)
    if (this.#bytes > 2 * BYTES_MAX) this.#evict()
  }

  get(id: string): Entry | undefined {
    return this.#rows.get(id)?.entry
  }

  merge({ entries, discardedMs, ...changes }: Contents): void {
    this.changes.merge(changes)
    this.discardedMs = Math.max(this.discardedMs, discardedMs)
    for (const entry of entries) this.#accept(entry)
    this.#evict()
  }

  changesAfter(sequence: number): Contents {
    this.#evict()
    const entries = [...this.#rows.values()].filter((row) => row.sequence > sequence).map(({ entry }) => entry)
    return { format: 1, discardedMs: this.discardedMs, entries, ...this.changes.after(sequence) }
  }

  /** By start time, newest first. An entry without effect is a record of its own. */
  records(): AuditRecord[] {
    const rows = [...this.#rows.values()].sort(
      ({ entry: a }, { entry: b }) => a.startedMs - b.startedMs || (a.id < b.id ? -1 : 1),
    )
    const records: AuditRecord[] = []
    const latest = new Map<string, AuditRecord>()
    for (const { entry, subject, bytes } of rows) {
      const key = mayHaveDeleted(entry) ? subject : entry.id
      const known = latest.get(key)
      if (known !== undefined && continues(known.total, entry)) {
        known.total = sumOf(known.total, entry)
        known.entries.push(entry)
        known.bytes += bytes
      } else {
        const record = { total: entry, entries: [entry], bytes }
        records.push(record)
        latest.set(key, record)
      }
    }
    return records.reverse()
  }

  #accept(entry: Entry): void {
    const known = this.#rows.get(entry.id)
    if (known !== undefined && known.entry.version >= entry.version) return
    const bytes = Buffer.byteLength(JSON.stringify(entry)) + 1
    this.#bytes += bytes - (known?.bytes ?? 0)
    this.#rows.set(entry.id, { entry, subject: subjectKey(entry), bytes, sequence: ++this.sequence })
  }

  get #fits(): boolean {
    return this.#rows.size <= ENTRIES_MAX && this.#bytes <= BYTES_MAX
  }

  /** A record is evicted whole, because the rest of it would show too late a start. */
  #evict(): void {
    if (this.#fits) return
    const records = this.records().sort((a, b) => b.total.endedMs - a.total.endedMs)
    const weightOf = ({ bytes, total }: AuditRecord): number => bytes * (mayHaveDeleted(total) ? 1 : EMPTY_ENTRY_WEIGHT)
    for (const record of evictionOrder(records, ({ total }) => classOf(total), weightOf)) {
      if (this.#fits) return
      for (const { id } of record.entries) this.#rows.delete(id)
      this.#bytes -= record.bytes
      if (mayHaveDeleted(record.total)) this.discardedMs = Math.max(this.discardedMs, record.total.endedMs)
    }
  }
}

function continues(total: Entry, { startedMs }: Entry): boolean {
  return startedMs <= total.endedMs + RECORD_GAP_MS && startedMs < total.startedMs + GROUPING_MS_MAX
}

function classOf(total: Entry): string {
  if (restorePhaseOf(total) !== null) return `restore ${total.token}`
  return mayHaveDeleted(total) ? `${total.type} ${total.token} ${Math.floor(Math.log10(total.deleted))}` : ''
}

// The audit entry of `restore --replace`, which deletes keys one by one and therefore reports itself. It is stored with
// the type of a range delete.

export interface RestoreReport {
  /** Equal in both reports of one run. */
  readonly id: string
  readonly phase: 'started' | 'finished'
  readonly elapsedMs: number
  readonly start: string
  readonly end: string | null
  readonly deleted: number
  readonly address: string
  readonly requestId: string
  readonly token: string | null
}

/** The second report supersedes the first, also if another store receives it. */
export function recordRestore(table: AuditTable, report: RestoreReport, store: string, wallMs: number): void {
  const { phase, elapsedMs, ...fields } = report
  const id = `restore-${report.id}`
  const entry: Entry = {
    ...fields,
    type: 'range_deleted',
    isInferred: false,
    state: phase,
    id,
    version: phase === 'started' ? 1 : 2,
    store,
    startedMs: table.get(id)?.startedMs ?? Math.max(0, Math.floor(wallMs) - elapsedMs - 1),
    endedMs: Math.ceil(wallMs),
    // Keeps a restore listed that has only overwritten keys.
    unresolved: report.deleted === 0 ? 1 : 0,
  }
  table.put(entry)
}
