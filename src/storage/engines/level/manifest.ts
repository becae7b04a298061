/**
 * Incrementally reads the live tables, with their sizes and key ranges, from LevelDB's MANIFEST, even while the engine
 * runs. LevelDB starts a new MANIFEST at each open and appends a version edit for each change.
 *
 * An edit is a sequence of varint-tagged fields: 1 comparator name; 2 log number; 9 previous log number; 3 next file
 * number; 4 last sequence; 5 compaction pointer (level, key); 6 deleted file (level, number); 7 new file (level,
 * number, size, first key, last key). Strings are length-prefixed, and keys have an 8-byte internal suffix.
 */
import { promises as fs, statSync } from 'node:fs'
import path from 'node:path'
import { DataStoreError } from '../../data-store.ts'
import type { EngineKey } from '../../kv-store.ts'
import { engineError } from '../engine-error.ts'
import { encodeVarint, INTERNAL_BYTES } from './block.ts'
import { encodeRecord, readRecords } from './record-file.ts'
import { VarintReader } from './varint-reader.ts'

export const LEVELS = 7

export interface LiveTable {
  /** Absent if the table has been compacted. */
  readonly level?: number
  readonly number: number
  readonly bytes: number
  /** The stored bytes of the key. */
  readonly firstKey: Uint8Array
  readonly lastKey: Uint8Array
}

export function nameOf({ number }: LiveTable): string {
  return `${String(number).padStart(6, '0')}.ldb`
}

/** The read size, about a thousand edits. */
const STEP_BYTES = 256 * 1024

export class Manifest {
  /** The oldest write-ahead log that the engine replays. */
  logNumber = 0
  /** No table has a higher sequence number. */
  lastSequence = 0
  #path: string
  readonly #tables = new Map<number, LiveTable>()
  #changed = new Set<number>()
  readonly #outputs: LiveTable[] = []
  readonly #splitKeys: EngineKey[] = []
  #takenSplitKeys = 0
  /** The offset read so far. */
  #end = 0
  /** The length of the file at the last read, with a torn edit. */
  readBytes = 0

  private constructor(file: string) {
    this.#path = file
  }

  /** Locates the MANIFEST through CURRENT, without reading it. Rejects with DAMAGED. */
  static async find(directory: string): Promise<Manifest> {
    const current = await fs.readFile(path.join(directory, 'CURRENT'), 'latin1').catch((error: unknown) => {
      throw damaged('the file CURRENT cannot be read', error)
    })
    if (!/^MANIFEST-[0-9]+\n$/.test(current)) throw damaged('the file CURRENT does not name a MANIFEST')
    return new Manifest(path.join(directory, current.trimEnd()))
  }

  /** Continues with the MANIFEST that the engine has begun by opening again. The previous one must have been read. */
  async follow(): Promise<void> {
    this.#path = (await Manifest.find(path.dirname(this.#path))).#path
    this.#end = 0
    // A repair has no batch sequence marker, so its loss from the write-ahead log would go unnoticed.
    this.#takenSplitKeys = 0
  }

