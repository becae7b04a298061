/** The shop's operations on MongoDB: one collection with two indexes, through the optional npm package `mongodb`. */

import { WrongResult } from '../operating-error.ts'
import { loadPackage } from '../optional-packages.ts'
import type { RunningMongodb } from '../systems/index.ts'
import { type ConnectedOrders, PAGE_ORDERS } from './application.ts'
import { advanced, type Order } from './orders.ts'

/** An update replaces the version that it has read, which is much cheaper than a transaction. */
interface Document extends Order {
  readonly _id: number
  readonly version: number
}

/** The part of the package's interface that the shop needs. */
interface Orders {
  createIndexes(indexes: { key: Record<string, 1> }[]): Promise<unknown>
  insertOne(document: Document): Promise<unknown>
  findOne(filter: Partial<Document>): Promise<Document | null>
  replaceOne(filter: Partial<Document>, document: Document): Promise<{ matchedCount: number }>
  find(filter: Partial<Document>, options: { sort: { _id: -1 }; limit: number }): { toArray(): Promise<Document[]> }
}

interface MongoClient {
  db(name: string): { collection(name: string): Orders }
  close(): Promise<void>
}

export async function mongodbOrders({ url }: RunningMongodb): Promise<ConnectedOrders> {
  const client: MongoClient = await loadPackage('mongodb').MongoClient.connect(url)
  const orders = client.db('shop').collection('orders')
  await orders.createIndexes([{ key: { customerId: 1, _id: 1 } }, { key: { status: 1, _id: 1 } }])
  return {
    create: (order) => orders.insertOne({ ...order, _id: order.id, version: 0 }),
    get: async (_id) => (await orders.findOne({ _id })) ?? undefined,
    async update(_id) {
      for (;;) {
        const old = await orders.findOne({ _id })
        if (old === null) throw new WrongResult(`order ${_id} is missing`)
        const { version } = old
        const { matchedCount } = await orders.replaceOne(
          { _id, version },
          { ...advanced(old), _id, version: version + 1 },
        )
        if (matchedCount === 1) return
      }
    },
    page: (customerId) => orders.find({ customerId }, { sort: { _id: -1 }, limit: PAGE_ORDERS }).toArray(),
    close: () => client.close(),
  }
}
