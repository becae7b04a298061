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
  const waiting = Math.max(0, items - active) + due
  // If no oldest job was found, those that were counted have only just arrived or left.
  const oldestAge = waiting + active === 0 || sinceMs === 0 ? null : Math.max(0, wallMs - sinceMs)
  const pause = isPause(draft.peek(keys.paused)?.value) && ({ paused: true } as const)
  return { waiting, active, delayed, dead, oldestAge, ...pause }
}

/** Returns `wallMs` if no job is waiting or active, and 0 if the first was stored without a time. */
async function oldestSinceMs(draft: Draft, keys: QueueLayout, wallMs: number): Promise<number> {
  const [due] = (await draft.list(keys.scheduled, keys.dueEnd(wallMs), 1)).items
  const dueMs = due === undefined ? wallMs : keys.stateOf(due.key).sinceMs
  const [item] = (await draft.list(keys.items, `${keys.items}:`, 1)).items
  const number = item && keys.numberOf(item.key)
  if (number === undefined) return dueMs
  // A worker may complete the item meanwhile. The scan then finds the state of the next one.
  const [state] = (await draft.scan(keys.attempts + number, endOf(keys.attempts), 1)).items
  if (state !== undefined) return Math.min(dueMs, keys.stateOf(keys.items + number, state.value).sinceMs)
  return (await draft.revisionOf(keys.items + number)) === 0 ? dueMs : 0
}
