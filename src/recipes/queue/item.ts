/** The worker's handle on a delivery. */
import { bytesToLatin1, fnv1a, latin1ToBytes, present, sleep } from '../../base/index.ts'
import {
  invalidArgument,
  type Lock,
  leaseOf,
  type OwnedBytes,
  rejectUnknownFields,
  type Tx,
  txScopeOf,
} from '../../client/index.ts'
import {
  type Arguments,
  decodeLock,
  decodeReceipt,
  isTransient,
  type JobDetails,
  QueueLayout,
} from '../../protocol/coordination/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { rejectArguments, world } from '../coordination.ts'
import { errorText } from './failure.ts'
import type { Layout } from './layout.ts'
import type { QueueLink } from './queue-link.ts'
import { checkDelay } from './retry-policy.ts'
import type { Item, JobHistory } from './types.ts'

const RETRY_MS = 200
const RETRY_PERIOD_MS = 60_000
/** A token's rate is measured over one second. */
const THROTTLED: Return = { reason: 'throttled', delay: 1_000 }

type Return = Omit<Arguments['queues/give-back'], 'receipt'>
type Ending = 'queues/done' | 'queues/give-back' | 'queues/fail'

/** The key of a job's `StoredDefaults`, which only a typed queue uses. */
const DEFAULTS = Symbol('defaults')

interface StoredDefaults {
  readonly kept: string | undefined
  /** Only a delivery can store defaults. Rejects if it is stale. */
  readonly keep?: (defaults: string) => Promise<void>
}

/** One delivery of a job. It is valid while the item and the lock keep their revisions. */
interface Delivery {
  readonly id: string
  /** The padded number of the item. */
  readonly number: string
  readonly revision: number
  readonly value: OwnedBytes
  readonly attempts: number
  readonly lock: Lock
  readonly receipt: string
  readonly details: JobDetails
}

/** An item, with the members that only `work` uses. */
export interface TakenItem {
  readonly item: Item
  readonly lock: Lock
  /** Whether its worker has completed or returned it. */
  isFinished(): boolean
  /** Returns the item without counting the attempt. */
  refund(): Promise<unknown>
}

export function itemOf(delivery: Delivery, link: QueueLink, keys: Layout): TakenItem {
  const { id, attempts, number, revision, lock, receipt } = delivery
  const lease = leaseOf(lock)
  let isFinished = false
  const finished = (): void => {
    isFinished = true
    lease.forget()
  }
  const send = async <Name extends Ending | 'queues/keep-defaults'>(
    name: Name,
    fields: Omit<Arguments[Name], 'receipt'>,
  ): Promise<boolean> => {
    // Throws if the cluster has been replaced, where the receipt could match another job.
    leaseOf(lock)
    return (await link.call(name, { receipt, ...fields } as Arguments[Name])).ok
  }
  const finish = async (name: Ending, fields: Return = {}): Promise<boolean> => {
    if (isFinished) return false
    try {
      const ok = await whileHeld(lock, () => send(name, fields))
      if (ok) finished()
      return ok
    } catch (error) {
      // A release would make the job available at once, whatever its delay.
      if (name !== 'queues/done') lease.forget()
      throw error
    } finally {
      await lock.release()
    }
  }
  /** Set once the lease has ended under throttling. An ordinary return must not overtake it. */
  let refunding: Promise<unknown> | undefined
  const giveBack = (fields: Return): Promise<unknown> =>
    refunding ??
    finish('queues/give-back', fields).catch((error: unknown) => {
      // The move is atomic, so the item is in either its old position or the new one.
      if (!(error instanceof FlotillaError)) throw error
    })
  // The lease ends here before its key expires, so the receipt is still valid. If this fails, the attempt counts.
  lease.onThrottled(() => {
    lease.forget()
    refunding = send('queues/give-back', THROTTLED).catch(() => {})
  })
  const item: Item = {
    id,
    attempts,
    value: delivery.value,
    ...historyOf(delivery.details),
    get signal() {
      return lock.signal
    },
    async done(...extra: unknown[]) {
      rejectArguments('done', extra)
      return await finish('queues/done')
    },
    async giveBack(options = {}) {
      rejectUnknownFields(options, 'the argument of giveBack', ['delay', 'error'])
      await giveBack({ delay: checkDelay('delay', options.delay), ...errorField(options.error) })
    },
    async fail(error, ...extra: unknown[]) {
      rejectArguments('fail', extra)
      return refunding === undefined && (await finish('queues/fail', errorField(error)))
    },
    doneIn(transaction, ...extra: unknown[]) {
      rejectArguments('doneIn', extra)
      const { tx, hooks } = txScopeOf(transaction) ?? {}
      if (tx === undefined || hooks === undefined)
        throw invalidArgument('the argument of doneIn must be the transaction of a call to transact')
      for (const key of keysOf(keys, number, id)) tx.del(link.within(tx, key))
      const isCurrent = hooks.requireLease(leaseOf(lock), { key: link.absolute(keys.items + number), revision })
      hooks.defer(isCurrent)
      hooks.afterCommit.push(finished)
      return isCurrent
    },
  }
  const keep = async (defaults: string): Promise<void> => {
    const isValid = await whileHeld(lock, () => send('queues/keep-defaults', { defaults }))
    if (!isValid) throw staleDelivery('started')
  }
  attachDefaults(item, { kept: delivery.details.defaults, keep })
  return { item, lock, isFinished: () => isFinished, refund: () => giveBack(THROTTLED) }
}

