/** The Data page limits the load that it causes, outlasts failures, and asks for nothing that its token may not read. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RefreshScheduler } from '../../../src/console/app/refresh-scheduler.ts'
import { routeOf } from '../../../src/console/app/route.ts'
import { PrefixBrowser } from '../../../src/console/parts/kv/prefix-browser.ts'
import { openData } from '../../../src/console/views/data.ts'
import { buttonsIn, click, fakeConsole, problem, textIn } from './fake-console.ts'

const EMPTY = { items: [], prefixes: [], next: null }

const delayed = (ms: number, result: object) => new Promise((resolve) => setTimeout(resolve, ms, result))
const usage = (prefix: string, keys: number, next: string | null) => ({ prefixes: [{ prefix, keys, bytes: 1 }], next })

test('a watch of a busy prefix refreshes the page, but only after each cooldown', async (t) => {
  const changes = new TransformStream<string, string>()
  const { context, sent, pass } = fakeConsole(t, ({ path }) =>
    path === 'watch' ? new Response(changes.readable.pipeThrough(new TextEncoderStream())) : delayed(300, EMPTY),
  )
  const page = openData({ ...context, refreshSoon: () => scheduler.refreshSoon() }, routeOf('#/data'))
  const refresh = () => page.refresh().then(() => false)
  const scheduler = new RefreshScheduler(context.client, context.world, refresh, () => {})
  click(page.render(), 'Watch changes')
  const writer = changes.writable.getWriter()
  for (let revision = 0; revision < 120; revision++) {
    await writer.write(`event: put\ndata: {"key":"a","revision":${revision}}\n\n`)
    await pass(50)
  }
  scheduler.stop()
  // A refresh and its cooldown take 1.5 s. Polling alone would refresh twice.
  assert.equal(sent.filter(({ path }) => path.startsWith('kv?')).length, 4)
})

test('a broken stream ends the cooldown of a refresh that is still running', async (t) => {
  const events = new TransformStream()
  const { context, pass } = fakeConsole(t, () => new Response(events.readable))
  const [starts, changes] = [[] as number[], [] as boolean[]]
  const refresh = (): Promise<boolean> => {
    starts.push(Date.now())
    return delayed(3_000, {}).then(() => false)
  }
  const scheduler = new RefreshScheduler(context.client, context.world, refresh, (hasBroken) => changes.push(hasBroken))
  scheduler.followEvents()
  await pass(1_000)
  await events.writable.close()
  await pass(0)
  assert.deepEqual(changes, [false, false, true])
  await pass(2_500)
  scheduler.stop()
  assert.equal(starts.length, 2)
})

test('a page of large records is read again only on request', async (t) => {
  const records = { items: [{ id: 'a', value: 'x'.repeat(2 ** 20) }], cursor: null }
  const definition = { items: [{ value: '{"indexes":[]}' }] }
  const { context, sent, pass } = fakeConsole(t, ({ path }) =>
    path === 'collections/list' ? records : path.includes('definition') ? definition : EMPTY,
  )
  const reads = () => sent.filter(({ path }) => path === 'collections/list').length
  const page = openData(context, routeOf('#/data?prefix=big/'))
  for (let i = 0; i < 3; i++) await page.refresh()
  assert.equal(reads(), 1)
  click(page.render(), 'Refresh')
  await pass(0)
  assert.equal(reads(), 2)
})

test('a failed count keeps the previous one, and is resumed where it failed', async (t) => {
  const answers = [
    usage('a/', 1, 'x'),
    usage('b/', 2, null),
    usage('a/', 5, 'x'),
    problem(503, 'NO_LEADER'),
    usage('b/', 2, null),
  ]
  const { context, sent } = fakeConsole(t, () => answers.shift())
  const browser = new PrefixBrowser(context, '', () => {})
  await browser.refresh()
  await browser.refresh()
  assert.match(textIn(browser.render(true, null)), /3 keys, 2 B; not updated: no_leader.*a\/ 1 key.*b\/ 2 keys/)
  await browser.refresh()
  assert.match(textIn(browser.render(true, null)), /7 keys, 2 BRecount/)
  assert.equal(sent.at(-1)?.path, 'usage?prefix=&cursor=x')
})

test('a count that is slow although it finds nothing is repeated less often', async (t) => {
  const { context, sent, pass } = fakeConsole(t, () => delayed(1_000, EMPTY))
  const browser = new PrefixBrowser(context, '', () => {})
  for (let i = 0; i < 10; i++) await Promise.all([browser.refresh(), pass(4_000)])
  assert.equal(sent.length, 2)
})

test('a token is shown its prefixes in place of a forbidden list, and no changes that it may not make', async (t) => {
  const { context, sent, pass } = fakeConsole(t, () => EMPTY, { role: 'read', prefixes: ['shop:'] })
  const page = openData(context, routeOf('#/data?prefix=sh'))
  await page.refresh()
  assert.equal(sent.length, 0)
  click(page.render(), 'shop:')
  await pass(0)
  assert.match(textIn(page.render()), /0 keys.*No matching keys/)
  assert.deepEqual(buttonsIn(page.render()), ['Show', 'Watch changes', 'All keys', 'shop:', 'Recount'])
})
