/**
 * A replica's replicated state at one applied index. Its hash covers the machine's canonical state, as a row without a
 * name, and then each record and each metadata row in key order. Releases compare hashes, so this must not change.
 *
 * A stored value contains the revision and the expiry time, but no checksum or other encoding of the engine.
 */
import type { Shard } from '../../../../shard-map/index.ts'
import { isMetadataRow, utf8Encode } from '../../../base/index.ts'
import { canonicalState, decodeRecord, recordRevision } from '../../../machine/index.ts'
import type { ComparedPage, CompareStep, ReplicaHash } from '../../../protocol/index.ts'
import {
  type DataKey,
  metadataRowsOf,
  type PinnedData,
  RowHash,
  type ScanPage,
  type ViewPinning,
} from '../../../storage/index.ts'
import type { Replica } from '../../../store/index.ts'

/** Small enough to hash in about a millisecond. */
const PAGE = { reverse: false, keysOnly: false, itemsMax: 1_000, bytesMax: 256 * 1024 }

type Rows = ScanPage['items']

interface Page {
  readonly from: DataKey
  readonly rows: Rows
  readonly next: DataKey | undefined
}

export class PinnedReplica {
  readonly shard: Shard
  readonly #index: number
  readonly #machine: Uint8Array
  readonly #view: PinnedData
  /** A differing page is requested three times, and a view reads fastest where it stopped. */
  #lastPage: Page | undefined

  /** Must be called between two entries. */
  constructor({ shard, appliedIndex, machine }: Replica, data: ViewPinning) {
    this.shard = shard
    this.#index = appliedIndex
    this.#machine = machine.save()
    this.#view = data.pin({ start: shard.start, end: shard.end })
  }

  /** Calls `pace` between pages with the bytes of the last one. Rejects if the view has ended or is unreadable. */
  async hash(pace: (bytes: number) => Promise<void>): Promise<ReplicaHash> {
    const state = canonicalState(this.#machine, this.shard)
    const stateRows = [{ key: '', value: utf8Encode(state.text) }]
    const stateHash = hashOf(stateRows)
    const hash = new RowHash().add(stateRows)
    const totals = { keys: 0, bytes: 0, revision: state.revision }
    for (let from: DataKey | undefined = ''; from !== undefined;) {
      const { rows, next }: Page = await this.#read(from)
      const bytesBefore = totals.bytes
      hash.add(rows)
      for (const { key, value } of rows) {
        totals.bytes += key.length + value.length
        if (isMetadataRow(key)) continue
        totals.keys++
        totals.revision = Math.max(totals.revision, recordRevision(value) ?? 0)
      }
      from = next
      if (from !== undefined) await pace(totals.bytes - bytesBefore)
    }
    return { what: 'hash', shard: this.shard, index: this.#index, hash: hash.digest(), stateHash, ...totals }
  }

  async page({ from, withRows, read }: CompareStep & { readonly what: 'page' }): Promise<ComparedPage> {
    if (this.#lastPage?.from !== from) this.#lastPage = await this.#read(from)
    const { rows, next } = this.#lastPage
    const wanted = new Set(read)
    return {
      what: 'page',
      hash: hashOf(rows),
      next,
      rows: withRows ? rows.map((row) => [row.key, hashOf([row])]) : [],
      records: rows
        .filter(({ key }) => wanted.has(key))
        .map(({ key, value }) => {
          const record = isMetadataRow(key) ? undefined : decodeRecord(value)
          return { row: key, value: record?.value ?? value, revision: record?.revision, dueMs: record?.dueMs }
        }),
    }
  }

  close(): void {
    // The data store reports a failure on the next read or write.
    this.#view.close().catch(() => {})
  }

  async #read(from: DataKey): Promise<Page> {
    const metadata = metadataRowsOf(this.shard)
    const { start, end } = isMetadataRow(from) ? metadata : this.shard
    const { items: rows, more } = await this.#view.scan({ ...PAGE, start: from > start ? from : start, end })
    const last = rows.at(-1)
    if (more && last !== undefined) return { from, rows, next: `${last.key}\0` }
    return { from, rows, next: isMetadataRow(from) ? undefined : metadata.start }
  }
}

function hashOf(rows: Rows): string {
  return new RowHash().add(rows).digest()
}
