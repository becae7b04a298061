import type { Key, Shard } from '../../shard-map/index.ts'
import { appended, present } from '../base/index.ts'
import { type ErrorValue, FlotillaError, type Reply, type Request } from '../protocol/index.ts'
import type { Repetition } from './repetition.ts'
import { deadlineOf, until } from './route.ts'
import { type CallTarget, RoutedCall } from './routed-call.ts'
import type { RoutingContext } from './routing-context.ts'
import type { CallOptions } from './types.ts'

/**
 * Cuts a list of items along the shard map, sends one request per shard, and puts the results back into the order of the items. When the
 * map changes on the way, the parts that were refused are cut again by the new map. Items of one shard keep their order.
 */
export interface Scatter<Item, Result> {
  readonly items: readonly Item[]
  readonly keyOf: (item: Item) => Key
  readonly isRead: boolean
  readonly anyReplica: boolean
  readonly options: CallOptions
  /** Of writes that may be sent again although they may have happened. */
  readonly repetition?: Repetition | undefined
  request(shard: Shard, part: readonly Item[], which: Part): Request
  /** One result per item of the part. */
  results(reply: Reply, which: Part): readonly Result[]
  /** What stands for each item of a part that failed; may throw to fail the whole. */
  failed(error: ErrorValue): Result
}

/** What is sent to one shard. */
export interface Part {
  /** Of its items, ascending. */
  readonly positions: readonly number[]
  readonly repetition: Repetition | undefined
}

export function scatter<Item, Result>(context: RoutingContext, work: Scatter<Item, Result>): Promise<Result[]> {
  const results = new Array<Result>(work.items.length)
  const deadlineMs = deadlineOf(context, work.options)
  const job = { context, work, deadlineMs, results }
  const whole = { positions: work.items.map((_, position) => position), repetition: work.repetition }
  if (!context.view.isEmpty) return sendParts(job, cut(job, whole), work.options)
  return context.refresher.whenKnown(work.options.timeoutMs).then(() => sendParts(job, cut(job, whole)))
}

/** One call of `scatter`. */
interface Job<Item, Result> {
  readonly context: RoutingContext
  readonly work: Scatter<Item, Result>
  /** All parts share it, however often they are cut anew and however long the map took to come. */
  readonly deadlineMs: number
  readonly results: Result[]
}

/** Cuts the items by the map as it is now. */
function cut<Item, Result>(job: Job<Item, Result>, { positions, repetition }: Part): readonly Part[] {
  if (isInOneShard(job, positions)) return [{ positions, repetition: repetition?.part() }]
  const { context, work } = job
  const byShard = new Map<number, number[]>()
  for (const position of positions) {
    const { id } = present(context.view.locate(work.keyOf(present(work.items[position], 'item'))), 'the shard of a key')
    const before = byShard.get(id)
    byShard.set(id, before === undefined ? [position] : appended(before, position))
  }
  let parts: Part[] = []
  for (const own of byShard.values()) parts = appended(parts, { positions: own, repetition: repetition?.part() })
  return parts
}

function isInOneShard<Item, Result>({ context, work }: Job<Item, Result>, positions: readonly number[]): boolean {
  let shard: Shard | undefined
  for (const position of positions) {
    const key = work.keyOf(present(work.items[position], 'item'))
    if (shard === undefined) shard = present(context.view.locate(key), 'the shard of a key')
    else if (!contains(shard, key)) return false
  }
  return shard !== undefined
}

/** Resolves with the job's results when these parts have theirs. Only typed errors stand for a failed part; bugs go up. */
function sendParts<Item, Result>(
  job: Job<Item, Result>,
  parts: readonly Part[],
  options = until(job.context, job.work.options, job.deadlineMs),
): Promise<Result[]> {
  return new Promise((resolve, reject) => {
    let open = parts.length
    const ended = (): void => {
      if (--open === 0) resolve(job.results)
    }
    if (open === 0) resolve(job.results)
    for (const part of parts) {
      const answered = (reply: Reply | FlotillaError): void => {
        try {
          const rest = take(job, part, reply)
          if (rest === undefined) ended()
          else rest.then(ended, reject)
        } catch (error) {
          reject(error)
        }
      }
      new RoutedCall(job.context, new PartTarget(job, part), options, answered, answered).start()
    }
  })
}

/** Puts the part's results in their places; or sends its items again, and returns when that is done. */
function take<Item, Result>(
  job: Job<Item, Result>,
  part: Part,
  reply: Reply | FlotillaError,
): Promise<unknown> | undefined {
  const { work, results } = job
  const { positions } = part
  if (reply instanceof FlotillaError) {
    if (reply.code === 'STALE_EPOCH') return sendParts(job, cut(job, part))
    if (reply.code === 'BATCH_TOO_LARGE' && work.isRead && positions.length > 1) return sendHalves(job, part)
  }
  const answer = reply instanceof FlotillaError ? reply : resultsOf(work, reply, part)
  for (let i = 0; i < positions.length; i++) {
    const result = answer instanceof FlotillaError ? work.failed(answer) : (answer[i] as Result)
    results[present(positions[i], 'position')] = result
  }
  return undefined
}

/** Nobody knew how large the values are. One after the other, so that the halves are not in memory twice. */
async function sendHalves<Item, Result>(job: Job<Item, Result>, { positions, repetition }: Part): Promise<void> {
  const middle = Math.ceil(positions.length / 2)
  await sendParts(job, [{ positions: positions.slice(0, middle), repetition }])
  await sendParts(job, [{ positions: positions.slice(middle), repetition }])
}

/** The shard of a part's first item, as long as that has all of them. */
class PartTarget<Item, Result> implements CallTarget {
  readonly isRead: boolean
  readonly anyReplica: boolean
  readonly repetition: Repetition | undefined
  readonly #job: Job<Item, Result>
  readonly #part: Part
  readonly #items: readonly Item[]

  constructor(job: Job<Item, Result>, part: Part) {
    const { items, isRead, anyReplica } = job.work
    this.isRead = isRead
    this.anyReplica = anyReplica
    this.repetition = part.repetition
    this.#job = job
    this.#part = part
    this.#items = part.positions.map((position) => present(items[position], 'item'))
  }

  shard(): Shard | undefined {
    const { context, work } = this.#job
    return context.view.locate(work.keyOf(present(this.#items[0], 'item')))
  }

  request(shard: Shard): Request | FlotillaError {
    const { work } = this.#job
    for (const item of this.#items) if (!contains(shard, work.keyOf(item))) return cutDifferently(shard)
    return work.request(shard, this.#items, this.#part)
  }
}

function resultsOf<Item, Result>(
  work: Scatter<Item, Result>,
  reply: Reply,
  part: Part,
): readonly Result[] | FlotillaError {
  try {
    return work.results(reply, part)
  } catch (error) {
    // A store that did not understand the part says so in its answer; all else is a bug.
    if (error instanceof FlotillaError) return error
    throw error
  }
}

/** The map has changed since the items were put together; nothing was sent. */
function cutDifferently(shard: Shard): FlotillaError {
  return new FlotillaError({
    code: 'STALE_EPOCH',
    message: `shard ${shard.id} has changed its range`,
    outcome: 'none',
    retryable: true,
  })
}

export function contains(shard: Shard, key: Key): boolean {
  return key >= shard.start && (shard.end === undefined || key < shard.end)
}
