/** The worker's handle on a delivery. */
import { invalid, leaseOf, rejectUnknownFields, txScopeOf } from '../../client/index.ts'
import { isTransient } from '../../protocol/coordination/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { rejectArguments, world } from '../coordination.ts'
import { type Delivery, keysOf } from './delivery.ts'
import type { Deliveries } from './fallback/deliveries.ts'
import type { Layout } from './layout.ts'
import type { QueueLink } from './queue-link.ts'
import { checkDelay } from './retry-policy.ts'
import type { Item } from './types.ts'

const RETRY_MS = 200
const RETRY_PERIOD_MS = 60_000

/** The items that their worker has completed or returned. */
export const finishedItems = new WeakSet<Item>()

export function itemOf(delivery: Delivery, link: QueueLink, keys: Layout, fallback: Deliveries): Item {
  const { id, attempts, number, revision, lock, receipt } = delivery
  const finished = (): void => {
    finishedItems.add(item)
    leaseOf(lock).forget()
  }
  const finish = async (name: 'queues/done' | 'queues/give-back', delay?: number): Promise<boolean> => {
    if (finishedItems.has(item)) return false
    try {
      const result =
        receipt === undefined ? undefined : await whileHeld(lock, () => link.tryCall(name, { receipt, delay }))
      const ok =
        result?.ok ?? (await (name === 'queues/done' ? fallback.complete(delivery) : fallback.move(delivery, delay)))
      if (ok) finished()
      return ok
    } catch (error) {
      // A release would make the job available at once, whatever its delay.
      if (name === 'queues/give-back' && receipt !== undefined) leaseOf(lock).forget()
      throw error
    } finally {
      await lock.release()
    }
  }
  const item: Item = {
    id,
    attempts,
    // The worker may modify its copy before giving the item back.
    value: new Uint8Array(delivery.value),
    get signal() {
      return lock.signal
    },
    async done(...extra: unknown[]) {
      rejectArguments('done', extra)
      return await finish('queues/done')
    },
    async giveBack(options = {}) {
      rejectUnknownFields(options, 'the argument of giveBack', ['delay'])
      await finish('queues/give-back', checkDelay('delay', options.delay)).catch((error: unknown) => {
        // The move is atomic, so the item is in either its old position or the new one.
        if (!(error instanceof FlotillaError)) throw error
      })
    },
    doneIn(transaction, ...extra: unknown[]) {
      rejectArguments('doneIn', extra)
      const { tx, hooks } = txScopeOf(transaction) ?? {}
      if (tx === undefined || hooks === undefined)
        throw invalid('INVALID_ARGUMENT', 'the argument of doneIn must be the transaction of a call to transact')
      for (const key of keysOf(keys, delivery)) tx.del(link.within(tx, key))
      const isCurrent = hooks.requireLease(leaseOf(lock), { key: link.absolute(keys.items + number), revision })
      hooks.defer(isCurrent)
      hooks.afterCommit.push(finished)
      return isCurrent
    },
  }
  return item
}

/** Retries while the lease holds. A receipt that is stale after a lost response leaves the outcome unknown. */
async function whileHeld(
  lock: Delivery['lock'],
  send: () => Promise<{ readonly ok: boolean } | undefined>,
): ReturnType<typeof send> {
  const untilMs = world.clock.nowMs() + RETRY_PERIOD_MS
  let unknown: FlotillaError | undefined
  for (;;) {
    try {
      const result = await send()
      if (unknown === undefined || result?.ok !== false) return result
      break
    } catch (error) {
      if (!isTransient(error) || !lock.isHeld || world.clock.nowMs() > untilMs) throw unknown ?? error
      if (error.outcome === 'unknown') unknown = error
    }
    await new Promise<void>((resolve) => void world.awaited.after(RETRY_MS, resolve))
  }
  throw unknown
}
