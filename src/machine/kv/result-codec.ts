/**
 * The three encodings of operation results. All of them are fixed by released formats.
 *
 *   wire     in replies: 2 count, then for each result 1 code and
 *              a write                      1 key existed (if `hasFlag`), 8 revision
 *              2 get, absent
 *              3 get, found                 8 revision, 4 length, value
 *              4 condition failed, absent
 *              5 condition failed           8 revision
 *   stored   in deduplication records: 2 count, then for each result 1 code, 1 key existed, 8 revision
 *   summary  in `decide` commands: 1 code, without a revision
 *
 * The stored and summary forms omit values, and never contain a failed condition. Readers fail their `ByteReader` on
 * invalid input, and their result is then meaningless.
 */
import { appended, assert } from '../../base/index.ts'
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
  readonly create: (existed: boolean, revision: number) => WriteResult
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
}

const WIRE_GET_ABSENT = 2
const WIRE_GET_FOUND = 3
const WIRE_FAILED_ABSENT = 4
const WIRE_FAILED = 5
const STORED_GET = 3
const STORED_RESULT_BYTES = 10
/** An operation that the `decide` command itself applies, whose result is not yet known. */
const SUMMARY_PENDING = 0
const SUMMARY_GET = 6
const ABSENT: KvOperationResult = { kind: 'get', found: false }

const BY_WIRE_CODE: WriteResultSpec[] = []
const BY_STORED_CODE: WriteResultSpec[] = []
const BY_SUMMARY_CODE: KvOperationResult[] = []
BY_SUMMARY_CODE[SUMMARY_GET] = ABSENT
for (const spec of Object.values(WRITE_RESULTS)) {
  BY_WIRE_CODE[spec.wireCode] = spec
  BY_STORED_CODE[spec.storedCode] = spec
  BY_SUMMARY_CODE[spec.summaryCode] = spec.create(true, 0)
  if (spec.hasFlag) BY_SUMMARY_CODE[spec.summaryCode + 1] = spec.create(false, 0)
}

function specOf({ kind }: WriteResult): WriteResultSpec {
  // Puts dominate, and a string comparison is cheaper than a lookup by a variable key.
  return kind === 'put' ? WRITE_RESULTS.put : WRITE_RESULTS[kind]
}

function flagOf(result: WriteResult): boolean {
  return result.kind === 'put' || (result.kind === 'delete' ? result.deleted : result.found)
}

export function wireResultsBytes(results: readonly KvOperationResult[]): number {
  let bytes = 2
  for (const result of results) {
    if (result.kind === 'get') bytes += result.found ? 13 + result.value.length : 1
    else if (result.kind === 'condition-failed') bytes += result.revision === undefined ? 1 : 9
    else bytes += specOf(result).hasFlag ? 10 : 9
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
    if (result.revision === undefined) writer.u8(WIRE_FAILED_ABSENT)
    else writer.u8(WIRE_FAILED).u53(result.revision)
  } else {
    const { wireCode, hasFlag } = specOf(result)
    writer.u8(wireCode)
    if (hasFlag) writer.flag(flagOf(result))
    writer.u53(result.revision)
  }
}

export function readWireResults(reader: ByteReader): readonly KvOperationResult[] {
  const count = reader.u16()
  let results: KvOperationResult[] = []
  for (let i = 0; i < count && !reader.failed; i++) results = appended(results, readWireResult(reader))
  return results
}

function readWireResult(reader: ByteReader): KvOperationResult {
  const code = reader.u8()
  const spec = BY_WIRE_CODE[code]
  if (spec !== undefined) return spec.create(!spec.hasFlag || reader.flag(), reader.u53())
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
    default:
      reader.fail()
      return ABSENT
  }
}

export function storedResultsBytes(results: readonly KvOperationResult[]): number {
  return 2 + results.length * STORED_RESULT_BYTES
}

export function writeStoredResults(writer: ByteWriter, results: readonly KvOperationResult[]): void {
  writer.u16(results.length)
  for (const result of results) {
    assert(result.kind !== 'condition-failed', 'a failed condition must not be stored')
    if (result.kind === 'get') writer.u8(STORED_GET).flag(false).u53(0)
    else writer.u8(specOf(result).storedCode).flag(flagOf(result)).u53(result.revision)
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
    results.push(spec?.create(existed, revision) ?? ABSENT)
  }
  return results
}

export function summaryCodeOf(result: KvOperationResult | undefined): number {
  if (result === undefined) return SUMMARY_PENDING
  assert(result.kind !== 'condition-failed', 'a transaction with a failed condition must not commit')
  return result.kind === 'get' ? SUMMARY_GET : specOf(result).summaryCode + (flagOf(result) ? 0 : 1)
}

export function readSummary(reader: ByteReader): KvOperationResult | undefined {
  const code = reader.u8()
  const result = BY_SUMMARY_CODE[code]
  if (result === undefined && code !== SUMMARY_PENDING) reader.fail()
  return result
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
