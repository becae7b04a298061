/** The cluster changes in a store's copy of the audit log. They are immutable, so merging is a union by id. */
import type { Change, ChangeContents } from './entry.ts'
import { evictionOrder } from './eviction.ts'

const BYTES_MAX = 256 * 1024

interface Row {
  readonly change: Change
  readonly bytes: number
  readonly sequence: number
}

export class ChangeTable {
  readonly #nextSequence: () => number
  readonly #rows = new Map<string, Row>()
  /** The time of the newest evicted change of each type. */
  readonly #discardedMs = new Map<string, number>()
  #bytes = 0

  constructor(nextSequence: () => number) {
    this.#nextSequence = nextSequence
  }

  merge({ changes = [], discardedChanges = [] }: ChangeContents): void {
    for (const { type, untilMs } of discardedChanges) this.#noteDiscarded(type, untilMs)
    for (const change of changes) {
      if (this.#rows.has(change.id)) continue
      const bytes = Buffer.byteLength(JSON.stringify(change)) + 1
      this.#bytes += bytes
      this.#rows.set(change.id, { change, bytes, sequence: this.#nextSequence() })
    }
    this.#evict()
  }

  after(sequence: number): Required<ChangeContents> {
    return {
      changes: [...this.#rows.values()].filter((row) => row.sequence > sequence).map(({ change }) => change),
      discardedChanges: Array.from(this.#discardedMs, ([type, untilMs]) => ({ type, untilMs })),
    }
  }

  #noteDiscarded(type: string, untilMs: number): void {
    this.#discardedMs.set(type, Math.max(this.#discardedMs.get(type) ?? 0, untilMs))
  }

  #evict(): void {
    if (this.#bytes <= BYTES_MAX) return
    // Ties are broken by id, so that all stores evict the same changes.
    const rows = [...this.#rows.values()].sort(({ change: a }, { change: b }) =>
      (a.ts === b.ts ? a.id < b.id : a.ts < b.ts) ? 1 : -1,
    )
    for (const { change, bytes } of evictionOrder(rows, classOf, (row) => row.bytes)) {
      if (this.#bytes <= BYTES_MAX) return
      this.#rows.delete(change.id)
      this.#bytes -= bytes
      this.#noteDiscarded(change.type, Date.parse(change.ts))
    }
  }
}

/** The type, the route or kind of operator, the caller, and whether the request was rejected. */
function classOf({ change: { type, data } }: Row): string {
  return JSON.stringify([type, data.action ?? data.kind, data.token ?? data.by, Number(data.status) >= 400])
}
