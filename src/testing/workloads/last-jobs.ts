/** The final check of the queue: no job is lost or repeated, and the jobs of dead workers are delivered. */
import { bytesToLatin1 } from '../../base/index.ts'
import { QueueLayout } from '../../protocol/coordination/index.ts'
import type { Router } from '../../router/index.ts'
import type { World } from '../sim/world.ts'
import { QUEUE } from './coordination-operations.ts'
import { checkGrants } from './grant-history.ts'
import { retryUntilSuccess } from './retry.ts'

const OPTIONS = { timeoutMs: 3_000 }
const LAYOUT = new QueueLayout(QUEUE)

export async function checkLastJobs(world: World): Promise<void> {
  const [gateway] = world.gateways()
  const history = world.recorder.coordination
  if (gateway === undefined) return
  const stored = await retryUntilSuccess(world, gateway, 'list the jobs', storedJobs)
  if (stored === undefined) return
  for (const violation of checkGrants(history, [...stored.values()])) world.fail(violation)
  // A lost store can block the formats that a take needs.
  if (world.stores.some(({ isLost }) => isLost)) return
  const waiting = new Set([...stored].flatMap(([key, job]) => (key.startsWith(LAYOUT.items) ? job : [])))
  for (let attempt = 0; attempt < 60 && waiting.size > 0; attempt++) {
    const take = { request: `last-worker-request-${attempt}`, ttl: 2, limit: 100 }
    const taken = await retryUntilSuccess(world, gateway, 'take jobs', (router) =>
      router.coordinate('queues/take', QUEUE, take, OPTIONS),
    )
    if (taken === undefined) return
    for (const { value } of (taken as { jobs?: { value: string }[] }).jobs ?? []) waiting.delete(value)
    if (waiting.size > 0) await world.sleep(500)
  }
  if (waiting.size > 0) world.fail(`these jobs are never delivered: ${[...waiting].join(', ')}`)
}

async function storedJobs(router: Router): Promise<Map<string, string>> {
  const jobs = new Map<string, string>()
  const query = {
    end: LAYOUT.taken,
    reverse: false,
    keysOnly: false,
    itemsMax: 1000,
    consistency: 'linearizable',
  } as const
  for (let start: string | undefined = LAYOUT.items; start !== undefined; ) {
    const page = await router.scan({ ...query, start }, OPTIONS)
    // The final writes to each shard add keys with `+last`.
    for (const { key, value } of page.items)
      if (key !== LAYOUT.last && !key.includes('+last')) jobs.set(key, bytesToLatin1(value))
    start = page.next
  }
  return jobs
}
