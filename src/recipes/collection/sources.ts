/** What a query reads from: a client, a snapshot or a transaction, in the namespace of the collection's client. */
import { bytesToLatin1, LIMITS, latin1ToBytes, rangeContains, utf8Decode } from '../../base/index.ts'
import {
  type Bytes,
  type Client,
  type EntryOf,
  isPrintableAscii,
  KeyPrefix,
  type LookUp,
  type ReadOptions,
  type RequestOptions,
  type Snapshot,
  snapshotScopeOf,
  type Tx,
  toCallOptions,
  toKey,
  toRange,
} from '../../client/index.ts'
import type { Catalog } from './definition.ts'

/** The URL of a lookup has three characters for each of these bytes, and proxies commonly reject one of 8 KiB. */
const LOOKUP_KEY_BYTES_MAX = 2_500

export interface Source extends Pick<Tx, 'getMany' | 'scan'> {
  /** Absent in a transaction and a snapshot. */
  readonly options?: ReadOptions
  readonly countKeys?: Client['count']
  /** Absent in a transaction, which must merge its own writes, and record what it reads. */
  readonly lookUp?: LookUp
}

/** Up to `limit` entries of a range. */
export interface EntryRange {
  readonly prefix?: Bytes
  readonly start?: Bytes
  readonly end?: Bytes
  readonly reverse: boolean
  readonly limit: number
}

export type Row = Pick<EntryOf, 'key' | 'value' | 'expiresIn'>

type Bounds = Pick<EntryRange, 'prefix' | 'start' | 'end'>

export interface EntryPage {
  /** Omits those that cannot name a record. */
  readonly entries: readonly Entry[]
  /** Read after the entries, so it can prove that they were complete. */
  readonly definition: Uint8Array | undefined
  /** Replaces a bound of the range for the next page. Undefined at the end. */
  readonly rest: Pick<EntryRange, 'start' | 'end'> | undefined
}

export interface Entry {
  readonly key: string
  readonly id: string
  /** The record that the entry names. It can be a part of a larger buffer, and must not be modified. */
  readonly bytes: Uint8Array | undefined
}

export function sourceOf(
  { client, scope }: Catalog,
  { signal, timeout, traceparent, consistency }: ReadOptions,
): Source {
  const options = { signal, timeout, traceparent, consistency } as ReadOptions
  toCallOptions('get', options)
  return {
    options,
    getMany: (keys) => client.getMany(keys, options),
    scan: (range) => client.scan({ ...options, ...range }),
    countKeys: (range) => client.count({ ...options, ...range }),
    lookUp: (request) => scope.lookUp(request, options),
  }
}

/** `root` is a snapshot without any namespace. */
export function snapshotSource({ scope: { namespace } }: Catalog, root: Snapshot): Source {
  const { getMany, scan } = namespace.length === 0 ? root : root.namespace(namespace)
  const lookUp = snapshotScopeOf(root)?.lookUp
  return { getMany, scan, ...(lookUp && { lookUp }) }
}

/** Reads a range with one request. Returns undefined unless that gave it from one instant, up to the limit. */
export async function scanAtOnce(
  { scope }: Catalog,
  range: Bounds & Partial<EntryRange>,
  options: RequestOptions,
): Promise<Row[] | undefined> {
  const { start, end = '' } = toRange(range)
  if (start >= end) return []
  const namespace = new KeyPrefix(scope.namespace)
  return (
    await scope.scanAtOnce(namespace.range({ ...toRequest(options), ...range, consistency: 'linearizable' }))
  )?.map(namespace.strip)
}

/** A snapshot of a range, with its `scan`. */
export async function openSnapshot({ client }: Catalog, range: Bounds, options: RequestOptions) {
  const snapshot = await client.snapshot({ ...toRequest(options), ...range })
  return {
    scan: (part: Bounds): AsyncIterable<Row> => snapshot.scan({ ...toRequest(options), ...part }),
    // A snapshot that cannot be closed expires.
    close: () => snapshot.close().catch(() => {}),
  }
}

