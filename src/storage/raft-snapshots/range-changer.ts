/**
 * Deletes a range, or replaces it with a staged snapshot, in synced batches. It runs in a worker for LevelDB, and
 * inline for other engines and during replay.
 *
 * A durable marker is written before the first batch and removed with the last. If a crash leaves it, the next open
 * repeats the operation before serving, so partial data and the old state record are never visible. The staging file is
 * deleted after the last batch or at the next open. Each batch adds a sequence marker, so that a lost batch is
 * detected.
 */
import { EMPTY_BYTES, isMetadataRow, LIMITS } from '../../base/index.ts'
import { belongsTo, expiryOf, expiryRowKey, metadataRowKey, metadataRowsOf } from '../data-keys.ts'
import type { DataKey, KeyRange } from '../data-store.ts'
import type { BatchSequence } from '../integrity/batch-sequence.ts'
import type { ChecksummedKvStore } from '../integrity/checksummed-kv-store.ts'
import { readPages } from '../kv-reads.ts'
import type { EngineBatch, EngineKey, KvStore } from '../kv-store.ts'
import { dataKeyOf, destroyKey, engineKey, engineRange, type InstallMarker, installKey, stateKey } from '../layout.ts'
import type { GroupId } from '../log-store.ts'
import { noChanges, type RangeChanges } from '../space/range-ledger.ts'
import { damaged, RECORD_HEAD_BYTES, rawPayload } from './format.ts'
import { readChunk, type Staging } from './staging.ts'
import { SnapshotVerifier } from './verifier.ts'

/** Small enough not to delay other writers, and large enough to amortise syncs. */
const BATCH_OPS_MAX = 1024
const BATCH_BYTES_MAX = 1024 * 1024
/** On an idle store, batches are larger by this factor. */
const IDLE_BATCH_FACTOR = 4
const DELETE_SCAN = { reverse: false, keysOnly: false, pageBytes: 256 * 1024 }

/** Yields to the event loop, after a batch of `bytes` was written. */
export type Pause = (bytes?: number) => Promise<void>

export interface Destruction {
  readonly range: KeyRange
  /** The state record has been replaced with a tombstone, which must be kept. */
  readonly keepsState: boolean
}

export interface RangeResult {
  /** The group's new batch sequence numbers. */
  readonly links: readonly number[]
  readonly changes: RangeChanges
}

/** Deletes the range's records and metadata rows, then the group's destroy marker. */
export async function destroyRange(
  kv: ChecksummedKvStore,
  group: GroupId,
  sequence: BatchSequence,
  { range, keepsState }: Destruction,
  pause: Pause,
): Promise<RangeChanges> {
  const changes = await deleteRange(kv, range, sequence, pause)
  const last = kv.batch()
  last.delete(destroyKey(group))
  if (keepsState) sequence.add(last)
  else sequence.end(last)
  await last.write()
  return changes
}

/** Replaces the range with the staged snapshot. Rejects with SNAPSHOT_DAMAGED if the file fails verification. */
export async function installRange(
  kv: ChecksummedKvStore,
  staging: Staging,
  group: GroupId,
  sequence: BatchSequence,
  marker: InstallMarker,
  pause: Pause,
  isIdle?: () => boolean,
): Promise<RangeChanges> {
  const changes = await deleteRange(kv, marker.range, sequence, pause)
  const file = await staging.open(marker.file)
  const verifier = new SnapshotVerifier(group)
  const writer = new BatchWriter(kv, sequence, changes, pause, isIdle)
  const parsers = { records: new RecordParser(), side: new RecordParser() }
  let records = 0
  try {
    for (let offset = 0; offset < file.size;) {
      const bytes = await readChunk(file, offset)
      offset += bytes.length
      const chunk = verifier.accept(bytes)
      if (chunk.kind !== 'records' && chunk.kind !== 'side') continue
      const parser = parsers[chunk.kind]
      parser.push(rawPayload(chunk))
      for (let record = parser.next(); record !== undefined; record = parser.next()) {
        records++
        const key = chunk.kind === 'side' ? metadataRowKey(record.key) : record.key
        if (belongsTo(key, marker.range) && writer.put(key, record.value)) await writer.flush()
      }
    }
    const isCut = parsers.records.unfinished || parsers.side.unfinished
    if (!verifier.complete || isCut || records !== verifier.records) {
      throw damaged(`the staging file ends after ${records} records`)
    }
  } catch (error) {
    // Release the unfinished batch.
    await writer.discard()
    throw error
  } finally {
    await file.close()
  }
  await writer.flush()
  const last = kv.batch()
  last.put(stateKey(group), marker.state)
  last.delete(installKey(group))
  sequence.add(last)
  await last.write()
  return changes
}

/**
 * The expiry index is ordered by time, so a range's entries are found through its records. Stale entries and those of
 * corrupt records remain until they are pruned.
 */
async function deleteRange(
  kv: ChecksummedKvStore,
  range: KeyRange,
  sequence: BatchSequence,
  pause: Pause,
): Promise<RangeChanges> {
  const changes = { records: noChanges(), metadata: noChanges(), expiry: noChanges() }
  if (range.end !== undefined && range.end <= range.start) return changes
  for (const rows of [range, metadataRowsOf(range)])
    await deleteRows(kv, rows, new BatchWriter(kv, sequence, changes, pause), pause)
  return changes
}

