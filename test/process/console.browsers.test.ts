/**
 * Opens every console view in a real browser against a multi-process cluster. Screenshots go to `.artifacts/console`.
 */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { assertFits, CHROMIUM_ABSENT, findChromium, openViewer, picture } from '../support/browser.ts'
import { appendCalls, heatmapAnswer, mockElection, settingsAnswer } from '../support/gateway/console-answers.ts'
import { carryOut, closeOutcome, consoleStory } from '../support/gateway/console-story.ts'
import { dataSteps } from './console/data-steps.ts'
import { outageSteps } from './console/outage-steps.ts'

const CHROMIUM = findChromium()
if (CHROMIUM === undefined) console.log(CHROMIUM_ABSENT)

const PAGE_BYTES_MAX = 150 * 1024

describe('the console', { skip: CHROMIUM === undefined ? CHROMIUM_ABSENT : false }, () => {
  const story = consoleStory({ shards: 4 })
  const { step, visit } = story

  step('loads within its size budget and without external resources', async ({ page }) => {
    const loads: Promise<number>[] = []
    page.on('response', (answer) => {
      const { pathname, host } = new URL(answer.url())
      assert.equal(host, story.cluster().address('s1'))
      if (pathname.startsWith('/console'))
        loads.push(
          answer
            .request()
            .sizes()
            .then((sizes) => sizes.responseBodySize),
        )
    })
    await visit(story.viewer(), '')
    await page.getByText('every store answers').waitFor()
    const bytes = (await Promise.all(loads)).reduce((sum, each) => sum + each, 0)
    assert.ok(bytes > 10_000 && bytes < PAGE_BYTES_MAX, `${bytes} bytes were loaded`)
    page.removeAllListeners('response')
  })

  it('shows advice if an asset fails to load', async () => {
    const viewer = await openViewer(story.browser())
    const { page } = viewer
    await page.route('**/console/parts/format.js', (route) => route.abort())
    await visit(viewer, '')
    await page.getByText('did not arrive: reload the page').waitFor()
    assert.equal(await page.locator('main').count(), 0)
    await page.unrouteAll()
    await page.reload()
    await page.getByText('every store answers').waitFor()
    assert.equal(await page.getByText('did not arrive').count(), 0)
    await page.context().close()
  })

  step('shows the cluster at a glance', async ({ page }) => {
    await visit(story.viewer(), '')
    await page.getByText('Healthy: every store answers and every shard has a leader.').waitFor()
    await page.getByRole('group', { name: 'Shards in key order' }).getByRole('link').nth(3).waitFor()
    for (const id of story.cluster().ids)
      await page.locator('main').getByRole('link', { name: id, exact: true }).first().waitFor()
    await picture(story.viewer(), 'overview')
  })

  step('shows the shard map and looks up a key', async ({ page }) => {
    await page.getByRole('link', { name: 'Shard map', exact: true }).click()
    await page.getByRole('heading', { name: '4 shards' }).waitFor()
    await page.keyboard.press('/')
    await page.keyboard.type('fruit/7')
    await page.keyboard.press('Enter')
    const { shard } = (await story.cluster().json('s1', '/admin/shards/lookup?key=fruit%2F7')) as {
      shard: { id: number }
    }
    await page.locator('a.found', { hasText: `shard ${shard.id}` }).waitFor()
    await picture(story.viewer(), 'shard-map')
  })

  step('previews and splits a shard', async ({ page }) => {
    const { shard } = (await story.cluster().json('s1', '/admin/shards/lookup?key=fruit%2F7')) as {
      shard: { id: number }
    }
    await visit(story.viewer(), `shards/${shard.id}`)
    await page.getByRole('table', { name: 'Members' }).getByText('voter, leader').waitFor()
    await page.getByRole('table', { name: 'Logs' }).getByText('follower').first().waitFor()
    await page.getByRole('button', { name: 'Split' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.locator('.steps').getByText('by size').waitFor()
    await picture(story.viewer(), 'split')
    await dialog.getByLabel('Where').selectOption('key')
    await dialog.getByText('Enter a key.').waitFor()
    assert.equal(await dialog.getByRole('button', { name: 'Split', exact: true }).isDisabled(), true)
    await dialog.getByLabel('First key').fill('fruit/15')
    await dialog.locator('.steps').getByText(`split shard ${shard.id}`).waitFor()
    await dialog
      .getByText(`flotilla shard split ${shard.id} fruit/15 -e http://${story.cluster().address('s1')}`)
      .waitFor()
    await carryOut(dialog, 'Split')
    await visit(story.viewer(), 'shards')
    await page.getByRole('heading', { name: '5 shards' }).waitFor()
  })

  step('transfers leadership and reports the result', async ({ page }) => {
    const { shards } = (await story.cluster().json('s1', '/admin/shards')) as {
      shards: { id: number; leader: string }[]
    }
    const last = shards.at(-1)
    assert.ok(last !== undefined)
    await visit(story.viewer(), `shards/${last.id}`)
    await page.getByRole('button', { name: 'Transfer leader' }).click()
    const dialog = page.getByRole('dialog')
    const target = await dialog.getByLabel('Next leader').inputValue()
    assert.notEqual(target, last.leader)
    await dialog.getByText(`leadership of shard ${last.id} to ${target}`).waitFor()
    await carryOut(dialog, 'Transfer')
    await page.getByRole('row', { name: `${target} voter, leader` }).waitFor()
    await picture(story.viewer(), 'shard')
  })

  step('drains a store and returns it to service', async ({ page }) => {
    await story.cluster().resumeScheduler('drain')
    await visit(story.viewer(), 'stores')
    await page.getByRole('table', { name: 'Stores' }).getByRole('link', { name: 's2' }).click()
    await page.getByRole('button', { name: 'Drain' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByText('move all leaders off store s2').waitFor()
    await carryOut(dialog, 'Drain')
    await page.getByRole('button', { name: 'Recommission' }).click()
    await dialog.getByText('flotilla store recommission s2').waitFor()
    await dialog.getByRole('button', { name: 'Recommission', exact: true }).click()
    await closeOutcome(dialog)
    await page.locator('main').getByText('up', { exact: true }).waitFor()
    await picture(story.viewer(), 'store')
  })

  step('shows every metric of the serving process', async ({ page }) => {
    await visit(story.viewer(), 'stores/s1')
    const card = page.locator('main .card', { hasText: 'Process' })
    await card.getByText('Corrupt replicas').waitFor()
    assert.doesNotMatch((await card.textContent()) ?? '', /–|NaN|undefined/)
  })

  step('shows follower lag on a scale that three entries do not fill', async ({ page }) => {
    await page.route('**/admin/stores/s1', async (route) => {
      const store = (await (await route.fetch()).json()) as object
      await route.fulfill({ json: { ...store, lag: { s2: 3, s3: 12_400 } } })
    })
    await visit(story.viewer(), 'stores/s3')
    await visit(story.viewer(), 'stores/s1')
    const bar = (store: string) =>
      page
        .getByRole('listitem')
        .filter({ hasText: `${store}` })
        .locator('.bar.lag i')
        .first()
    await page.getByText('12400 entries').waitFor()
    const [little, much] = await Promise.all(
      ['s2', 's3'].map(async (store) => (await bar(store).boundingBox())?.width ?? 0),
    )
    assert.ok(Number(little) > 10 && Number(little) < Number(much) / 2, `${little} and ${much} pixels`)
    await picture(story.viewer(), 'lag')
    // The page polls, so a mocked response may still be in flight.
    await page.unrouteAll({ behavior: 'wait' })
  })

  step('shows operator results, and pauses and resumes a scheduler', async ({ page }) => {
    await story.cluster().resumeScheduler('isolation')
    await visit(story.viewer(), 'operators')
    const drain = page
      .getByRole('list', { name: 'Operators over time' })
      .getByRole('listitem')
      .filter({ hasText: 'drain' })
    await drain.first().getByText('finished').waitFor()
    await drain.first().getByRole('button', { name: 'Steps of operator' }).click()
    await drain.first().getByText('move all leaders').waitFor()
    await page.getByRole('button', { name: 'Table' }).click()
    await page.getByRole('table', { name: 'Operators' }).getByText('drain').first().waitFor()
    const row = page.getByRole('row', { name: 'isolation' })
    await row.getByRole('button', { name: 'Pause' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByText('will be paused until').waitFor()
    await dialog.getByRole('button', { name: 'Pause', exact: true }).click()
    await closeOutcome(dialog)
    await row.getByText('paused').waitFor()
    await picture(story.viewer(), 'operators')
    await row.getByRole('button', { name: 'Resume' }).click()
    await dialog.getByRole('button', { name: 'Resume', exact: true }).click()
    await closeOutcome(dialog)
    await row.getByText('on', { exact: true }).waitFor()
    await page.getByRole('button', { name: 'Rebalance now' }).click()
    await dialog.getByText('flotilla rebalance run').waitFor()
    await page.keyboard.press('Escape')
    await dialog.waitFor({ state: 'detached' })
  })

  dataSteps(story)

  step('shows events as they happen, filtered, as CSV, and an election as a sequence', async ({ page }) => {
    await visit(story.viewer(), 'events?type=leader_changed')
    const table = page.getByRole('table', { name: 'Events' })
    await table.getByText('leader changed').first().waitFor()
    assert.equal(await table.getByText('node started').count(), 0)
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('button', { name: 'CSV' }).click(),
    ])
    assert.equal(download.suggestedFilename(), 'events.csv')
    await picture(story.viewer(), 'events')

    await table.getByRole('link', { name: 'diagram' }).first().click()
    await page.getByRole('group', { name: 'Sequence of the election' }).getByText('leader changed').first().waitFor()
    await picture(story.viewer(), 'election')
  })

  step('shows the heat map, zooms in and splits at a cell', async ({ page }) => {
    const map = heatmapAnswer(Date.now())
    await page.route('**/admin/heatmap', (route) => route.fulfill({ json: map }))
    await visit(story.viewer(), 'heatmap')
    const field = page.getByRole('application')
    await field.waitFor()
    await picture(story.viewer(), 'heatmap')
    const box = await field.boundingBox()
    assert.ok(box !== null)
    await page.mouse.move(box.x + box.width * 0.2, box.y + box.height * 0.2)
    await page.mouse.down()
    await page.mouse.move(box.x + box.width * 0.6, box.y + box.height * 0.7)
    await page.mouse.up()
    await page.getByRole('button', { name: 'Show all' }).waitFor()
    await field.focus()
    await page.keyboard.press('ArrowRight')
    await page.keyboard.press('ArrowDown')
    await page.getByText('Selected cell').waitFor()
    await picture(story.viewer(), 'heatmap-closer')
    // The link encodes the viewport and the selected cell.
    const rows = await page.locator('.rows-axis').textContent()
    const cell = await page.locator('.card', { hasText: 'Selected cell' }).textContent()
    await page.reload()
    await page.getByText('Selected cell').waitFor()
    assert.equal(await page.locator('.rows-axis').textContent(), rows)
    assert.equal(await page.locator('.card', { hasText: 'Selected cell' }).textContent(), cell)
    await page.getByRole('button', { name: 'Split here' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByText(/flotilla shard split \d+ user\/\d+/).waitFor()
    await dialog.locator('.steps').getByText('split shard').waitFor()
    await page.keyboard.press('Escape')
    await field.focus()
    await page.keyboard.press('Escape')
    await page.getByRole('button', { name: 'Show all' }).waitFor({ state: 'detached' })
  })

  step('shows the messages between stores', async ({ page }) => {
    await visit(story.viewer(), 'rpc?type=AppendEntries')
    await page.getByRole('table', { name: 'Calls' }).getByText('AppendEntries').first().waitFor()
    await page.getByText('Latency, p99').waitFor()
    // The mocks stay, because views may refresh at any time.
    await page.route('**/rpc-log?*', (route) => route.fulfill({ json: { calls: appendCalls(60, Date.now()) } }))
    await visit(story.viewer(), 'rpc')
    await page.getByText('1 to 25 of 60').waitFor()
    await page.getByRole('button', { name: 'Next' }).click()
    await page.getByRole('button', { name: 'Next' }).click()
    await page.getByText('51 to 60 of 60').waitFor()
    assert.equal(await page.getByRole('table', { name: 'Calls' }).getByRole('row').count(), 11)
    assert.equal(await page.getByRole('button', { name: 'Next' }).isDisabled(), true)
    await page.getByRole('button', { name: 'Previous' }).click()
    await page.getByText('26 to 50 of 60, updates paused').waitFor()
    await page.getByRole('button', { name: 'Previous' }).click()
    await mockElection(page, story.cluster().ids)
    await visit(story.viewer(), 'rpc')
    await page.getByRole('table', { name: 'Calls' }).getByText('RequestVote').first().waitFor()
    await picture(story.viewer(), 'rpc-log')
    await visit(story.viewer(), 'election/2?term=3')
    const diagram = page.getByRole('group', { name: 'Sequence of the election' })
    await diagram.getByText('PreVote, term 3, lost').waitFor()
    assert.deepEqual(await diagram.locator('.mark').allTextContents(), ['election started', 'election won'])
    await picture(story.viewer(), 'election-calls')
  })

  step('shows settings, and previews and applies a change', async ({ page }) => {
    const all = settingsAnswer()
    const asked: unknown[] = []
    await page.route(/\/admin\/config(\?|$)/, async (route) => {
      if (route.request().method() === 'GET') return route.fulfill({ json: all })
      asked.push([new URL(route.request().url()).search, route.request().postDataJSON()])
      return route.fulfill({
        headers: { 'Flotilla-Request': `${route.request().method()} /admin` },
        json: { 'placement.downAfter': { ...all['placement.downAfter'], value: '10m', source: 'cluster' } },
      })
    })
    await visit(story.viewer(), 'settings')
    const row = page.getByRole('row', { name: 'placement.downAfter' })
    await row.getByRole('button', { name: 'Change' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByLabel('Value').fill('10m')
    await dialog.getByText('10m, from cluster').waitFor()
    await dialog.getByText('flotilla config set placement.downAfter 10m').waitFor()
    await dialog.getByRole('button', { name: 'Change', exact: true }).click()
    await dialog.getByText('Done.', { exact: true }).waitFor()
    assert.deepEqual(asked.at(-1), ['', { placement: { downAfter: '10m' } }])
    assert.deepEqual(asked.at(-2), ['?dry_run=true', { placement: { downAfter: '10m' } }])
    await closeOutcome(dialog)
    await picture(story.viewer(), 'settings')
  })

  step('supports keyboard navigation and lists the shortcuts', async ({ page }) => {
    await visit(story.viewer(), '')
    await page.locator('main').focus()
    for (const [key, title] of Object.entries({ t: 'Stores', e: 'Events', d: 'Data', s: 'Shard map' })) {
      await page.keyboard.press('g')
      await page.keyboard.press(key)
      await page.getByRole('heading', { level: 1, name: title }).waitFor()
    }
    await page.keyboard.press('?')
    const dialog = page.getByRole('dialog', { name: 'Shortcuts' })
    await dialog.getByText('Heat map').waitFor()
    assert.deepEqual((await page.locator('nav a').allTextContents()).slice(0, 3), ['Overview', 'Data', 'Shard map'])
    assert.match((await dialog.textContent()) ?? '', /Overview.*Data.*Shard map/s)
    // The focus stays within.
    for (let i = 0; i < 6; i++) await page.keyboard.press('Tab')
    assert.equal(
      await page.evaluate(
        'document.activeElement === document.body || document.querySelector("dialog").contains(document.activeElement)',
      ),
      true,
    )
    await page.keyboard.press('Escape')
    await dialog.waitFor({ state: 'detached' })
  })

  step('follows the system theme unless one is chosen', async ({ page }) => {
    const ground = (): Promise<string> => page.evaluate('getComputedStyle(document.body).backgroundColor')
    const light = await ground()
    await page.keyboard.press('Escape')
    await page.locator('main').focus()
    await page.keyboard.press('t')
    await page.keyboard.press('t')
    await page.getByText('Colours: dark').first().waitFor()
    assert.notEqual(await ground(), light)
    await page.keyboard.press('t')
    await page.getByText('Colours: system').first().waitFor()
  })

  it('fits a phone in the dark theme', async () => {
    const phone = await openViewer(story.browser(), { dark: true, phone: true })
    for (const route of [
      '',
      'shards',
      'shards/2',
      'stores',
      'stores/s1',
      'operators',
      'events',
      'rpc',
      'data',
      'settings',
      'heatmap',
    ]) {
      await visit(phone, route)
      await phone.page.locator('main .card').first().waitFor()
      await phone.page.locator('main .loading').first().waitFor({ state: 'detached' })
      await assertFits(phone, route)
      await picture(phone, `phone-${route === '' ? 'overview' : route.replace('/', '-')}`)
    }
    assert.deepEqual(phone.complaints, [])
    await phone.page.context().close()
  })

  it('shows a not-found page for an unknown shard or store', async () => {
    const viewer = await openViewer(story.browser())
    for (const [route, words, way] of [
      ['shards/999', 'there is no shard 999', 'All shards'],
      ['stores/s9', 'there is no such store', 'All stores'],
    ] as const) {
      await visit(viewer, route)
      await viewer.page.getByText(words).waitFor()
      await viewer.page.getByRole('link', { name: way }).waitFor()
      assert.equal(await viewer.page.locator('main .card').count(), 0)
    }
    await visit(viewer, 'election')
    await viewer.page.locator('main').getByRole('link', { name: 'election event' }).waitFor()
    await viewer.page.context().close()
  })

  outageSteps(story)
})
