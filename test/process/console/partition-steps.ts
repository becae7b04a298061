/** Browser test steps for the partitions and totals of a collection. */
import assert from 'node:assert/strict'
import { Collection } from '../../../src/recipes/index.ts'
import type { Story } from '../../support/gateway/console-story.ts'
import { assertLegible, connectTo, dataRoute, editWord, keyRoute, listed, perform } from './data-page.ts'

const OPTIONS = {
  partitionBy: 'tenant',
  indexes: { meter: { fields: ['meter'] } },
  totals: { daily: { by: ['meter', 'at'], per: { at: 'day' }, sum: ['qty'] } },
} as const
const ACME = 'ac/me%'

export function partitionSteps(story: Story): void {
  const { viewer, step, visit } = story
  const totalIs = (title: string, records: number, sum: number) =>
    viewer()
      .page.getByRole('region', { name: title })
      .filter({ hasText: new RegExp(`Records${records}Sum of qty${sum}$`) })
      .waitFor()

  step('lists a partitioned collection once, with its partitions, totals and groups', async ({ page }) => {
    await using db = await connectTo(story)
    const events = new Collection(db.namespace('bill/'), 'events', OPTIONS)
    await events.build()
    await events.createMany([
      ['e1', { tenant: ACME, at: '2027-01-04T09:00:00Z', meter: '7', qty: 3 }],
      ['e2', { tenant: ACME, at: '2027-01-04T17:00:00Z', meter: '7', qty: 4 }],
      ['e3', { tenant: ACME, at: '2027-02-01T08:00:00Z', meter: 'disk', qty: 50 }],
      ['e1', { tenant: 'globex', at: '2027-01-05T12:00:00Z', meter: '7', qty: 1 }],
    ])
    await visit(viewer(), dataRoute({ prefix: 'bill/' }))
    const nested = page.getByRole('group', { name: 'Nested prefixes' }).getByRole('button')
    await nested.getByText('collection').waitFor()
    assert.equal(await nested.count(), 1)
    await nested.click()
    await listed(page, await Array.fromAsync(events.partitions()))
    await page.getByRole('row', { name: 'daily meter, at per day qty ready' }).waitFor()
    assert.equal(await page.getByRole('button', { name: /^New / }).count(), 0)
    await page.getByLabel('Query by').selectOption('daily')
    await totalIs('Total of all partitions', 4, 58)
    await page.getByLabel('meter equals').fill('7')
    await page.keyboard.press('Enter')
    await totalIs('Total of all partitions', 3, 8)
    await page.getByRole('button', { name: ACME }).click()
    await totalIs('Total of the matching groups', 2, 7)
    await page.getByRole('row', { name: '"7" 2027-01-04T00:00:00.000Z 2 7' }).waitFor()
    await page.getByRole('button', { name: 'All partitions' }).click()
    await totalIs('Total of all partitions', 3, 8)
    for (const [name, prefix] of [
      ['partitions', 'bill/events/'],
      ['groups', `bill/${events.partition(ACME).prefix}`],
    ] as const)
      await assertLegible(story, name, dataRoute({ prefix, index: 'daily' }), async (other) => {
        await other.getByText('Sum of qty').first().waitFor({ state: 'attached' })
        await other.getByText(name === 'groups' ? 'disk' : 'globex').waitFor()
      })
  })

  step('edits, creates and deletes records in a partition, also in a new one', async ({ page }) => {
    await using db = await connectTo(story)
    const events = new Collection(db.namespace('bill/'), 'events', OPTIONS)
    const prefix = `bill/${events.partition(ACME).prefix}`
    viewer().expectRefusal(404, keyRoute(`${prefix}id/e3`))
    await visit(viewer(), dataRoute({ prefix }))
    await listed(page, ['e1', 'e2', 'e3'])
    await page.getByRole('button', { name: 'e3 ' }).click()
    await editWord(page, '50', '60')
    await perform(page, 'Save')
    assert.deepEqual(await events.total('daily'), { count: 4, sum: { qty: 68 } })
    await page.getByLabel('Value').getByText('60').waitFor()
    await perform(page, 'Delete')
    await page.getByRole('button', { name: 'All partitions' }).click()
    await page.getByLabel('Partition', { exact: true }).fill('initech')
    await page.keyboard.press('Enter')
    await page.getByText('No matching records.').waitFor()
    await page.getByRole('button', { name: 'New record' }).click()
    await page
      .getByRole('heading', { name: 'New record in the partition initech of the collection bill/events' })
      .waitFor()
    await page.getByLabel('Id', { exact: true }).fill('e1')
    await page.getByLabel('New value').fill('{"tenant":"initech","qty":100}')
    await perform(page, 'Create')
    await listed(page, ['e1'])
    assert.deepEqual(await events.total('daily'), { count: 4, sum: { qty: 108 } })
  })
}
