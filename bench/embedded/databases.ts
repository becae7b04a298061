/**
 * The compared databases behind one interface, each with its default settings and synced writes. A package is loaded
 * only when its database is opened, because start-up time and memory are measured.
 */
import type * as Flotilla from '../../src/index.ts'

export const SYSTEMS = ['flotilla', 'classic-level'] as const
export type SystemName = (typeof SYSTEMS)[number]

export type Row = readonly [key: string, value: Uint8Array]

export interface Database {
  put(key: string, value: Uint8Array): Promise<unknown>
  putMany(rows: readonly Row[]): Promise<void>
  get(key: string): Promise<Uint8Array | undefined>
  /** Returns the first `limit` rows in `[start, end)`. */
  scan(start: string, end: string, limit: number): Promise<Row[]>
  close(): Promise<void>
}

/** Resolved through the package's `exports`, as in an application. The compiler must not resolve it before a build. */
const PACKAGE_NAME: string = 'flotilla'
const SYNCED = { sync: true }

export function openDatabase(system: SystemName, directory: string): Promise<Database> {
  return system === 'flotilla' ? openFlotilla(directory) : openLevel(directory)
}

async function openFlotilla(directory: string): Promise<Database> {
  const { openStore }: typeof Flotilla = await import(PACKAGE_NAME)
  const db = await openStore(directory)
  const decoder = new TextDecoder()
  return {
    put: (key, value) => db.put(key, value),
    async putMany(rows) {
      const results = await db.batch(rows.map(([key, value]) => ({ op: 'put', key, value })))
      for (const result of results) if (!result.ok) throw result.error
    },
    get: (key) => db.get(key),
    async scan(start, end, limit) {
      const rows: Row[] = []
      for await (const { key, value } of db.scan({ start, end, limit })) rows.push([decoder.decode(key), value])
      return rows
    },
    close: () => db.close(),
  }
}

async function openLevel(directory: string): Promise<Database> {
  const { ClassicLevel } = await import('classic-level')
  const db = new ClassicLevel<string, Uint8Array>(directory, { valueEncoding: 'buffer' })
  await db.open()
  return {
    put: (key, value) => db.put(key, value, SYNCED),
    putMany: (rows) =>
      db.batch(
        rows.map(([key, value]) => ({ type: 'put', key, value })),
        SYNCED,
      ),
    get: (key) => db.get(key),
    async scan(gte, lt, limit) {
      const rows: Row[] = []
      for await (const row of db.iterator({ gte, lt, limit })) rows.push(row)
      return rows
    },
    close: () => db.close(),
  }
}