async function deleteRows(kv: ChecksummedKvStore, rows: KeyRange, writer: BatchWriter, pause: Pause): Promise<void> {
  try {
    for await (const entries of readPages(engineRange(rows), (remaining) => kv.iterateRaw(remaining, DELETE_SCAN))) {
      for (const entry of entries) if (writer.delete(entry[0], kv.contentOf(entry))) await writer.flush()
      await pause()
    }
    await writer.flush()
  } finally {
    await writer.discard()
  }
}

class BatchWriter {
  readonly #kv: KvStore
  readonly #sequence: BatchSequence
  readonly #changes: RangeChanges
  readonly #pause: Pause
  readonly #isIdle: () => boolean
  #batch: EngineBatch | undefined
  #sizeFactor = 1
  #ops = 0
  #bytes = 0

  constructor(kv: KvStore, sequence: BatchSequence, changes: RangeChanges, pause: Pause, isIdle = () => false) {
    this.#changes = changes
    this.#kv = kv
    this.#sequence = sequence
    this.#pause = pause
    this.#isIdle = isIdle
  }

  /** Returns whether the batch is full. A record's expiry index entry is written atomically with it. */
  put(key: DataKey, value: Uint8Array): boolean {
    this.#put(isMetadataRow(key) ? 'metadata' : 'records', engineKey(key), value)
    const dueMs = expiryOf(key, value)
    if (dueMs !== undefined) this.#put('expiry', engineKey(expiryRowKey(dueMs, key)), EMPTY_BYTES)
    return this.#count(key.length + value.length)
  }

  /** The inverse of `put`. `value` is the stored value, or undefined if that is corrupt. */
  delete(stored: EngineKey, value: Uint8Array | undefined): boolean {
    const key = dataKeyOf(stored)
    this.#delete(isMetadataRow(key) ? 'metadata' : 'records', stored, value?.length ?? 0)
    const dueMs = value && expiryOf(key, value)
    if (dueMs !== undefined) this.#delete('expiry', engineKey(expiryRowKey(dueMs, key)), 0)
    return this.#count(key.length)
  }

  #put(section: keyof RangeChanges, key: EngineKey, value: Uint8Array): void {
    this.#batch ??= this.#kv.batch()
    this.#batch.put(key, value)
    this.#changes[section].writtenKeys++
    this.#changes[section].writtenBytes += key.length + value.length
  }

  #delete(section: keyof RangeChanges, key: EngineKey, valueBytes: number): void {
    this.#batch ??= this.#kv.batch()
    this.#batch.delete(key)
    this.#changes[section].tombstones++
    this.#changes[section].deletedBytes += key.length + valueBytes
  }

  #count(bytes: number): boolean {
    if (this.#ops++ === 0) this.#sizeFactor = this.#isIdle() ? IDLE_BATCH_FACTOR : 1
    this.#bytes += bytes
    return this.#ops >= BATCH_OPS_MAX * this.#sizeFactor || this.#bytes >= BATCH_BYTES_MAX * this.#sizeFactor
  }

  async flush(): Promise<void> {
    const batch = this.#batch
    if (batch === undefined) return
    const bytes = this.#bytes
    this.#batch = undefined
    this.#ops = 0
    this.#bytes = 0
    this.#sequence.add(batch, true)
    await batch.write()
    await this.#pause(bytes)
  }

  async discard(): Promise<void> {
    const batch = this.#batch
    this.#batch = undefined
    await batch?.discard()
  }
}

/** Parses records from a sequence of chunk payloads. A record may span any number of them. */
interface SnapshotRecord {
  readonly key: DataKey
  /** Valid until the next `push` unless copied. */
  readonly value: Uint8Array
}

/** Far above the key and value limits. A larger length is corruption and must not cause an allocation. */
const RECORD_BYTES_MAX = LIMITS.messageBytesMax * 4

export class RecordParser {
  #bytes: Buffer = Buffer.alloc(0)
  #position = 0

  /** Whether bytes of an incomplete record are left. */
  get unfinished(): boolean {
    return this.#position < this.#bytes.length
  }

  push(payload: Uint8Array): void {
    const view = Buffer.from(payload.buffer, payload.byteOffset, payload.length)
    this.#bytes = this.unfinished ? Buffer.concat([this.#bytes.subarray(this.#position), view]) : view
    this.#position = 0
  }

  /** The next whole record, undefined when more payload is needed. */
  next(): SnapshotRecord | undefined {
    const bytes = this.#bytes
    const start = this.#position
    if (bytes.length - start < RECORD_HEAD_BYTES) return undefined
    const keyEnd = start + RECORD_HEAD_BYTES + bytes.readUInt32BE(start)
    const end = keyEnd + bytes.readUInt32BE(start + 4)
    if (end - start > RECORD_BYTES_MAX) throw damaged(`a record of ${end - start} bytes`)
    if (end > bytes.length) return undefined
    this.#position = end
    return { key: bytes.toString('latin1', start + RECORD_HEAD_BYTES, keyEnd), value: bytes.subarray(keyEnd, end) }
  }
}
