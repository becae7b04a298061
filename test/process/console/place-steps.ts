/** Browser test steps in which the Data page keeps its place, and says where a form writes. */
import assert from 'node:assert/strict'
import type { Locator, Page } from 'playwright-core'
import { Collection, Queue } from '../../../src/recipes/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { nextFrame, picture } from '../../support/browser.ts'
import type { Story } from '../../support/gateway/console-story.ts'
import { answering, connectTo, dataRoute, listed, perform } from './data-page.ts'

const SEEN_MS = 20_000
const ZIPS = Array.from({ length: 6 }, (_, i) => String(10_100 + i))
const ROWS = Array.from({ length: 150 }, (_, i) => `rows/${String(i).padStart(3, '0')}`)

async function show(page: Page, prefix: string): Promise<void> {
  await page.getByLabel('Prefix', { exact: true }).fill(prefix)
  await page.keyboard.press('Enter')
}

async function onScreen(row: Locator): Promise<void> {
  await poll('the row is on the screen', SEEN_MS, async () => {
    const box = await row.boundingBox()
    return box !== null && box.y >= 0 && box.y + box.height <= (row.page().viewportSize()?.height ?? 0)
  })
}

export function placeSteps(story: Story): void {
  const { viewer, step, visit } = story

  step('a form names its collection, and closes when the list leaves it', async ({ page }) => {
    await using db = await connectTo(story)
    const indexes = {
      zip: { fields: ['zip'] },
      typed: { fields: ['zip'], types: { zip: 'string' } },
      n: { fields: ['n'] },
    } as const
    const [people, orders] = [
      new Collection(db.namespace('crm/'), 'people', { indexes }),
      new Collection(db.namespace('crm/'), 'orders', { indexes }),
    ]
    await people.putMany(ZIPS.map((zip) => [`z${zip}`, { zip, n: Number(zip) }] as const))
    await orders.put('o1', {})
    await visit(viewer(), dataRoute({ prefix: 'crm/people/' }))
    await page.getByRole('button', { name: 'New record' }).click()
    const form = page.getByRole('heading', { name: 'New record in the collection crm/people' })
    await page.getByLabel('Id', { exact: true }).fill('new')
    await answering(page, false, () => show(page, 'crm/orders/'))
    await nextFrame(page)
    assert.equal(await page.getByLabel('Prefix', { exact: true }).inputValue(), 'crm/people/')
    await form.waitFor()
    await answering(page, true, () => show(page, 'crm/orders/'))
    await listed(page, ['o1'])
    assert.equal(await page.locator('.value-panel').count(), 0)
    await page.getByRole('button', { name: 'New record' }).click()
    await page.getByLabel('Id', { exact: true }).fill('new')
    await perform(page, 'Create')
    assert.deepEqual([await people.get('new'), await orders.get('new')], [undefined, {}])
  })

  step('the type of a field decides how digits in a query are read', async ({ page }) => {
    for (const [index, field] of [
      ['zip', 'zip'],
      ['typed', 'zip'],
      ['n', 'n'],
    ] as const) {
      await visit(viewer(), dataRoute({ prefix: 'crm/people/', index }))
      await page.getByLabel(`${field} from`).fill('10103')
      await page.keyboard.press('Enter')
      await listed(page, ['z10103', 'z10104', 'z10105'])
      await page.getByLabel(`${field} equals`).fill('10101')
      await page.keyboard.press('Enter')
      await listed(page, ['z10101'])
    }
  })

  step('marks collections and queues, and offers them for a name without its slash', async ({ page }) => {
    await using db = await connectTo(story)
    await new Queue(db, 'crm/mails').push('hello')
    await db.put('crm/plain/1', '')
    await visit(viewer(), dataRoute({ prefix: 'crm/' }))
    for (const name of [/^people\/ collection /, /^mails\/ queue /, /^plain\/ 1 key/])
      await page.getByRole('group', { name: 'Nested prefixes' }).getByRole('button', { name }).waitFor()
    await picture(viewer(), 'marked-prefixes')
    await show(page, 'crm/people')
    await page.getByRole('button', { name: 'Open the collection' }).waitFor()
    await picture(viewer(), 'offered-collection')
    await page.getByRole('button', { name: 'Open the collection' }).click()
    await page.getByRole('table', { name: 'Indexes' }).waitFor()
    await show(page, 'crm/mails')
    await page.getByRole('button', { name: 'Open the queue' }).click()
    await page.getByRole('heading', { name: 'Queue running' }).waitFor()
  })

  step('Back returns through keys, pages and prefixes, and the chosen rows are on the screen', async ({ page }) => {
    await using db = await connectTo(story)
    await db.batch(ROWS.map((key) => ({ op: 'put', key, value: 'v' })))
    const row = (key: string) => page.getByRole('button', { name: `${key} ` })
    await visit(viewer(), dataRoute({ prefix: 'crm/plain/' }))
    await show(page, 'rows/')
    await page.getByRole('button', { name: 'Next' }).click()
    await onScreen(row('rows/050'))
    await row('rows/098').click()
    await row('rows/099').click()
    await page.reload()
    await page.getByText('150 keys').waitFor()
    await onScreen(row('rows/099'))
    await onScreen(page.getByRole('heading', { name: 'rows/099' }))
    await page.goBack()
    await page.getByRole('heading', { name: 'rows/098' }).waitFor()
    await onScreen(row('rows/098'))
    await page.goBack()
    await page.locator('.value-panel').waitFor({ state: 'detached' })
    await listed(page, ROWS.slice(50, 100))
    await page.goBack()
    await listed(page, ROWS.slice(0, 50))
    await page.goBack()
    await listed(page, ['crm/plain/1'])
  })

  step('previews every large value, and transfers only those that change', async ({ page }) => {
    await using db = await connectTo(story)
    const put = (i: number, word: string) => db.put(`large/${i}`, `${word} ${i} `.padEnd(900_000, 'x'))
    for (let i = 0; i < 10; i++) await put(i, 'first')
    await visit(viewer(), dataRoute({ prefix: 'large/', key: 'large/0' }))
    for (let i = 0; i < 10; i++) await page.getByRole('button', { name: `large/${i} first ${i} ` }).waitFor()
    await page.getByLabel('Value').waitFor()
    const reads: string[] = []
    await page.route(/\/kv(?:64\/|\?start=)(?!.*(?:keys_only|definition))/, (route) => {
      reads.push(decodeURIComponent(new URL(route.request().url()).search))
      return route.continue()
    })
    await put(4, 'second')
    await page.keyboard.press('r')
    await page.getByRole('button', { name: 'large/4 second 4 ' }).waitFor()
    assert.deepEqual(reads, ['?start=large/4&end=large/4\0'])
    await page.unrouteAll({ behavior: 'wait' })
    await visit(viewer(), dataRoute({ prefix: 'rows/' }))
    await db.deleteRange({ prefix: 'large/' })
  })
}
