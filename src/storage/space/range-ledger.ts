/**
 * Counts the writes and deletions that reach the engine, per key range, until a compaction of the range clears them.
 * The counts are local hints: a wrong one delays or wastes a compaction, and never affects data or the room for one.
 *
 * The ranges partition the engine's data. They follow the replicas, because every caller first aligns them with its own
 * range. Sizes are uncompressed. Counts that have changed noticeably are saved in the batch of the next flush:
 *
 * | offset | size | meaning                                                  |
 * |--------|------|----------------------------------------------------------|
 * | 0      | 1    | format version, 2                                        |
 * | 1      | 6    | deleted bytes                                            |
 * | 7      | 6    | tombstones                                               |
 * | 13     | 6    | the last estimate of the live bytes plus one; 0 for none |
 * | 19     | 6    | the tombstones per sample                                |
 * | 25     | rest | the end of the range, then the sampled keys              |
 *
 * The range's start is in the record's key. The keys are in UTF-8, separated by U+0100, which no stored key contains.
 * The records of an existing directory may be missing or stale, so every range starts as uncounted.
 */
import { lastStartingBy, present, rangeContains } from '../../base/index.ts'
import { DataStoreError } from '../data-store.ts'
import type { ChecksummedKvStore } from '../integrity/checksummed-kv-store.ts'
import { readAll } from '../kv-reads.ts'
import type { EngineBatch, EngineKey, EngineRange, KvStore } from '../kv-store.ts'
import { DATA_RANGE, LEDGER_RANGE, METADATA_RANGE, SECTIONS } from '../layout.ts'

const FORMAT = 2
const HEAD_BYTES = 25
const KEY_SEPARATOR = '\u0100'
const COUNT_MAX = 2 ** 48 - 2
/** Counts are saved once they have changed by this much. A record with long keys needs a multiple of its size. */
const SAVED_CHANGE_MIN = { bytes: 64 * 1024, recordSizes: 16, tombstones: 1_000, liveShare: 1 / 8 }
/** The sample of a range's deleted keys is halved when it exceeds this length. */
const SAMPLES_MAX = 32

/** The writes to one section of the engine. */
export interface Changes {
  writtenKeys: number
  writtenBytes: number
  tombstones: number
  /** The size of the deleted keys and values. */
  deletedBytes: number
}

/** The writes of an installation or a removal. */
export type RangeChanges = Readonly<Record<'records' | 'metadata' | 'expiry', Changes>>

export function noChanges(): Changes {
  return { writtenKeys: 0, writtenBytes: 0, tombstones: 0, deletedBytes: 0 }
}

interface Counts {
  start: EngineKey
  end: EngineKey
  writtenBytes: number
  tombstones: number
  deletedBytes: number
  isUncounted: boolean
  /** The last estimate of the live bytes. */
  liveBytes: number | undefined
  /** Defined if the range is far larger on disk than this bound of its live records. It is not saved. */
  shrunkBytes: number | undefined
  /** Every `stride`-th deleted key, which shows where the tombstones are. */
  samples: EngineKey[]
  stride: number
  /** Never cleared, so that differences give the changes between two moments. */
  readonly total: Changes
  saved: Readonly<typeof NOT_SAVED>
}

export type RangeCounts = Readonly<Omit<Counts, 'saved'>>

const NOT_SAVED = { deletedBytes: 0, tombstones: 0, liveBytes: 0, recordBytes: 0 }

export class RangeLedger {
  /** The total of the puts and deletions since the engine opened, which estimates the data that they have replaced. */
  changedBytes = 0
  /** In key order, without gaps. */
  readonly #ranges: Counts[] = SECTIONS.slice(1).map(emptyCounts)
  /** The range of the last lookup. */
  #last = 0
  readonly #unsaved = new Set<Counts>()
  /** The starts of saved ranges that no longer exist. */
  readonly #obsolete = new Set<EngineKey>()
  #version = 0

  /** Unreadable records are skipped. `raw` is the engine below `kv`. */
  static async load(raw: KvStore, kv: ChecksummedKvStore): Promise<RangeLedger> {
    const ledger = new RangeLedger()
    const entries = await readAll(raw, LEDGER_RANGE).catch((error: unknown) => {
      if (error instanceof DataStoreError && error.code === 'DAMAGED') return []
      throw error
    })
    for (const entry of entries) ledger.#restore(entry[0].slice(1), kv.contentOf(entry))
    return ledger
  }

