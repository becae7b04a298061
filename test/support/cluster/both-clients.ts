/** Runs a test through a router on three stores, and over HTTP. In both, `0` and `z` start keys of different shards. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Client, connect, createCluster } from '../../../src/index.ts'
import { startStore } from './running-store.ts'

export function testBothClients(name: string, cases: Readonly<Record<string, (db: Client) => Promise<void>>>): void {
  for (const transport of ['a router', 'HTTP']) {
    test(`${name} over ${transport}`, async (t) => {
      await using db =
        transport === 'HTTP'
          ? await connect((await startStore(t, { 'cluster.bootstrap.shards': '4' })).base)
          : await createCluster({ shards: 4 })
      for (const [title, run] of Object.entries(cases)) {
        await t.test(title, () => run(db))
        await db.deleteRange({ start: '\0' })
        assert.equal(await db.count(), 0)
      }
    })
  }
}

export function times<T>(count: number, create: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => create(index))
}
