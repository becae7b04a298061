/** The operations that only read. They run outside the rounds, so that they delay no worker, and see no snapshot. */
import type { Key } from '../../../../shard-map/index.ts'
import { LIMITS, Reservation, unreachable } from '../../../base/index.ts'
import {
  type Arguments,
  idIn,
  type JobStateName,
  type ListedJob,
  type ListedSchedule,
  type Operation,
  type QueryName,
  type QueueLayout,
  type Results,
} from '../../../protocol/coordination/index.ts'
import type { Item } from '../../../protocol/index.ts'
import type { Command } from '../../command.ts'
import type { ExecutorContext } from '../../group.ts'
import { Draft } from '../draft.ts'
import { ROUND_TIMEOUT_MS } from '../round.ts'
import type { Catalog } from './catalog.ts'
import { countJobs } from './counts.ts'
import { companionsOf } from './job-table.ts'
import { describeJob, encodeValue, LEASE_EXPIRED } from './public-form.ts'
import { below, fromCursor, type Range, remaining, scheduledRanges, toCursor, within } from './ranges.ts'
import { decodeDefinition, publicTime, timerKey } from './schedules.ts'

/** A response ends after this many scans, even if they have found only jobs in other states. */
const SCANS_MAX = 4
const SCAN_ITEMS_MIN = 100
const SCAN_ITEMS_MAX = 250

export async function runQuery(
  context: ExecutorContext,
  catalog: Catalog,
  keys: QueueLayout,
  query: Operation<QueryName>,
  { deadlineMs, request }: Command,
): Promise<object> {
  const { router, clock, pool } = context
  const wallMs = Math.floor(clock.wallMs())
  if (query.name === 'queues/time') return { time: wallMs }
  const memory = new Reservation(pool)
  const newDraft = (): Draft => new Draft(router, { timeoutMs: ROUND_TIMEOUT_MS, memory })
  try {
    switch (query.name) {
      case 'queues/counts':
        return await countJobs(context, keys, deadlineMs)
      case 'queues/dead-letters':
        return await listJobs(newDraft(), keys, wallMs, { ...query, state: 'dead' })
      case 'queues/jobs':
        return await listJobs(newDraft(), keys, wallMs, query)
      case 'queues/schedules':
        return await listSchedules(newDraft, keys, query)
      case 'queues/describe':
        return await catalog.describe(newDraft(), keys)
      case 'queues/list':
        return await catalog.list(newDraft(), keys.base.slice(0, -1), request.prefixes, query)
      default:
        return unreachable(query)
    }
  } finally {
    pool.close(memory)
  }
}

async function listJobs(
  draft: Draft,
  keys: QueueLayout,
  wallMs: number,
  { state, cursor, limit = LIMITS.scanPageItemsDefault }: Arguments['queues/jobs'],
): Promise<Results['queues/jobs']> {
  const jobs: ListedJob[] = []
  let scans = 0
  for (const { part } of remaining(keys, await rangesOf(draft, keys, wallMs, state), cursor)) {
    const [, end] = part
    for (let start: Key | undefined = part[0]; start !== undefined && start < end;) {
      if (scans++ === SCANS_MAX) return { jobs, next: await boundedCursor(draft, keys, start, end) }
      const page = await draft.scan(start, end, Math.min(SCAN_ITEMS_MAX, Math.max(SCAN_ITEMS_MIN, limit + 1)))
      await draft.fetch(
        [],
        page.items.flatMap(({ key }) => companionsOf(keys, key)),
      )
      for (const item of page.items) {
        if (jobs.length === limit || draft.fill >= 1)
          return { jobs, next: await boundedCursor(draft, keys, item.key, end) }
        const job = await listed(draft, keys, wallMs, item, state)
        if (job !== undefined) jobs.push(job)
      }
      start = page.next
    }
  }
  return { jobs, next: null }
}

/**
 * Ends the range at its present last key, so that a listing cannot chase new jobs. A retried job has a higher number than
 * any dead letter, so it is not listed again if it fails again.
 */