  /** The current length of the file, which needs no disk access. Undefined if it is missing. */
  fileBytes(): number | undefined {
    return statSync(this.#path, { throwIfNoEntry: false })?.size
  }

  /** Reads new edits and returns the live tables by number. Rejects with DAMAGED. */
  async readOn(): Promise<ReadonlyMap<number, LiveTable>> {
    const name = path.basename(this.#path)
    const file = await fs.open(this.#path, 'r').catch((error: unknown) => {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'EMFILE' || code === 'ENFILE') throw engineError(error, `open the file ${name}`)
      throw damaged(`the file ${name} cannot be read`, error)
    })
    try {
      for (let stepBytes = STEP_BYTES; ;) {
        const bytes = Buffer.allocUnsafeSlow(stepBytes)
        const { bytesRead } = await file.read(bytes, 0, stepBytes, this.#end).catch((error: unknown) => {
          throw engineError(error, `read the file ${name}`)
        })
        const isLast = bytesRead < stepBytes
        const { records, end, damage } = readRecords(bytes.subarray(0, bytesRead), this.#end, isLast)
        if (damage !== undefined) throw damaged(`in the file ${name} ${damage}`)
        for (const record of records) {
          if (!this.#apply(new VarintReader(record))) throw damaged(`the file ${name} has an edit that makes no sense`)
        }
        // The next edit is larger than the read size.
        if (end === this.#end) stepBytes *= 2
        this.readBytes = this.#end + bytesRead
        this.#end = end
        if (isLast) return this.#tables
      }
    } finally {
      await file.close()
    }
  }

  /**
   * Appends an edit that moves live tables to the next level, in place of a torn edit. If it is torn itself, LevelDB
   * ignores it. The engine must be closed, and `readOn` must have been called.
   */
  async moveDown(tables: readonly LiveTable[]): Promise<void> {
    const fields = tables.flatMap(({ level = 0, number, bytes, firstKey, lastKey }) => [
      ...[6, level, number, 7, level + 1, number, bytes].map(encodeVarint),
      ...[firstKey, lastKey].map(internalKey).flatMap((key) => [encodeVarint(key.length), key]),
    ])
    const file = await fs.open(this.#path, 'a')
    try {
      await file.truncate(this.#end)
      // Otherwise a power cut could leave the new edit mixed with the torn one.
      await file.sync()
      await file.appendFile(encodeRecord(Buffer.concat(fields), this.#end))
      await file.sync()
    } finally {
      await file.close()
    }
  }

  /** Returns the numbers of the tables that were added or deleted since the previous call. */
  takeChanged(): ReadonlySet<number> {
    const changed = this.#changed
    this.#changed = new Set()
    return changed
  }

  /** Returns the tables that compactions have written since the previous call. */
  takeOutputs(): LiveTable[] {
    return this.#outputs.splice(0)
  }

  get hasSplitKeys(): boolean {
    return this.#splitKeys.length > 0
  }

  /** Returns the keys that a compaction has split across two tables since the previous call, or all after `follow`. */
  takeSplitKeys(): EngineKey[] {
    const keys = this.#splitKeys.slice(this.#takenSplitKeys)
    this.#takenSplitKeys += keys.length
    return keys
  }

  /** Returns false for a malformed edit. */
  #apply(edit: VarintReader): boolean {
    const added: LiveTable[] = []
    let isCompaction = false
    while (!edit.isAtEnd) {
      switch (edit.number()) {
        case 1:
          edit.text()
          break
        case 2:
          this.logNumber = edit.number()
          break
        case 4:
          this.lastSequence = edit.number()
          break
        case 3:
        case 9:
          edit.number()
          break
        case 5:
          edit.number()
          edit.text()
          break
        case 6: {
          edit.number()
          const number = edit.number()
          isCompaction = true
          this.#tables.delete(number)
          this.#changed.add(number)
          break
        }
        case 7:
          added.push({
            level: edit.number(),
            number: edit.number(),
            bytes: edit.number(),
            firstKey: userKey(edit),
            lastKey: userKey(edit),
          })
          break
        default:
          return false
      }
    }
    // Add after deleting: a table that changes level is deleted and added in one edit.
    if (added.some(({ level = 0 }) => level >= LEVELS)) return false
    for (const table of added) {
      if (isCompaction && !this.#changed.has(table.number)) this.#outputs.push(table)
      this.#tables.set(table.number, table)
      this.#changed.add(table.number)
    }
    if (isCompaction) this.#splitKeys.push(...sharedBoundaries(added))
    return !edit.isBroken
  }
}

/** The output of a compaction is in key order. */
function sharedBoundaries(output: readonly LiveTable[]): EngineKey[] {
  return output
    .filter(({ firstKey }, i) => i > 0 && Buffer.compare(firstKey, (output[i - 1] as LiveTable).lastKey) === 0)
    .map(({ firstKey }) => Buffer.from(firstKey).toString())
}

function userKey(edit: VarintReader): Uint8Array {
  const key = edit.text()
  return key.subarray(0, Math.max(0, key.length - INTERNAL_BYTES))
}

/** The inverse of `userKey`, whose result is a view of the edit. */
function internalKey({ buffer, byteOffset, length }: Uint8Array): Uint8Array {
  return new Uint8Array(buffer, byteOffset, length + INTERNAL_BYTES)
}

function damaged(description: string, cause?: unknown): DataStoreError {
  return new DataStoreError('DAMAGED', description, { cause })
}
