/**
 * Stores pre-images in a temporary directory, which no later process reads. Values are appended to one file, so they are
 * never compacted. A small LevelDB database maps each key to its versions, oldest first. Numbers are little-endian.
 *
 * | offset | size | meaning                                                              |
 * |--------|------|----------------------------------------------------------------------|
 * | 0      | 6    | the newest snapshot that covered the key when it was written         |
 * | 6      | 6    | the offset of the value in the file                                  |
 * | 12     | 4    | its length with the checksum envelope, or 0 if the key did not exist |
 *
 * A snapshot reads the first version whose number is at least its own, which stems from the first write after it.
 */
import { promises as fs } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import path from 'node:path'
import { DataStoreError } from '../../../data-store.ts'
import { ENGINE_FILE, type FolderLayout, openFile } from '../../../files/index.ts'
import { ChecksummedKvStore } from '../../../integrity/checksummed-kv-store.ts'
import { addChecksum, ENVELOPE_BYTES, verifyChecksum } from '../../../integrity/envelope.ts'
import type { EngineKey, EngineRange, KvStore } from '../../../kv-store.ts'
import { gapAround } from './current-values.ts'
import type { PreImage, PreImagePage } from './pre-images.ts'

const VERSION_BYTES = 16
const PAGE_BYTES = 1024 * 1024
/** Values this close together share a read. */
const GAP_BYTES_MAX = 8 * 1024
/** More would delay the Raft log's writes, which use the same thread pool. */
const CONCURRENT_READS = 32

export interface Version {
  readonly snapshot: number
  readonly offset: number
  readonly bytes: number
}

/** A key that is about to be written. */
export interface Overwrite {
  readonly key: EngineKey
  /** The newest snapshot that covers the key. */
  readonly snapshot: number
  /** The saved versions to keep. */
  readonly versions: readonly Version[]
}

export type OpenIndex = (directory: string) => Promise<KvStore>

interface Located extends Version {
  readonly key: EngineKey
  /** Its position in the result. */
  readonly slot: number
}

export const UNDO_FILE_LAYOUT: FolderLayout = { files: /^values$/, folders: [/^index$/, { files: ENGINE_FILE }] }

export class UndoFile {
  readonly #index: KvStore
  readonly #values: FileHandle
  #size = 0

  private constructor(index: KvStore, values: FileHandle) {
    this.#index = new ChecksummedKvStore(index, false)
    this.#values = values
  }

  static async create(directory: string, openIndex: OpenIndex): Promise<UndoFile> {
    await fs.mkdir(directory, { recursive: true })
    const values = await openFile(path.join(directory, 'values'), 'ax+')
    try {
      return new UndoFile(await openIndex(path.join(directory, 'index')), values)
    } catch (error) {
      await values.close()
      throw error
    }
  }