async function boundedCursor(draft: Draft, keys: QueueLayout, start: Key, end: Key): Promise<string | null> {
  const [last] = (await draft.list(start, end, 1, true)).items
  return toCursor(keys, start, `${last?.key ?? start}\0`)
}

/** In the order of delivery. */
async function rangesOf(draft: Draft, keys: QueueLayout, wallMs: number, state?: JobStateName): Promise<Range[]> {
  const [items, dead] = [below(keys.items), below(keys.dead)]
  const { due, delayed } = scheduledRanges(keys, wallMs)
  if (state === undefined) return [items, below(keys.scheduled), dead]
  if (state !== 'active') return { waiting: [items, due], delayed: [delayed], dead: [dead] }[state]
  const [last] = (await draft.list(...below(keys.taken), 1, true)).items
  return last === undefined ? [] : [[keys.items, `${keys.items}${last.key.slice(keys.taken.length)}\0`]]
}

/** Returns undefined if the key is not that of a job in the `wanted` state. */
async function listed(
  draft: Draft,
  keys: QueueLayout,
  wallMs: number,
  { key, value }: Item,
  wanted: JobStateName | undefined,
): Promise<ListedJob | undefined> {
  const companions = companionsOf(keys, key)
  const [companion, taken] = companions
  await draft.load(companions)
  const stored = draft.peek(companion)?.value
  const job = keys.stateOf(key, stored)
  let state: JobStateName = 'waiting'
  if (key.startsWith(keys.dead)) state = 'dead'
  else if (key.startsWith(keys.scheduled)) state = key < keys.dueEnd(wallMs) ? 'waiting' : 'delayed'
  else if (taken === undefined) return undefined
  else if (draft.peek(taken) !== undefined) state = 'active'
  if (wanted !== undefined && state !== wanted) return undefined
  // The item may have been completed since the scan.
  if (taken !== undefined && stored === undefined && (await draft.list(key, `${key}\0`, 1)).items.length === 0)
    return undefined
  const { failedAt: _, ...untimed } = job.details ?? {}
  const details = job.isDelivered && state === 'waiting' ? { ...untimed, lastError: LEASE_EXPIRED } : job.details
  const described = describeJob(draft, keys, key, value, { ...job, details })
  return { ...described, state, ...(state === 'delayed' && { dueAt: job.sinceMs }) }
}

async function listSchedules(
  newDraft: () => Draft,
  keys: QueueLayout,
  { cursor, limit = LIMITS.scanPageItemsDefault }: Arguments['queues/schedules'],
): Promise<Results['queues/schedules']> {
  const draft = newDraft()
  const [start, end] = within(below(keys.schedules), fromCursor(keys, cursor))
  const page = await draft.scan(start, end, limit)
  const schedules: ListedSchedule[] = []
  for (const item of page.items) {
    if (draft.fill >= 1) return { schedules, next: toCursor(keys, item.key, end) }
    const schedule = await readSchedule(newDraft, keys, item)
    if (schedule === undefined) continue
    draft.addOutput(item.key.length + item.value.length + schedule.value.length)
    schedules.push(schedule)
  }
  return { schedules, next: toCursor(keys, page.next, end) }
}

/** Follows the timer if a round moves it between the reads. */
async function readSchedule(
  newDraft: () => Draft,
  keys: QueueLayout,
  { key, value }: Item,
): Promise<ListedSchedule | undefined> {
  const name = key.slice(keys.schedules.length)
  const schedule = idIn(name)
  for (let definition = decodeDefinition(value); definition !== undefined && schedule !== undefined;) {
    const { cron, timeZone, nextAt } = definition
    const [draft, timer] = [newDraft(), timerKey(keys, name, nextAt)]
    await draft.fetch([timer])
    const job = draft.peek(timer)
    if (job !== undefined) return { schedule, cron, timeZone, nextAt: publicTime(nextAt), ...encodeValue(job.value) }
    await draft.fetch([key])
    const stored = draft.peek(key)
    definition = stored && decodeDefinition(stored.value)
    if (definition?.nextAt === nextAt) break
  }
  return undefined
}
