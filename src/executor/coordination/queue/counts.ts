/** Counts the jobs of a queue. Stores remember the counts of unchanged pages, so polling reads only the ends of a backlog. */
import type { Key } from '../../../../shard-map/index.ts'
import { isPause, type QueueLayout, type Results } from '../../../protocol/coordination/index.ts'
import { errorValue, FlotillaError } from '../../../protocol/index.ts'
import type { ExecutorContext } from '../../group.ts'
import { Draft } from '../draft.ts'
import { endOf } from './ranges.ts'

export async function countJobs(
  { router, clock }: ExecutorContext,
  keys: QueueLayout,
  deadlineMs: number,
): Promise<Results['queues/counts']> {
  const wallMs = Math.floor(clock.wallMs())
  const count = async (from: Key, end = endOf(from)): Promise<number> => {
    let total = 0
    for (let start: Key | undefined = from; start !== undefined;) {
      const timeoutMs = deadlineMs - clock.nowMs()
      if (timeoutMs < 1)
        throw new FlotillaError(errorValue('TIMEOUT', 'the jobs could not be counted in time', { outcome: 'none' }))
      const page = await router.count({ start, end, consistency: 'linearizable' }, { timeoutMs })
      total += page.count
      start = page.next
    }
    return total
  }
  const draft = new Draft(router, {})
  const [items, active, due, delayed, dead, sinceMs] = await Promise.all([
    count(keys.items),
    count(keys.taken),
    count(keys.scheduled, keys.dueEnd(wallMs)),
    count(keys.dueEnd(wallMs), endOf(keys.scheduled)),
    count(keys.dead),
    oldestSinceMs(draft, keys, wallMs),
    draft.fetch([keys.paused]),
  ])
  const oldestAge = sinceMs === 0 ? null : Math.max(0, wallMs - sinceMs)
  const pause = isPause(draft.peek(keys.paused)?.value) && ({ paused: true } as const)
  return { waiting: Math.max(0, items - active) + due, active, delayed, dead, oldestAge, ...pause }
}

/** Returns 0 if no job is waiting or active, or the first has no stored time. */
async function oldestSinceMs(draft: Draft, keys: QueueLayout, wallMs: number): Promise<number> {
  const [due] = (await draft.list(keys.scheduled, keys.dueEnd(wallMs), 1)).items
  const [item] = (await draft.list(keys.items, `${keys.items}:`, 1)).items
  const dueMs = due && keys.stateOf(due.key).sinceMs
  const number = item && keys.numberOf(item.key)
  if (number === undefined) return dueMs ?? 0
  await draft.fetch([keys.attempts + number])
  const { sinceMs } = keys.stateOf(keys.items + number, draft.peek(keys.attempts + number)?.value)
  return Math.min(sinceMs, dueMs ?? sinceMs)
}
