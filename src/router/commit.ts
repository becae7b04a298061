/** Commits a transaction: with one command if its keys are in one shard, otherwise by two-phase commit. */

import type { Key, Shard } from '../../shard-map/index.ts'
import { rangeContains } from '../base/index.ts'
import type { KvIdempotency } from '../machine/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import type { IdempotentRetry } from './idempotent-retry.ts'
import { deadlineOf, route, until } from './route.ts'
import type { CallTarget } from './routed-call.ts'
import type { RoutingContext } from './routing-context.ts'
import { atomicResults, sendWholeWrite } from './single-shard-write.ts'
import { commitCrossShard } from './transactions/cross-shard-commit.ts'
import { partitionTransaction } from './transactions/partition.ts'
import { storedResults } from './transactions/stored-results.ts'
import { Turns } from './transactions/turns.ts'
import type { AdminRouter, CommitRequest, CommitResponse, WriteCallOptions } from './types.ts'
import { requestOf, severalShards } from './write-shapes.ts'

export interface Commit {
  readonly request: CommitRequest
  readonly options: WriteCallOptions
  readonly retry: IdempotentRetry | undefined
}

export function commit(context: RoutingContext, admin: AdminRouter, work: Commit): Promise<CommitResponse> {
  const primaryKey = primaryKeyOf(work.request)
  if (primaryKey === undefined) return Promise.resolve({ results: [] })
  const shard = context.cache.locate(primaryKey)
  if (shard === undefined) return commitWhenMapIsKnown(context, admin, work)
  if (!fits(shard, work.request))
    return commitInSeveralShards(context, primaryKey, work, deadlineOf(context, work.options))
  if (work.retry !== undefined) return commitIdempotent(context, admin, primaryKey, work)
  return commitInOneShard(context, primaryKey, work)
}

async function commitWhenMapIsKnown(
  context: RoutingContext,
  admin: AdminRouter,
  work: Commit,
): Promise<CommitResponse> {
  const { request, options, retry } = work
  const deadlineMs = deadlineOf(context, options)
  await context.refresher.whenKnown(options.timeoutMs)
  return await commit(context, admin, { request, options: until(context, options, deadlineMs), retry })
}

/** The common case. If a split has separated the keys, the command has no effect and two-phase commit takes over. */
function commitInOneShard(context: RoutingContext, primaryKey: Key, work: Commit): Promise<CommitResponse> {
  const { request, options } = work
  const deadlineMs = deadlineOf(context, options)
  const turns = options.turn && new Turns(context, options, deadlineMs)
  const target: CallTarget<'write'> = {
    shard: () => context.cache.locate(primaryKey),
    request: (shard) => crossShardErrorOf(shard, request) ?? transactionRequest(shard, request, undefined, turns),
    isRead: false,
    anyReplica: false,
    retry: undefined,
  }
  return route(context, target, options).then(
    ({ reply, shard }) => {
      return { results: atomicResults({ result: reply.result, shard }, undefined) }
    },
    (error: unknown) => {
      if (!isCrossShardError(error)) throw error
      return commitInSeveralShards(context, primaryKey, work, deadlineMs)
    },
  )
}

/** Commits with an idempotency key. An earlier request may have committed before a split separated the keys. */
async function commitIdempotent(
  context: RoutingContext,
  admin: AdminRouter,
  primaryKey: Key,
  work: Commit,
): Promise<CommitResponse> {
  const { request, options, retry } = work
  const deadlineMs = deadlineOf(context, options)
  const turns = options.turn && new Turns(context, options, deadlineMs)
  const response = await unlessCrossShard(
    sendWholeWrite(context, admin, {
      primaryKey,
      crossShardError: (shard) => crossShardErrorOf(shard, request),
      request: (shard, once) => transactionRequest(shard, request, once, turns),
      options,
      retry,
    }),
  )
  if (response === undefined) return await commitInSeveralShards(context, primaryKey, work, deadlineMs)
  // The leader cannot delay this conflict, because an idempotent request is repeated if its response takes long.
  if (turns?.isReturning === true && response.result.kind === 'conflict') {
    const partitions = partitionTransaction(request, context.cache)
    await turns.take(partitions, partitions[0], 0)
  }
  return { results: atomicResults(response, retry) }
}

async function commitInSeveralShards(
  context: RoutingContext,
  primaryKey: Key,
  { request, options, retry }: Commit,
  deadlineMs: number,
): Promise<CommitResponse> {
  const { results } = await commitCrossShard(context, {
    transaction: request,
    options,
    deadlineMs,
    retry,
    wantsRevisions: options.revisions !== false,
    positions: request.operations.map((_, position) => position),
    findStoredResults: async () =>
      retry && (await storedResults(context, primaryKey, retry, until(context, options, deadlineMs))),
  })
  return { results }
}

function transactionRequest(
  shard: Shard,
  { checks, ranges, operations }: CommitRequest,
  once: KvIdempotency | undefined,
  turns: Turns | undefined,
) {
  const command = { kind: 'transaction', rangeEpoch: shard.epoch.range, checks, ranges, operations } as const
  const request = requestOf(shard, command, once)
  return turns === undefined ? request : { ...request, ticket: turns.ticket() }
}

/** Resolves to undefined if the request had no effect because its keys span shards. */
export async function unlessCrossShard<Result>(response: Promise<Result>): Promise<Result | undefined> {
  try {
    return await response
  } catch (error) {
    if (isCrossShardError(error)) return undefined
    throw error
  }
}

function isCrossShardError(error: unknown): boolean {
  return error instanceof FlotillaError && error.code === 'CROSS_SHARD'
}

function crossShardErrorOf(shard: Shard, request: CommitRequest): FlotillaError | undefined {
  return fits(shard, request) ? undefined : severalShards()
}

function primaryKeyOf({ checks, ranges, operations }: CommitRequest): Key | undefined {
  return operations[0]?.key ?? checks[0]?.key ?? ranges[0]?.start
}

function fits(shard: Shard, { checks, ranges, operations }: CommitRequest): boolean {
  for (const { key } of operations) if (!rangeContains(shard, key)) return false
  for (const { key } of checks) if (!rangeContains(shard, key)) return false
  return ranges.every(
    ({ start, end }) => start >= shard.start && (shard.end === undefined || (end !== undefined && end <= shard.end)),
  )
}
