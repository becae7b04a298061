/**
 * Self-describing values, which expose torn, misplaced and stale reads. `bench clean` recognises the values of
 * earlier runs by this layout, so it must not change.
 *
 * | offset | size | meaning                                            |
 * |--------|------|----------------------------------------------------|
 * | 0      | 4    | run id, to recognise values of earlier runs        |
 * | 4      | 4    | key number                                         |
 * | 8      | 6    | write number, unique within the run                |
 * | 14     | 2    | zero                                               |
 * | 16     | 4    | total length                                       |
 * | 20     | 4    | CRC-32 of the filler followed by bytes 0 to 19     |
 * | 24     | ...  | random bytes or JSON text, varying with the write  |
 */
import { crc32 } from 'node:zlib'
import { assert, SeededRandom } from '../../src/base/index.ts'
import { documentText } from './documents.ts'

/** Random values do not compress. The others are cut from JSON documents. */
export const VALUE_KINDS = ['random', 'json'] as const
export type ValueKind = (typeof VALUE_KINDS)[number]

export const VALUE_BYTES_MIN = 24
const CHECKED_HEAD_BYTES = 20
const FILLER_SEED = 1
/** Fillers are slices of one buffer. Overlapping fillers would favour an engine that compresses its blocks. */
const FILLER_OFFSET_BITS = 18

/** A decoded value: written by this run, written by another run, or corrupt. */
export type ReadValue =
  | { readonly kind: 'own'; readonly key: number; readonly write: number }
  | { readonly kind: 'foreign' }
  | { readonly kind: 'corrupt'; readonly reason: string }

export class ValueCodec {
  readonly bytes: number
  readonly #runId: number
  readonly #filler: Buffer

  constructor(bytes: number, runId: number, kind: ValueKind = 'random') {
    assert(bytes >= VALUE_BYTES_MIN, `a value of ${bytes} bytes cannot hold its ${VALUE_BYTES_MIN} checked bytes`)
    this.bytes = bytes
    this.#runId = runId >>> 0
    this.#filler = (kind === 'json' ? documentText : randomFiller)(bytes + 2 ** FILLER_OFFSET_BITS)
  }

  createBuffer(): Buffer {
    return Buffer.allocUnsafe(this.bytes)
  }

  /** Writes a value into a buffer from `createBuffer`. */
  write(buffer: Buffer, key: number, write: number): void {
    // Squaring decorrelates the offset from the multiplicative hash that orders the keys.
    const offset = Math.imul(Math.imul(write, write), 0x85ebca6b) >>> (32 - FILLER_OFFSET_BITS)
    const filler = this.#filler.subarray(offset, offset + this.bytes - VALUE_BYTES_MIN)
    buffer.set(filler, VALUE_BYTES_MIN)
    buffer.writeUInt32LE(this.#runId, 0)
    buffer.writeUInt32LE(key, 4)
    buffer.writeUIntLE(write, 8, 6)
    buffer.writeUInt16LE(0, 14)
    buffer.writeUInt32LE(this.bytes, 16)
    buffer.writeUInt32LE(crc32(buffer.subarray(0, CHECKED_HEAD_BYTES), crc32(filler)), CHECKED_HEAD_BYTES)
  }

  /** Decodes and verifies a value of any size, because other runs may use other sizes. */
  read(value: Uint8Array): ReadValue {
    const bytes = Buffer.from(value.buffer, value.byteOffset, value.length)
    const reason = corruptionOf(bytes)
    if (reason !== undefined) return { kind: 'corrupt', reason }
    if (bytes.readUInt32LE(0) !== this.#runId) return { kind: 'foreign' }
    return { kind: 'own', key: bytes.readUInt32LE(4), write: bytes.readUIntLE(8, 6) }
  }
}

/** Whether any run wrote this value for the key with this number. */
export function isValueOfKey(value: Uint8Array, key: number): boolean {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length)
  return corruptionOf(bytes) === undefined && bytes.readUInt32LE(4) === key
}

function corruptionOf(bytes: Buffer): string | undefined {
  if (bytes.length < VALUE_BYTES_MIN) return `${bytes.length} bytes are too few`
  const length = bytes.readUInt32LE(16)
  if (length !== bytes.length) return `length ${length} in ${bytes.length} bytes`
  const checksum = crc32(bytes.subarray(0, CHECKED_HEAD_BYTES), crc32(bytes.subarray(VALUE_BYTES_MIN)))
  return checksum === bytes.readUInt32LE(CHECKED_HEAD_BYTES) ? undefined : 'checksum mismatch'
}

function randomFiller(bytes: number): Buffer {
  const random = new SeededRandom(FILLER_SEED)
  const filler = Buffer.allocUnsafe(bytes)
  for (let i = 0; i < bytes; i++) filler[i] = random.below(256)
  return filler
}
