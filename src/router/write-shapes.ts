import type { Shard } from '../../shard-map/index.ts'
import { assert, contentHash, LIMITS } from '../base/index.ts'
import {
  encodeKvCommand,
  type KvOnce,
  type KvOperation,
  type KvOperationResult,
  type KvRepeatable,
  type KvResult,
} from '../machine/index.ts'
import { type ErrorValue, errorValue, FlotillaError, type Reply } from '../protocol/index.ts'
import type { BatchItemAnswer } from './types.ts'

/** From operations to the request that carries them to one shard, and from its reply to what callers get. Pure; used by the router. */

/** `once`: how the shard recognises it when it comes again. */
export function writeRequest(shard: Shard, operations: readonly KvOperation[], atomic: boolean, once?: KvOnce) {
  return requestOf(shard, { kind: 'operations', rangeEpoch: shard.epoch.range, atomic, operations }, once)
}

export function requestOf(shard: Shard, command: KvRepeatable, once: KvOnce | undefined) {
  const rangeEpoch = shard.epoch.range
  return {
    kind: 'write' as const,
    shard: shard.id,
    rangeEpoch,
    command: encodeKvCommand(once === undefined ? command : { kind: 'once', rangeEpoch, once, proposedMs: 0, command }),
  }
}

/** Of everything that the caller asked for, and nothing that depends on shards, time or the limits of a release: a repetition has the same. */
export function fingerprintOf(asked: KvRepeatable): number {
  return contentHash(encodeKvCommand(asked.kind === 'delete-range' ? { ...asked, keysMax: 1 } : asked))
}

export function writeResults(reply: Reply): readonly KvOperationResult[] {
  if (reply.kind !== 'write') assert(false, `a write was answered with ${reply.kind}`)
  return resultsOf(reply.result)
}

export function resultsOf(result: KvResult): readonly KvOperationResult[] {
  if (result.kind === 'malformed') {
    throw new FlotillaError({ code: 'INVALID_ARGUMENT', message: result.reason, outcome: 'none', retryable: false })
  }
  if (result.kind === 'key-reused') throw keyReused('none')
  if (result.kind !== 'operations') assert(false, `operations were answered with ${result.kind}`)
  return result.results
}

/** `lost`: how an earlier attempt ended that may have had an effect, or may still have one; then a failed condition says nothing. */
export function asBatchItem(result: KvOperationResult, lost?: ErrorValue): BatchItemAnswer {
  if (result.kind !== 'condition-failed') return { ok: true, result }
  if (lost !== undefined) return { ok: false, error: lost }
  return {
    ok: false,
    error: {
      code: 'PRECONDITION_FAILED',
      message: 'the condition does not hold',
      outcome: 'none',
      retryable: false,
      revision: result.revision ?? null,
    },
  }
}

export function keyReused(outcome: 'none' | 'unknown'): FlotillaError {
  return new FlotillaError(
    errorValue('IDEMPOTENCY_KEY_REUSED', 'the idempotency key belongs to another request, made in the last minutes', {
      outcome,
    }),
  )
}

export function crossShard(index: number): FlotillaError {
  return new FlotillaError({
    code: 'CROSS_SHARD',
    message: `operation ${index} belongs to another shard than operation 0: an atomic batch must stay within one shard`,
    outcome: 'none',
    retryable: false,
    index,
    hint: 'send it without `atomic`, or see `flotilla shard lookup KEY`',
  })
}

/** `excess`: what is too much about it. */
export function transactionTooLarge(excess: string): FlotillaError {
  const { transactionChecksMax, transactionFoundMax, transactionRangesMax, batchOpsMax } = LIMITS
  return new FlotillaError({
    code: 'BATCH_TOO_LARGE',
    message: `a transaction with ${excess} is too large`,
    outcome: 'none',
    retryable: false,
    hint: `at most ${transactionChecksMax} keys that are read, ${transactionFoundMax} found in ${transactionRangesMax} ranges, ${batchOpsMax} writes, and ${LIMITS.batchBytesMax} bytes`,
  })
}

export function severalShards(): FlotillaError {
  return new FlotillaError({
    code: 'CROSS_SHARD',
    message: 'the keys of the transaction lie in several shards; it must stay within one',
    outcome: 'none',
    retryable: false,
    hint: 'see `flotilla shard lookup KEY`',
  })
}

/** `index`: of the check that did not hold, or behind all checks, of the range. */
export function conflict(at: { readonly shard?: number; readonly index?: number } = {}): FlotillaError {
  const message = 'what the transaction had read has changed; nothing was written'
  return new FlotillaError(errorValue('TRANSACTION_CONFLICT', message, at))
}

/** Why a write that happens as a whole did not happen. */
export function refusalOf(result: KvResult & { readonly kind: 'aborted' | 'conflict' }, shard: Shard): FlotillaError {
  const { index } = result
  if (result.kind === 'conflict') return conflict({ shard: shard.id, index })
  return new FlotillaError({
    code: 'PRECONDITION_FAILED',
    message: `the condition of operation ${index} does not hold; nothing was changed`,
    outcome: 'none',
    retryable: false,
    shard: shard.id,
    index,
    revision: result.revision ?? null,
  })
}

/** What many reads found is more than one caller can be given at once. */
export function answerTooLarge(): FlotillaError {
  return new FlotillaError({
    code: 'BATCH_TOO_LARGE',
    message: `the values that were asked for have more than ${LIMITS.batchAnswerBytesMax} bytes together`,
    outcome: 'none',
    retryable: false,
    hint: 'ask for fewer keys at once',
  })
}
