/**
 * The three encodings of operation results. All of them are fixed by released formats.
 *
 *   wire     in replies: 2 count, then for each result 1 code and
 *              a write                      1 key existed (if `hasFlag`), 8 revision
 *              2 get, absent
 *              3 get, found                 8 revision, 4 length, value
 *              4 condition failed, absent
 *              5 condition failed           8 revision
 *              8 increment failed           8 revision or 0, 1 reason
 *   stored   in deduplication records: 2 count, then for each result 1 code, 1 key existed, 8 revision
 *   summary  in `decide` commands: 1 code, without a revision
 *
 * In all three, the result of an increment ends with its sum: 1 negative, 8 magnitude.
 *
 * The stored and summary forms omit values, and never contain a failed condition. Readers fail their `ByteReader` on
 * invalid input, and their result is then meaningless.
 */
import { assert, INCREMENT_FAILURES, type IncrementFailure } from '../../base/index.ts'
import type { ByteReader } from '../byte-reader.ts'
import type { ByteWriter } from '../byte-writer.ts'
import type { KvOperationResult, KvResult, KvWrite } from './types.ts'

type WriteResult = Extract<KvOperationResult, { kind: KvWrite['kind'] }>

interface WriteResultSpec {
  readonly wireCode: number
  readonly storedCode: number
  /** With `hasFlag`, the next code is used if the key did not exist. */
  readonly summaryCode: number
  /** Whether the result reports if the key existed. */
  readonly hasFlag: boolean
  /** Reads any trailing fields from `reader`. */
  readonly create: (existed: boolean, revision: number, reader: ByteReader) => WriteResult
}

const WRITE_RESULTS: Readonly<Record<KvWrite['kind'], WriteResultSpec>> = {
  put: {
    wireCode: 0,
    storedCode: 0,
    summaryCode: 1,
    hasFlag: false,
    create: (_, revision) => ({ kind: 'put', revision }),
  },
  delete: {
    wireCode: 1,
    storedCode: 1,
    summaryCode: 2,
    hasFlag: true,
    create: (deleted, revision) => ({ kind: 'delete', deleted, revision }),
  },
  touch: {
    wireCode: 6,
    storedCode: 2,
    summaryCode: 4,
    hasFlag: true,
    create: (found, revision) => ({ kind: 'touch', found, revision }),
  },
  increment: {
    wireCode: 7,
    storedCode: 4,
    summaryCode: 7,
    hasFlag: false,
    create: (_, revision, reader) => ({ kind: 'increment', sum: reader.i53(), revision }),
  },
}

const WIRE_GET_ABSENT = 2
const WIRE_GET_FOUND = 3
const WIRE_FAILED_ABSENT = 4
const WIRE_FAILED = 5
const WIRE_INCREMENT_FAILED = 8
const SUM_BYTES = 9
const STORED_GET = 3
const STORED_RESULT_BYTES = 10
/** An operation that the `decide` command itself applies, whose result is not yet known. */
const SUMMARY_PENDING = 0
const SUMMARY_GET = 6
const ABSENT: KvOperationResult = { kind: 'get', found: false }

const BY_WIRE_CODE: WriteResultSpec[] = []
const BY_STORED_CODE: WriteResultSpec[] = []
const BY_SUMMARY_CODE: WriteResultSpec[] = []
for (const spec of Object.values(WRITE_RESULTS)) {
  BY_WIRE_CODE[spec.wireCode] = spec
  BY_STORED_CODE[spec.storedCode] = spec
  BY_SUMMARY_CODE[spec.summaryCode] = spec
  if (spec.hasFlag) BY_SUMMARY_CODE[spec.summaryCode + 1] = spec
}

function specOf({ kind }: WriteResult): WriteResultSpec {
  // Puts dominate, and a string comparison is cheaper than a lookup by a variable key.
  return kind === 'put' ? WRITE_RESULTS.put : WRITE_RESULTS[kind]
}

function flagOf(result: WriteResult): boolean {
  if (result.kind === 'delete') return result.deleted
  return result.kind !== 'touch' || result.found
}

function sumBytes(result: KvOperationResult | undefined): number {
  return result?.kind === 'increment' ? SUM_BYTES : 0
}

interface FailedIncrement {
  readonly revision: number | undefined
  readonly reason: IncrementFailure
}

export function writeFailedIncrement(writer: ByteWriter, revision: number | undefined, reason: IncrementFailure): void {
  writer.u53(revision ?? 0).u8(INCREMENT_FAILURES.indexOf(reason))
}

export function readFailedIncrement(reader: ByteReader): FailedIncrement {
  const revision = reader.u53()
  const reason = INCREMENT_FAILURES[reader.u8()]
  if (reason === undefined) reader.fail()
  return { revision: revision === 0 ? undefined : revision, reason: reason ?? 'out-of-range' }
}

export function wireResultsBytes(results: readonly KvOperationResult[]): number {
  let bytes = 2
  for (const result of results) {
    if (result.kind === 'get') bytes += result.found ? 13 + result.value.length : 1
    else if (result.kind !== 'condition-failed') bytes += (specOf(result).hasFlag ? 10 : 9) + sumBytes(result)
    else if (result.reason !== undefined) bytes += 10
    else bytes += result.revision === undefined ? 1 : 9
  }
  return bytes
}

