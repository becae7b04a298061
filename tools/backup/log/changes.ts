/**
 * The changes in a log segment. A segment is a series of binary blocks (`src/chunks`), each with whole changes.
 *
 * | offset | bytes | content (big-endian)                                     |
 * |--------|-------|----------------------------------------------------------|
 * | 0      | 1     | kind: 0 put, 1 delete, 2 touch                           |
 * | 1      | 6     | expiry time in milliseconds, or 0 if there is none       |
 * | 7      | 2     | length of the key                                        |
 * | 9      | 4     | length of the value                                      |
 * | 13     |       | key, value                                               |
 */
import type { Key } from '../../../shard-map/index.ts'
import { encodeBlock, readBlock } from '../../../src/chunks/index.ts'
import { CorruptBackup } from '../metadata-file.ts'

/** `expiresAtMs` is measured on the scale of `Point.clockMs`. */
export type Change =
  | { readonly kind: 'put'; readonly key: Key; readonly value: Uint8Array; readonly expiresAtMs?: number | undefined }
  | { readonly kind: 'touch'; readonly key: Key; readonly expiresAtMs?: number | undefined }
  | { readonly kind: 'delete'; readonly key: Key }

const KINDS = ['put', 'delete', 'touch'] as const
const HEAD_BYTES = 13
const BLOCK_BYTES = 128 * 1024

export function sizeOfChange(change: Change): number {
  return HEAD_BYTES + change.key.length + (change.kind === 'put' ? change.value.length : 0)
}

/** Returns the single change with the effect of both. */
export function combine(earlier: Change | undefined, later: Change): Change {
  if (earlier === undefined || later.kind !== 'touch') return later
  return earlier.kind === 'delete' ? earlier : { ...earlier, expiresAtMs: later.expiresAtMs }
}

/** Packs changes into compressed blocks. */
export class ChangePacker {
  #pending: Change[] = []
  #bytes = 0

  /** Returns a block once it is full. */
  add(change: Change): Buffer | undefined {
    this.#pending.push(change)
    this.#bytes += sizeOfChange(change)
    return this.#bytes < BLOCK_BYTES ? undefined : this.flush()
  }

  /** Returns the partly filled block, if there is one. */
  flush(): Buffer | undefined {
    if (this.#bytes === 0) return undefined
    const packed = Buffer.alloc(this.#bytes)
    let at = 0
    for (const change of this.#pending) {
      packed[at] = KINDS.indexOf(change.kind)
      if (change.kind !== 'delete') packed.writeUIntBE(Math.ceil(change.expiresAtMs ?? 0), at + 1, 6)
      packed.writeUInt16BE(change.key.length, at + 7)
      packed.write(change.key, at + HEAD_BYTES, 'latin1')
      if (change.kind === 'put') {
        packed.writeUInt32BE(change.value.length, at + 9)
        packed.set(change.value, at + HEAD_BYTES + change.key.length)
      }
      at += sizeOfChange(change)
    }
    this.#pending = []
    this.#bytes = 0
    return encodeBlock(packed, true)
  }
}

/** Yields the changes of each block. Their values share the block's memory. Rejects with CorruptBackup. */
export async function* changesIn(blocks: Buffer): AsyncGenerator<Change[]> {
  for (let offset = 0; offset < blocks.length;) {
    const { records, end } = await readBlock(blocks, offset)
    const changes = records && unpack(records)
    if (changes === undefined) throw new CorruptBackup('a block of changes is corrupt')
    yield changes
    offset = end
  }
}

function unpack(packed: Buffer): Change[] | undefined {
  const changes: Change[] = []
  for (let at = 0; at < packed.length;) {
    if (at + HEAD_BYTES > packed.length) return undefined
    const kind = KINDS[packed.readUInt8(at)]
    const valueAt = at + HEAD_BYTES + packed.readUInt16BE(at + 7)
    const end = valueAt + packed.readUInt32BE(at + 9)
    if (kind === undefined || end > packed.length) return undefined
    const key = packed.toString('latin1', at + HEAD_BYTES, valueAt)
    const expiresAtMs = packed.readUIntBE(at + 1, 6) || undefined
    if (kind === 'put') changes.push({ kind, key, value: packed.subarray(valueAt, end), expiresAtMs })
    else changes.push(kind === 'touch' ? { kind, key, expiresAtMs } : { kind, key })
    at = end
  }
  return changes
}
