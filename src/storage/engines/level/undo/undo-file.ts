/**
 * Stores pre-images in a temporary directory, which no later process reads. Values are appended to one file
 * (`value-blocks.ts`), so they are never compacted. A small LevelDB database maps each key to its versions, oldest first.
 * Numbers are little-endian.
 *
 * | offset | size | meaning                                                      |
 * |--------|------|--------------------------------------------------------------|
 * | 0      | 6    | the newest snapshot that covered the key when it was written |
 * | 6      | 6    | the offset of the value's block in the file                  |
 * | 12     | 4    | the block's stored length, or 0 if the key did not exist     |
 * | 16     | 2    | the value's position in the uncompressed block               |
 * | 18     | 4    | its length                                                   |
 *
 * A snapshot reads the first version whose number is at least its own, which stems from the first write after it.
 */
import { promises as fs } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import path from 'node:path'
import { ENGINE_FILE, type FolderLayout, openFile } from '../../../files/index.ts'
import { ChecksummedKvStore } from '../../../integrity/checksummed-kv-store.ts'
import type { EngineKey, EngineRange, KvStore } from '../../../kv-store.ts'
import type { Compression } from '../../table-compression.ts'
import { LINK_NAME } from '../table-links.ts'
import { gapAround } from './current-values.ts'
import type { PreImage, PreImagePage } from './pre-images.ts'
import { encodeBlocks, readValues, type ValueBlocks, type ValueLocation } from './value-blocks.ts'

const VERSION_BYTES = 22
const PAGE_BYTES = 1024 * 1024

export interface Version {
  readonly snapshot: number
  readonly location: ValueLocation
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

/** The index, and the links of its tables. */
const INDEX_LAYOUT = { files: new RegExp(`${ENGINE_FILE.source}|${LINK_NAME.source}`) }

export const UNDO_FILE_LAYOUT: FolderLayout = { files: /^values$/, folders: [/^index(\.unverified)?$/, INDEX_LAYOUT] }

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

  /** Encodes values for the next `append`. */
  encode(values: readonly (Uint8Array | undefined)[], compression: Compression): ValueBlocks {
    return encodeBlocks(values, this.#size, compression)
  }

  /** Adds a version to each key. The blocks hold their current values, in the same order. One call at a time. */
  async append(overwrites: readonly Overwrite[], { stored, locations }: ValueBlocks): Promise<void> {
    for (let written = 0; written < stored.length;) written += (await this.#values.write(stored, written)).bytesWritten
    this.#size += stored.length
    const batch = this.#index.batch()
    for (const [i, { key, snapshot, versions }] of overwrites.entries())
      batch.put(key, encodeVersions([...versions, { snapshot, location: locations[i] as ValueLocation }]))
    await batch.write()
  }

  /** Prevents a large writeback, which would stall the Raft log's writes. */
  writeBack(): Promise<void> {
    return this.#values.datasync()
  }

  async get(snapshot: number, keys: readonly EngineKey[]): Promise<(PreImage | undefined)[]> {
    const found = (await this.versionsOf(keys)).map((versions) => locationFor(snapshot, versions))
    return await readValues(this.#values, found)
  }

  async scan(
    snapshot: number,
    range: EngineRange,
    reverse: boolean,
    itemsMax: number,
  ): Promise<Omit<PreImagePage, 'emptyRanges'>> {
    const keys: EngineKey[] = []
    const found: ValueLocation[] = []
    let [rows, bytes] = [0, 0]
    let lastKey: EngineKey | undefined
    const iterator = this.#index.iterate(range, { reverse, keysOnly: false, pageBytes: PAGE_BYTES })
    try {
      while (lastKey === undefined) {
        const page = await iterator.next(itemsMax - rows)
        if (page.length === 0) break
        for (const [key, row] of page) {
          const location = locationFor(snapshot, decodeVersions(row))
          if (location !== undefined) {
            keys.push(key)
            found.push(location)
            bytes += key.length + location.bytes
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
    const preImages = await readValues(this.#values, found)
    return { entries: keys.map((key, i) => [key, preImages[i] as PreImage]), lastKey }
  }

  /** Frees the space of the values in one step. Reads of them fail their checksum afterwards. */
  truncate(): Promise<void> {
    return this.#values.truncate()
  }

  async close(): Promise<void> {
    await this.#values.close().finally(() => this.#index.close())
  }
}

function locationFor(snapshot: number, versions: readonly Version[]): ValueLocation | undefined {
  return versions.find((version) => version.snapshot >= snapshot)?.location
}

function encodeVersions(versions: readonly Version[]): Buffer {
  const row = Buffer.allocUnsafe(VERSION_BYTES * versions.length)
  let at = 0
  for (const { snapshot, location } of versions) {
    at = row.writeUIntLE(snapshot, at, 6)
    at = row.writeUIntLE(location.blockOffset, at, 6)
    at = row.writeUInt32LE(location.blockBytes, at)
    at = row.writeUInt16LE(location.start, at)
    at = row.writeUInt32LE(location.bytes, at)
  }
  return row
}

function decodeVersions(stored: Uint8Array): Version[] {
  const row = Buffer.from(stored.buffer, stored.byteOffset, stored.length)
  const versions: Version[] = []
  for (let at = 0; at < row.length; at += VERSION_BYTES)
    versions.push({
      snapshot: row.readUIntLE(at, 6),
      location: {
        blockOffset: row.readUIntLE(at + 6, 6),
        blockBytes: row.readUInt32LE(at + 12),
        start: row.readUInt16LE(at + 16),
        bytes: row.readUInt32LE(at + 18),
      },
    })
  return versions
}
