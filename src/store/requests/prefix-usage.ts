/** Sums a leader's records by child prefix. A large child is sampled instead of read. */
import { type Key, keyPrefixEnd } from '../../../shard-map/index.ts'
import { LIMITS } from '../../base/index.ts'
import type { PrefixUsage, UsageReply, UsageRequest } from '../../protocol/index.ts'
import type { DataStore, KeyRange } from '../../storage/index.ts'
import { boundAfter } from '../lifecycle/middle-key.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { notReady } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import { readRecord } from '../replica/stored-record.ts'
import { scanCost } from '../turn/read-scheduler.ts'
import type { StoreContext } from '../turn/store-context.ts'

const PAGE = { reverse: false, keysOnly: false, itemsMax: 2_000, bytesMax: LIMITS.scanPageBytesMax }
const PREFIXES_MAX = 500
const SAMPLE = { ...PAGE, bytesMax: 256 * 1024 }
/** Bounds on the keys and values between two samples. */
const STRIDE_BYTES_MIN = 1024 * 1024
const STRIDE_BYTES_MAX = 8 * 1024 * 1024
const STRIDES_MAX = 16
/** Two samples agree if their densities and record sizes are within this factor. */
const DEVIATION_MAX = 1.5
/** A sample that seems to compress better than this is mostly not on disk yet. */
const COMPRESSION_MAX = 32

type Sum = { -readonly [Field in keyof PrefixUsage]: PrefixUsage[Field] }
type Items = Awaited<ReturnType<DataStore['scan']>>['items']

interface Sample {
  readonly keys: number
  readonly bytes: number
  /** Bytes on disk per byte of keys and values. */
  readonly density: number
}

/** `retry` handles the call again after it has waited for memory. */
export function serveUsage(
  { loop, options }: StoreContext,
  call: Call,
  replica: Replica,
  request: UsageRequest,
  retry: () => void,
): void {
  const cost = scanCost(PAGE.bytesMax)
  if (!loop.reads.admits(call, cost)) {
    loop.reads.wait(call, cost, retry)
    return
  }
  loop.reads.start(cost)
  measureUsage(options.data, replica.shard.end, request)
    .finally(() => loop.reads.finish(cost, 0))
    .then(
      (reply) => call.respond(reply),
      (error: unknown) => respondWithError(call, notReady(replica.group, `the shard cannot be read: ${String(error)}`)),
    )
}

export async function measureUsage(
  data: DataStore,
  shardEnd: Key | undefined,
  { prefix, start, end }: Pick<UsageRequest, 'prefix' | 'start' | 'end'>,
): Promise<UsageReply> {
  const limit = lowerEnd(shardEnd, end)
  const { items, more } = await data.scan({ start, end: limit, ...PAGE })
  const sums = new Map<Key, Sum>()
  let next = more ? `${items.at(-1)?.key}\0` : limit
  for (const item of items) {
    const child = childOf(prefix, item.key)
    let sum = sums.get(child)
    if (sum === undefined) {
      if (sums.size === PREFIXES_MAX) {
        next = item.key
        break
      }
      sum = { prefix: child, keys: 0, bytes: 0, isEstimate: false }
      sums.set(child, sum)
    }
    sum.keys++
    sum.bytes += sizeOf(item)
  }
  const [first] = sums.values()
  // Keys directly under the prefix are always read, because children may lie between them.
  if (more && next !== undefined && first?.keys === items.length && first.prefix !== prefix) {
    const rest = { start: next, end: lowerEnd(keyPrefixEnd(first.prefix), limit) }
    next = await skipAhead(data, first, await sampleOf(data, items), rest)
  }
  return { kind: 'usage', prefixes: [...sums.values()], next: next === end ? undefined : next }
}

/**
 * Advances through `range` in strides, for as long as the samples on both sides of a stride agree. Scales each stride's
 * size on disk by those samples, and adds it to `sum`. Returns the key from which the range must be read again.
 */
async function skipAhead(data: DataStore, sum: Sum, head: Sample, range: KeyRange): Promise<Key> {
  let rest = range
  let before = head
  for (let stride = 0; stride < STRIDES_MAX && before.density >= 1 / COMPRESSION_MAX; stride++) {
    // The end is always read, because appended keys may not be on disk yet.
    const strideBytes = Math.min(STRIDE_BYTES_MAX, (await data.diskBytes(rest)) / before.density - 2 * SAMPLE.bytesMax)
    if (strideBytes < STRIDE_BYTES_MIN) break
    const bound = await boundAfter(data, rest, strideBytes * before.density)
    const { items, more } = await data.scan({ ...rest, start: bound, ...SAMPLE })
    if (!more) break
    const after = await sampleOf(data, items)
    if (!agree(before.density, after.density) || !agree(before.bytes / before.keys, after.bytes / after.keys)) break
    const skipped = (2 * (await data.diskBytes({ ...rest, end: bound }))) / (before.density + after.density)
    sum.bytes += Math.round(skipped) + after.bytes
    sum.keys += Math.round((skipped * (before.keys + after.keys)) / (before.bytes + after.bytes)) + after.keys
    sum.isEstimate = true
    rest = { ...rest, start: `${items.at(-1)?.key}\0` }
    before = after
  }
  return rest.start
}

function agree(one: number, other: number): boolean {
  return Math.max(one, other) <= DEVIATION_MAX * Math.min(one, other)
}

/** `items` are consecutive records in ascending order. */
async function sampleOf(data: DataStore, items: Items): Promise<Sample> {
  const bytes = items.reduce((total, item) => total + sizeOf(item), 0)
  const range = { start: items[0]?.key ?? '', end: `${items.at(-1)?.key}\0` }
  return { keys: items.length, bytes, density: (await data.diskBytes(range)) / bytes }
}

function sizeOf({ key, value }: Items[number]): number {
  return key.length + readRecord(value).value.length
}

function lowerEnd(one: Key | undefined, other: Key | undefined): Key | undefined {
  return one === undefined || (other !== undefined && other < one) ? other : one
}

function childOf(prefix: Key, key: Key): Key {
  for (let at = prefix.length; at < key.length; at++)
    if (key[at] === '/' || key[at] === ':') return key.slice(0, at + 1)
  return prefix
}
