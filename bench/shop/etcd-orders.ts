/** The shop's operations on etcd, with Flotilla's keys, through the optional npm package `etcd3`. */
import type { HttpEndpoint } from '../http/index.ts'
import { WrongResult } from '../operating-error.ts'
import { loadPackage } from '../optional-packages.ts'
import { type ConnectedOrders, PAGE_ORDERS } from './application.ts'
import { advanced, customerPrefix, type Order, type Row, recordKey, rowsOf, statusKey } from './orders.ts'

interface Range {
  readonly kvs: readonly { readonly value: Buffer; readonly mod_revision: string }[]
}

/** The part of the package's interface that the shop needs. Requests are those of etcd's gRPC API. */
interface Etcd3 {
  readonly kv: {
    range(request: object): Promise<Range>
    txn(request: object): Promise<{ succeeded: boolean; responses: { response_range: Range }[] }>
  }
  close(): void
}

export function etcdOrders(endpoints: readonly HttpEndpoint[]): ConnectedOrders {
  const hosts = endpoints.map(({ host, port }) => `http://${host}:${port}`)
  const client: Etcd3 = new (loadPackage('etcd3').Etcd3)({ hosts })
  const { kv } = client
  /** The revision of an absent key is 0. */
  const commit = async (id: number, revision: string | undefined, success: readonly object[]): Promise<boolean> => {
    const compare = [{ ...recordOf(id), target: 'Mod', result: 'Equal', mod_revision: revision ?? 0 }]
    return (await kv.txn({ compare, success })).succeeded
  }
  return {
    async create(order) {
      if (!(await commit(order.id, undefined, rowsOf(order).map(put))))
        throw new WrongResult(`order ${order.id} exists before it was created`)
    },
    get: async (id) => orderIn(await kv.range(recordOf(id))),
    async update(id) {
      for (;;) {
        const found = await kv.range(recordOf(id))
        const old = orderIn(found)
        if (old === undefined) throw new WrongResult(`order ${id} is missing`)
        const [record, , byStatus] = rowsOf(advanced(old))
        const removal = { request_delete_range: { key: Buffer.from(statusKey(old)) } }
        if (await commit(id, found.kvs[0]?.mod_revision, [put(record), removal, put(byStatus)])) return
      }
    },
    async page(customerId) {
      const prefix = customerPrefix(customerId)
      // The colon follows the digits.
      const range = { key: Buffer.from(prefix), range_end: Buffer.from(`${prefix}:`) }
      const { kvs } = await kv.range({ ...range, sort_target: 'Key', sort_order: 'Descend', limit: PAGE_ORDERS })
      const { responses } = await kv.txn({ success: kvs.map(({ value }) => ({ request_range: recordOf(`${value}`) })) })
      return responses.map(({ response_range }) => orderIn(response_range))
    },
    close: async () => client.close(),
  }
}

function recordOf(id: number | string): { readonly key: Buffer } {
  return { key: Buffer.from(recordKey(id)) }
}

function put({ key, value }: Row): object {
  return { request_put: { key: Buffer.from(key), value: Buffer.from(value) } }
}

function orderIn({ kvs: [entry] }: Range): Order | undefined {
  return entry && JSON.parse(entry.value.toString())
}
