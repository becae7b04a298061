/** The shop's operations on PostgreSQL: one table with two indexes, through the optional npm package `pg`. */

import { WrongResult } from '../operating-error.ts'
import type { Pool, Queryable } from '../rounds/index.ts'
import { type OrderStore, PAGE_ORDERS } from './application.ts'
import { advanced, type Order } from './orders.ts'

const SCHEMA = `
  create table orders (id int primary key, customer int, status text, body json);
  create index on orders (customer, id);
  create index on orders (status, id)`
/** Each connection prepares a statement once, under its name. */
const STATEMENTS = {
  create: 'insert into orders values ($1, $2, $3, $4)',
  get: 'select body from orders where id = $1',
  lock: 'select body from orders where id = $1 for update',
  update: 'update orders set status = $2, body = $3 where id = $1',
  page: `select body from orders where customer = $1 order by id desc limit ${PAGE_ORDERS}`,
}

export async function postgresOrders(pool: Pool): Promise<OrderStore> {
  await pool.query(SCHEMA)
  return {
    create: (order) => run(pool, 'create', order.id, order.customerId, order.status, order),
    get: async (id) => (await run(pool, 'get', id))[0],
    async update(id) {
      const session = await pool.connect()
      let isCommitted = false
      try {
        await session.query('begin')
        const [old] = await run(session, 'lock', id)
        if (old === undefined) throw new WrongResult(`order ${id} is missing`)
        const order = advanced(old)
        await run(session, 'update', id, order.status, order)
        await session.query('commit')
        isCommitted = true
      } finally {
        // Closing the connection rolls its transaction back.
        session.release(!isCommitted)
      }
    },
    page: (customerId) => run(pool, 'page', customerId),
  }
}

async function run(on: Queryable, name: keyof typeof STATEMENTS, ...values: unknown[]): Promise<Order[]> {
  return (await on.query<{ body: Order }>({ name, text: STATEMENTS[name], values })).rows.map(({ body }) => body)
}