/** Lets `work` scan parts of a range at one instant. A small range needs no snapshot. */
export async function atOneInstant<Result>(
  catalog: Catalog,
  range: Bounds,
  options: RequestOptions,
  work: (scan: (part: Bounds) => AsyncIterable<Row> | Row[]) => Promise<Result>,
): Promise<Result> {
  const limit = LIMITS.scanPageItemsMax
  const rows = await scanAtOnce(catalog, { ...range, limit }, options)
  if (rows !== undefined && rows.length < limit)
    return await work((part) => {
      const bounds = toRange(part)
      return rows.filter(({ key }) => rangeContains(bounds, bytesToLatin1(key)))
    })
  const { scan, close } = await openSnapshot(catalog, range, options)
  return await work(scan).finally(close)
}

/** Omits `consistency`, which only some calls take. */
export function toRequest({ signal, timeout, traceparent }: RequestOptions): RequestOptions {
  return { signal, timeout, traceparent } as RequestOptions
}

/** Reads entries, and then their records together with the definition. */
export async function fetchEntries(catalog: Catalog, source: Source, range: EntryRange): Promise<EntryPage> {
  const { layout, scope } = catalog
  const namespace = bytesToLatin1(scope.namespace)
  const { start, end = '' } = toRange(range)
  const guard = namespace + toKey(layout.definition)
  if (
    source.lookUp === undefined ||
    2 * (namespace.length + guard.length) + start.length + end.length > LOOKUP_KEY_BYTES_MAX
  )
    return await readSeparately(catalog, source, range)
  const { reverse, limit } = range
  const targets = namespace + toKey(layout.records)
  const page = await source.lookUp({
    start: namespace + start,
    end: namespace + end,
    reverse,
    itemsMax: limit,
    targets,
    guard,
  })
  const entries: Entry[] = []
  for (const { key, name, target } of page.entries) {
    const id = textOf(name)
    if (id) entries.push({ key: textOf(key.slice(namespace.length)) ?? '', id, bytes: target })
  }
  const next = page.next === undefined ? undefined : latin1ToBytes(page.next.slice(namespace.length))
  return { entries, definition: page.guard?.value, rest: next && (reverse ? { end: next } : { start: next }) }
}

/** The range of one entry. A transaction reads it with a get, which spares one of its few ranges. */
export function rangeOfEntry(key: string): EntryRange {
  return { start: key, end: `${key}\0`, reverse: false, limit: 1 }
}

async function readSeparately({ layout }: Catalog, source: Source, range: EntryRange): Promise<EntryPage> {
  const { start, end, reverse, limit } = range
  const named: { readonly key: string; readonly id: string }[] = []
  const add = (key: string, value: Uint8Array | undefined): void => {
    const id = value && layout.idIn(value)
    if (id !== undefined) named.push({ key, id })
  }
  let rest: EntryPage['rest']
  if (range.prefix === undefined && typeof start === 'string' && end === `${start}\0`)
    add(start, (await source.getMany([start]))[0])
  else {
    let count = 0
    for await (const { key, value } of source.scan(range)) {
      add(utf8Decode(key) ?? '', value)
      if (++count === limit) rest = reverse ? { end: key } : { start: Uint8Array.of(...key, 0) }
    }
  }
  // The entries of a multi-entry index can name a record many times.
  const ids = [...new Set(named.map(({ id }) => id))]
  const values = await source.getMany([...ids.map((id) => layout.records + id), layout.definition])
  const records = new Map(ids.map((id, i) => [id, values[i]]))
  return { entries: named.map(({ key, id }) => ({ key, id, bytes: records.get(id) })), definition: values.at(-1), rest }
}

/** Decodes a string with one character per byte. Returns undefined unless it is UTF-8. */
function textOf(bytes: string): string | undefined {
  return isPrintableAscii(bytes) ? bytes : utf8Decode(latin1ToBytes(bytes))
}
