/**
 * Lists the queues of a cluster. A queue is only a key prefix, so finding them all would read every key. Leaders therefore
 * keep an *entry* for each queue: the key `flotilla/queues/<name>/`, whose value is the time at which it was written.
 *
 * Life cycle of an entry:
 * 1. The round that gives a queue its counter writes the entry first.
 * 2. A queue that came into being otherwise, as by a restore of its prefix or under an earlier release, gets its entry
 *    from the periodic check that a push, take, pause or schedule starts, or from `flotilla queue ls --discover`.
 * 3. A list deletes an old entry whose queue has no keys. It is conditional, so it cannot undo a later step 1. One store
 *    lists all queues every few minutes for that purpose.
 *
 * Entries are hints. A list confirms each, and no operation fails because its entry cannot be written.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { bytesToLatin1, LIMITS, latin1ToBytes, prefixEnd } from '../../../base/index.ts'
import {
  type Arguments,
  isPause,
  type ListedQueue,
  numberIn,
  QUEUE_CATALOG,
  QueueLayout,
  type Results,
} from '../../../protocol/coordination/index.ts'
import { asFlotillaError } from '../../machine-host.ts'
import { Draft } from '../draft.ts'
import type { InstanceContext } from '../instance.ts'
import { encodeValue } from './public-form.ts'
import { below, keyOfPosition, positionOf } from './ranges.ts'

/** Bounds the delay of a queue's first push while the shard of the entries is unavailable. */
const CALL = { timeoutMs: 1_000 }
/** The entry of a queue in use is checked this often. */
const PERIOD_MS = 10_000
/** A younger entry may belong to a round that has yet to commit. */
const STALE_AFTER_MS = 60_000
const CHECKED_MAX = 10_000
const TIDY_MS = 300_000

type Context = Pick<InstanceContext, 'router' | 'clock' | 'onFatal'>

export class Catalog {
  readonly #context: Context
  /** The routing keys of the queues that were checked in this period. */
  readonly #checked = new Set<Key>()
  #periodEndMs = 0
  #tidyAtMs: number | undefined

  constructor(context: Context) {
    this.#context = context
  }

  async enter(keys: QueueLayout, kind: 'none' | 'absent' = 'none'): Promise<void> {
    const { router, clock } = this.#context
    const time = latin1ToBytes(String(Math.floor(clock.wallMs())))
    await router.put(QUEUE_CATALOG + keys.base, time, { kind }, CALL).catch(asFlotillaError)
  }

