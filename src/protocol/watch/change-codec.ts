/**
 * Encodes one change to a key. It is encoded once, when applied, and used both in the change history and on the wire.
 *
 *   0   1  flags: 1 deletion, 2 expired, 4 has a previous value, 8 expiry time
 *   1   2  length of the key
 *   3   8  revision
 *   11  4  length of the value
 *   15  4  flag 4 only: length of the previous value
 *          key, value, previous value
 *
 * An expiry time is an entry of its own, whose value is eight bytes of cluster time. It either follows a put of the same
 * revision or records a `touch`. Only readers that ask for such entries receive them.
 */
import type { Key } from '../../../shard-map/index.ts'
import { EMPTY_BYTES, joinWords, LIMITS } from '../../base/index.ts'
import { ByteReader, ByteWriter } from '../../machine/index.ts'

export interface Change {
  readonly key: Key
  readonly revision: number
  /** Undefined for a deletion. */
  readonly value: Uint8Array | undefined
  /** True if the key was deleted by its TTL. */
  readonly isExpired: boolean
  /** Undefined if previous values were not requested, or the key did not exist. */
  readonly previous: Uint8Array | undefined
  /** Present if the entry only sets the expiry time of the key. `value` is then its encoding. */
  readonly dueMs?: number
}

const DELETION = 1
const EXPIRED = 2
const WITH_PREVIOUS = 4
const EXPIRY = 8
const EXPIRY_BYTES = 8
const HEADER_BYTES = 15
const PREVIOUS_BYTES = 4

export function encodeExpiry(key: Key, revision: number, dueMs: number): Uint8Array {
  const writer = new ByteWriter(HEADER_BYTES + key.length + EXPIRY_BYTES)
  return writer.u8(EXPIRY).u16(key.length).u53(revision).u32(EXPIRY_BYTES).latin1(key).u53(dueMs).finish()
}

export function encodeChange({ key, revision, value, isExpired, previous, dueMs }: Change): Uint8Array {
  if (dueMs !== undefined) return encodeExpiry(key, revision, dueMs)
  const flags =
    (value === undefined ? DELETION : 0) | (isExpired ? EXPIRED : 0) | (previous === undefined ? 0 : WITH_PREVIOUS)
  const valueBytes = value?.length ?? 0
  const previousBytes = previous === undefined ? 0 : PREVIOUS_BYTES + previous.length
  const writer = new ByteWriter(HEADER_BYTES + key.length + valueBytes + previousBytes)
    .u8(flags)
    .u16(key.length)
    .u53(revision)
    .u32(valueBytes)
  if (previous !== undefined) writer.u32(previous.length)
  writer.latin1(key)
  if (value !== undefined) writer.bytes(value)
  if (previous !== undefined) writer.bytes(previous)
  return writer.finish()
}

/** A reusable cursor for filtering encoded changes by key without decoding them. */
export class ChangeScan {
  revision = 0
  isExpiry = false
  /** The offset of the next change. */
  end = 0
  #bytes: Uint8Array = EMPTY_BYTES
  #keyStart = 0
  #keyEnd = 0

  /** `at` must be the start of a valid encoded change. */
  read(bytes: Uint8Array, at: number): void {
    const flags = bytes[at] as number
    const keyBytes = ((bytes[at + 1] as number) << 8) | (bytes[at + 2] as number)
    this.#bytes = bytes
    this.isExpiry = flags === EXPIRY
    this.revision = joinWords(u32(bytes, at + 3), u32(bytes, at + 7))
    const valueBytes = u32(bytes, at + 11)
    const hasPrevious = (flags & WITH_PREVIOUS) !== 0
    this.#keyStart = at + HEADER_BYTES + (hasPrevious ? PREVIOUS_BYTES : 0)
    this.#keyEnd = this.#keyStart + keyBytes
    this.end = this.#keyEnd + valueBytes + (hasPrevious ? u32(bytes, at + HEADER_BYTES) : 0)
  }

  get key(): Key {
    return new ByteReader(this.#bytes, this.#keyStart).latin1(this.#keyEnd - this.#keyStart)
  }
}

function u32(bytes: Uint8Array, at: number): number {
  const high = ((bytes[at] as number) << 8) | (bytes[at + 1] as number)
  return high * 0x1_0000 + (((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number))
}

/** Decodes a sequence of changes without copying values. Returns undefined for malformed input. */
export function decodeChanges(bytes: Uint8Array): Change[] | undefined {
  const reader = new ByteReader(bytes)
  const changes: Change[] = []
  while (reader.remaining > 0) {
    const flags = reader.u8()
    const keyBytes = reader.u16()
    const revision = reader.u53()
    const valueBytes = reader.u32()
    const previousBytes = (flags & WITH_PREVIOUS) === 0 ? undefined : reader.u32()
    if (flags > EXPIRY || keyBytes < 1 || keyBytes > LIMITS.keyBytesMax) reader.fail()
    const isDeletion = (flags & DELETION) !== 0
    if (isDeletion && valueBytes > 0) reader.fail()
    const key = reader.latin1(keyBytes)
    const value = reader.bytes(valueBytes)
    const previous = previousBytes === undefined ? undefined : reader.bytes(previousBytes)
    if (reader.failed) return undefined
    const change = {
      key,
      revision,
      value: isDeletion ? undefined : value,
      isExpired: (flags & EXPIRED) !== 0,
      previous,
    }
    if (flags !== EXPIRY) {
      changes.push(change)
      continue
    }
    const expiry = new ByteReader(value)
    changes.push({ ...change, dueMs: expiry.u53() })
    if (!expiry.isComplete) return undefined
  }
  return reader.failed ? undefined : changes
}
