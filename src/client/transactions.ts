/**
 * Interactive transactions with optimistic concurrency control, built on the public client API. Reads take no locks,
 * and writes are buffered. The commit is one `txn` that validates the read set; after a conflict, the function runs
 * again when the leaders give it a turn.
 */
import { type CancelSignal, exponentialBackoffMs, LIMITS, type Random, sleep } from '../base/index.ts'
import type { TurnRequest } from '../protocol/calls/index.ts'
import { FlotillaError } from '../protocol/error-api/index.ts'
import { clientClosed, invalidArgument, transient } from './arguments.ts'
import { leaseOf } from './internals.ts'
import type { LocksOptions } from './locking/locks.ts'
import { throwIfAborted, toCallOptions } from './options.ts'
import { Attempt } from './transaction-attempt.ts'
import type { Client, Lock, RequestOptions, TransactOptions, Tx, TxnOptions, TxnRequest, TxnResult } from './types.ts'

/** The time, randomness and identity that locks and transactions need. */
export interface ClientWorld extends LocksOptions {
  readonly random: Random
}

/** Short, because closing a client waits for its requests. */
const GIVE_UP_TIMEOUT_MS = 1_000
const BACKOFF_MS_MAX = 1_000
/** Covers a timer that fires late. */
const RESERVE_MS_MIN = 50

/** Marks an attempt whose read set failed validation. */
const CONFLICT = Symbol('changed')

export interface TxClient extends Pick<Client, 'batch' | 'scan'> {
  txn(request: TxnRequest, options: TxnOptions, turn: TurnRequest): Promise<TxnResult>
}

/** See `Client.transact`. `closed` ends a call that is between attempts. */
export async function transact<T>(
  client: TxClient,
  world: ClientWorld,
  run: (tx: Tx) => Promise<T>,
  options: TransactOptions,
  closed?: CancelSignal,
): Promise<T> {
  if (typeof run !== 'function') throw invalidArgument('the first argument of transact must be a function')
  toCallOptions('transact', options)
  const { clock, awaited, random } = world
  const { attempts, timeout = LIMITS.requestTimeoutMsDefault, ifHolding, ...request } = options
  const deadlineMs = clock.nowMs() + timeout
  const left = (): RequestOptions => ({ ...request, timeout: toTimeout(deadlineMs - clock.nowMs()) })
  const throwIfEnded = (): void => {
    throwIfAborted(options.signal)
    if (closed?.aborted === true) throw clientClosed()
  }
  const id = random.below(2 ** 32)
  let attempt = 1
  let first: { readonly nowMs: number; readonly wallMs: number } | undefined
  let runMs = 0
  /** The last commit, if it has left a turn. */
  let lost: TxnRequest | undefined
  let turnMs = 0
  let backoffs = 0
  const commit = async (txn: TxnRequest): Promise<TxnResult> => {
    const nowMs = clock.nowMs()
    first ??= { nowMs, wallMs: clock.wallMs() }
    const isDue = isTurnDue(attempt, runMs, lost === undefined ? nowMs - turnMs : 0)
    const wantsTurn = isDue && attempt !== attempts
    const turn = { id, startedMs: first.wallMs, ageMs: nowMs - first.nowMs, runMs: wantsTurn ? Math.max(1, runMs) : 0 }
    const result = await client.txn(txn, { ...left(), revisions: false }, turn)
    // A read-only commit may not reach the shards of the turn.
    if (txn.then?.length !== 0 || !result.succeeded) lost = wantsTurn && !result.succeeded ? txn : undefined
    if (wantsTurn) turnMs = clock.nowMs()
    return result
  }
  const timedRun = async (tx: Tx): Promise<T> => {
    const startedMs = clock.nowMs()
    try {
      return await run(tx)
    } finally {
      runMs = clock.nowMs() - startedMs
    }
  }
  try {
    for (; ; attempt++) {
      const leftBeforeMs = deadlineMs - clock.nowMs()
      const tx = new Attempt(client, left, world)
      const result = await runAttempt(tx, timedRun, commit, ifHolding)
      if (result !== CONFLICT) return result
      if (attempt === attempts) throw conflictError(attempt)
      const leftMs = deadlineMs - clock.nowMs()
      const attemptMs = leftBeforeMs - leftMs
      // A commit that the deadline interrupts would turn a definite failure into an unknown outcome.
      const reserveMs = Math.min(2 * attemptMs + RESERVE_MS_MIN, timeout / 20)
      // A pause would waste the turn, and others would wait for it too.
      const backoffMs =
        lost === undefined ? exponentialBackoffMs(backoffs++, Math.max(1, attemptMs), BACKOFF_MS_MAX) : 0
      const boundMs = Math.min(backoffMs, leftMs / 4)
      const untilTurnMs = turnMs + turnGapMs(runMs) - clock.nowMs()
      // A pause must not pass the next turn, which may have become due during this attempt.
      const isTurnNear = untilTurnMs > -attemptMs && untilTurnMs <= boundMs
      const pauseMs = isTurnNear ? Math.max(0, untilTurnMs) : boundMs * (0.5 + random.below(500) / 1_000)
      throwIfEnded()
      if (clock.nowMs() + pauseMs + reserveMs >= deadlineMs) throw conflictError(attempt)
      if (pauseMs > 0) await sleep(awaited, pauseMs, options.signal, closed)
      throwIfEnded()
    }
  } finally {
    if (lost !== undefined) giveUpTurn(client, lost, id)
  }
}

