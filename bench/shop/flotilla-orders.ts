/** The shop's operations on a Flotilla client, written as the manual advises. */
import type { Client, SnapshotView } from '../../src/index.ts'
import { WrongResult } from '../operating-error.ts'
import { type OrderStore, PAGE_ORDERS } from './application.ts'
import { advanced, customerPrefix, type Order, recordKey, rowsOf, statusKey } from './orders.ts'

/** A client or a snapshot. */
interface Source {
  text(): Pick<SnapshotView<string>, 'scan'>
  json<Value>(): Pick<SnapshotView<Value>, 'getMany'>
}

export function flotillaOrders(db: Client): OrderStore {
  const records = db.json<Order>()
  return {
    create: (order) =>
      db.batch(
        rowsOf(order).map(({ key, value }, i) => ({ op: 'put', key, value, ifAbsent: i === 0 })),
        { atomic: true },
      ),
    get: (id) => records.get(recordKey(id)),
    update: (id) =>
      db.transact(async (tx) => {
        const old = await tx.json<Order>().get(recordKey(id))
        if (old === undefined) throw new WrongResult(`order ${id} is missing`)
        const order = advanced(old)
        tx.json().put(recordKey(id), order)
        tx.del(statusKey(old))
        tx.put(statusKey(order), String(id))
      }),
    page: pageReader(db),
  }
}

/** Returns the function that reads a page of orders. */
export function pageReader(source: Source): OrderStore['page'] {
  const entries = source.text()
  const records = source.json<Order>()
  return async (customerId) => {
    const keys: string[] = []
    const range = { prefix: customerPrefix(customerId), reverse: true, limit: PAGE_ORDERS }
    for await (const { value } of entries.scan(range)) keys.push(recordKey(value))
    return records.getMany(keys)
  }
}
