/** Browser test steps for the key list of the Data page, whose labels always describe the keys beside them. */
import assert from 'node:assert/strict'
import { nextFrame } from '../../support/browser.ts'
import type { Story } from '../../support/gateway/console-story.ts'
import { connectTo, dataRoute, keyRoute, listed, perform } from './data-page.ts'

const KEYS = Array.from({ length: 400 }, (_, i) => `paged/${String(i).padStart(3, '0')}`)

export function listingSteps(story: Story): void {
  const { viewer, step, visit } = story
  const assertPage = async (number: number, keys = KEYS): Promise<void> => {
    await listed(viewer().page, keys.slice(50 * (number - 1), 50 * number))
    assert.equal(await viewer().page.locator('.split .pages span').textContent(), `page ${number}`)
  }

  step('keeps its page and direction through a reload and a visit elsewhere', async ({ page }) => {
    await using db = await connectTo(story)
    await db.batch(
      KEYS.map((key) => ({ op: 'put', key, value: 'v' })),
      { atomic: true },
    )
    const reversed = KEYS.toReversed()
    await visit(viewer(), dataRoute({ prefix: 'paged/' }))
    await assertPage(1)
    await page.getByLabel('descending').check()
    for (let number = 1; number < 7; number++) {
      await assertPage(number, reversed)
      await page.getByRole('button', { name: 'Next' }).click()
    }
    await assertPage(7, reversed)
    await page.reload()
    await assertPage(7, reversed)
    await page.getByRole('button', { name: 'paged/077 ' }).click()
    await page.locator('.value-panel').getByRole('link').click()
    await page.getByRole('heading', { level: 1, name: 'Shard' }).waitFor()
    await page.goBack()
    await assertPage(7, reversed)
    await page.getByRole('heading', { name: 'paged/077' }).waitFor()
    await page.getByRole('button', { name: 'Previous' }).click()
    await assertPage(6, reversed)
  })

  step('turns one page for two clicks on a slow link', async ({ page }) => {
    await visit(viewer(), dataRoute({ prefix: 'paged/' }))
    await assertPage(1)
    const link = Promise.withResolvers<void>()
    await page.route(/\/kv\?.*cursor=/, (route) => link.promise.then(() => route.continue()))
    await page.getByRole('button', { name: 'Next' }).dblclick({ delay: 50 })
    await page.getByText('page 1, loading page 2').waitFor()
    await listed(page, KEYS.slice(0, 50))
    link.resolve()
    await assertPage(2)
    await page.unrouteAll({ behavior: 'wait' })
  })

  step('shows no keys of another prefix after a refusal', async ({ page }) => {
    viewer().expectRefusal(400, '/kv')
    await visit(viewer(), dataRoute({ prefix: 'paged/' }))
    await assertPage(1)
    await page.route(/\/kv\?.*prefix=other/, (route) => route.fulfill({ status: 400, json: { detail: 'refused' } }))
    await page.getByLabel('Prefix', { exact: true }).fill('other')
    await page.keyboard.press('Enter')
    await page.getByRole('alert').getByText('refused').waitFor()
    await nextFrame(page)
    assert.equal(await page.locator('.keylist li, .split .pages').count(), 0)
    await page.unrouteAll({ behavior: 'wait' })
  })

  step('counts again after a write', async ({ page }) => {
    await using db = await connectTo(story)
    viewer().expectRefusal(404, keyRoute('paged/001'))
    await visit(viewer(), dataRoute({ prefix: 'paged/', key: 'paged/001' }))
    await page.getByText('400 keys').waitFor()
    // A prefix of this size is no longer polled, so only the console's own write can update its count.
    const more = Array.from({ length: 2_000 }, (_, i) => ({ op: 'put' as const, key: `paged/z${i}`, value: '' }))
    await db.batch(more, { atomic: true })
    await page.getByText('2,400 keys').waitFor()
    await perform(page, 'Delete')
    await page.getByText('2,399 keys').waitFor()
  })

  step('tells keys apart that differ only in spaces', async ({ page }) => {
    await using db = await connectTo(story)
    for (const key of ['a  b', 'a b', 'a b ', 'a b\\x20', 'a\u00a0b']) await db.put(`space/${key}`, 'v')
    await visit(viewer(), dataRoute({ prefix: 'space/' }))
    const names = ['a\\x20\\x20b', 'a b', 'a b\\x20', 'a b\\x5cx20', 'a\\u{a0}b'].map((name) => `space/${name}`)
    await listed(page, names)
    assert.deepEqual(await page.locator('.keylist code').allInnerTexts(), names)
  })
}
