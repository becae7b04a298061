/** A plain and a partitioned collection with totals, their backup, and commands that are observed between requests. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { Client } from '../../../../src/client/index.ts'
import { Collection } from '../../../../src/recipes/index.ts'
import { run } from '../../../support/cli/run.ts'
import { assertExit } from '../../../support/cli/transfer-target.ts'
import { startProxy } from '../../intercepting-proxy.ts'
import { startLog } from '../log-fixture.ts'

export interface Sale {
  readonly tenant: string
  readonly qty: number
}

type Intercept = (target: string, body: Buffer) => unknown

const totals = { all: { by: [], sum: ['qty'] } } as const
export const [EXACT, UNREADY] = ['exact', 'not ready'] as const

export function collectionsIn(client: Client, namespace = 't/') {
  const db = client.namespace(namespace)
  const plain = new Collection<Sale, Record<never, never>, Sale, typeof totals>(db, 'plain', { totals })
  const events = new Collection<Sale, Record<never, never>, Sale, typeof totals, 'tenant'>(db, 'events', {
    partitionBy: 'tenant',
    totals,
  })
  const [a, b] = [events.partition('a/é'), events.partition('b')]
  /** Fails if a total answers with anything but the sums of its records. */
  const states = () =>
    Promise.all(
      [plain, a, b].map(async (part) => {
        const records = await Array.fromAsync(part.scan())
        const sum = { qty: records.reduce((qty, { value }) => qty + value.qty, 0) }
        const total = await part.total('all').catch((error) => assert.equal(error.reason, 'index-not-ready'))
        if (total === undefined) return UNREADY
        assert.deepEqual(total, { count: records.length, sum }, part.prefix)
        return EXACT
      }),
    )
  const sell = async (id: string, qty: number): Promise<void> => {
    await plain.put(id, { tenant: '', qty })
    for (const tenant of ['a/é', 'b']) await events.put(id, { tenant, qty })
  }
  const build = () => Promise.all([plain.build(), events.build()])
  return { plain, events, a, b, states, sell, build }
}

export async function startSales(t: TestContext) {
  const log = await startLog(t)
  const { store } = log
  const sales = collectionsIn(store.client)
  await sales.sell('1', 1)
  await sales.sell('2', 2)
  await log.flotilla('backup')
  let intercept: Intercept = () => {}
  const failures: unknown[] = []
  const proxy = await startProxy(t, store, (target, body) =>
    Promise.try(intercept, target, body).catch((error: unknown) => void failures.push(error)),
  )
  /** By default, it checks the totals before each request, which is each state that a killed command can leave. */
  const attempt = async (words: string, before: Intercept = sales.states, stdin = '') => {
    intercept = before
    const [command = '', ...flags] = [...words.split(' '), '-e', proxy.url]
    const ran = await (command === 'restore' ? log.attempt(command, flags) : run([command, ...flags], { stdin }))
    assert.deepEqual(failures, [], words)
    return ran
  }
  /** Returns the collections that the command has warned about. */
  const warned = async (...call: Parameters<typeof attempt>): Promise<string[]> => {
    const ran = await attempt(...call)
    assertExit(ran, 0)
    return (JSON.parse(ran.stdout).inconsistentCollections ?? []).map(({ name }: { name: string }) => name).sort()
  }
  const cli = (...words: string[]) => run([...words, '-e', store.url])
  const wipe = (prefix = 't/') => store.client.deleteRange({ prefix })
  return { ...sales, log, client: store.client, url: store.url, proxy, attempt, warned, cli, wipe }
}

export const ndjson = (entries: readonly (readonly [string, unknown])[]): string =>
  entries.map(([key, value]) => `${JSON.stringify({ key, value: JSON.stringify(value) })}\n`).join('')
