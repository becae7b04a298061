/** Browser test steps for queues on the Data page. */
import assert from 'node:assert/strict'
import { Queue } from '../../../src/recipes/index.ts'
import { picture } from '../../support/browser.ts'
import { closeOutcome, type Story } from '../../support/gateway/console-story.ts'
import { assertLegible, confirm, connectTo, dataRoute, perform } from './data-page.ts'

const NAME = 'jobs/mails'
const ROUTE = dataRoute({ prefix: `${NAME}/` })
const ERROR = '550 <b>no such</b> mailbox\u202e'

export function queueSteps(story: Story): void {
  const { viewer, step, visit } = story
  const row = (id: string) =>
    viewer()
      .page.getByRole('row')
      .filter({ has: viewer().page.getByRole('button', { name: id }) })
  const counted = (label: string, count: number) =>
    viewer()
      .page.locator('.facts > div', { hasText: new RegExp(`^${label}${count}$`) })
      .waitFor()

  step('shows the counts, schedules and jobs of a queue, with their errors', async ({ page }) => {
    await using db = await connectTo(story)
    const mails = new Queue(db, NAME)
    for (const id of ['dead-1', 'dead-2', '-dead 3']) {
      await mails.push('{"to":"ada@example.com","order":1234567890123456789}', { id })
      await (await mails.take({ ttl: 60 }))?.fail(new Error(ERROR))
    }
    await mails.push(Uint8Array.of(0xff), { id: 'later', delay: 86_400_000 })
    for (let i = 10; i < 40; i++) await mails.push(`mail ${i} `.repeat(i), { id: `waiting-${i}` })
    await mails.schedule('yearly', { cron: '0 2 1 1 *', timeZone: 'Europe/Oslo' }, 'greetings')

    await visit(viewer(), ROUTE)
    await Promise.all([counted('Waiting', 30), counted('Delayed', 1), counted('Dead', 3)])
    await page.getByRole('row', { name: /^yearly 0 2 1 1 \* Europe\/Oslo .*01:00:00 UTC greetings$/ }).waitFor()
    await page.getByRole('button', { name: 'Waiting', exact: true }).click()
    await row('waiting-10').waitFor()
    await page.getByRole('button', { name: 'Next' }).click()
    await row('waiting-39').waitFor()
    await page.reload()
    await row('waiting-39').waitFor()
    assert.equal(await page.locator('.job-id').count(), 5)
    await picture(viewer(), 'queue-waiting')
    await page.getByRole('button', { name: 'Dead', exact: true }).click()
    await row('dead-1').getByRole('button', { name: 'dead-1' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByLabel('Value').getByText('"order": 1234567890123456789').waitFor()
    await page.keyboard.press('Escape')
    await dialog.waitFor({ state: 'detached' })
    assert.deepEqual(
      await page.locator('.job-error').allTextContents(),
      Array(3).fill('550 <b>no such</b> mailbox\\u{202e}'),
    )
    await page.getByRole('button', { name: 'Raw keys' }).click()
    await page.getByRole('group', { name: 'Nested prefixes' }).getByText('items/').waitFor()
    await assertLegible(story, 'queue', `${ROUTE}&state=dead`, async (other) => {
      await other.locator('.job-error').first().waitFor()
      await other.getByText('yearly').waitFor()
    })
  })

  step('retries and removes single jobs, and says if one is already gone', async ({ page }) => {
    await using db = await connectTo(story)
    const mails = new Queue(db, NAME)
    await visit(viewer(), `${ROUTE}&state=dead`)
    await perform(page, 'Retry', row('dead-1'))
    await perform(page, 'Remove', row('-dead 3'))
    await counted('Dead', 1)
    assert.deepEqual(
      (await Array.fromAsync(mails.jobs({ state: 'dead' }))).map(({ id }) => id),
      ['dead-2'],
    )
    assert.deepEqual(await mails.counts(), { waiting: 31, active: 0, delayed: 1, dead: 1 })

    await page.route('**/queues/retry', (route) => mails.cancel('dead-2').then(() => route.continue()))
    const dialog = await confirm(page, 'Retry', row('dead-2'))
    await dialog.getByText('Nothing was changed').waitFor()
    assert.equal(await dialog.getByText('Done.').count(), 0)
    await closeOutcome(dialog)
    await page.getByText('No jobs.').waitFor()
    await page.unrouteAll({ behavior: 'wait' })
  })

  step('marks a schedule that is overdue for lack of a worker', async ({ page }) => {
    await page.route('**/queues/schedules', async (route) => {
      const [schedule] = (await (await route.fetch()).json()).schedules
      const overdue = { ...schedule, schedule: 'late', nextAt: Date.now() - 60_000 }
      await route.fulfill({ json: { schedules: [schedule, overdue], next: null } })
    })
    await visit(viewer(), ROUTE)
    await page.getByRole('row', { name: /^late .* overdue waits for a worker/ }).waitFor()
    assert.equal(await page.getByText('overdue').count(), 1)
    await page.unrouteAll({ behavior: 'wait' })
  })

  step('pauses and resumes a queue', async ({ page }) => {
    await using db = await connectTo(story)
    const mails = new Queue(db, NAME)
    await visit(viewer(), ROUTE)
    await perform(page, 'Pause')
    await page.getByRole('heading', { name: 'Queue paused' }).waitFor()
    assert.equal(await mails.take({ ttl: 60 }), undefined)
    await perform(page, 'Resume')
    await page.getByRole('heading', { name: 'Queue running' }).waitFor()
    const job = await mails.take({ ttl: 60 })
    assert.equal(job?.id, 'waiting-10')
    await job.done()
  })
}
