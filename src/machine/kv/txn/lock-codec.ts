/**
 * Encodes the lock table for the machine's saved state. Commands and replies reuse holder, attempt and span.
 *
 *   table     2 number of lock sets, lock sets
 *   lock set  holder, 4 number of keys, keys, 2 number of ranges, spans
 *   key       1 mode (1 read, 2 write), 2 length, key
 *   holder    attempt, 2 participant, 8 prepare revision
 *   attempt   16 id, 2 length of the primary key, primary key, 6 deadline
 *   span      1 has an end, 2 length of start, 2 length of end, start, end
 */
import { KeyMap, LIMITS } from '../../../base/index.ts'
import type { KeyRange } from '../../../storage/index.ts'
import type { ByteReader } from '../../byte-reader.ts'
import { ByteWriter } from '../../byte-writer.ts'
import { type LockSet, newLockSet } from './lock-set.ts'
import { ATTEMPT_ID_CHARS, type KvAttempt, type KvHolder, type LockMode } from './lock-types.ts'

export const TABLE_BYTES = 2
const ATTEMPT_BYTES = ATTEMPT_ID_CHARS + 2 + 6
const HOLDER_BYTES = 2 + 8
const LOCK_SET_BYTES = 4 + 2
const KEY_BYTES = 3
const SPAN_BYTES = 5
const READ = 1
const WRITE = 2
/** A bound may be the successor of the longest key. */
const BOUND_BYTES_MAX = LIMITS.keyBytesMax + 1

/** The encoded size of a lock set. */
export function lockSetBytes({ holder, keys, ranges }: LockSet): number {
  let bytes = holderBytes(holder) + LOCK_SET_BYTES
  for (const key of keys.keys) bytes += KEY_BYTES + key.length
  for (const range of ranges) bytes += spanBytes(range)
  return bytes
}

export function encodeLockSets(lockSets: readonly LockSet[]): Uint8Array {
  let bytes = TABLE_BYTES
  for (const lockSet of lockSets) bytes += lockSetBytes(lockSet)
  const writer = new ByteWriter(bytes).u16(lockSets.length)
  for (const lockSet of lockSets) writeLockSet(writer, lockSet)
  return writer.finish()
}

function writeLockSet(writer: ByteWriter, { holder, keys, ranges }: LockSet): void {
  writeHolder(writer, holder).u32(keys.size)
  for (const [key, mode] of keys)
    writer
      .u8(mode === 'read' ? READ : WRITE)
      .u16(key.length)
      .latin1(key)
  writer.u16(ranges.length)
  for (const range of ranges) writeSpan(writer, range)
}

/** Like the other readers in this file, fails `reader` on invalid input. */
export function readLockSets(reader: ByteReader): readonly LockSet[] {
  const count = reader.u16()
  const lockSets: LockSet[] = []
  for (let i = 0; i < count && !reader.failed; i++)
    lockSets.push(newLockSet(readHolder(reader), readKeys(reader), readRanges(reader)))
  return lockSets
}

function readKeys(reader: ByteReader): KeyMap<LockMode> {
  const count = reader.u32()
  const keys = new KeyMap<LockMode>()
  for (let i = 0; i < count && !reader.failed; i++) {
    const mode = reader.u8()
    if (mode !== READ && mode !== WRITE) reader.fail()
    else keys.set(reader.latin1(reader.u16()), mode === READ ? 'read' : 'write')
  }
  return keys
}

function readRanges(reader: ByteReader): readonly KeyRange[] {
  const count = reader.u16()
  const ranges: KeyRange[] = []
  for (let i = 0; i < count && !reader.failed; i++) ranges.push(readSpan(reader))
  return ranges
}

export function holderBytes(holder: KvHolder): number {
  return attemptBytes(holder) + HOLDER_BYTES
}

export function writeHolder(writer: ByteWriter, holder: KvHolder): ByteWriter {
  return writeAttempt(writer, holder).u16(holder.part).u53(holder.number)
}

export function readHolder(reader: ByteReader): KvHolder {
  return { ...readAttempt(reader), part: reader.u16(), number: reader.u53() }
}

export function attemptBytes({ home }: KvAttempt): number {
  return ATTEMPT_BYTES + home.length
}

export function writeAttempt(writer: ByteWriter, { id, home, deadlineMs }: KvAttempt): ByteWriter {
  return writer.latin1(id).u16(home.length).latin1(home).u48(deadlineMs)
}

export function readAttempt(reader: ByteReader): KvAttempt {
  const id = reader.latin1(ATTEMPT_ID_CHARS)
  const primaryKeyBytes = reader.u16()
  if (primaryKeyBytes < 1 || primaryKeyBytes > LIMITS.keyBytesMax) reader.fail()
  return { id, home: reader.latin1(primaryKeyBytes), deadlineMs: reader.u48() }
}

export function spanBytes({ start, end = '' }: KeyRange): number {
  return SPAN_BYTES + start.length + end.length
}

export function writeSpan(writer: ByteWriter, { start, end }: KeyRange): void {
  writer
    .flag(end !== undefined)
    .u16(start.length)
    .u16(end?.length ?? 0)
    .latin1(start)
    .latin1(end ?? '')
}

export function readSpan(reader: ByteReader): KeyRange {
  const hasEnd = reader.flag()
  const startBytes = reader.u16()
  const endBytes = reader.u16()
  if (startBytes > BOUND_BYTES_MAX || endBytes > (hasEnd ? BOUND_BYTES_MAX : 0)) reader.fail()
  const start = reader.latin1(startBytes)
  const end = reader.latin1(endBytes)
  return { start, end: hasEnd ? end : undefined }
}
