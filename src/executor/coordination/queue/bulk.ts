/**
 * The operations on many jobs. Each call handles one page atomically and returns a cursor, which is the base64url form of
 * the remaining range relative to the queue: `<start>.<end>`.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { bytesToLatin1, LIMITS } from '../../../base/index.ts'
import type { Operation, Results } from '../../../protocol/coordination/index.ts'
import { endOf, type JobTable } from './job-table.ts'

const PAGE_ITEMS = 200
const FILL_MAX = 0.9

type Range = readonly [start: Key, end: Key]

export async function purge(
  jobs: JobTable,
  { state, cursor }: Operation<'queues/purge'>,
): Promise<Results['queues/purge']> {
  const { draft, keys, wallMs } = jobs
  const items = below(keys.items)
  const ids = below(keys.idKey(''))
  // In the order in which jobs move, so that a job cannot evade the purge unless a worker returns it.
  const ranges: readonly Range[] = {
    all: [below(keys.scheduled), items, below(keys.dead), ids],
    waiting: [[keys.scheduled, keys.dueEnd(wallMs)] as const, items],
    active: [items],
    delayed: [[keys.dueEnd(wallMs), endOf(keys.scheduled)] as const],
    dead: [below(keys.dead)],
  }[state ?? 'all']
  const resumed = fromCursor(jobs, cursor)
  // The delayed range starts at the present, which can overtake the cursor.
  const first =
    resumed === undefined
      ? 0
      : ranges.findIndex(([start, end]) => resumed[0] <= end && (resumed[0] >= start || resumed[1] === end))
  if (first < 0) return { count: 0, next: null }
  let count = 0
  for (const [i, range] of ranges.slice(first).entries()) {
    const [start, end] = i === 0 ? within(range, resumed) : range
    if (range === ids) return { count, next: toCursor(jobs, await sweepIds(jobs, start, end), end) }
    const page = await draft.list(start, end, PAGE_ITEMS)
    await draft.fetch(page.items.flatMap(({ key }) => jobs.companionsOf(key)))
    for (const { key, revision } of page.items) {
      if (draft.fill >= FILL_MAX) return { count, next: toCursor(jobs, key, end) }
      const [, taken] = jobs.companionsOf(key)
      const isActive = taken !== undefined && draft.get(taken) !== undefined
      const isSelected = state === undefined || isActive === (state === 'active')
      if (!isSelected || (range === items && taken === undefined) || !draft.expect(key, revision)) continue
      jobs.remove(key)
      count++
    }
    if (page.next !== undefined) return { count, next: toCursor(jobs, page.next, end) }
  }
  return { count, next: null }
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
  const [start, end] = within(below(keys.dead), fromCursor(jobs, cursor) ?? (await rangeToRetry(jobs, id)))
  const page = await draft.scan(start, end, PAGE_ITEMS)
  let count = 0
  for (const { key } of page.items) {
    if (draft.fill >= FILL_MAX) return { count, next: toCursor(jobs, key, end) }
    const letter = draft.get(key)
    if (letter === undefined) continue
    await jobs.add(letter.value, { id: jobs.remove(key).id, attempts: 0, sinceMs: jobs.wallMs })
    count++
  }
  return { count, next: toCursor(jobs, page.next, end) }
}

export async function listDeadLetters(
  jobs: JobTable,
  { cursor, limit = LIMITS.scanPageItemsDefault }: Operation<'queues/dead-letters'>,
): Promise<object> {
  const [start, end] = within(below(jobs.keys.dead), fromCursor(jobs, cursor))
  const { items, next } = await jobs.draft.scan(start, end, limit)
  const listed: object[] = []
  for (const { key, value } of items) {
    if (jobs.draft.fill >= FILL_MAX) return { jobs: listed, next: toCursor(jobs, key, end) }
    listed.push(jobs.describe(key, value, jobs.stateOf(key)))
  }
  return { jobs: listed, next: toCursor(jobs, next, end) }
}

/** Excludes later dead letters, or jobs that fail again could be retried without end. */
async function rangeToRetry(jobs: JobTable, id: string | undefined): Promise<Range> {
  const { dead } = jobs.keys
  const last = id === undefined ? (await jobs.draft.list(...below(dead), 1, true)).items[0]?.key : await jobs.locate(id)
  return last === undefined ? [dead, dead] : [id === undefined ? dead : last, `${last}\0`]
}

function below(prefix: Key): Range {
  return [prefix, endOf(prefix)]
}

function within([start, end]: Range, [from, to]: Range = [start, end]): Range {
  return [from > start ? from : start, to < end ? to : end]
}

function toCursor({ keys }: JobTable, start: Key | undefined, end: Key): string | null {
  const encode = (key: Key): string => Buffer.from(key.slice(keys.base.length), 'latin1').toString('base64url')
  return start === undefined ? null : `${encode(start)}.${encode(end)}`
}

function fromCursor({ keys }: JobTable, cursor: string | undefined): Range | undefined {
  if (cursor === undefined) return undefined
  const decode = (text = ''): Key =>
    (keys.base + Buffer.from(text, 'base64url').toString('latin1')).slice(0, LIMITS.keyBytesMax + 1)
  const [start, end] = cursor.split('.')
  return [decode(start), decode(end)]
}
