import type { Key, Shard } from '../../shard-map/index.ts'
import { AssertionFailure, LIMITS, present, rangeContains } from '../base/index.ts'
import { type ErrorValue, FlotillaError, type ReplyTo, type RequestKind, type RequestOf } from '../protocol/index.ts'
import type { IdempotentRetry } from './idempotent-retry.ts'
import { deadlineOf, until } from './route.ts'
import { type CallFailure, type CallTarget, RoutedCall } from './routed-call.ts'
import type { RoutingContext } from './routing-context.ts'
import type { CallOptions } from './types.ts'

/**
 * Scatter-gather: partitions items by shard, sends one request per shard, and returns the results in item order. A part
 * that is rejected after a range change is partitioned again. Items within a shard keep their order.
 */
export interface Scatter<Item, Result, Kind extends RequestKind> {
  readonly items: readonly Item[]
  readonly keyOf: (item: Item) => Key
  readonly isRead: boolean
  readonly anyReplica: boolean
  readonly options: CallOptions
  /** A part that reads too many bytes fails, instead of being divided. */
  readonly isIndivisible?: boolean
  /** Set for an idempotent write. */
  readonly retry?: IdempotentRetry | undefined
  request(shard: Shard, part: readonly Item[], which: Part): RequestOf<Kind>
  /** One result per item of the part. */
  results(reply: ReplyTo<NoInfer<Kind>>, which: Part): readonly Result[]
  /** The result for each item of a failed part. May throw to fail the whole call. */
  failed(error: ErrorValue): Result
}

/** The items for one shard. */
export interface Part {
  /** Item indexes in ascending order. */
  readonly positions: readonly number[]
  readonly retry: IdempotentRetry | undefined
}

export function scatter<Item, Result, Kind extends RequestKind>(
  context: RoutingContext,
  work: Scatter<Item, Result, Kind>,
): Promise<Result[]> {
  const results = new Array<Result>(work.items.length)
  const deadlineMs = deadlineOf(context, work.options)
  const job = { context, work, deadlineMs, results }
  const whole = { positions: work.items.map((_, position) => position), retry: work.retry }
  if (!context.cache.isEmpty) return sendParts(job, partitionByShard(job, whole), work.options)
  return context.refresher.whenKnown(work.options.timeoutMs).then(() => sendParts(job, partitionByShard(job, whole)))
}

/** Other writes to the shard wait while a piece is applied. */
const WRITE_SLICE_ITEMS = 16

/** The state of one `scatter` call. */
interface Job<Item, Result, Kind extends RequestKind> {
  readonly context: RoutingContext
  readonly work: Scatter<Item, Result, Kind>
  /** Shared by all parts, including time spent on map refreshes and repartitioning. */
  readonly deadlineMs: number
  readonly results: Result[]
  /** The errors of writes that may still be applied, by the first position of their part. */
  unresolved?: Map<number | undefined, FlotillaError>
}

/** Partitions the items by the current map. */
function partitionByShard<Item, Result, Kind extends RequestKind>(
  job: Job<Item, Result, Kind>,
  { positions, retry }: Part,
): readonly Part[] {
  if (isInOneShard(job, positions)) return [{ positions, retry: retry?.part() }]
  const { context, work } = job
  const byShard = new Map<number, number[]>()
  for (const position of positions) {
    const { id } = present(
      context.cache.locate(work.keyOf(present(work.items[position], 'item'))),
      'the shard of a key',
    )
    const own = byShard.get(id)
    if (own === undefined) byShard.set(id, [position])
    else own.push(position)
  }
  return Array.from(byShard.values(), (own) => ({ positions: own, retry: retry?.part() }))
}

function isInOneShard<Item, Result, Kind extends RequestKind>(
  { context, work }: Job<Item, Result, Kind>,
  positions: readonly number[],
): boolean {
  let shard: Shard | undefined
  for (const position of positions) {
    const key = work.keyOf(present(work.items[position], 'item'))
    if (shard === undefined) shard = present(context.cache.locate(key), 'the shard of a key')
    else if (!rangeContains(shard, key)) return false
  }
  return shard !== undefined
}

/** Resolves when these parts are complete. A FlotillaError fails only its part; other exceptions propagate. */
function sendParts<Item, Result, Kind extends RequestKind>(
  job: Job<Item, Result, Kind>,
  parts: readonly Part[],
  options = until(job.context, job.work.options, job.deadlineMs),
): Promise<Result[]> {
  return new Promise((resolve, reject) => {
    let open = parts.length
    const onDone = (): void => {
      if (--open === 0) resolve(job.results)
    }
    if (open === 0) resolve(job.results)
    for (const part of parts) {
      const onReply = (reply: ReplyTo<Kind> | CallFailure): void => {
        try {
          if (reply instanceof AssertionFailure) throw reply
          const rest = handleReply(job, part, reply)
          if (rest === undefined) onDone()
          else rest.then(onDone, reject)
        } catch (error) {
          reject(error)
        }
      }
      new RoutedCall<Kind>(job.context, new PartTarget(job, part), options, onReply, onReply).start()
    }
  })
}

