/** Browser test steps for writes that are refused or lose their response. The console explains them in its own words. */
import assert from 'node:assert/strict'
import type { Locator } from 'playwright-core'
import { Collection } from '../../../src/recipes/index.ts'
import { picture } from '../../support/browser.ts'
import { closeOutcome, type Story } from '../../support/gateway/console-story.ts'
import { answering, confirm, connectTo, dataRoute, editWord, keyRoute } from './data-page.ts'

const INDEXES = { email: { fields: ['email'], unique: true } } as const

async function assertRefused(dialog: Locator, reason: RegExp): Promise<void> {
  const text = (await dialog.getByRole('alert').textContent()) ?? ''
  assert.match(text, reason)
  assert.doesNotMatch(text, /details\.ids|flotilla|PRECONDITION/)
}

export function conflictSteps(story: Story): void {
  const { viewer, step, visit } = story

  step('offers to open a key or record that already exists', async ({ page }) => {
    await using db = await connectTo(story)
    await db.put('taken/k', 'theirs')
    await new Collection(db, 'staff', { indexes: INDEXES }).putMany([
      ['ada', { email: 'theirs' }],
      ['bob', { email: 'bob@' }],
    ])
    viewer().expectRefusal(412, keyRoute('taken/k'))
    viewer().expectRefusal(412, '/collections/create')
    for (const [prefix, noun, label, name] of [
      ['taken/', 'key', 'Key', 'taken/k'],
      ['staff/', 'record', 'Id', 'ada'],
    ] as const) {
      await visit(viewer(), dataRoute({ prefix }))
      await page.getByRole('button', { name: `New ${noun}` }).click()
      await page.getByLabel(label, { exact: true }).fill(name)
      const dialog = await confirm(page, 'Create')
      await assertRefused(dialog, /already exists/)
      await answering(page, true, () => dialog.getByRole('link', { name: `open the existing ${noun}` }).click())
      await page.getByLabel('Value', { exact: true }).getByText('theirs').waitFor()
    }
  })

  step('names the holder of a unique value, and shows another writer’s change', async ({ page }) => {
    await using db = await connectTo(story)
    viewer().expectRefusal(412, '/collections/put')
    await visit(viewer(), dataRoute({ prefix: 'staff/', key: 'staff/id/bob' }))
    await editWord(page, 'bob@', 'theirs')
    const dialog = await confirm(page, 'Save')
    await assertRefused(dialog, /The record ada already has this value in the unique index email/)
    await picture(viewer(), 'duplicate')
    await new Collection(db, 'staff', { indexes: INDEXES }).put('bob', { email: 'other@' })
    await dialog.getByRole('button', { name: 'Save', exact: true }).click()
    await dialog.getByText('was changed or deleted after you opened it').waitFor()
    await dialog.getByRole('button', { name: 'Cancel' }).click()
    await page.getByLabel('Value', { exact: true }).getByText('other@').waitFor()
    await answering(page, true, () => page.getByRole('button', { name: 'Discard' }).click())
  })

  step('recognises its own save after a lost response', async ({ page, complaints }) => {
    for (const [key, path] of [
      ['taken/k', '**/kv64/*?keep_ttl=true'],
      ['staff/id/ada', '**/collections/put'],
    ] as const) {
      await visit(viewer(), dataRoute({ prefix: key.replace(/\/.*/, '/'), key }))
      await editWord(page, 'theirs', 'mine')
      await page.route(path, (route) => route.fetch().then(() => route.abort()))
      const dialog = await confirm(page, 'Save')
      await dialog.getByText('The response was lost, but the change is stored.').waitFor()
      await closeOutcome(dialog)
      await page.getByLabel('Value', { exact: true }).getByText('mine').waitFor()
      assert.equal(await page.locator('.value-panel .notice').count(), 0)
      await page.unrouteAll({ behavior: 'wait' })
    }
    complaints.splice(0, complaints.length, ...complaints.filter((text) => !text.includes('net::ERR_FAILED')))
  })
}