  #restore(start: EngineKey, content: Uint8Array | undefined): void {
    const bytes = Buffer.from(content ?? [])
    const [end = '', ...samples] = bytes.toString('utf8', HEAD_BYTES).split(KEY_SEPARATOR)
    if (bytes[0] !== FORMAT || start < DATA_RANGE.start || end <= start || end > DATA_RANGE.end) {
      this.#obsolete.add(start)
      return
    }
    const counts = this.#align({ start, end })
    const liveBytes = bytes.readUIntBE(13, 6) - 1
    counts.deletedBytes = bytes.readUIntBE(1, 6)
    counts.tombstones = bytes.readUIntBE(7, 6)
    counts.liveBytes = liveBytes < 0 ? undefined : liveBytes
    counts.samples = samples.filter((key) => start <= key && key < end)
    if (counts.samples.length > 0) counts.stride = Math.max(1, bytes.readUIntBE(19, 6))
    markSaved(counts, bytes.length)
  }

  /** Changes whenever a count does. */
  get version(): number {
    return this.#version
  }

  recordPut(key: EngineKey, valueBytes: number): void {
    const counts = this.#countsAt(key)
    const bytes = key.length + valueBytes
    this.changedBytes += bytes
    counts.writtenBytes += bytes
    counts.total.writtenBytes += bytes
    counts.total.writtenKeys++
    this.#version++
  }

  recordTombstone(key: EngineKey): void {
    const counts = this.#countsAt(key)
    counts.total.tombstones++
    if (++counts.tombstones % counts.stride === 0 && counts.samples.push(key) > SAMPLES_MAX) {
      counts.samples = counts.samples.filter((_, index) => index % 2 === 1)
      counts.stride *= 2
    }
    this.#addDeleted(counts, key.length)
  }

  /** Records the size of the values that tombstones have hidden, in the range of `key`. */
  recordDeleted(key: EngineKey, bytes: number): void {
    this.#addDeleted(this.#countsAt(key), bytes)
  }

  /** Records that all data of a range of user keys has been replaced or removed. */
  recordReplacement(range: EngineRange, { records, metadata, expiry }: RangeChanges): void {
    if (range.end <= range.start) return
    this.#addChanges(this.#align(range), records)
    this.recordLiveBytes(range, records.writtenBytes)
    this.#addChanges(this.#countsAt(METADATA_RANGE.start), metadata)
    this.#addChanges(this.#countsAt(METADATA_RANGE.end), expiry)
  }

  #addChanges(counts: Counts, { writtenKeys, writtenBytes, tombstones, deletedBytes }: Changes): void {
    counts.tombstones += tombstones
    counts.total.tombstones += tombstones
    // They replaced nothing that is not counted, so they are omitted from `counts.writtenBytes`.
    counts.total.writtenKeys += writtenKeys
    counts.total.writtenBytes += writtenBytes
    this.#addDeleted(counts, deletedBytes)
  }

  #addDeleted(counts: Counts, bytes: number): void {
    this.changedBytes += bytes
    counts.deletedBytes += bytes
    counts.total.deletedBytes += bytes
    this.#changed(counts)
  }

  /** Ignored if the range has been split or merged since `countsOf`. */
  recordLiveBytes({ start, end }: EngineRange, bytes: number): void {
    const counts = this.#countsAt(start)
    if (counts.start !== start || counts.end !== end || counts.liveBytes === bytes) return
    counts.liveBytes = bytes
    this.#changed(counts)
  }

  /** See `Counts.shrunkBytes`. Ignored if the range has been split or merged since `countsOf`. */
  recordShrunk({ start, end }: EngineRange, bytes: number | undefined): void {
    const counts = this.#countsAt(start)
    if (counts.start !== start || counts.end !== end || counts.shrunkBytes === bytes) return
    counts.shrunkBytes = bytes
    this.#version++
  }

  /** Marks every range with writes as uncounted, because even a small write can replace a large record. */
  distrustWrites(): void {
    for (const counts of this.#ranges) counts.isUncounted ||= counts.writtenBytes + counts.tombstones > 0
    this.#version++
  }

  /** Estimates the tombstones in any range from the samples, which can miss a sixteenth of those of a shard. */
  tombstonesIn({ start, end }: EngineRange): number {
    let tombstones = 0
    this.#countsAt(start)
    for (let i = this.#last; i < this.#ranges.length && (this.#ranges[i] as Counts).start < end; i++) {
      const { samples, stride } = this.#ranges[i] as Counts
      for (const key of samples) if (start <= key && key < end) tombstones += stride
    }
    return tombstones
  }

  /** Returns a copy, except for `total`. The range must not be empty, and must lie in one section of the engine. */
  countsOf(range: EngineRange): RangeCounts {
    const counts = this.#align(range)
    return { ...counts, samples: [...counts.samples] }
  }

  /** Returns the function to call when the range has been compacted. It clears the counts as of now, not later ones. */
  beginCompaction({ start, end }: EngineRange): () => void {
    const overlapping = this.#ranges.filter((counts) => counts.start < end && start < counts.end)
    const copies = overlapping.map((counts) => ({ ...counts, samples: [...counts.samples] }))
    return () => {
      for (const [index, counts] of overlapping.entries()) {
        const before = copies[index] as Counts
        // A range that has grown since has other garbage.
        if (counts.end > before.end) continue
        const isWhole = start <= before.start && before.end <= end
        const samples = new Set(before.samples.filter((key) => start <= key && key <= end))
        counts.tombstones = Math.max(
          0,
          counts.tombstones - (isWhole ? before.tombstones : samples.size * before.stride),
        )
        counts.samples = counts.samples.filter((key) => !samples.has(key))
        if (counts.samples.length === 0) counts.stride = 1
        // The samples do not show where the deleted bytes are, so a part of a range clears only its tombstones.
        if (isWhole) {
          counts.deletedBytes = Math.max(0, counts.deletedBytes - before.deletedBytes)
          counts.writtenBytes = Math.max(0, counts.writtenBytes - before.writtenBytes)
          counts.isUncounted = false
          counts.shrunkBytes = undefined
          if (counts.saved.deletedBytes > 0) this.#unsaved.add(counts)
        }
        this.#changed(counts)
      }
    }
  }

  get hasUnsaved(): boolean {
    return this.#unsaved.size + this.#obsolete.size > 0
  }

  addToBatch(batch: EngineBatch): void {
    for (const start of this.#obsolete) batch.delete(LEDGER_RANGE.start + start)
    for (const counts of this.#unsaved) {
      const { start, end, deletedBytes, tombstones, liveBytes, stride } = counts
      const keys = [end, ...counts.samples].join(KEY_SEPARATOR)
      const bytes = Buffer.alloc(HEAD_BYTES + Buffer.byteLength(keys), FORMAT)
      for (const [index, count] of [deletedBytes, tombstones, (liveBytes ?? -1) + 1, stride].entries())
        bytes.writeUIntBE(Math.min(COUNT_MAX, Math.round(count)), 1 + 6 * index, 6)
      bytes.write(keys, HEAD_BYTES)
      batch.put(LEDGER_RANGE.start + start, bytes)
      markSaved(counts, bytes.length)
    }
    this.#obsolete.clear()
    this.#unsaved.clear()
  }

  #changed(counts: Counts): void {
    const { deletedBytes, tombstones, liveBytes = 0, saved } = counts
    const bytesMin = Math.max(SAVED_CHANGE_MIN.bytes, SAVED_CHANGE_MIN.recordSizes * saved.recordBytes)
    this.#version++
    if (
      Math.abs(deletedBytes - saved.deletedBytes) >= bytesMin ||
      Math.abs(liveBytes - saved.liveBytes) >= Math.max(bytesMin, SAVED_CHANGE_MIN.liveShare * saved.liveBytes) ||
      Math.abs(tombstones - saved.tombstones) >= SAVED_CHANGE_MIN.tombstones
    )
      this.#unsaved.add(counts)
  }

  #countsAt(key: EngineKey): Counts {
    const last = this.#ranges[this.#last]
    if (last !== undefined && rangeContains(last, key)) return last
    this.#last = Math.max(0, lastStartingBy(this.#ranges, key))
    return this.#ranges[this.#last] as Counts
  }

  /** Splits and merges ranges until one equals `range`. */
  #align({ start, end }: EngineRange): Counts {
    const known = this.#countsAt(start)
    if (known.start === start && known.end === end) return known
    const first = this.#splitAt(start)
    const merged = present(this.#ranges[first], 'a range within the data of the engine')
    for (const other of this.#ranges.splice(first + 1, this.#splitAt(end) - first - 1)) {
      if (other.samples.length * other.stride > merged.samples.length * merged.stride)
        [merged.samples, merged.stride] = [other.samples, other.stride]
      for (const field of ['writtenBytes', 'tombstones', 'deletedBytes'] as const) merged[field] += other[field]
      merged.isUncounted ||= other.isUncounted
      merged.shrunkBytes = undefined
      merged.liveBytes =
        (merged.liveBytes ?? other.liveBytes) === undefined ? undefined : liveOf(merged) + liveOf(other)
      this.#unsaved.delete(other)
      if (other.saved !== NOT_SAVED) this.#obsolete.add(other.start)
    }
    this.#resize(merged, end)
    return merged
  }

  /** Returns the position of the range that then starts at `key`. Either half may have all the garbage. */
  #splitAt(key: EngineKey): number {
    if (key >= DATA_RANGE.end) return this.#ranges.length
    const left = this.#countsAt(key)
    const position = this.#last
    if (left.start === key) return position
    if (left.liveBytes !== undefined) left.liveBytes = Math.ceil(left.liveBytes / 2)
    const samples = left.samples.filter((sample) => sample >= key)
    const right: Counts = { ...left, start: key, samples, total: { ...left.total }, saved: NOT_SAVED }
    left.samples = left.samples.filter((sample) => sample < key)
    this.#ranges.splice(position + 1, 0, right)
    this.#resize(left, key)
    this.#changed(right)
    return position + 1
  }

  #resize(counts: Counts, end: EngineKey): void {
    if (counts.end !== end && counts.saved !== NOT_SAVED) this.#unsaved.add(counts)
    counts.end = end
    this.#changed(counts)
  }
}

function markSaved(counts: Counts, recordBytes: number): void {
  const { deletedBytes, tombstones, liveBytes = 0 } = counts
  counts.saved = { deletedBytes, tombstones, liveBytes, recordBytes }
}

function liveOf({ liveBytes }: Counts): number {
  return liveBytes ?? 0
}

function emptyCounts({ start, end }: EngineRange): Counts {
  const counts = { writtenBytes: 0, tombstones: 0, deletedBytes: 0, isUncounted: true, liveBytes: undefined }
  return { start, end, ...counts, shrunkBytes: undefined, samples: [], stride: 1, total: noChanges(), saved: NOT_SAVED }
}
