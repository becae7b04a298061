/** Moves scheduled items to the end of the queue once they are due. Workers do this as part of `take`. */
import type { BatchOperation, Client, EntryOf, RequestOptions } from '../../../client/index.ts'
import { numberIn, padded } from '../../../protocol/coordination/index.ts'
import { ignoreFailedCondition, tryLock, world } from '../../coordination.ts'
import type { Counter } from '../../counter.ts'
import type { Layout } from '../layout.ts'

/** With up to three operations per item, a batch stays within the limits of every cluster format. */
const BATCH_ITEMS = 300
const BATCH_BYTES = 1 << 20
const LOCK_TTL_SECONDS = 5

/** `busy` means that another worker is moving the due items. The lock only saves duplicate work. */
export async function promoteDue(
  client: Client,
  keys: Layout,
  last: Counter,
  request: RequestOptions,
): Promise<'none' | 'moved' | 'busy'> {
  if (!(await hasDue(client, keys, request))) return 'none'
  const lock = await tryLock(client, keys.scheduler, { ...request, ttl: LOCK_TTL_SECONDS })
  if (lock === undefined) return 'busy'
  try {
    const due = await readDue(client, keys, request)
    if (due.length === 0) return 'none'
    const first = (await last.add(due.length, request)) - due.length + 1
    const operations = due.flatMap(({ key, value, revision }, i): BatchOperation[] => [
      { op: 'delete', key, ifRevision: revision },
      ...appendOperations(keys, first + i, value, numberIn(key)),
    ])
    await client.batch(operations, { ...request, atomic: true }).catch(ignoreFailedCondition)
    return 'moved'
  } finally {
    await lock.release()
  }
}

export function appendOperations(keys: Layout, number: number, value: Uint8Array, attempts: number): BatchOperation[] {
  const id = padded(number)
  const item = { op: 'put', key: keys.items + id, value, ifAbsent: true } as const
  return attempts === 0 ? [item] : [item, { op: 'put', key: keys.attempts + id, value: String(attempts) }]
}

async function hasDue(client: Client, keys: Layout, request: RequestOptions): Promise<boolean> {
  for await (const _ of client.keys({ ...request, ...dueRange(keys), limit: 1 })) return true
  return false
}

async function readDue(client: Client, keys: Layout, request: RequestOptions): Promise<EntryOf[]> {
  const due: EntryOf[] = []
  let bytes = 0
  for await (const entry of client.scan({ ...request, ...dueRange(keys), limit: BATCH_ITEMS })) {
    due.push(entry)
    bytes += entry.key.length + entry.value.length
    if (bytes >= BATCH_BYTES) break
  }
  return due
}

function dueRange(keys: Layout): { readonly start: string; readonly end: string } {
  return { start: keys.scheduled, end: keys.dueEnd(world.clock.wallMs()) }
}
