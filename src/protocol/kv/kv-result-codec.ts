/**
 * Encodes the result of a command in a write reply: one type byte, then the fields below. Operation and range results
 * are defined in `src/machine/kv/result-codec.ts`, and holders in `src/machine/kv/txn/lock-codec.ts`.
 *
 *   0   operations     operation results
 *   1   aborted        2 index, 1 key exists, 8 revision or 0
 *   2   delete-range   4 deleted, 1 more
 *   3   stale-epoch
 *   4   malformed      2 length, reason (Latin-1)
 *   5   range-deleted  range result
 *   6   key-reused
 *   7   late           8 shard time
 *   8   conflict       2 index
 *   9   prepared       8 prepare revision, operation results
 *   10  decided        1 committed, 8 shard time, operation results
 *   11  finished       1 was held, 4 count, each: 8 revision, 2 length, key
 *   12  busy           2 length, key, holder
 *   13  locks-full
 *   14  locked         2 length, key, holder
 *   15  aborted by an increment: 2 index, 8 revision or 0, 1 reason
 */
import { unreachable } from '../../base/index.ts'
import {
  type ByteReader,
  type ByteWriter,
  holderBytes,
  type KvCheck,
  type KvResult,
  rangeResultBytes,
  readFailedIncrement,
  readHolder,
  readRangeResult,
  readWireResults,
  wireResultsBytes,
  writeFailedIncrement,
  writeHolder,
  writeRangeResult,
  writeWireResults,
} from '../../machine/index.ts'

const REASON_CHARS_MAX = 500

export function kvResultBytes(result: KvResult): number {
  switch (result.kind) {
    case 'operations':
      return 1 + wireResultsBytes(result.results)
    case 'aborted':
      return 12
    case 'delete-range':
      return 6
    case 'stale-epoch':
    case 'key-reused':
    case 'locks-full':
      return 1
    case 'malformed':
      return 3 + Math.min(result.reason.length, REASON_CHARS_MAX)
    case 'range-deleted':
      return 1 + rangeResultBytes(result)
    case 'late':
      return 9
    case 'conflict':
      return 3
    case 'prepared':
      return 9 + wireResultsBytes(result.results)
    case 'decided':
      return 10 + wireResultsBytes(result.results)
    case 'finished':
      return result.written.reduce((bytes, { key }) => bytes + 10 + key.length, 6)
    case 'busy':
    case 'locked':
      return 3 + result.key.length + holderBytes(result.holder)
    default:
      return unreachable(result)
  }
}

export function writeKvResult(writer: ByteWriter, result: KvResult): void {
  switch (result.kind) {
    case 'operations':
      writeWireResults(writer.u8(0), result.results)
      return
    case 'aborted':
      if (result.reason !== undefined) {
        writeFailedIncrement(writer.u8(15).u16(result.index), result.revision, result.reason)
        return
      }
      writer
        .u8(1)
        .u16(result.index)
        .flag(result.revision !== undefined)
        .u53(result.revision ?? 0)
      return
    case 'delete-range':
      writer.u8(2).u32(result.deleted).flag(result.more)
      return
    case 'stale-epoch':
      writer.u8(3)
      return
    case 'malformed': {
      const reason = result.reason.slice(0, REASON_CHARS_MAX)
      writer.u8(4).u16(reason.length).latin1(reason)
      return
    }
    case 'range-deleted':
      writeRangeResult(writer.u8(5), result)
      return
    case 'key-reused':
      writer.u8(6)
      return
    case 'late':
      writer.u8(7).u53(result.clockMs)
      return
    case 'conflict':
      writer.u8(8).u16(result.index)
      return
    case 'prepared':
      writeWireResults(writer.u8(9).u53(result.number), result.results)
      return
    case 'decided':
      writeWireResults(writer.u8(10).flag(result.isCommitted).u53(result.clockMs), result.results)
      return
    case 'finished':
      writer.u8(11).flag(result.isHeld).u32(result.written.length)
      for (const { key, revision } of result.written) writer.u53(revision).u16(key.length).latin1(key)
      return
    case 'busy':
    case 'locked':
      writer
        .u8(result.kind === 'busy' ? 12 : 14)
        .u16(result.key.length)
        .latin1(result.key)
      writeHolder(writer, result.holder)
      return
    case 'locks-full':
      writer.u8(13)
      return
    default:
      unreachable(result)
  }
}

/** On invalid input, fails the reader and returns a meaningless value. */
export function readKvResult(reader: ByteReader): KvResult {
  switch (reader.u8()) {
    case 0:
      return { kind: 'operations', results: readWireResults(reader) }
    case 1: {
      const index = reader.u16()
      const exists = reader.flag()
      const revision = reader.u53()
      if (!exists && revision !== 0) reader.fail()
      return { kind: 'aborted', index, revision: exists ? revision : undefined }
    }
    case 2:
      return { kind: 'delete-range', deleted: reader.u32(), more: reader.flag() }
    case 3:
      return { kind: 'stale-epoch' }
    case 4:
      return { kind: 'malformed', reason: reader.latin1(reader.u16()) }
    case 5:
      return readRangeResult(reader)
    case 6:
      return { kind: 'key-reused' }
    case 7:
      return { kind: 'late', clockMs: reader.u53() }
    case 8:
      return { kind: 'conflict', index: reader.u16() }
    case 9:
      return { kind: 'prepared', number: reader.u53(), results: readWireResults(reader) }
    case 10:
      return { kind: 'decided', isCommitted: reader.flag(), clockMs: reader.u53(), results: readWireResults(reader) }
    case 11:
      return { kind: 'finished', isHeld: reader.flag(), written: readWritten(reader) }
    case 12:
      return { kind: 'busy', key: reader.latin1(reader.u16()), holder: readHolder(reader) }
    case 13:
      return { kind: 'locks-full' }
    case 14:
      return { kind: 'locked', key: reader.latin1(reader.u16()), holder: readHolder(reader) }
    case 15:
      return { kind: 'aborted', index: reader.u16(), ...readFailedIncrement(reader) }
    default:
      reader.fail()
      return { kind: 'stale-epoch' }
  }
}

function readWritten(reader: ByteReader): readonly KvCheck[] {
  const count = reader.u32()
  const written: KvCheck[] = []
  for (let i = 0; i < count && !reader.failed; i++) {
    const revision = reader.u53()
    written.push({ key: reader.latin1(reader.u16()), revision })
  }
  return written
}
