/** Reads a range of a snapshot as encoded chunks, or as a range checksum. */
import { crc32 } from 'node:zlib'
import type { Key } from '../../../shard-map/index.ts'
import { LIMITS } from '../../../src/base/index.ts'
import { addChecksums, type ChunkHeader } from '../../../src/chunks/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { CliError, EXIT, type HttpClient, parseResponse, type Session } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { boundsOf, keyAfter, keyFromBase64 } from '../keys.ts'

export type FileFormat = 'ndjson' | 'binary'

export interface Chunk extends Pick<ChunkHeader, 'keys' | 'rawBytes' | 'first' | 'last'> {
  readonly bytes: Uint8Array
}

interface SnapshotRange {
  readonly client: HttpClient
  readonly snapshot: string
  readonly span: KeySpan
}

interface ChunkOptions extends SnapshotRange {
  /** Resumes after this key, which is in base64. */
  readonly after: string | undefined
  readonly format: FileFormat
  /** Lets the stores throttle the reads. */
  readonly isAdaptive: boolean
}

/** Chunks may be empty. */
export async function* readChunks(session: Session, options: ChunkOptions): AsyncGenerator<Chunk> {
  const { client, snapshot, format, isAdaptive, after } = options
  let span = after === undefined ? options.span : restOf(options.span, `${keyFromBase64(after)}\0`)
  while (span !== undefined) {
    const query = [`format=${format}`, `unthrottled=${!isAdaptive}`, ...boundsOf(span)].join('&')
    const body = await read(session, client, `/snapshots/${snapshot}/chunk?${query}`)
    const headerEnd = body.indexOf('\n')
    const header = parseResponse<ChunkHeader>(body.toString('utf8', 0, headerEnd))
    const bytes = body.subarray(headerEnd + 1)
    if (crc32(bytes) !== header.checksum)
      throw new CliError(EXIT.unavailable, 'UNAVAILABLE', 'a chunk was corrupted on its way from the store')
    yield { ...header, bytes }
    span = header.next === null ? undefined : restOf(span, keyFromBase64(header.next))
  }
}

export interface RangeChecksums {
  readonly checksum: number
  /** Covers the records with a TTL. */
  readonly ttlChecksum: number
}

export async function rangeChecksums(session: Session, range: SnapshotRange): Promise<RangeChecksums> {
  let checksum = 0
  let ttlChecksum = 0
  for (let span: KeySpan | undefined = range.span; span !== undefined;) {
    const path = `/snapshots/${range.snapshot}/checksum?${boundsOf(span).join('&')}`
    const body = await read(session, range.client, path)
    const page = parseResponse<RangeChecksums & Pick<ChunkHeader, 'next'>>(body.toString('utf8'))
    checksum = addChecksums(checksum, page.checksum)
    ttlChecksum = addChecksums(ttlChecksum, page.ttlChecksum)
    span = page.next === null ? undefined : restOf(span, keyFromBase64(page.next))
  }
  return { checksum, ttlChecksum }
}

async function read(session: Session, client: HttpClient, path: string): Promise<Buffer> {
  return (await withRetries(session, (untilMs) => client.send({ method: 'GET', path, untilMs }))).body
}

/** The part of the span from `next`, if any. The successor of a longest key is too long for a query. */
function restOf({ end }: KeySpan, next: Key): KeySpan | undefined {
  const start = next.length > LIMITS.keyBytesMax ? keyAfter(next.slice(0, -1)) : next
  return start === undefined || (end !== undefined && start >= end) ? undefined : { start, end }
}
