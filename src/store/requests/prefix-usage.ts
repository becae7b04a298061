/** Sums a leader's records by child prefix. A large child is sampled instead of read. */
import { type Key, keyPrefixEnd } from '../../../shard-map/index.ts'
import { LIMITS } from '../../base/index.ts'
import type { PrefixUsage, UsageReply, UsageRequest } from '../../protocol/index.ts'
import type { DataStore, KeyRange } from '../../storage/index.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { notReady } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import { readRecord } from '../replica/stored-record.ts'
import { scanCost } from '../turn/read-scheduler.ts'
import type { StoreContext } from '../turn/store-context.ts'

const PAGE = { reverse: false, keysOnly: false, itemsMax: 2_000, bytesMax: LIMITS.scanPageBytesMax }
const PREFIXES_MAX = 500
/** A smaller remainder of a child is read. */
const ESTIMATED_BYTES_MIN = 4 * 1024 * 1024
/** A sample that seems to compress better than this is mostly not on disk yet. */
const COMPRESSION_MAX = 32
const TAIL_PAGES_MAX = 64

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
    if (await addEstimate(data, first, await sampleOf(data, items), rest)) next = rest.end
  }
  return { kind: 'usage', prefixes: [...sums.values()], next: next === end ? undefined : next }
}

/**
 * Adds the rest of a child to `sum`, by scaling its size on disk with samples from both ends. Appended keys may not be
 * on disk yet, so the end is counted until it is. Returns false, and adds nothing, if the rest should be read.
 */
async function addEstimate(data: DataStore, sum: Sum, head: Sample, rest: KeyRange): Promise<boolean> {
  if (head.density < 1 / COMPRESSION_MAX) return false
  if ((await data.diskBytes(rest)) / head.density < ESTIMATED_BYTES_MIN) return false
  let unread = rest
  let tail = head
  for (let page = 0; page < TAIL_PAGES_MAX; page++) {
    const { items, more } = await data.scan({ ...unread, ...PAGE, reverse: true })
    if (items.length === 0) return true
    tail = await sampleOf(data, items.toReversed())
    sum.keys += tail.keys
    sum.bytes += tail.bytes
    if (!more) return true
    unread = { start: rest.start, end: items.at(-1)?.key }
    if (tail.density >= 1 / COMPRESSION_MAX) break
  }
  // The last page may be only partly on disk.
  const bytes = (await data.diskBytes(unread)) / Math.max(head.density, tail.density)
  sum.bytes += Math.round(bytes)
  sum.keys += Math.round((bytes * (head.keys + tail.keys)) / (head.bytes + tail.bytes))
  sum.isEstimate = true
  return true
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
