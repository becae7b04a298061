/**
 * The HTTP API, CLI, metrics and console report store outages correctly and consistently. Screenshots go to
 * `.artifacts/console`. `test/gateway/outage-deadlines.test.ts` checks the response times.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import { bytes } from '../../src/console/parts/format.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import {
  assertFits,
  buildConsole,
  CHROMIUM_ABSENT,
  findChromium,
  launchBrowser,
  openViewer,
  picture,
} from '../support/browser.ts'
import { type Ran, run } from '../support/cli/run.ts'
import { faintTexts } from '../support/contrast.ts'
import { ProcessCluster } from '../support/process-cluster.ts'

interface Figures {
  readonly bytes: number | null
  readonly keys?: number | null
  readonly load: { readonly readsPerSecond: number | null; readonly writesPerSecond: number | null }
  readonly lastKnown?: {
    readonly bytes: number | null
    readonly keys: number | null
    readonly ageSeconds: number
  } | null
}

interface Shard extends Figures {
  readonly id: number
  readonly leader: string | null
  readonly term: number | null
}

interface Store extends Figures {
  readonly id: string
  readonly state: string
  readonly answers: boolean
  readonly uptimeSeconds: number | null
}

interface Status {
  readonly ok: boolean
  readonly health: string
  readonly next: string | null
  readonly stores: { readonly missing: readonly string[] }
  readonly shards: { readonly leaderless: readonly number[]; readonly underReplicated: readonly number[] }
}

const SHARDS = 4
const ALL = Array.from({ length: SHARDS + 1 }, (_, i) => i + 1)
/** Allows for elections and size estimates on a busy machine. */
const PATIENCE_MS = 60_000
const VALUE = 'x'.repeat(1_000)
/** The prefix of a key in the engine, and the header of a record. */
const RECORD_BYTES = 1 + 8

let cluster: ProcessCluster
/** The total over all shards before the outage. */
let whole: { readonly bytes: number; readonly keys: number }

before(async () => {
  cluster = await ProcessCluster.create({ broker: ANY_BROKER, shards: SHARDS })
  await cluster.startAll()
  const keys = await cluster.keysPerShard(20)
  for (const key of keys) await cluster.http('s1', { method: 'PUT', path: `/kv/${key}`, body: VALUE })
  whole = { bytes: sum(keys, (key) => RECORD_BYTES + key.length + VALUE.length), keys: SHARDS * 20 }
  // Followers estimate for themselves, and no estimate is exact before the first flush.
  await poll('every store knows the size of every shard', PATIENCE_MS, async () => {
    const shards = await figures<Shard>('shards')
    for (const id of cluster.ids) {
      for (const shard of shards)
        assert.equal(await cluster.metric(id, `flotilla_shard_size_bytes{group="${shard.id}"}`), shard.bytes)
    }
    assert.deepEqual({ bytes: sum(shards, ({ bytes }) => bytes), keys: sum(shards, ({ keys }) => keys) }, whole)
    return true
  })
})
after(async () => {
  await cluster.cleanUp()
})

async function figures<Item>(what: 'shards' | 'stores'): Promise<readonly Item[]> {
  const answer = (await cluster.json('s1', `/admin/${what}`)) as { readonly [Name in typeof what]: readonly Item[] }
  return answer[what]
}

function sum<Item>(items: readonly Item[], value: (item: Item) => number | null | undefined): number {
  return items.reduce((all, item) => all + (value(item) ?? 0), 0)
}

function flotilla(words: string, isTerminal = false): Promise<Ran> {
  return run(['-e', `http://${cluster.address('s1')}`, ...words.split(' ')], { isTerminal, columns: 200 })
}

async function assertSilent(ids: readonly string[]): Promise<void> {
  const stores = await figures<Store>('stores')
  for (const { id, state, answers, uptimeSeconds, load, bytes } of stores) {
    const isSilent = ids.includes(id)
    assert.deepEqual([id, answers, state === 'up'], [id, !isSilent, !isSilent])
    for (const figure of [uptimeSeconds, bytes, load.readsPerSecond, load.writesPerSecond])
      assert.equal(figure === null, isSilent, `${id}: ${figure}`)
  }
}

test('the console shows a healthy cluster', async (t) => {
  await look(t, 'whole', async (page) => {
    await page.locator('.health', { hasText: 'Healthy' }).waitFor({ state: 'attached' })
    await page.getByText(bytes(whole.bytes), { exact: true }).first().waitFor()
  })
})

test('a store that has just died is shown as down and without load', async () => {
  assert.equal((await flotilla('status')).exitCode, 0)
  await cluster.kill9('s3')
  // The placement driver considers it live for a few more seconds.
  await assertSilent(['s3'])
  const status = await poll('every shard has a leader again', PATIENCE_MS, async () => {
    const now = (await cluster.json('s1', '/admin/status')) as Status
    assert.deepEqual(now.shards.leaderless, [])
    return now
  })
  assert.deepEqual([status.ok, status.stores.missing, status.shards.underReplicated], [false, ['s3'], ALL])
  const told = await flotilla('status', true)
  assert.equal(told.exitCode, 5)
  assert.match(
    told.stdout,
    /^degraded: s3 does not answer; 5 shards lack a replica\nEverything is served.* Start s3 again/,
  )
  for (const id of ['s1', 's2']) assert.equal((await cluster.http(id, { method: 'GET', path: '/readyz' })).status, 200)
})

