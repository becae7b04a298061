/**
 * Replays every version edit of a LevelDB or RocksDB MANIFEST, to find what the engine's tables looked like at any
 * time. It shares no code with the store's reader, which it checks.
 *
 * An engine replaces its MANIFEST each time it opens. An open descriptor keeps the deleted file readable.
 */
import assert from 'node:assert/strict'
import { closeSync, fstatSync, openSync, readdirSync, readSync } from 'node:fs'
import path from 'node:path'

const POLL_MS = 50
const BLOCK_BYTES = 32 * 1024
const FRAGMENT_HEAD_BYTES = 7
const FINAL_FRAGMENT_TYPES = [1, 4]
/** The sequence number and type that follow each key. */
const KEY_SUFFIX_BYTES = 8

const TAG = { compactionPointer: 5, deletedTable: 6, newTable: 7, newRocksTable: 103 }
const NUMBER_TAGS = [2, 3, 4, 9, 10, 200, 203, 300]
const STRING_TAGS = [1, 201]
/** RocksDB marks its optional fields, which are all strings, with this bit. */
const OPTIONAL_TAG_BIT = 1 << 13
const END_OF_ROCKS_TABLE = 1

export interface TableHistory {
  /** Those that rewrote tables. Moving a table to the next level does not count. */
  readonly compactions: number
  /** Counts only tables that came from a higher level, because LevelDB can flush a memtable straight to level 2. */
  readonly deepestLevel: number
  /** The engine keys that ever ended one table and began another of the same level above 0. */
  readonly splitKeys: readonly string[]
}

interface Table {
  readonly level: number
  readonly number: number
  readonly firstKey: string
  readonly lastKey: string
}

export class ManifestHistory {
  readonly #directory: string
  readonly #descriptors = new Map<string, number>()
  readonly #timer = setInterval(() => this.#openNewFiles(), POLL_MS).unref()

  /** Follows an engine's directory, which need not exist yet. */
  constructor(directory: string) {
    this.#directory = directory
    this.#openNewFiles()
  }

  /** Reads the history for the last time, and closes the files. */
  finish(): TableHistory {
    clearInterval(this.#timer)
    const history = this.read()
    for (const descriptor of this.#descriptors.values()) closeSync(descriptor)
    return history
  }

  read(): TableHistory {
    this.#openNewFiles()
    const histories = [...this.#descriptors.values()].map((descriptor) => {
      const file = Buffer.alloc(fstatSync(descriptor).size)
      return replay(file.subarray(0, readSync(descriptor, file, { position: 0 })))
    })
    return {
      compactions: histories.reduce((sum, { compactions }) => sum + compactions, 0),
      deepestLevel: Math.max(0, ...histories.map(({ deepestLevel }) => deepestLevel)),
      splitKeys: [...new Set(histories.flatMap(({ splitKeys }) => splitKeys))],
    }
  }

  #openNewFiles(): void {
    try {
      for (const name of readdirSync(this.#directory))
        if (/^MANIFEST-\d+$/.test(name) && !this.#descriptors.has(name))
          this.#descriptors.set(name, openSync(path.join(this.#directory, name), 'r'))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
}

function replay(file: Buffer): TableHistory {
  const history = { compactions: 0, deepestLevel: 0, splitKeys: [] as string[] }
  const live = new Map<number, Table>()
  for (const record of recordsOf(file)) {
    const { added, deleted } = decodeEdit(record)
    if (deleted.some((number) => !added.some((table) => table.number === number))) history.compactions++
    for (const number of deleted) live.delete(number)
    for (const table of added) {
      for (const other of live.values()) {
        if (table.level === 0 || other.level !== table.level) continue
        if (other.lastKey === table.firstKey) history.splitKeys.push(table.firstKey)
        if (other.firstKey === table.lastKey) history.splitKeys.push(table.lastKey)
      }
      live.set(table.number, table)
      if (deleted.length > 0) history.deepestLevel = Math.max(history.deepestLevel, table.level)
    }
  }
  return history
}

/** Ignores a torn record at the end. */
function* recordsOf(file: Buffer): Generator<Buffer> {
  const fragments: Buffer[] = []
  for (let offset = 0; offset < file.length; offset += BLOCK_BYTES) {
    let block = file.subarray(offset, offset + BLOCK_BYTES)
    while (block.length >= FRAGMENT_HEAD_BYTES) {
      const end = FRAGMENT_HEAD_BYTES + block.readUInt16LE(4)
      if (end > block.length) return
      fragments.push(block.subarray(FRAGMENT_HEAD_BYTES, end))
      if (FINAL_FRAGMENT_TYPES.includes(block.readUInt8(6))) yield Buffer.concat(fragments.splice(0))
      block = block.subarray(end)
    }
  }
}

function decodeEdit(record: Buffer): { added: Table[]; deleted: number[] } {
  let at = 0
  const varint = (): number => {
    const byte = record.readUInt8(at++)
    return byte < 128 ? byte : byte - 128 + 128 * varint()
  }
  const string = (): string => {
    const length = varint()
    at += length
    return record.toString('latin1', at - length, at)
  }
  const key = (): string => string().slice(0, -KEY_SUFFIX_BYTES)
  const added: Table[] = []
  const deleted: number[] = []
  while (at < record.length) {
    const tag = varint()
    if (tag === TAG.newTable || tag === TAG.newRocksTable) {
      const [level, number, _bytes] = [varint(), varint(), varint()]
      added.push({ level, number, firstKey: key(), lastKey: key() })
      if (tag === TAG.newTable) continue
      const [_firstSequence, _lastSequence] = [varint(), varint()]
      while (varint() !== END_OF_ROCKS_TABLE) string()
    } else if (tag === TAG.deletedTable) {
      const [_level, number] = [varint(), varint()]
      deleted.push(number)
    } else if (tag === TAG.compactionPointer) {
      const [_level, _key] = [varint(), key()]
    } else if (NUMBER_TAGS.includes(tag)) {
      varint()
    } else {
      assert(STRING_TAGS.includes(tag) || (tag & OPTIONAL_TAG_BIT) !== 0, `the MANIFEST has the unknown tag ${tag}`)
      string()
    }
  }
  return { added, deleted }
}
