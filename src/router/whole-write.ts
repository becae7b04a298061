/**
 * A write that one shard does as a whole or not at all: one command, so that all of its keys must lie there. With an idempotency key it may have been done when they still did, and what became of it
 * lies at the first key that it writes: where they are not in one shard any more, that is asked before anybody is refused. Atomic batches and transactions are such writes.
 */
import type { Key, Shard } from '../../shard-map/index.ts'
import { assert, present } from '../base/index.ts'
import type { KvOnce, KvOperationResult, KvResult } from '../machine/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import type { Repetition } from './repetition.ts'
import { deadlineOf, route, until } from './route.ts'
import type { RoutingContext } from './routing-context.ts'
import type { AdminRouter, CallOptions } from './types.ts'
import { refusalOf, type requestOf, resultsOf, writeRequest } from './write-shapes.ts'

export interface WholeWrite {
  /** The first key that it writes; of one that writes nothing, any. */
  readonly home: Key
  /** Why the shard cannot do it: it does not have all of the keys. Undefined when it has. */
  misfit(shard: Shard): FlotillaError | undefined
  request(shard: Shard, once: KvOnce | undefined): ReturnType<typeof requestOf>
  readonly options: CallOptions
  readonly repetition: Repetition | undefined
}

export interface WholeAnswer {
  readonly result: KvResult
  readonly shard: Shard
  /** The keys lie in several shards by now, and `result` is what became of it when they did not. */
  readonly isRemembered: boolean
  /** Of the request as a whole. */
  readonly deadlineMs: number
}

export async function sendWholeWrite(
  context: RoutingContext,
  admin: AdminRouter,
  { home, misfit, request, options, repetition }: WholeWrite,
): Promise<WholeAnswer> {
  const { view, refresher } = context
  const deadlineMs = deadlineOf(context, options)
  if (view.isEmpty) await refresher.whenKnown(options.timeoutMs)
  // Shards that have merged may be two for this router still. The opposite is found by the shard's leader.
  if (misfit(present(view.locate(home), 'the shard of a key')) !== undefined)
    await learnShardOf(context, admin, home, options, deadlineMs)
  let refusal: FlotillaError | undefined
  const { reply, shard } = await route(
    context,
    {
      shard: () => view.locate(home),
      request: (shard) => {
        refusal = misfit(shard)
        if (refusal === undefined) return request(shard, repetition?.once())
        if (repetition === undefined) return refusal
        return writeRequest(shard, [{ kind: 'get', key: home }], true, repetition.once())
      },
      isRead: false,
      anyReplica: false,
      repetition,
    },
    until(context, options, deadlineMs),
  )
  assert(reply.kind === 'write', `a write was answered with ${reply.kind}`)
  const { result } = reply
  if (refusal === undefined) return { result, shard, isRemembered: false, deadlineMs }
  // Nobody remembers it, and what came back is the answer to the question alone.
  const [first, second] = resultsOf(result)
  if (first?.kind !== 'get' || second !== undefined) return { result, shard, isRemembered: true, deadlineMs }
  throw repetition?.lost === undefined ? refusal : new FlotillaError(repetition.lost)
}

/** What it did, in the order of its operations. Rejects where it did nothing, because a condition did not hold or what had been read is not so any more. */
export function wholeResults(
  { result, shard }: Pick<WholeAnswer, 'result' | 'shard'>,
  repetition: Repetition | undefined,
): readonly KvOperationResult[] {
  const isRefusal = result.kind === 'aborted' || result.kind === 'conflict'
  // An earlier attempt may be what now makes it fail.
  if (isRefusal && repetition?.lost !== undefined) throw new FlotillaError(repetition.lost)
  if (result.kind === 'aborted' || result.kind === 'conflict') throw refusalOf(result, shard)
  return resultsOf(result)
}

/** Asks the shard that has the key, as far as is known here, for its range. */
async function learnShardOf(
  context: RoutingContext,
  admin: AdminRouter,
  key: Key,
  options: CallOptions,
  deadlineMs: number,
): Promise<void> {
  const { view } = context
  const { reply } = await route(
    context,
    {
      shard: () => view.locate(key),
      request: ({ id }) => ({ kind: 'read-shard', shard: id }),
      isRead: true,
      anyReplica: false,
    },
    until(context, options, deadlineMs),
  )
  if (reply.kind === 'shards') view.learnShards(reply.shards)
  // It was merged away itself.
  else await admin.map(until(context, options, deadlineMs))
}
