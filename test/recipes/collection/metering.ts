/** A metering collection, and a second route to its totals: adding up the records. */
import type { Client } from '../../../src/client/index.ts'
import { Collection, type Group, type Sums } from '../../../src/recipes/index.ts'

export interface Usage {
  readonly tenant?: string | number
  readonly at?: string | null
  readonly meter?: string | null
  readonly qty?: number | null
  readonly ref?: string
}

export const TIME = { time: { fields: ['at'], types: { at: 'time' } } } as const
export const REF = { ref: { fields: ['ref'], unique: true } } as const
export const DAILY = { daily: { by: ['at', 'meter'], per: { at: 'day' }, sum: ['qty'] } } as const
export const TOTALS = { ...DAILY, all: { by: [], sum: ['qty'] } } as const

export type Events<PartitionBy extends string | undefined = undefined> = Collection<
  Usage,
  typeof TIME,
  Usage,
  typeof TOTALS,
  PartitionBy
>

export function eventsOf(db: Client): Events {
  return new Collection(db, 'events', { indexes: TIME, totals: TOTALS })
}

export function partitionedOf(db: Client): Events<'tenant'> {
  return new Collection(db, 'events', { partitionBy: 'tenant', indexes: TIME, totals: TOTALS })
}

/** The start of a day in March. */
export function day(number: number): string {
  return `2027-03-${String(number).padStart(2, '0')}T00:00:00.000Z`
}

export function usage(date: number, qty: number, tenant: string | number = 'acme', meter = 'api'): Usage {
  return { tenant, at: day(date).replace('T00', 'T13'), meter, qty }
}

export function sumOf(records: Iterable<Usage>): Sums<typeof DAILY.daily> {
  const all = [...records]
  return { count: all.length, sum: { qty: all.reduce((sum, { qty }) => sum + (qty ?? 0), 0) } }
}

/** The groups of `daily`, for meters in lower-case ASCII. */
export function dailyOf(records: Iterable<Usage>): Group<Usage, typeof DAILY.daily>[] {
  const groupOf = ({ at, meter }: Usage) => ({
    at: at ? `${new Date(at).toISOString().slice(0, 10)}T00:00:00.000Z` : null,
    meter: meter ?? null,
  })
  const groups = Map.groupBy(records, (record) => `${groupOf(record).at ?? ''} ${record.meter ?? ''}`)
  return [...groups]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([, members]) => ({ group: groupOf(members[0] ?? {}), ...sumOf(members) }))
}

export async function allGroups<Item>(
  page: (cursor: string | undefined) => Promise<{ readonly items: Item[]; readonly cursor?: string }>,
): Promise<Item[]> {
  const items: Item[] = []
  let cursor: string | undefined
  do {
    const next = await page(cursor)
    items.push(...next.items)
    cursor = next.cursor
  } while (cursor !== undefined)
  return items
}
