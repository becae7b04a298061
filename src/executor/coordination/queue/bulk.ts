/** The operations that change many jobs. Each call handles one page atomically, and returns a cursor. */
import type { Key } from '../../../../shard-map/index.ts'
import { bytesToLatin1, LIMITS } from '../../../base/index.ts'
import type { Operation, Results } from '../../../protocol/coordination/index.ts'
import type { JobTable } from './job-table.ts'
import { below, fromCursor, type Range, remaining, scheduledRanges, toCursor, within } from './ranges.ts'

const PAGE_ITEMS = 200
/** A waiting job takes two checks and two writes, so this many nearly fill a round. */
const PURGED_ITEMS = 425
const FILL_MAX = 0.9

export async function purge(
  jobs: JobTable,
  { state, cursor }: Operation<'queues/purge'>,
): Promise<Results['queues/purge']> {
  const { draft, keys, wallMs } = jobs
  const items = below(keys.items)
  const ids = below(keys.idKey(''))
  const { due, delayed } = scheduledRanges(keys, wallMs)
  // In the order in which jobs move, so that a job cannot evade the purge unless a worker returns it.
  const ranges: readonly Range[] = {
    all: [below(keys.scheduled), items, below(keys.dead), ids],
    waiting: [due, items],
    active: [items],
    delayed: [delayed],
    dead: [below(keys.dead)],
  }[state ?? 'all']
  let count = 0
  for (const { range, part } of remaining(keys, ranges, cursor)) {
    const [start, end] = part
    if (range === ids) return { count, next: toCursor(keys, await sweepIds(jobs, start, end), end) }
    const page = await draft.list(start, end, PURGED_ITEMS)
    const absentLocks = await fetchCompanions(jobs, page.items)
    for (const { key, revision } of page.items) {
      if (draft.fill >= FILL_MAX) return { count, next: toCursor(keys, key, end) }
      await jobs.load(key)
      const [, taken] = jobs.companionsOf(key)
      const isUnlocked = taken !== undefined && absentLocks.has(taken) && draft.peek(taken) === undefined
      const isActive = taken !== undefined && !isUnlocked && draft.get(taken) !== undefined
      const isSelected = state === undefined || isActive === (state === 'active')
      if (!isSelected || (range === items && taken === undefined) || !draft.expect(key, revision)) continue
      jobs.remove(key, isUnlocked)
      count++
    }
    if (page.next !== undefined) return { count, next: toCursor(keys, page.next, end) }
  }
  return { count, next: null }
}

/**
 * Returns the locks that were absent after their items' states had been read. A delivery writes the state together with
 * the lock, so a commit that validates the state need neither validate nor delete such a lock.
 */
async function fetchCompanions(jobs: JobTable, page: readonly { readonly key: Key }[]): Promise<ReadonlySet<Key>> {
  const all = page.map(({ key }) => jobs.companionsOf(key))
  const ofItems = all.filter((companions) => companions.length === 2)
  await jobs.draft.fetch([], all.filter((companions) => companions.length === 1).flat())
  await jobs.draft.fetchAdjacent(ofItems.map(([state]) => state))
  return await jobs.draft.fetchAdjacent(ofItems.filter(([state]) => jobs.draft.has(state)).map(([, lock]) => lock))
}

/** Deletes the entries of `ids/` whose job no longer exists. Returns where to continue. */
async function sweepIds({ draft, keys }: JobTable, start: Key, end: Key): Promise<Key | undefined> {
  const page = await draft.scan(start, end, PAGE_ITEMS)
  for (const { key } of page.items) {
    if (draft.fill >= FILL_MAX) return key
    const entry = draft.get(key)
    const job = entry && (keys.base + bytesToLatin1(entry.value)).slice(0, LIMITS.keyBytesMax)
    if (job !== undefined && (await draft.revisionOf(job)) === 0) draft.delete(key)
  }
  return page.next
}

export async function retryDeadLetters(
  jobs: JobTable,
  { id, cursor }: Operation<'queues/retry'>,
): Promise<Results['queues/retry']> {
  const { draft, keys } = jobs
  const [start, end] = within(below(keys.dead), fromCursor(keys, cursor) ?? (await rangeToRetry(jobs, id)))
  const page = await draft.scan(start, end, PAGE_ITEMS)
  await draft.fetch(
    [],
    page.items.flatMap(({ key }) => jobs.companionsOf(key)),
  )
  let count = 0
  for (const { key } of page.items) {
    await jobs.load(key)
    if (draft.fill >= FILL_MAX || (count > 0 && !jobs.canMove(key))) return { count, next: toCursor(keys, key, end) }
    const letter = draft.get(key)
    if (letter === undefined) continue
    await jobs.add(letter.value, { ...jobs.remove(key), attempts: 0, sinceMs: jobs.wallMs })
    count++
  }
  return { count, next: toCursor(keys, page.next, end) }
}

/** Excludes later dead letters, or jobs that fail again could be retried without end. */
async function rangeToRetry(jobs: JobTable, id: string | undefined): Promise<Range> {
  const { dead } = jobs.keys
  const last = id === undefined ? (await jobs.draft.list(...below(dead), 1, true)).items[0]?.key : await jobs.locate(id)
  return last === undefined ? [dead, dead] : [id === undefined ? dead : last, `${last}\0`]
}