/**
 * A call that keeps losing in its turns probably overwrites its own read, and would only delay others. After its first
 * turns, fewer if they are long, it gets one per second or per four runs, and backs off in between.
 */
function isTurnDue(attempt: number, runMs: number, sinceLastMs: number): boolean {
  return attempt <= (runMs < 100 ? 8 : 2) || sinceLastMs >= turnGapMs(runMs)
}

function turnGapMs(runMs: number): number {
  return Math.max(1_000, 4 * runMs)
}

/** Best effort, because an unused turn lapses. */
function giveUpTurn(client: TxClient, lost: TxnRequest, id: number): void {
  const gets = (lost.then ?? []).map(({ key }) => ({ op: 'get', key }) as const)
  client
    .txn(
      { ...lost, then: gets },
      { timeout: GIVE_UP_TIMEOUT_MS },
      { id, startedMs: 0, ageMs: 0, runMs: 0, isOver: true },
    )
    .catch(() => {})
}

async function runAttempt<T>(
  tx: Attempt,
  run: (tx: Tx) => Promise<T>,
  commit: (request: TxnRequest) => Promise<TxnResult>,
  lock: Lock | undefined,
): Promise<T | typeof CONFLICT> {
  const send = async (request: TxnRequest): Promise<boolean> => {
    try {
      return (await commit(request)).succeeded
    } catch (error) {
      // The router gave up waiting for the locks of other transactions.
      if (error instanceof FlotillaError && error.code === 'TRANSACTION_CONFLICT' && error.outcome === 'none')
        return false
      throw error
    }
  }
  // If the reads cannot be validated, the error that prompted the check is reported.
  const wasConsistent = (): Promise<boolean> => send({ ...tx.toRequest(), then: [] }).catch(() => true)
  let response: T
  try {
    if (lock !== undefined) await tx.requireLease(leaseOf(lock))
    response = await run(tx)
    for (const work of tx.deferred) await work
  } catch (error) {
    tx.end()
    // An error caused by an inconsistent view is discarded, and the function is retried.
    if (tx.hasFailed || !tx.needsValidation || (await wasConsistent())) throw error
    return CONFLICT
  }
  tx.end()
  try {
    if (tx.needsCommit && !(await send(tx.toRequest()))) return CONFLICT
    for (const notify of tx.afterCommit) notify()
    return response
  } catch (error) {
    if (!(error instanceof FlotillaError) || error.code !== 'PRECONDITION_FAILED') throw error
    // An increment may have failed only because its delta was computed from an inconsistent view.
    if (!(await wasConsistent())) return CONFLICT
    throw tx.withFailedKey(error)
  }
}

function toTimeout(leftMs: number): number {
  if (leftMs > 0) return Math.max(1, leftMs)
  const message = 'the transaction timed out; none of its own writes was applied'
  throw transient('TIMEOUT', message, 'increase the timeout, or make the transaction smaller')
}

function conflictError(attempts: number): FlotillaError {
  const message = `the transaction conflicted with other writes in all ${attempts} attempts; none of its own writes was applied`
  const hint =
    'retry with backoff, or make it smaller; a write in its function that bypasses tx, such as that of a collection ' +
    'without .in(tx), conflicts with its reads and was applied in each attempt'
  return transient('TRANSACTION_CONFLICT', message, hint)
}
