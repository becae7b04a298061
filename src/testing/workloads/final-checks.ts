/** The last operations of the transaction and queue workloads, which run after the cluster has healed. */
import type { Key } from '../../../shard-map/index.ts'
import { bytesToLatin1 } from '../../base/index.ts'
import { QueueLayout } from '../../protocol/coordination/index.ts'
import type { Router } from '../../router/index.ts'
import type { World } from '../sim/world.ts'
import { QUEUE } from './coordination-operations.ts'
import { checkGrants } from './grant-history.ts'
import { readList } from './list-transactions.ts'
import { retryUntilSuccess } from './retry.ts'
import { planAudit } from './transfers.ts'

const TIMEOUT_MS = 3_000
const CALL = { timeoutMs: TIMEOUT_MS }
const LAYOUT = new QueueLayout(QUEUE)

/** Reports locks that are still held. */
export function heldKeys({ stores }: World): string[] {
  return stores.flatMap(({ id, node, isLost }) =>
    isLost
      ? []
      : [...(node?.store.replicas.values() ?? [])].flatMap(({ group, machine }) =>
          machine.locks === undefined ? [] : [`${[...machine.locks.holds].length} parts in shard ${group} on ${id}`],
        ),
  )
}

/** Reads every list, and audits all accounts through every gateway. */
export async function lastTransactions(world: World): Promise<void> {
  const { recorder } = world
  const keys = new Set<Key>()
  for (const { steps } of recorder.transactions) for (const step of steps) if (step.kind !== 'scan') keys.add(step.key)
  for (const [position, gateway] of world.gateways().entries()) {
    const client = `last reader at ${gateway.process.name}`
    // One gateway is enough for reading all lists.
    for (const key of position === 0 ? keys : []) {
      const calledMs = world.nowMs
      const list = await retryUntilSuccess(world, gateway, `read ${key}`, (router) => readList(router, key, TIMEOUT_MS))
      if (list === undefined) continue
      const { elements } = list
      const steps = [{ kind: 'read', key, elements } as const]
      recorder.transaction({ client, steps, calledMs, returnedMs: world.nowMs, outcome: 'committed' })
    }
    const audit = planAudit(client)
    const calledMs = world.nowMs
    const isDone = await retryUntilSuccess(world, gateway, 'commit an audit', async (router) => {
      const request = await audit.read(router, TIMEOUT_MS)
      await router.commit(request, { timeoutMs: TIMEOUT_MS })
      return true
    })
    if (isDone === true) audit.recordOutcome(recorder, { calledMs, returnedMs: world.nowMs }, 'committed')
  }
}

/** The final check of the queue: no job is lost or repeated, and the jobs of dead workers are delivered. */
export async function checkLastJobs(world: World): Promise<void> {
  const [gateway] = world.gateways()
  const history = world.recorder.coordination
  if (gateway === undefined) return
  const stored = await retryUntilSuccess(world, gateway, 'list the jobs', storedJobs)
  if (stored === undefined) return
  for (const grant of history.grants)
    grant.untilMs -= world.freezes.ttlShortfallMs(grant.receivedMs - world.settings.load.timeoutMsMax, grant.receivedMs)
  for (const violation of checkGrants(history, [...stored.values()])) world.fail(violation)
  await retryUntilSuccess(world, gateway, 'resume the queue', (router) =>
    router.coordinate('queues/resume', QUEUE, {}, CALL),
  )
  const waiting = new Set([...stored].flatMap(([key, job]) => (key.startsWith(LAYOUT.items) ? job : [])))
  for (let attempt = 0; attempt < 60 && waiting.size > 0; attempt++) {
    const take = { request: `last-worker-request-${attempt}`, ttl: 2, limit: 100 }
    const taken = await retryUntilSuccess(world, gateway, 'take jobs', (router) =>
      router.coordinate('queues/take', QUEUE, take, CALL),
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
  for (let start: string | undefined = LAYOUT.items; start !== undefined;) {
    const page = await router.scan({ ...query, start }, CALL)
    // The final writes to each shard add keys with `+last`.
    for (const { key, value } of page.items)
      if (key !== LAYOUT.last && !key.includes('+last')) jobs.set(key, bytesToLatin1(value))
    start = page.next
  }
  return jobs
}
