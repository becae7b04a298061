/** The worker's handle on a delivery. */
import { invalid, leaseOf, rejectUnknownFields, txScopeOf } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { rejectArguments } from '../coordination.ts'
import { type Delivery, keysOf } from './delivery.ts'
import type { Deliveries } from './fallback/deliveries.ts'
import type { Layout } from './layout.ts'
import type { QueueLink } from './queue-link.ts'
import { checkDelay } from './retry-policy.ts'
import type { Item } from './types.ts'

export function itemOf(delivery: Delivery, link: QueueLink, keys: Layout, fallback: Deliveries): Item {
  const { id, attempts, number, revision, lock, receipt } = delivery
  let isFinished = false
  const finished = (): void => {
    isFinished = true
    leaseOf(lock).forget()
  }
  const finish = async (name: 'queues/done' | 'queues/give-back', delay?: number): Promise<boolean> => {
    if (isFinished) return false
    try {
      const result = receipt === undefined ? undefined : await link.tryCall(name, { receipt, delay })
      const ok =
        result?.ok ?? (await (name === 'queues/done' ? fallback.complete(delivery) : fallback.move(delivery, delay)))
      if (ok) finished()
      return ok
    } finally {
      await lock.release()
    }
  }
  return {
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
}
