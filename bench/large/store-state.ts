/** Reads what a store reports about itself: warnings, the scrubber's progress and its size estimates. */
import { present } from '../../src/base/index.ts'
import type { DataSet } from './data-set.ts'
import type { SingleStore } from './single-store.ts'

/** A line in pino's format, with the level `warn` (40) or above. The message of an event is its type. */
const WARNING_LINE = /^\{"level":[4-6]0,.*"msg":"(.*)"\}$/

export interface StoreState {
  readonly shards: number
  /** Since the store started. RocksDB's scrubber reads records, and reports no tables. */
  readonly scrubber: { readonly readMb: number; readonly tables: number; readonly uncheckedTables: number }
  /** Each estimate divided by the true figure. */
  readonly estimates: Readonly<Record<'shardKeys' | 'shardBytes' | 'duKeys' | 'duBytes', number>>
}

interface Size {
  readonly keys: number | null
  readonly bytes: number | null
}

export async function storeStateOf(cluster: SingleStore, data: DataSet): Promise<StoreState> {
  const listed = await listAll<'shards', Size & { kind: string }>(cluster, data, '/admin/shards', 'shards')
  const shards = listed.filter(({ kind }) => kind === 'data')
  const prefixes = await listAll<'prefixes', Size>(cluster, data, '/usage', 'prefixes')
  const metrics = await data.workload.retried(() => cluster.send('GET', '/metrics'))
  const metric = (name: string): number =>
    Number(present(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)`, 'm').exec(metrics)?.[1], `the metric ${name}`))
  return {
    shards: shards.length,
    scrubber: {
      readMb: metric('storage_scrub_bytes_total') / 1e6,
      tables: metric('storage_scrub_tables'),
      uncheckedTables: metric('storage_scrub_tables_unseen'),
    },
    estimates: {
      shardKeys: total(shards, 'keys') / data.records,
      shardBytes: total(shards, 'bytes') / data.bytes,
      duKeys: total(prefixes, 'keys') / data.records,
      duBytes: total(prefixes, 'bytes') / data.bytes,
    },
  }
}

/**
 * Counts the warnings and errors in these log lines by type, and removes the lines. Unlike the event history, the
 * output of a store can be read after it was killed or decommissioned.
 */
export function takeWarnings(lines: string[], counts: Record<string, number>): void {
  for (const line of lines.splice(0)) {
    const type = WARNING_LINE.exec(line)?.[1]
    if (type !== undefined) counts[type] = (counts[type] ?? 0) + 1
  }
}

async function listAll<Field extends string, Row>(
  cluster: SingleStore,
  { workload }: DataSet,
  path: string,
  field: Field,
): Promise<Row[]> {
  const rows: Row[] = []
  for (let query = ''; ;) {
    const page = await workload.retried(() =>
      cluster.json<Record<Field, Row[]> & { next: string | null }>('GET', path + query),
    )
    rows.push(...page[field])
    if (page.next === null) return rows
    query = `?cursor=${encodeURIComponent(page.next)}`
  }
}

function total(sizes: readonly Size[], field: keyof Size): number {
  return sizes.reduce((sum, size) => sum + (size[field] ?? 0), 0)
}
