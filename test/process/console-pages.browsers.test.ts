/**
 * The console's pages say what is true of a cluster that changes and finally fails, and keep their place in the link.
 * Screenshots go to `.artifacts/console`.
 */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Page, Route } from 'playwright-core'
import type { History, Store } from '../../src/console/api/shapes.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { CHROMIUM_ABSENT, findChromium, nextFrame, openViewer, picture } from '../support/browser.ts'
import { faintTexts } from '../support/contrast.ts'
import { appendCalls, operatorsAnswer } from '../support/gateway/console-answers.ts'
import { carryOut, closeOutcome, consoleStory } from '../support/gateway/console-story.ts'

const CHROMIUM = findChromium()
if (CHROMIUM === undefined) console.log(CHROMIUM_ABSENT)

const SEEN_MS = 60_000

describe("the console's pages", { skip: CHROMIUM === undefined ? CHROMIUM_ABSENT : false }, () => {
  const { cluster, browser, viewer, step, visit } = consoleStory({ shards: 3 })

  async function send(method: string, path: string, json: object): Promise<void> {
    const { status, body } = await cluster().http('s1', { method, path, body: JSON.stringify(json) })
    assert.ok(status < 300, String(body))
  }

  step('Settings names its store, shows units, and takes a zone that looks like a number', async ({ page }) => {
    await visit(viewer(), 'settings')
    await page.getByText('The effective settings of store s1.').waitFor()
    await page.getByRole('row', { name: 'observability.slow.after' }).getByText('250ms').waitFor()
    await page.getByRole('row', { name: 'placement.leaderZone' }).getByRole('button').click()
    const dialog = page.getByRole('dialog')
    await dialog.getByLabel('Value').fill('1')
    await dialog.getByText(/becomes 1, from cluster.*Warning/).waitFor()
    await page.mouse.click(5, 5)
    await picture(viewer(), 'setting-zone')
    await dialog.getByRole('button', { name: 'Change', exact: true }).click()
    await closeOutcome(dialog)
    const settings = (await cluster().json('s2', '/admin/config')) as Record<string, { value: unknown }>
    assert.equal(settings['placement.leaderZone']?.value, '1')
    await send('PATCH', '/admin/config', { placement: { leaderZone: null } })
  })

  step('History shows every setting change of a step', async ({ page }) => {
    for (let i = 1; i <= 8; i++) await send('PATCH', '/admin/config', { observability: { slow: { after: 300 + i } } })
    await visit(viewer(), 'history?since=24h')
    const changes = page.locator('.marks').getByText('observability.slow.after')
    await changes.getByText('307ms -> 308ms').waitFor()
    assert.equal(await changes.count(), 8)
  })

  step('the second click of a double click does not operate the dialog that the first opened', async ({ page }) => {
    await visit(viewer(), 'operators')
    await page.getByRole('button', { name: 'Rebalance now' }).click()
    const cancel = page.getByRole('dialog').getByRole('button', { name: 'Cancel' })
    await page.getByRole('dialog').getByText('Loading …').waitFor({ state: 'detached' })
    await cancel.hover()
    await page.mouse.down({ clickCount: 2 })
    await page.mouse.up({ clickCount: 2 })
    await nextFrame(page)
    assert.equal(await cancel.isVisible(), true)
    await cancel.click()
  })

  step('the filters accept what Events displays, and apply only when submitted', async ({ page }) => {
    await visit(viewer(), 'events')
    const rows = page.getByRole('table', { name: 'Events' }).locator('tbody tr')
    await rows.first().waitFor()
    await page.keyboard.press('/')
    await page.keyboard.type('leader chan')
    const refresh = await page.waitForRequest(/\/events\?.*limit/)
    assert.equal(new URL(refresh.url()).searchParams.get('type'), null)
    await page.keyboard.type('ged')
    await page.getByLabel('Shard').fill('shard 2')
    await page.getByLabel('Since').fill('1 h 30 min')
    await page.keyboard.press('Enter')
    await page.waitForURL(/#\/events\?type=leader_changed&level=info&group=2&since=90m$/)
    await nextFrame(page)
    await rows.first().waitFor()
    for (const row of await rows.allTextContents()) assert.match(row, /leader changed.*shard 2/)
    await page.getByLabel('Since').fill((await rows.first().locator('time').textContent()) ?? '')
    await page.keyboard.press('Enter')
    await nextFrame(page)
    await rows.first().waitFor()

    viewer().expectRefusal(400, '/events')
    await page.getByLabel('Types').fill('leader chosen')
    await page.keyboard.press('Enter')
    await page.getByText('unknown event type').waitFor()
    assert.equal(await rows.count(), 0)
  })

  step('a shortcut that was begun before typing does not end after it', async ({ page }) => {
    await visit(viewer(), 'rpc')
    await page.getByRole('heading', { name: 'RPC log of store s1' }).click()
    await page.keyboard.press('g')
    await page.getByLabel('Store').pressSequentially('s')
    await page.locator('main').focus()
    await page.keyboard.type('e/2')
    assert.equal(await page.getByLabel('Shard').inputValue(), '2')
  })

  step('the order, page, pause and open rows survive a reload and Back', async ({ page }) => {
    const assertKept = async (check: () => Promise<unknown>): Promise<void> => {
      await check()
      await page.reload()
      await check()
      await page.locator('nav').getByRole('link', { name: 'Tokens' }).click()
      await page.getByRole('heading', { level: 1, name: 'Tokens' }).waitFor()
      await page.goBack()
      await check()
    }
    const click = (name: string) => page.getByRole('button', { name, exact: true }).first().click()
    for (const [route, column] of [
      ['stores', 'Leaders'],
      ['shards', 'Term'],
      ['slow', 'Duration'],
    ] as const) {
      await visit(viewer(), route)
      await click(column)
      await assertKept(() => page.locator('th[aria-sort=descending]', { hasText: column }).waitFor())
    }
    await page.route('**/rpc-log?*', (route) => route.fulfill({ json: { calls: appendCalls(60, Date.now()) } }))
    await visit(viewer(), 'rpc')
    for (const name of ['Pause', 'Next']) await click(name)
    await assertKept(() => Promise.all(['Resume', '26 to 50 of 60'].map((text) => page.getByText(text).waitFor())))
    await page.route('**/admin/operators', (route) => route.fulfill({ json: operatorsAnswer(Date.now()) }))
    await visit(viewer(), 'operators')
    for (const name of ['Next', 'Steps of operator 30']) await click(name)
    await assertKept(() => page.getByRole('button', { name: 'Steps of operator 30', expanded: true }).waitFor())
    await page.unrouteAll({ behavior: 'wait' })
  })

  step('Back undoes a filter and the turn of a page', async ({ page }) => {
    await page.route('**/rpc-log?*', (route) => route.fulfill({ json: { calls: appendCalls(60, Date.now()) } }))
    await visit(viewer(), 'rpc')
    await page.getByRole('button', { name: 'Next' }).click()
    await page.getByLabel('Shard').fill('2')
    await page.keyboard.press('Enter')
    await page.getByText('1 to 25 of 60').waitFor()
    await page.goBack()
    await page.getByText('26 to 50 of 60').waitFor()
    assert.equal(await page.getByLabel('Shard').inputValue(), '')
    await page.goBack()
    await page.getByText('1 to 25 of 60').waitFor()
    await page.unrouteAll({ behavior: 'wait' })
  })

  it('health greys as soon as any request fails, although a refresh is still running', async (t) => {
    const own = await openViewer(browser())
    const { page } = own
    t.after(() => page.context().close())
    await page.clock.install()
    await visit(own, 'stores')
    await page.locator('.health .dot.good').waitFor()
    await page.locator('main .badge.good').first().waitFor()
    const held = Promise.withResolvers<Route>()
    await page.route('**/admin/stores', held.resolve)
    await page.keyboard.press('r')
    const request = await held.promise
    // From here on no status arrives, and none is old enough to count as late.
    await page.route('**/admin/status', () => {})
    await page.clock.setFixedTime(await page.evaluate<number>('Date.now()'))
    await request.abort()
    await page.locator('.health .dot.idle').waitFor()
    assert.equal(await colouredStates(page), 0)
  })

  step('a label with spaces or hidden characters is spelled out, and editing keeps it', async ({ page }) => {
    const rack = 'a b\u202ec'
    await send('PATCH', '/admin/stores/s2', { labels: { rack } })
    await visit(viewer(), 'stores/s2')
    await page.getByText('rack=a b\\u{202e}c').waitFor()
    await page.getByRole('button', { name: 'Labels …' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByLabel('Labels').fill(`${await dialog.getByLabel('Labels').inputValue()} row=7`)
    await dialog.getByRole('button', { name: 'Change', exact: true }).click()
    await closeOutcome(dialog)
    const { labels } = (await cluster().json('s1', '/admin/stores/s2')) as Store
    assert.deepEqual([labels.rack, labels.row], [rack, '7'])
  })

  step('the lookup of a shard reads the escapes of a displayed key', async ({ page }) => {
    const last = (await cluster().dataShards('s1')).at(-1)
    await visit(viewer(), 'shards')
    await page.getByLabel('Key to look up').fill('\\xff\\u{202e}')
    const [request] = await Promise.all([page.waitForRequest('**/lookup?*'), page.keyboard.press('Enter')])
    assert.equal(new URL(request.url()).search, '?key=%FF%E2%80%AE')
    await page.locator('a.found', { hasText: `shard ${last?.id}` }).waitFor()
  })

  it('the page of a merged shard says where it went, and offers no action', async (t) => {
    const own = await openViewer(browser())
    const { page } = own
    t.after(() => page.context().close())
    const [left, right] = await cluster().dataShards('s1')
    assert.ok(left !== undefined && right !== undefined)
    await visit(own, `shards/${right.id}`)
    await page.getByRole('button', { name: 'Merge …' }).click()
    await page.getByLabel('With').selectOption(String(left.id))
    await carryOut(page.getByRole('dialog'), 'Merge')
    for (const arrive of [async () => {}, () => page.reload()]) {
      await arrive()
      await page.getByText(`This shard was merged into shard ${left.id},`).waitFor()
      assert.equal(await page.locator('main').locator('button, [role=alert], .card').count(), 0)
    }
    await picture(own, 'merged-shard')
    await visit(own, `events?group=${right.id}&type=election_won`)
    await page.getByRole('link', { name: 'diagram' }).first().click()
    await page.getByRole('group', { name: 'Sequence of the election' }).waitFor()
  })

  it('a sparkline has a gap for time spent elsewhere, if the history has no samples of it', async (t) => {
    const own = await openViewer(browser())
    const { page } = own
    t.after(() => page.context().close())
    let backfills = 0
    await page.route('**/admin/history?*figures=reads*', (route) => {
      backfills++
      return route.abort()
    })
    await page.clock.install()
    const strokes = (count: number) =>
      poll(`the line has ${count} parts`, SEEN_MS, async () => {
        const path = await page.locator('.curve .line').first().getAttribute('d')
        return path?.match(/M/g)?.length === count && backfills === count
      })
    await visit(own, '')
    await strokes(1)
    await visit(own, 'tokens')
    await page.clock.fastForward(60_000)
    await visit(own, '')
    await strokes(2)
  })

  it('with two stores dead, the headline agrees with the sidebar, and History marks the loss of quorum', async (t) => {
    const own = await openViewer(browser())
    const { page } = own
    t.after(() => page.context().close())
    await cluster().kill9('s2', 's3')
    await visit(own, '')
    await page.locator('.sentence', { hasText: /^Outage( \d+ s ago)?: s2 and s3 do not answer/ }).waitFor()
    await page.locator('.health', { hasText: 'Outage' }).waitFor()
    await picture(own, 'outage-overview')
    await poll('the loss is recorded', SEEN_MS, async () => {
      const { marks } = (await cluster().json('s1', '/admin/history?store=s1')) as History
      return marks.some(({ type }) => type === 'leaders_missing')
    })
    await visit(own, 'history')
    await page
      .locator('.marks')
      .getByText(/s1 finds no quorum for \d of its shards/)
      .scrollIntoViewIfNeeded()
    await picture(own, 'outage-history')
    await Promise.all(['s2', 's3'].map((id) => cluster().restart(id)))
  })

  it('nothing keeps the colour of health when the serving store dies', async () => {
    const viewers = []
    for (const route of ['', 'stores', 'shards/2']) {
      const own = await openViewer(browser())
      await visit(own, route)
      await own.page.locator('.health', { hasText: 'Healthy' }).waitFor()
      await own.page.locator('main .badge.good').first().waitFor()
      assert.notEqual(await colouredStates(own.page), 0)
      viewers.push(own)
    }
    await cluster().kill9('s1')
    for (const [i, own] of viewers.entries()) {
      await own.page.locator('.health', { hasText: 'Unreachable' }).waitFor()
      assert.equal(await colouredStates(own.page), 0)
      assert.deepEqual(await faintTexts(own.page), [])
      if (i === 0) await own.page.getByText(/^Healthy \d+ s ago: /).waitFor()
      await picture(own, `serving-store-dead-${i}`)
    }
  })
})

/** Counts the page's badges and dots whose colour is not that of secondary text. */
function colouredStates(page: Page): Promise<number> {
  return page.evaluate(`(() => {
    const grey = getComputedStyle(document.querySelector('.health .muted')).color
    const colourOf = (element) => getComputedStyle(element)[element.matches('.dot') ? 'backgroundColor' : 'color']
    return [...document.querySelectorAll('main :is(.badge, .dot)')].filter((each) => colourOf(each) !== grey).length
  })()`)
}
