/** Sums a leader's records by child prefix. A large shard that lies within one child is not read. */
import type { Key } from '../../../shard-map/index.ts'
import { LIMITS } from '../../base/index.ts'
import type { PrefixUsage, UsageReply, UsageRequest } from '../../protocol/index.ts'
import type { DataStore } from '../../storage/index.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { notReady } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import { readRecord } from '../replica/stored-record.ts'
import { scanCost } from '../turn/read-scheduler.ts'
import type { StoreContext } from '../turn/store-context.ts'

const PAGE = { reverse: false, keysOnly: false, itemsMax: 10_000, bytesMax: LIMITS.scanPageBytesMax }
const PREFIXES_MAX = 500
/** A smaller shard is read, and so is one whose size may have grown by this fraction since its estimate. */
const ESTIMATED_BYTES_MIN = 8 * 1024 * 1024
const UNSIZED_FRACTION_MAX = 0.1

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
  measureUsage(options.data, replica, request)
    .finally(() => loop.reads.finish(cost, 0))
    .then(
      (reply) => call.respond(reply),
      (error: unknown) => respondWithError(call, notReady(replica.group, `the shard cannot be read: ${String(error)}`)),
    )
}

async function measureUsage(
  data: DataStore,
  replica: Replica,
  { prefix, start, end }: UsageRequest,
): Promise<UsageReply> {
  const { shard, keys, bytes } = replica
  const afterShard = shard.end !== undefined && (end === undefined || shard.end < end) ? shard.end : undefined
  const first = childOf(prefix, start)
  const isWithinChild = start === shard.start && first !== prefix && shard.end?.startsWith(first) === true
  if (
    isWithinChild &&
    replica.isSized &&
    bytes >= ESTIMATED_BYTES_MIN &&
    replica.unsizedBytes <= UNSIZED_FRACTION_MAX * bytes
  )
    return { kind: 'usage', prefixes: [{ prefix: first, keys, bytes, isEstimate: true }], next: afterShard }
  const { items, more } = await data.scan({ start, end: afterShard ?? end, ...PAGE })
  const sums = new Map<Key, PrefixUsage & { keys: number; bytes: number }>()
  let next = more ? `${items.at(-1)?.key}\0` : afterShard
  for (const { key, value } of items) {
    const child = childOf(prefix, key)
    let sum = sums.get(child)
    if (sum === undefined) {
      if (sums.size === PREFIXES_MAX) {
        next = key
        break
      }
      sum = { prefix: child, keys: 0, bytes: 0, isEstimate: false }
      sums.set(child, sum)
    }
    sum.keys++
    sum.bytes += key.length + readRecord(value).value.length
  }
  return { kind: 'usage', prefixes: [...sums.values()], next }
}

function childOf(prefix: Key, key: Key): Key {
  for (let at = prefix.length; at < key.length; at++)
    if (key[at] === '/' || key[at] === ':') return key.slice(0, at + 1)
  return prefix
}
