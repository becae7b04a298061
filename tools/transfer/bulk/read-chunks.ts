/** Reads a range of a snapshot as encoded chunks, or as a range checksum. */
import { crc32 } from 'node:zlib'
import type { Key } from '../../../shard-map/index.ts'
import { LIMITS } from '../../../src/base/index.ts'
import { addChecksums, type ChunkHeader, encodeRecords, RecordPacker } from '../../../src/chunks/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { CliError, EXIT, type HttpClient, keyOf, parseResponse, type Session } from '../../cli/index.ts'
import { boundsOf, keyAfter, keyFromBase64, keyToBase64 } from '../keys.ts'
import { PageSize } from '../page-size.ts'
import { scanPages } from '../scan.ts'
import { sendBulk } from './bulk-request.ts'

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

/** `unpacedMs` is the time that the chunk took on a store that cannot throttle itself. */
type ReadChunk = Chunk & { readonly unpacedMs: number }

/** Chunks may be empty. Against an older release, it scans the range and encodes the same chunks locally. */
export async function* readChunks(session: Session, options: ChunkOptions): AsyncGenerator<ReadChunk> {
  const { client, snapshot, format, isAdaptive, after } = options
  let span = after === undefined ? options.span : restOf(options.span, `${keyFromBase64(after)}\0`)
  while (span !== undefined) {
    const query = [`format=${format}`, `unthrottled=${!isAdaptive}`, ...boundsOf(span)].join('&')
    const body = await sendBulk(session, client, { method: 'GET', path: `/snapshots/${snapshot}/chunk?${query}` })
    if (body === undefined) return yield* scanChunks(session, { ...options, span })
    const headerEnd = body.indexOf('\n')
    const header = parseResponse<ChunkHeader>(body.toString('utf8', 0, headerEnd))
    const bytes = body.subarray(headerEnd + 1)
    if (crc32(bytes) !== header.checksum)
      throw new CliError(EXIT.unavailable, 'UNAVAILABLE', 'a chunk was corrupted on its way from the store')
    yield { ...header, bytes, unpacedMs: 0 }
    span = header.next === null ? undefined : restOf(span, keyFromBase64(header.next))
  }
}

async function* scanChunks(session: Session, options: ChunkOptions): AsyncGenerator<ReadChunk> {
  const { client, span, snapshot, format } = options
  const scan = { client, span, snapshot, pageSize: new PageSize() }
  for await (const { items, tookMs } of scanPages(session, scan)) {
    let packer = new RecordPacker()
    let first: Key = ''
    for (const [index, item] of items.entries()) {
      const key = keyOf(item)
      if (packer.count === 0) first = key
      packer.add(key, Buffer.from(item.value ?? '', item.encoding ?? 'utf8'), item.revision, item.expiresIn)
      const isLast = index === items.length - 1
      if (!isLast && !packer.isFull) continue
      const { bytes } = encodeRecords(packer.finish(), format)
      const bounds = { first: keyToBase64(first), last: keyToBase64(key) }
      yield { bytes, keys: packer.count, rawBytes: packer.bytes, ...bounds, unpacedMs: isLast ? tookMs : 0 }
      packer = new RecordPacker()
    }
  }
}

export interface RangeChecksums {
  readonly checksum: number
  /** Covers the records with a TTL. Undefined if a store or gateway is too old to compute it. */
  readonly ttlChecksum?: number | undefined
}

/** Returns undefined if the cluster is too old to compute any. */
export async function rangeChecksums(session: Session, range: SnapshotRange): Promise<RangeChecksums | undefined> {
  let checksum = 0
  let ttlChecksum: number | undefined = 0
  for (let span: KeySpan | undefined = range.span; span !== undefined; ) {
    const path = `/snapshots/${range.snapshot}/checksum?${boundsOf(span).join('&')}`
    const body = await sendBulk(session, range.client, { method: 'GET', path })
    if (body === undefined) return undefined
    const page = parseResponse<RangeChecksums & Pick<ChunkHeader, 'next'>>(body.toString('utf8'))
    checksum = addChecksums(checksum, page.checksum)
    if (ttlChecksum !== undefined)
      ttlChecksum = page.ttlChecksum === undefined ? undefined : addChecksums(ttlChecksum, page.ttlChecksum)
    span = page.next === null ? undefined : restOf(span, keyFromBase64(page.next))
  }
  return { checksum, ttlChecksum }
}

/** The part of the span from `next`, if any. The successor of a longest key is too long for a query. */
function restOf({ end }: KeySpan, next: Key): KeySpan | undefined {
  const start = next.length > LIMITS.keyBytesMax ? keyAfter(next.slice(0, -1)) : next
  return start === undefined || (end !== undefined && start >= end) ? undefined : { start, end }
}