/** Stores a part's results, or resends its items and returns a promise for that. */
function handleReply<Item, Result, Kind extends RequestKind>(
  job: Job<Item, Result, Kind>,
  part: Part,
  reply: ReplyTo<Kind> | FlotillaError,
): Promise<unknown> | undefined {
  const { work, results } = job
  const { positions } = part
  if (reply instanceof FlotillaError) {
    if (reply.code === 'STALE_EPOCH') return sendParts(job, partitionByShard(job, part))
    const canRepeat =
      work.isRead || reply.outcome === 'none' || (reply.outcome === 'unknown' && part.retry !== undefined)
    const canDivide = canRepeat && positions.length > 1 && work.isIndivisible !== true
    if (reply.code === 'BATCH_TOO_LARGE' && canDivide) return sendSlices(job, part, reply.bytes)
    if (reply.outcome === 'unknown') job.unresolved = (job.unresolved ?? new Map()).set(positions[0], reply)
  }
  const response = reply instanceof FlotillaError ? reply : resultsOf(work, reply, part)
  for (let i = 0; i < positions.length; i++) {
    const result = response instanceof FlotillaError ? work.failed(response) : (response[i] as Result)
    results[present(positions[i], 'position')] = result
  }
  return undefined
}

/**
 * Divides a part that reads too many `bytes`. The pieces run in sequence, which keeps their order and limits memory.
 */
async function sendSlices<Item, Result, Kind extends RequestKind>(
  job: Job<Item, Result, Kind>,
  { positions, retry }: Part,
  bytes = 0,
): Promise<void> {
  const slices = Math.max(2, bytes / LIMITS.answerValuesBytesMax)
  const sizeMax = job.work.isRead ? positions.length : WRITE_SLICE_ITEMS
  const size = Math.min(sizeMax, Math.max(1, Math.floor(positions.length / slices)))
  let unresolved: FlotillaError | undefined
  for (let from = 0; from < positions.length; from += size) {
    const slice = positions.slice(from, from + size)
    if (unresolved === undefined) await sendParts(job, [{ positions: slice, retry: retry?.part() }])
    else for (const position of slice) job.results[position] = job.work.failed(unresolved)
    // Later pieces could overtake such a write.
    for (const position of slice) unresolved ??= job.unresolved?.get(position)
  }
}

/** Routes a part to the shard of its first item, provided that this shard still has all items. */
class PartTarget<Item, Result, Kind extends RequestKind> implements CallTarget<Kind> {
  readonly isRead: boolean
  readonly anyReplica: boolean
  readonly retry: IdempotentRetry | undefined
  readonly #job: Job<Item, Result, Kind>
  readonly #part: Part
  readonly #items: readonly Item[]

  constructor(job: Job<Item, Result, Kind>, part: Part) {
    const { items, isRead, anyReplica } = job.work
    this.isRead = isRead
    this.anyReplica = anyReplica
    this.retry = part.retry
    this.#job = job
    this.#part = part
    this.#items = part.positions.map((position) => present(items[position], 'item'))
  }

  shard(): Shard | undefined {
    const { context, work } = this.#job
    return context.cache.locate(work.keyOf(present(this.#items[0], 'item')))
  }

  request(shard: Shard): RequestOf<Kind> | FlotillaError {
    const { work } = this.#job
    for (const item of this.#items) if (!rangeContains(shard, work.keyOf(item))) return rangeChanged(shard)
    return work.request(shard, this.#items, this.#part)
  }
}

function resultsOf<Item, Result, Kind extends RequestKind>(
  work: Scatter<Item, Result, Kind>,
  reply: ReplyTo<Kind>,
  part: Part,
): readonly Result[] | FlotillaError {
  try {
    return work.results(reply, part)
  } catch (error) {
    // A store's rejection of a malformed command is a FlotillaError. Anything else is a bug.
    if (error instanceof FlotillaError) return error
    throw error
  }
}

/** The error for a part that no longer fits in one shard. It was not sent. */
function rangeChanged(shard: Shard): FlotillaError {
  return new FlotillaError({
    code: 'STALE_EPOCH',
    message: `shard ${shard.id} has changed its range`,
    outcome: 'none',
    retryable: true,
  })
}