export function writeWireResults(writer: ByteWriter, results: readonly KvOperationResult[]): void {
  writer.u16(results.length)
  for (const result of results) writeWireResult(writer, result)
}

function writeWireResult(writer: ByteWriter, result: KvOperationResult): void {
  if (result.kind === 'get') {
    if (result.found) writer.u8(WIRE_GET_FOUND).u53(result.revision).u32(result.value.length).bytes(result.value)
    else writer.u8(WIRE_GET_ABSENT)
  } else if (result.kind === 'condition-failed') {
    if (result.reason !== undefined)
      writeFailedIncrement(writer.u8(WIRE_INCREMENT_FAILED), result.revision, result.reason)
    else if (result.revision === undefined) writer.u8(WIRE_FAILED_ABSENT)
    else writer.u8(WIRE_FAILED).u53(result.revision)
  } else {
    const { wireCode, hasFlag } = specOf(result)
    writer.u8(wireCode)
    if (hasFlag) writer.flag(flagOf(result))
    writer.u53(result.revision)
    if (result.kind === 'increment') writer.i53(result.sum)
  }
}

export function readWireResults(reader: ByteReader): readonly KvOperationResult[] {
  const count = reader.u16()
  const results: KvOperationResult[] = []
  for (let i = 0; i < count && !reader.failed; i++) results.push(readWireResult(reader))
  return results
}

function readWireResult(reader: ByteReader): KvOperationResult {
  const code = reader.u8()
  const spec = BY_WIRE_CODE[code]
  if (spec !== undefined) return spec.create(!spec.hasFlag || reader.flag(), reader.u53(), reader)
  switch (code) {
    case WIRE_GET_ABSENT:
      return ABSENT
    case WIRE_GET_FOUND: {
      const revision = reader.u53()
      return { kind: 'get', found: true, value: reader.bytes(reader.u32()), revision }
    }
    case WIRE_FAILED_ABSENT:
      return { kind: 'condition-failed', revision: undefined }
    case WIRE_FAILED:
      return { kind: 'condition-failed', revision: reader.u53() }
    case WIRE_INCREMENT_FAILED:
      return { kind: 'condition-failed', ...readFailedIncrement(reader) }
    default:
      reader.fail()
      return ABSENT
  }
}

export function storedResultsBytes(results: readonly KvOperationResult[]): number {
  return results.reduce((bytes, result) => bytes + STORED_RESULT_BYTES + sumBytes(result), 2)
}

export function writeStoredResults(writer: ByteWriter, results: readonly KvOperationResult[]): void {
  writer.u16(results.length)
  for (const result of results) {
    assert(result.kind !== 'condition-failed', 'a failed condition must not be stored')
    if (result.kind === 'get') writer.u8(STORED_GET).flag(false).u53(0)
    else writer.u8(specOf(result).storedCode).flag(flagOf(result)).u53(result.revision)
    if (result.kind === 'increment') writer.i53(result.sum)
  }
}

export function readStoredResults(reader: ByteReader): readonly KvOperationResult[] {
  const count = reader.u16()
  const results: KvOperationResult[] = []
  for (let i = 0; i < count && !reader.failed; i++) {
    const code = reader.u8()
    const existed = reader.flag()
    const revision = reader.u53()
    const spec = BY_STORED_CODE[code]
    if (spec === undefined && code !== STORED_GET) reader.fail()
    results.push(spec?.create(existed, revision, reader) ?? ABSENT)
  }
  return results
}

export function summariesBytes(results: readonly (KvOperationResult | undefined)[]): number {
  return results.reduce((bytes, result) => bytes + 1 + sumBytes(result), 0)
}

export function writeSummary(writer: ByteWriter, result: KvOperationResult | undefined): void {
  writer.u8(summaryCodeOf(result))
  if (result?.kind === 'increment') writer.i53(result.sum)
}

export function summaryCodeOf(result: KvOperationResult | undefined): number {
  if (result === undefined) return SUMMARY_PENDING
  assert(result.kind !== 'condition-failed', 'a transaction with a failed condition must not commit')
  return result.kind === 'get' ? SUMMARY_GET : specOf(result).summaryCode + (flagOf(result) ? 0 : 1)
}

export function readSummary(reader: ByteReader): KvOperationResult | undefined {
  const code = reader.u8()
  if (code === SUMMARY_GET) return ABSENT
  const spec = BY_SUMMARY_CODE[code]
  if (spec === undefined && code !== SUMMARY_PENDING) reader.fail()
  return spec?.create(code === spec.summaryCode, 0, reader)
}

type RangeDeleted = KvResult & { readonly kind: 'range-deleted' }

export function rangeResultBytes({ next = '' }: RangeDeleted): number {
  return 7 + next.length
}

/** The same on the wire and on disk: 4 deleted, 1 has a resume key, 2 length, resume key. */
export function writeRangeResult(writer: ByteWriter, { deleted, next }: RangeDeleted): void {
  writer
    .u32(deleted)
    .flag(next !== undefined)
    .u16(next?.length ?? 0)
    .latin1(next ?? '')
}

export function readRangeResult(reader: ByteReader): RangeDeleted {
  const deleted = reader.u32()
  const hasNext = reader.flag()
  const next = reader.latin1(reader.u16())
  if (!hasNext && next !== '') reader.fail()
  return { kind: 'range-deleted', deleted, next: hasNext ? next : undefined }
}