  async versionsOf(keys: readonly EngineKey[]): Promise<Version[][]> {
    return (await this.#index.getMany(keys)).map((row) => (row === undefined ? [] : decodeVersions(row)))
  }

  /** Narrows a range to the part around `key` that has no pre-images. */
  gapAround(key: EngineKey, within: EngineRange): Promise<EngineRange> {
    return gapAround(this.#index, key, within)
  }

  /** Adds a version to each key. `values` are the current ones, in the same order. One call at a time. */
  async append(overwrites: readonly Overwrite[], values: readonly (Uint8Array | undefined)[]): Promise<void> {
    const size = values.reduce((sum, value) => sum + (value === undefined ? 0 : ENVELOPE_BYTES + value.length), 0)
    const buffer = Buffer.allocUnsafeSlow(size)
    const batch = this.#index.batch()
    let used = 0
    for (const [i, { key, snapshot, versions }] of overwrites.entries()) {
      const value = values[i]
      const bytes = value === undefined ? 0 : addChecksum(key, value, buffer.subarray(used))
      batch.put(key, encodeVersions([...versions, { snapshot, offset: this.#size + used, bytes }]))
      used += bytes
    }
    for (let written = 0; written < size; ) written += (await this.#values.write(buffer, written)).bytesWritten
    this.#size += size
    await batch.write()
  }

  /** Prevents a large writeback, which would stall the Raft log's writes. */
  writeBack(): Promise<void> {
    return this.#values.datasync()
  }

  async get(snapshot: number, keys: readonly EngineKey[]): Promise<(PreImage | undefined)[]> {
    const found = (await this.versionsOf(keys)).map((versions) => versionFor(snapshot, versions))
    return await this.#read(keys, found)
  }

  async scan(
    snapshot: number,
    range: EngineRange,
    reverse: boolean,
    itemsMax: number,
  ): Promise<Omit<PreImagePage, 'emptyRanges'>> {
    const keys: EngineKey[] = []
    const found: Version[] = []
    let [rows, bytes] = [0, 0]
    let lastKey: EngineKey | undefined
    const iterator = this.#index.iterate(range, { reverse, keysOnly: false, pageBytes: PAGE_BYTES })
    try {
      while (lastKey === undefined) {
        const page = await iterator.next(itemsMax - rows)
        if (page.length === 0) break
        for (const [key, row] of page) {
          const version = versionFor(snapshot, decodeVersions(row))
          if (version !== undefined) {
            keys.push(key)
            found.push(version)
            bytes += key.length + version.bytes
          }
          if (++rows < itemsMax && bytes < PAGE_BYTES) continue
          lastKey = key
          await iterator.verify()
          break
        }
      }
    } finally {
      await iterator.close()
    }
    const preImages = await this.#read(keys, found)
    return { entries: keys.map((key, i) => [key, preImages[i] as PreImage]), lastKey }
  }

  async #read(keys: readonly EngineKey[], found: readonly (Version | undefined)[]): Promise<(PreImage | undefined)[]> {
    const preImages: (PreImage | undefined)[] = found.map((version) => version && null)
    const located: Located[] = []
    for (const [slot, version] of found.entries()) {
      if (version === undefined || version.bytes === 0) continue
      const { snapshot, offset, bytes } = version
      located.push({ snapshot, offset, bytes, slot, key: keys[slot] as EngineKey })
    }
    const runs = adjacentRuns(located)
    while (runs.length > 0)
      await Promise.all(runs.splice(0, CONCURRENT_READS).map((run) => this.#readRun(run, preImages)))
    return preImages
  }

  async #readRun(run: readonly Located[], preImages: (PreImage | undefined)[]): Promise<void> {
    const [first, last] = [run[0] as Located, run.at(-1) as Located]
    const buffer = Buffer.allocUnsafeSlow(last.offset + last.bytes - first.offset)
    const { bytesRead } = await this.#values.read(buffer, 0, buffer.length, first.offset)
    for (const { key, slot, offset, bytes } of run) {
      const start = offset - first.offset
      preImages[slot] = verifyChecksum(key, buffer.subarray(start, Math.min(start + bytes, bytesRead)), false)
      if (preImages[slot] === undefined) throw new DataStoreError('DAMAGED', 'a saved value fails its checksum')
    }
  }

  async close(): Promise<void> {
    await this.#values.close().finally(() => this.#index.close())
  }
}

function versionFor(snapshot: number, versions: readonly Version[]): Version | undefined {
  return versions.find((version) => version.snapshot >= snapshot)
}

function adjacentRuns(located: Located[]): Located[][] {
  const runs: Located[][] = []
  let end = Number.NEGATIVE_INFINITY
  for (const value of located.sort((a, b) => a.offset - b.offset)) {
    if (value.offset > end + GAP_BYTES_MAX) runs.push([])
    runs.at(-1)?.push(value)
    end = value.offset + value.bytes
  }
  return runs
}

function encodeVersions(versions: readonly Version[]): Buffer {
  const row = Buffer.allocUnsafe(VERSION_BYTES * versions.length)
  let at = 0
  for (const { snapshot, offset, bytes } of versions) {
    at = row.writeUIntLE(snapshot, at, 6)
    at = row.writeUIntLE(offset, at, 6)
    at = row.writeUInt32LE(bytes, at)
  }
  return row
}

function decodeVersions(stored: Uint8Array): Version[] {
  const row = Buffer.from(stored.buffer, stored.byteOffset, stored.length)
  const versions: Version[] = []
  for (let at = 0; at < row.length; at += VERSION_BYTES)
    versions.push({
      snapshot: row.readUIntLE(at, 6),
      offset: row.readUIntLE(at + 6, 6),
      bytes: row.readUInt32LE(at + 12),
    })
  return versions
}
