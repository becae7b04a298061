/** The shop's operations on a `Collection`, which maintains the same two indexes as the hand-written variant. */
import type { Client } from '../../src/index.ts'
import { Collection } from '../../src/recipes/index.ts'
import { WrongResult } from '../operating-error.ts'
import { type OrderStore, PAGE_ORDERS } from './application.ts'
import { advanced, type Order, padded } from './orders.ts'

/** The definition sorts just below the customer index, and shares its first shard. */
export const COLLECTION_PREFIXES = {
  byCustomer: 'order/_ix/e/customer/',
  byStatus: 'order/_ix/e/status/',
  records: 'order/id/',
} as const

export function collectionOrders(db: Client): OrderStore {
  const orders = new Collection<Order>(db, 'order', {
    indexes: { customer: { fields: ['customerId'] }, status: { fields: ['status'] } },
  })
  return {
    create: (order) => orders.create(padded(order.id), order),
    get: (id) => orders.get(padded(id)),
    async update(id) {
      if ((await orders.update(padded(id), advanced)) === undefined) throw new WrongResult(`order ${id} is missing`)
    },
    async page(customerId) {
      const { items } = await orders.list({
        index: 'customer',
        where: { customerId },
        reverse: true,
        limit: PAGE_ORDERS,
      })
      return items.map(({ value }) => value)
    },
  }
}
