/**
 * An atomic batch whose keys lie in several shards: a transaction. What it reads is read first, and the transaction relies on it, so that all of it is as of the one moment at which the writes happen.
 */
import { extended, present } from '../../base/index.ts'
import type { KvOperation, KvOperationResult, KvWrite } from '../../machine/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import { unwrittenReads, withReads } from '../reads-between.ts'
import type { Repetition } from '../repetition.ts'
import { until } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { CallOptions, Router } from '../types.ts'
import { type AcrossAnswer, commitAcross } from './commit-across.ts'
import { rememberedResults } from './remembered.ts'

export interface BatchAcross {
  readonly operations: readonly KvOperation[]
  readonly options: CallOptions
  readonly deadlineMs: number
  readonly repetition: Repetition | undefined
}

/** Others may write what it reads in the moment between. */
const READS_MAX = 10

/** Results of all operations. Revisions of other shards than the first key's are 0 where somebody else has finished the transaction there. */
export async function batchAcross(
  context: RoutingContext,
  router: Pick<Router, 'getMany'>,
  { operations, options, deadlineMs, repetition }: BatchAcross,
): Promise<AcrossAnswer> {
  const writes = operations.flatMap((operation): KvWrite[] => (operation.kind === 'get' ? [] : [operation]))
  const home = present(writes[0], 'an operation that writes').key
  let written = 0
  const places = operations.map(({ kind }) => (kind === 'get' ? undefined : written++))
  const keys = unwrittenReads(operations)
  const remembered = async (): Promise<readonly KvOperationResult[] | undefined> =>
    repetition && (await rememberedResults(context, home, repetition, until(context, options, deadlineMs)))
  // What was done is not denied because something cannot be read now.
  const before = await remembered()
  if (before !== undefined) return { results: before, isRemembered: true }
  for (let reads = 1; ; reads++) {
    const left = until(context, options, deadlineMs)
    const found = keys.length === 0 ? [] : await router.getMany(keys, extended(left, { consistency: 'linearizable' }))
    const checks = keys.map((key, i) => ({ key, revision: found[i]?.revision ?? 0 }))
    try {
      const answer = await commitAcross(context, {
        transaction: { checks, ranges: [], operations: writes },
        options,
        deadlineMs,
        repetition,
        wantsRevisions: true,
        places,
        remembered,
      })
      if (answer.isRemembered) return answer
      const known = new Map(keys.map((key, i) => [key, found[i]]))
      return { results: withReads(operations, answer.results, known), isRemembered: false }
    } catch (error) {
      // Only for what was read there is an index.
      const isOutdated =
        error instanceof FlotillaError && error.code === 'TRANSACTION_CONFLICT' && error.index !== undefined
      if (!isOutdated || reads >= READS_MAX || context.clock.nowMs() >= deadlineMs) throw error
    }
  }
}