test('the console shows one dead store', async (t) => {
  await look(t, 'one-dead', async (page) => {
    await page.locator('.health', { hasText: 'Degraded' }).waitFor({ state: 'attached' })
    await page
      .getByText(/s3 does not answer; 5 shards lack a replica/)
      .first()
      .waitFor()
    await page.getByText(bytes(whole.bytes), { exact: true }).first().waitFor()
  })
})

test('with two of three stores down, all views agree and unknown values are not shown as 0', async () => {
  await cluster.kill9('s2')
  const status = await poll('no shard has a leader', PATIENCE_MS, async () => {
    const now = (await cluster.json('s1', '/admin/status')) as Status
    assert.deepEqual(now.shards.leaderless, ALL)
    return now
  })
  assert.deepEqual([status.ok, status.stores.missing, status.shards.underReplicated], [false, ['s2', 's3'], ALL])
  assert.match(status.next ?? '', /^Start s2 and s3 again.* Any one of them is enough/)
  await assertSilent(['s2', 's3'])

  const shards = await figures<Shard>('shards')
  for (const { id, leader, term, bytes, keys, load, lastKnown } of shards) {
    assert.deepEqual([id, leader, term, bytes, keys, load.readsPerSecond], [id, null, null, null, null, null])
    assert.equal(await cluster.metric('s1', `flotilla_shard_size_bytes{group="${id}"}`), lastKnown?.bytes)
  }
  assert.deepEqual(
    { bytes: sum(shards, ({ lastKnown }) => lastKnown?.bytes), keys: sum(shards, ({ lastKnown }) => lastKnown?.keys) },
    whole,
  )
  assert.equal(await cluster.metric('s1', 'storage_data_bytes'), whole.bytes)
  assert.equal(await cluster.metric('s1', 'raft_leaderless_replicas'), ALL.length)

  const told = await flotilla('status')
  assert.equal(told.exitCode, 5)
  // Round-trip times and peer reachability change between the two requests.
  assert.deepEqual({ ...JSON.parse(told.stdout), network: null }, { ...status, network: null })
  const rows = (await flotilla('shard ls -o csv')).stdout.trimEnd().split('\n')
  const names = rows[0]?.split(',') ?? []
  const column = names.indexOf('lastKnownBytes') - names.length
  assert.equal(
    sum(rows.slice(1), (row) => Number(row.split(',').at(column))),
    whole.bytes,
  )
  const exported = await flotilla('export --timeout 3s')
  assert.deepEqual([exported.exitCode, exported.stdout], [5, ''])
  assert.match(exported.stderr, /^error: (QUORUM_LOST|NO_LEADER|TIMEOUT): .*\w\n/)

  const health = await poll('the store knows that it is alone', PATIENCE_MS, async () => {
    const answer = await cluster.http('s1', { method: 'GET', path: '/health' })
    assert.equal(answer.status, 503)
    return JSON.parse(answer.body.toString('utf8')) as Status
  })
  assert.deepEqual([health.ok, health.health, health.next], [status.ok, status.health, status.next])
})

test('the console shows two dead stores', async (t) => {
  await look(t, 'two-dead', async (page) => {
    await page.locator('.health', { hasText: 'Outage' }).waitFor({ state: 'attached' })
    await page
      .getByText(/s2 and s3 do not answer/i)
      .first()
      .waitFor()
    await page.getByText(bytes(whole.bytes), { exact: true }).first().waitFor()
  })
})

const PAGES = ['', 'stores', 'stores/s3', 'shards', 'shards/2', 'heatmap', 'operators'] as const
const WAYS = [
  { name: 'light', options: {} },
  { name: 'dark', options: { dark: true } },
  { name: 'phone-light', options: { phone: true } },
  { name: 'phone-dark', options: { phone: true, dark: true } },
] as const

/** Checks every cluster page in every display mode. `overview` checks the first page. */
async function look(
  t: { readonly skip: (why: string) => void },
  name: string,
  overview: (page: Page) => Promise<void>,
): Promise<void> {
  const chromium = findChromium()
  if (chromium === undefined) {
    t.skip(CHROMIUM_ABSENT)
    return
  }
  buildConsole()
  const browser: Browser = await launchBrowser(chromium)
  try {
    for (const way of WAYS) {
      const viewer = await openViewer(browser, way.options)
      const { page } = viewer
      if (!('phone' in way.options)) await page.setViewportSize({ width: 1_400, height: 900 })
      for (const route of PAGES) {
        await page.goto(`http://${cluster.address('s1')}/console#/${route}`)
        await page.locator('main .card, main .empty, main .notice').first().waitFor()
        await page.locator('main .loading').first().waitFor({ state: 'detached' })
        if (route === '') await overview(page)
        const where = `${name}-${route.replace('/', '-') || 'overview'}-${way.name}`
        await picture(viewer, where)
        await assertFits(viewer, where)
        assert.deepEqual(await faintTexts(page), [], where)
      }
      await page.context().close()
    }
  } finally {
    await browser.close()
  }
}
