/** Transactions. One whose keys lie in one shard is one command, which is applied if everything that was read is still so; others take more steps (`transactions/`). */
import type { Key, Shard } from '../../shard-map/index.ts'
import { present } from '../base/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import type { Repetition } from './repetition.ts'
import { deadlineOf, until } from './route.ts'
import type { RoutingContext } from './routing-context.ts'
import { contains } from './scatter.ts'
import { commitAcross } from './transactions/commit-across.ts'
import { rememberedResults } from './transactions/remembered.ts'
import type { AdminRouter, CommitAnswer, CommitRequest, WriteCallOptions } from './types.ts'
import { sendWholeWrite, wholeResults } from './whole-write.ts'
import { requestOf, severalShards } from './write-shapes.ts'

export interface Commit {
  readonly request: CommitRequest
  readonly options: WriteCallOptions
  readonly repetition: Repetition | undefined
}

export async function commit(context: RoutingContext, admin: AdminRouter, work: Commit): Promise<CommitAnswer> {
  const { request, options, repetition } = work
  const home = homeOf(request)
  if (home === undefined) return { results: [] }
  const deadlineMs = deadlineOf(context, options)
  if (context.view.isEmpty) await context.refresher.whenKnown(options.timeoutMs)
  if (fits(present(context.view.locate(home), 'the shard of a key'), request)) {
    // The map may have taken its time.
    const left = { request, options: until(context, options, deadlineMs), repetition }
    const answer = await unlessSpread(commitInOneShard(context, admin, home, left))
    if (answer !== undefined) return answer
  }
  const { results } = await commitAcross(context, {
    transaction: request,
    options,
    deadlineMs,
    repetition,
    wantsRevisions: options.revisions !== false,
    places: request.operations.map((_, position) => position),
    remembered: async () =>
      repetition && (await rememberedResults(context, home, repetition, until(context, options, deadlineMs))),
  })
  return { results }
}

async function commitInOneShard(
  context: RoutingContext,
  admin: AdminRouter,
  home: Key,
  { request, options, repetition }: Commit,
): Promise<CommitAnswer> {
  const { checks, ranges, operations } = request
  const misfit = (shard: Shard): FlotillaError | undefined => (fits(shard, request) ? undefined : severalShards())
  const answer = await sendWholeWrite(context, admin, {
    home,
    misfit,
    request: (shard, once) =>
      requestOf(shard, { kind: 'transaction', rangeEpoch: shard.epoch.range, checks, ranges, operations }, once),
    options,
    repetition,
  })
  return { results: wholeResults(answer, repetition) }
}

/** Undefined where the keys lie in several shards, and nothing has happened. */
export async function unlessSpread<Answer>(answer: Promise<Answer>): Promise<Answer | undefined> {
  try {
    return await answer
  } catch (error) {
    if (error instanceof FlotillaError && error.code === 'CROSS_SHARD') return undefined
    throw error
  }
}

function homeOf({ checks, ranges, operations }: CommitRequest): Key | undefined {
  return operations[0]?.key ?? checks[0]?.key ?? ranges[0]?.start
}

function fits(shard: Shard, { checks, ranges, operations }: CommitRequest): boolean {
  for (const { key } of operations) if (!contains(shard, key)) return false
  for (const { key } of checks) if (!contains(shard, key)) return false
  return ranges.every(
    ({ start, end }) => start >= shard.start && (shard.end === undefined || (end !== undefined && end <= shard.end)),
  )
}
