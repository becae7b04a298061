/** The events on PostgreSQL. One statement inserts the new events, and adds only those to a table of daily totals. */
import type { Pool } from '../rounds/index.ts'
import type { DailyTotal, EventStore, UsageEvent } from './sender.ts'

const SCHEMA = `
  create table events (tenant text, id text, at timestamptz, meter text, qty int, primary key (tenant, id));
  create index on events (tenant, at);
  create table daily (tenant text, day date, meter text, count bigint, qty bigint, primary key (tenant, day, meter))`
const DAY = "(at at time zone 'UTC')::date"
const CREATE = ingest('values ($1, $2, $3, $4, $5)', `select tenant, ${DAY}, meter, 1, qty from created`)
/** All batches lock their totals in the same order, so they cannot deadlock. */
const CREATE_MANY = ingest(
  'select * from unnest($1::text[], $2::text[], $3::timestamptz[], $4::text[], $5::int[])',
  `select tenant, ${DAY}, meter, count(*), sum(qty) from created group by 1, 2, 3 order by 1, 2, 3`,
)
/** `pg` returns a `bigint` as a string. */
const TOTALS = "select tenant, to_char(day, 'YYYY-MM-DD') as at, meter, count::float8, qty::float8 from daily"

function ingest(events: string, differences: string): string {
  return `
    with created as (insert into events ${events} on conflict do nothing returning tenant, at, meter, qty)
    insert into daily ${differences}
    on conflict (tenant, day, meter) do update set count = daily.count + excluded.count, qty = daily.qty + excluded.qty`
}

export async function postgresEvents(pool: Pool): Promise<EventStore> {
  await pool.query(SCHEMA)
  return {
    create: (event) => pool.query({ name: 'create', text: CREATE, values: rowOf(event) }),
    createMany(events) {
      const rows = events.map(rowOf)
      const columns = (rows[0] ?? []).map((_, i) => rows.map((row) => row[i]))
      return pool.query({ name: 'create-many', text: CREATE_MANY, values: columns })
    },
    totals: async () => (await pool.query<DailyTotal>(TOTALS)).rows,
  }
}

function rowOf([id, { tenant, at, meter, qty }]: UsageEvent): unknown[] {
  return [tenant, id, at, meter, qty]
}
