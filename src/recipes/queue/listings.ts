/** Iterates over queues, and over the jobs and schedules of one. No listing is a snapshot. */
import { bytesToLatin1, LIMITS, utf8DecodeLossy, utf8Encode } from '../../base/index.ts'
import { bytesOf, type Client, invalidArgument, type RequestOptions, rejectUnknownFields } from '../../client/index.ts'
import { REQUEST_OPTIONS, rejectArguments } from '../coordination.ts'
import { attachDefaults, historyOf } from './item.ts'
import type { Layout } from './layout.ts'
import { checkName, type QueueLink, scopeOf } from './queue-link.ts'
import type {
  DeadLetter,
  DeadLetterOptions,
  JobState,
  JobsOptions,
  ListedJob,
  ListedQueue,
  ListQueuesOptions,
  Schedule,
} from './types.ts'

/** Dead letters whose details share one request. */
const LETTERS_PER_READ = 32

export async function* listQueues(client: Client, options: ListQueuesOptions): AsyncIterableIterator<ListedQueue> {
  rejectUnknownFields(options, 'list', ['prefix', ...REQUEST_OPTIONS])
  const { prefix = '', ...request } = options
  if (typeof prefix !== 'string') throw invalidArgument('prefix must be a string')
  const { namespace, locks } = scopeOf(client)
  checkName(prefix, namespace)
  const target = bytesToLatin1(namespace) + bytesToLatin1(utf8Encode(prefix))
  for await (const { queues } of pages((cursor) => locks.leader.call('queues/list', target, { cursor }, request)))
    for (const { queue, keyEncoding, paused } of queues) {
      const name = bytesOf(queue, keyEncoding)
      // A namespace that ends with a slash can also be the prefix of a queue outside it.
      if (name.length >= namespace.length) yield { name: utf8DecodeLossy(name.subarray(namespace.length)), paused }
    }
}

export async function* listJobs(link: QueueLink, options: JobsOptions): AsyncIterableIterator<ListedJob> {
  rejectUnknownFields(options, 'jobs', ['state', 'limit', ...REQUEST_OPTIONS])
  const { state, limit = Number.POSITIVE_INFINITY, ...request } = options
  checkState(state)
  if (limit !== Number.POSITIVE_INFINITY && !(Number.isSafeInteger(limit) && limit >= 1))
    throw invalidArgument('limit must be a positive integer')
  let left = limit
  const page = (cursor: string | undefined) =>
    link.call('queues/jobs', { state, cursor, limit: Math.min(left, LIMITS.scanPageItemsMax) }, request)
  for await (const { jobs } of pages(page))
    for (const { value, encoding, defaults, ...job } of jobs) {
      yield attachDefaults({ ...job, value: bytesOf(value, encoding) }, { kept: defaults })
      if (--left === 0) return
    }
}

export async function listSchedules(link: QueueLink, options: RequestOptions): Promise<Schedule[]> {
  rejectUnknownFields(options, 'schedules', REQUEST_OPTIONS)
  const all: Schedule[] = []
  for await (const { schedules } of pages((cursor) => link.call('queues/schedules', { cursor }, options)))
    for (const { schedule, value, encoding, ...times } of schedules)
      all.push({ name: schedule, ...times, value: bytesOf(value, encoding) })
  return all
}

export async function* listDeadLetters(
  client: Client,
  link: QueueLink,
  keys: Layout,
  options: DeadLetterOptions,
): AsyncIterableIterator<DeadLetter> {
  rejectUnknownFields(options, 'deadLetters', ['limit', 'reverse', ...REQUEST_OPTIONS])
  const { limit: _limit, reverse: _reverse, ...request } = options
  // A letter that is retried and fails again gets a key after this one.
  const last = await client.keys({ ...request, prefix: keys.dead, reverse: true, limit: 1 }).next()
  const end = last.done ? keys.dead : new Uint8Array([...last.value, 0])
  for await (const entries of batches(client.scan({ ...options, prefix: keys.dead, end }))) {
    const letters = entries.map(({ key, value }) => ({ key: utf8DecodeLossy(key), value }))
    const stored = await client.getMany(
      letters.map(({ key }) => keys.detailsKey(key)),
      request,
    )
    for (const [i, { key, value }] of letters.entries()) {
      const { id, attempts, details } = keys.stateOf(key, stored[i])
      // Unlike the job's own id, this does not follow the job when it is retried.
      const address = { id: keys.publicId(key, undefined) }
      const letter: DeadLetter = {
        id: id ?? address.id,
        value: new Uint8Array(value),
        attempts,
        ...historyOf(details),
        retry: async (...extra: unknown[]) => {
          rejectArguments('retry', extra)
          return (await link.call('queues/retry', address)).count === 1
        },
        remove: async () => (await link.call('queues/cancel', address)).ok,
      }
      yield attachDefaults(letter, { kept: details?.defaults })
    }
  }
}

/** JSON would omit some other types than strings, which would select all jobs. */
export function checkState(state: JobState | undefined): void {
  if (state !== undefined && typeof state !== 'string') throw invalidArgument('state must be a string')
}

export async function* pages<Page extends { readonly next: string | null }>(
  read: (cursor: string | undefined) => Promise<Page>,
): AsyncIterableIterator<Page> {
  for (let cursor: string | null | undefined; cursor !== null;) {
    const page: Page = await read(cursor)
    yield page
    cursor = page.next
  }
}

async function* batches<Entry>(entries: AsyncIterable<Entry>): AsyncIterableIterator<Entry[]> {
  const batch: Entry[] = []
  for await (const entry of entries) if (batch.push(entry) === LETTERS_PER_READ) yield batch.splice(0)
  if (batch.length > 0) yield batch
}