  /** Adds a missing entry in the background. */
  noteUse(routingKey: Key, layout: () => QueueLayout): void {
    const { router, clock, onFatal } = this.#context
    if (clock.nowMs() >= this.#periodEndMs || this.#checked.size >= CHECKED_MAX) {
      this.#checked.clear()
      this.#periodEndMs = clock.nowMs() + PERIOD_MS
    }
    if (this.#checked.has(routingKey)) return
    this.#checked.add(routingKey)
    this.#repair(new Draft(router, CALL), layout()).catch(asFlotillaError).catch(onFatal)
  }

  /** Starts a list in the background, if one is due. */
  tidy(nowMs: number): void {
    const { clock, onFatal } = this.#context
    this.#tidyAtMs ??= nowMs + TIDY_MS
    if (nowMs < this.#tidyAtMs) return
    this.#tidyAtMs = Number.POSITIVE_INFINITY
    this.#listAll()
      .catch(asFlotillaError)
      .then(() => {
        this.#tidyAtMs = clock.nowMs() + TIDY_MS
      }, onFatal)
  }

  /** Ordinary data can resemble a queue, so one without an entry needs keys that only a queue would have. */
  async describe(draft: Draft, keys: QueueLayout): Promise<Results['queues/describe']> {
    const isQueue = (await isUnmistakable(draft, keys)) || ((await exists(draft, keys)) && (await this.#hasEntry(keys)))
    return { exists: isQueue, paused: isQueue && isPause(draft.peek(keys.paused)?.value) }
  }

  /** Lists the queues whose keys all start with `prefix`, and with one of `permitted` unless that is empty. */
  async list(
    draft: Draft,
    prefix: Key,
    permitted: readonly Key[],
    { cursor, limit = LIMITS.scanPageItemsDefault }: Arguments['queues/list'],
  ): Promise<Results['queues/list']> {
    const queues: ListedQueue[] = []
    let position = cursor === undefined ? QUEUE_CATALOG : keyOfPosition(QUEUE_CATALOG, cursor)
    let left = limit
    for (const common of commonPrefixes(prefix, permitted)) {
      const first = QUEUE_CATALOG + common
      const start = first > position ? first : position
      const end = bytesToLatin1(prefixEnd(latin1ToBytes(first)) as Uint8Array)
      if (start >= end) continue
      if (left === 0) return { queues, next: positionOf(QUEUE_CATALOG, start) }
      const page = await draft.scan(start, end, left)
      queues.push(...(await this.#confirm(draft, page.items)))
      if (page.next !== undefined) return { queues, next: positionOf(QUEUE_CATALOG, page.next) }
      left -= page.items.length
      position = end
    }
    return { queues, next: null }
  }

  async #listAll(): Promise<void> {
    const { router } = this.#context
    const [start, end] = below(QUEUE_CATALOG)
    // A cluster without queues wakes no shard.
    const probe = { start, end, itemsMax: 1, keysOnly: true, reverse: false, consistency: 'stale' } as const
    if ((await router.scan(probe, CALL)).items.length === 0) return
    for (let cursor: string | null | undefined; cursor !== null;)
      cursor = (await this.list(new Draft(router, CALL), '', [], { cursor })).next
  }

  async #confirm(draft: Draft, items: Awaited<ReturnType<Draft['scan']>>['items']): Promise<ListedQueue[]> {
    const { router, clock } = this.#context
    const entries = items
      .map((item) => ({ ...item, name: item.key.slice(QUEUE_CATALOG.length, -1) }))
      .filter(({ key, name }) => key === `${QUEUE_CATALOG}${name}/` && name.length <= LIMITS.queueNameBytesMax)
      .map((entry) => ({ ...entry, keys: new QueueLayout(entry.name) }))
    await draft.fetch(entries.flatMap(({ keys }) => [keys.last, keys.paused]))
    const confirmed = entries.map(async ({ key, value, revision, name, keys }): Promise<ListedQueue[]> => {
      if (await exists(draft, keys)) {
        const { value: queue, encoding: keyEncoding } = encodeValue(latin1ToBytes(name))
        return [{ queue, keyEncoding, paused: isPause(draft.peek(keys.paused)?.value) }]
      }
      if (clock.wallMs() - numberIn(value) > STALE_AFTER_MS)
        await router.delete(key, { kind: 'revision', revision }, CALL).catch(asFlotillaError)
      return []
    })
    return (await Promise.all(confirmed)).flat()
  }

  async #repair(draft: Draft, keys: QueueLayout): Promise<void> {
    if (!(await this.#hasEntry(keys)) && (await exists(draft, keys))) await this.enter(keys, 'absent')
  }

  async #hasEntry({ base }: QueueLayout): Promise<boolean> {
    const entry = await this.#context.router.get(QUEUE_CATALOG + base, { ...CALL, consistency: 'linearizable' })
    return entry.found !== undefined
  }
}

/** A drained queue keeps its counter. One that only transactions or an earlier release have filled may lack it. */
async function exists(draft: Draft, keys: QueueLayout): Promise<boolean> {
  await draft.fetch([keys.last])
  const counter = draft.peek(keys.last)?.value
  if (counter !== undefined && /^\d{1,16}$/.test(bytesToLatin1(counter.subarray(0, 17)))) return true
  for (const prefix of [keys.scheduled, keys.items, keys.dead]) {
    const [first] = (await draft.list(...below(prefix), 1)).items
    if (first !== undefined && /^\d{16}(\D|$)/.test(first.key.slice(prefix.length))) return true
  }
  return false
}

/**
 * Whether the counter is a time in microseconds or has a job, pause or schedule beside it, or a job has been delivered, or
 * a job's key has its whole form.
 */
async function isUnmistakable(draft: Draft, keys: QueueLayout): Promise<boolean> {
  const startsWith = async (prefix: Key, form: RegExp): Promise<boolean> =>
    (await draft.list(...below(prefix), 1)).items.some(({ key }) => form.test(key.slice(prefix.length)))
  await draft.fetch([keys.last, keys.paused])
  const [counter = '', pause = ''] = [keys.last, keys.paused].map((key) =>
    bytesToLatin1(draft.peek(key)?.value.subarray(0, 17) ?? new Uint8Array()),
  )
  if (/^[1-4]\d{15}$/.test(counter)) return true
  const [item] = (await draft.list(...below(keys.items), 1)).items
  const number = item?.key.slice(keys.items.length) ?? ''
  const isNumbered = /^\d{16}$/.test(number)
  if (/^\d{1,16}$/.test(counter)) {
    if (/^\d{13}$/.test(pause) || (isNumbered && Number(number) <= Number(counter))) return true
    if (await startsWith(keys.upcoming, /^\d{16}\/[^/]+$/)) return true
  }
  if (isNumbered && (await startsWith(keys.attempts, /^\d{16}$/))) return true
  return (
    (await startsWith(keys.scheduled, /^\d{16}\/\d{16}.*\/\d+$/)) ||
    (await startsWith(keys.dead, /^\d{16}[^/]+\/(.*\/)?\d+$/))
  )
}

/** Ascending. A longer prefix than that of any queue is omitted. */
function commonPrefixes(prefix: Key, permitted: readonly Key[]): Key[] {
  if (permitted.length === 0) return [prefix]
  return permitted
    .filter((each) => each.startsWith(prefix) || prefix.startsWith(each))
    .map((each) => (each.length > prefix.length ? each : prefix))
    .filter((each) => each.length <= LIMITS.queueNameBytesMax + 1)
    .sort()
}
