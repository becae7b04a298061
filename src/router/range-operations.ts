/** Counts and deletes key ranges in bounded steps, so that memory and the time per turn do not depend on their size. */
import type { Key } from '../../shard-map/index.ts'
import { assert, contentHash, LIMITS, utf8Encode } from '../base/index.ts'
import { type DeleteOrigin, errorValue, FlotillaError, type KeySpan, type UsageReply } from '../protocol/index.ts'
import { IdempotentRetry } from './idempotent-retry.ts'
import { deadlineOf, route, until } from './route.ts'
import type { CallTarget } from './routed-call.ts'
import type { RoutingContext } from './routing-context.ts'
import type { CallOptions, CountRequest, CountResponse, DeleteRangeOptions, DeleteRangeResponse } from './types.ts'
import { fingerprintOf, keyReused, requestOf } from './write-shapes.ts'

export async function countPage(
  context: RoutingContext,
  { start, end, consistency }: CountRequest,
  options: CallOptions,
): Promise<CountResponse> {
  if (!isBefore(start, end)) return { count: 0, next: undefined }
  const target: CallTarget<'scan'> = {
    shard: () => context.cache.locate(start),
    request: (shard) => ({
      kind: 'scan',
      shard: shard.id,
      rangeEpoch: shard.epoch.range,
      consistency,
      start,
      end,
      reverse: false,
      keysOnly: true,
      countOnly: true,
      itemsMax: LIMITS.scanPageItemsMax,
      bytesMax: LIMITS.scanPageBytesMax,
    }),
    isRead: true,
    anyReplica: consistency === 'stale',
  }
  const { reply, shard } = await route(context, target, options)
  const last = reply.items.at(-1)
  const next = reply.more && last !== undefined ? `${last.key}\0` : shard.end
  return { count: reply.items.length + (reply.omitted ?? 0), next: isBefore(next, end) ? next : undefined }
}

export async function usagePage(
  context: RoutingContext,
  prefix: Key,
  { start, end }: KeySpan,
  options: CallOptions,
): Promise<UsageReply> {
  const target: CallTarget<'usage'> = {
    shard: () => context.cache.locate(start),
    request: ({ id, epoch }) => ({ kind: 'usage', shard: id, rangeEpoch: epoch.range, prefix, start, end }),
    isRead: true,
    anyReplica: false,
  }
  const { reply } = await route(context, target, options)
  return reply
}

export async function deleteRange(
  context: RoutingContext,
  start: Key,
  end: Key | undefined,
  options: DeleteRangeOptions,
): Promise<DeleteRangeResponse> {
  const { idempotencyKey, shouldContinue } = options
  if (idempotencyKey === undefined && options.limit !== undefined) throw unrepeatableLimit()
  const limit = (options.limit ?? Number.POSITIVE_INFINITY) - (options.deletedBefore ?? 0)
  const deadlineMs = deadlineOf(context, options)
  const ofRange = fingerprintOf(sliceCommand(0, start, end))
  const fingerprint = options.limit === undefined ? ofRange : contentHash(utf8Encode(`${ofRange} ${options.limit}`))
  const whole =
    idempotencyKey === undefined ? undefined : new IdempotentRetry(idempotencyKey, fingerprint, context.time)
  const origin = { start, end, ...options.caller }
  let deleted = 0
  let from: Key | undefined = options.from ?? start
  try {
    while (isBefore(from, end) && deleted < limit) {
      const left = shouldContinue === undefined ? until(context, options, deadlineMs) : options
      const slice: Slice = await deleteSlice(context, from, origin, keysMaxFor(limit - deleted), whole?.part(), left)
      deleted += slice.deleted
      from = slice.next
      if (isBefore(from, end) && deleted < limit && shouldContinue?.() === false) return { deleted, next: from }
    }
  } catch (error) {
    // Once keys have been deleted, a failure must not report the outcome `none`.
    if (!(error instanceof FlotillaError) || deleted === 0 || error.outcome !== 'none') throw error
    const message = `${error.message}; ${deleted} keys of the range were already deleted`
    throw new FlotillaError({ ...error, message, outcome: 'unknown', retryable: false })
  }
  return { deleted }
}

/** A leader may enlarge a slice of exactly `rangeDeleteKeysMax` keys to the extended limit. */
function keysMaxFor(left: number): number {
  if (left >= LIMITS.extendedRangeDeleteKeysMax) return LIMITS.rangeDeleteKeysMax
  return Math.min(left, LIMITS.rangeDeleteKeysMax - 1)
}

function unrepeatableLimit(): FlotillaError {
  const message = 'a range delete with a limit requires an idempotency key'
  const hint = 'pass a new random key; without one, a repeated request would delete further keys'
  return new FlotillaError(errorValue('INVALID_ARGUMENT', message, { hint }))
}

interface Slice {
  readonly deleted: number
  readonly next: Key | undefined
}

async function deleteSlice(
  context: RoutingContext,
  from: Key,
  origin: DeleteOrigin,
  keysMax: number,
  retry: IdempotentRetry | undefined,
  options: CallOptions,
): Promise<Slice> {
  const { end } = origin
  const target: CallTarget<'write'> = {
    shard: () => context.cache.locate(from),
    request: (shard) => {
      const command = sliceCommand(shard.epoch.range, from, isBefore(shard.end, end) ? shard.end : end, keysMax)
      return { ...requestOf(shard, command, retry?.envelope()), withPlace: true, origin }
    },
    // A blind retry would report a wrong count, so without an idempotency key a lost reply has an unknown outcome.
    isRead: false,
    anyReplica: false,
    retry,
  }
  const { reply, shard } = await route(context, target, options)
  const { result } = reply
  if (result.kind === 'key-reused') throw keyReused('none')
  if (result.kind === 'range-deleted') return result
  assert(result.kind === 'delete-range', `unexpected result ${result.kind} of range delete`)
  return { deleted: result.deleted, next: result.more ? from : shard.end }
}

function sliceCommand(
  rangeEpoch: number,
  start: Key,
  end: Key | undefined,
  keysMax: number = LIMITS.rangeDeleteKeysMax,
) {
  return { kind: 'delete-range', rangeEpoch, start, end, keysMax } as const
}

/** Undefined stands for the end of the key space. */
function isBefore(key: Key | undefined, end: Key | undefined): key is Key {
  return key !== undefined && (end === undefined || key < end)
}