/**
 * As `doneIn`, for a caller that has only the receipt. `tx` is without a namespace. Rejects with the `reason` `lease-lost` if the
 * receipt is stale.
 */
export async function doneByReceipt(tx: Tx, queue: Uint8Array, receipt: string): Promise<void> {
  const decoded = decodeReceipt(receipt)
  if (decoded === undefined) throw staleDelivery('completed')
  const { number, revision, token, hash } = decoded
  const keys = new QueueLayout(bytesToLatin1(queue))
  const [item, taken] = [latin1ToBytes(keys.items + number), latin1ToBytes(keys.taken + number)]
  const [lock, state] = await tx.getMany([taken, latin1ToBytes(keys.attempts + number)])
  const holder = lock && decodeLock(lock)?.id
  if (holder === undefined || fnv1a(holder) >>> 0 !== hash) throw staleDelivery('completed')
  await present(txScopeOf(tx)?.hooks, 'a transaction').requireLease(
    { key: taken, revision: token },
    { key: item, revision },
  )
  for (const key of keysOf(keys, number, keys.stateOf(keys.items + number, state).id)) tx.del(latin1ToBytes(key))
}

/** The public details of a job. Those that it lacks are absent. */
export function historyOf({ lastError, failedAt, scheduledAt }: JobDetails = {}): JobHistory {
  return {
    ...(lastError !== undefined && { lastError }),
    ...(failedAt !== undefined && { failedAt }),
    ...(scheduledAt !== undefined && { scheduledAt }),
  }
}

export function attachDefaults<Job extends object>(job: Job, defaults: StoredDefaults): Job {
  return Object.defineProperty(job, DEFAULTS, { value: defaults })
}

export function defaultsOf(job: object): StoredDefaults | undefined {
  return (job as { readonly [DEFAULTS]?: StoredDefaults })[DEFAULTS]
}

export function staleDelivery(action: 'started' | 'completed'): FlotillaError {
  const message = `the job was not ${action}, because its lease has ended or it was deleted`
  return new FlotillaError({
    code: 'PRECONDITION_FAILED',
    reason: 'lease-lost',
    message,
    hint: 'unless it is done or deleted, the job is delivered again',
    outcome: 'none',
    retryable: false,
  })
}

function errorField(error: unknown): Return {
  return error === undefined ? {} : { error: errorText(error) }
}

/** The keys to delete when the job is done. */
function keysOf(keys: QueueLayout, number: string, id: string | undefined): string[] {
  const index = keys.indexKey(keys.items + number, id)
  return [keys.items + number, keys.attempts + number, keys.taken + number, ...(index === undefined ? [] : [index])]
}

export function isThrottled(error: unknown): error is FlotillaError {
  return error instanceof FlotillaError && error.code === 'OVERLOADED'
}

/** Retries while the lease holds. A receipt that is stale after a lost response leaves the outcome unknown. */
async function whileHeld(lock: Lock, send: () => Promise<boolean>): Promise<boolean> {
  const untilMs = world.clock.nowMs() + RETRY_PERIOD_MS
  let unknown: FlotillaError | undefined
  for (;;) {
    try {
      const ok = await send()
      if (ok || unknown === undefined) return ok
      break
    } catch (error) {
      const mayRetry = isThrottled(error) || world.clock.nowMs() <= untilMs
      if (!isTransient(error) || !mayRetry || !lock.isHeld) throw unknown ?? error
      if (error.outcome === 'unknown') unknown = error
    }
    await sleep(world.awaited, RETRY_MS)
  }
  throw unknown
}
