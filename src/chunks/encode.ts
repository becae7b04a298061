/**
 * Turns packed records into a part of a backup file, or into their range checksum. It is synchronous and meant for a
 * worker, because asynchronous compression would occupy the thread pool that syncs the Raft log.
 */
import { isUtf8 } from 'node:buffer'
import { crc32 } from 'node:zlib'
import { encodeBlock } from './binary-block.ts'
import { encodeMember } from './gzip-member.ts'
import { checksumOfRecords, RecordCursor } from './records.ts'

export type ChunkEncoding = 'ndjson' | 'binary' | 'checksum'

export interface EncodedChunk {
  /** Gzip members or a binary block. Empty for `checksum`, and if there are no records. */
  readonly bytes: Uint8Array
  /** The range checksum for `checksum`, and otherwise the CRC-32 of `bytes`. */
  readonly checksum: number
}

/** The JSON line that precedes a chunk in an HTTP response. Keys are in base64. */
export interface ChunkHeader {
  readonly keys: number
  /** The size of the packed records. */
  readonly rawBytes: number
  readonly first: string
  readonly last: string
  readonly checksum: number
  /** The start of the rest of the range, or null at its end. */
  readonly next: string | null
}

/** A gzip member is the unit that corruption destroys. */
const MEMBER_CHARS = 128 * 1024
const MEMBER_LINES_MAX = 1_000

export function encodeRecords(records: Uint8Array, encoding: ChunkEncoding): EncodedChunk {
  if (encoding === 'checksum' || records.length === 0)
    return { bytes: new Uint8Array(0), checksum: checksumOfRecords(records) }
  const bytes = encoding === 'binary' ? encodeBlock(records, true) : membersOf(records)
  return { bytes, checksum: crc32(bytes) }
}

function membersOf(records: Uint8Array): Buffer {
  const members: Buffer[] = []
  let text = ''
  let count = 0
  for (const cursor = new RecordCursor(records); cursor.next(); ) {
    text += `${lineOf(cursor)}\n`
    if (++count < MEMBER_LINES_MAX && text.length < MEMBER_CHARS && !cursor.isAtEnd) continue
    members.push(encodeMember(Buffer.from(text, 'utf8'), count))
    text = ''
    count = 0
  }
  return Buffer.concat(members)
}

export function linesOfRecords(records: Uint8Array): string[] {
  const lines: string[] = []
  for (const cursor = new RecordCursor(records); cursor.next(); ) lines.push(lineOf(cursor))
  return lines
}

/** Must equal the line of `flotilla export` exactly, because incremental backups compare lines. */
function lineOf({ key, value, revision, expiresIn }: RecordCursor): string {
  const content = isUtf8(value)
    ? `${JSON.stringify(value.toString('utf8'))},"encoding":"utf8"`
    : `"${value.toString('base64')}","encoding":"base64"`
  const ttl = expiresIn === undefined ? '' : `,"expiresIn":${expiresIn}`
  return `{"key":${keyFields(key)},"value":${content},"revision":${revision}${ttl}}`
}

function keyFields(key: string): string {
  if (!/[\x80-\xff]/.test(key)) return JSON.stringify(key)
  const bytes = Buffer.from(key, 'latin1')
  return isUtf8(bytes) ? JSON.stringify(bytes.toString('utf8')) : `"${bytes.toString('base64')}","keyEncoding":"base64"`
}
