/** The shop's operations on PostgreSQL: one table with two indexes, through the optional npm package `pg`. */
import { loadPackage } from '../optional-packages.ts'
import type { RunningPostgres } from '../systems/index.ts'
import { type ConnectedOrders, PAGE_ORDERS, WrongResult } from './application.ts'
import { advanced, type Order } from './orders.ts'

const CONNECTIONS = 20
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

/** The part of the package's interface that the shop needs. */
interface Queryable {
  query(query: string | { name: string; text: string; values: unknown[] }): Promise<{ rows: { body: Order }[] }>
}

interface Pool extends Queryable {
  connect(): Promise<Queryable & { release(isBroken: boolean): void }>
  on(event: 'error', listener: () => void): void
  end(): Promise<void>
}

export async function postgresOrders({ connection }: RunningPostgres): Promise<ConnectedOrders> {
  // Idle connections stay open while the other systems are measured.
  const pool: Pool = new (loadPackage('pg').Pool)({ ...connection, ssl: false, max: CONNECTIONS, idleTimeoutMillis: 0 })
  // The pool discards an idle connection that fails, and the next query reports a lasting failure.
  pool.on('error', () => {})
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
    close: () => pool.end(),
  }
}

async function run(on: Queryable, name: keyof typeof STATEMENTS, ...values: unknown[]): Promise<Order[]> {
  return (await on.query({ name, text: STATEMENTS[name], values })).rows.map(({ body }) => body)
}
