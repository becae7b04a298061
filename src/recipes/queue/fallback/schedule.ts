/** Moves scheduled items to the end of the queue once they are due. Workers do this as part of `take`. */
import type { BatchOperation, Client, EntryOf, RequestOptions } from '../../../client/index.ts'
import { encodeJobState, type JobState, padded } from '../../../protocol/coordination/index.ts'
import { ignoreFailedCondition, tryLock, world } from '../../coordination.ts'
import type { Layout } from '../layout.ts'
import type { ItemNumbers } from './item-numbers.ts'

/** With up to four operations per item, a batch stays within the limits of every cluster format. */
const BATCH_ITEMS = 240
const BATCH_BYTES = 1 << 20
const LOCK_TTL_SECONDS = 5

/** `busy` means that another worker is moving the due items. The lock only saves duplicate work. */
export async function promoteDue(
  client: Client,
  keys: Layout,
  numbers: ItemNumbers,
  request: RequestOptions,
): Promise<'none' | 'moved' | 'busy'> {
  if (!(await hasDue(client, keys, request))) return 'none'
  const lock = await tryLock(client, keys.scheduler, { ...request, ttl: LOCK_TTL_SECONDS })
  if (lock === undefined) return 'busy'
  try {
    const due = await readDue(client, keys, request)
    if (due.length === 0) return 'none'
    const first = (await numbers.allocate(due.length, request)) - due.length + 1
    const operations = due.flatMap(({ key, value, revision }, i): BatchOperation[] => [
      { op: 'delete', key, ifRevision: revision },
      ...appendOperations(keys, first + i, value, storedState(keys, key)),
    ])
    await client.batch(operations, { ...request, atomic: true }).catch(ignoreFailedCondition)
    return 'moved'
  } finally {
    await lock.release()
  }
}

type State = Omit<JobState, 'sinceMs'>

/** The state in the key of a scheduled job or a dead letter. */
export function storedState(keys: Layout, key: Uint8Array): State {
  return keys.stateOf(new TextDecoder().decode(key))
}

export function appendOperations(keys: Layout, number: number, value: Uint8Array, state: State): BatchOperation[] {
  const operations = storeOperations(keys, keys.items + padded(number), value, state.id)
  if (state.attempts === 0 && state.id === undefined) return operations
  return [
    ...operations,
    { op: 'put', key: keys.attempts + padded(number), value: encodeJobState({ ...state, sinceMs: 0 }) },
  ]
}

/** Writes a job, and the entry that finds it by its id. */
export function storeOperations(
  keys: Layout,
  key: string,
  value: Uint8Array,
  id: string | undefined,
): BatchOperation[] {
  const job = { op: 'put', key, value, ifAbsent: true } as const
  const index = keys.indexKey(key, id)
  return index === undefined ? [job] : [job, { op: 'put', key: index, value: key.slice(keys.base.length) }]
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
