/**
 * Checks contrast, overflow and visible focus on every console page and dialog, in both themes, on desktop and phone.
 * Screenshots go to `.artifacts/console`.
 */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Page } from 'playwright-core'
import { heatmapAnswer, MOVEMENTS, mockElection, operatorsAnswer } from '../console/answers.ts'
import { consoleStory } from '../console/story.ts'
import { assertFits, CHROMIUM_ABSENT, findChromium, openViewer, picture, type Viewer } from '../support/browser.ts'
import { contrast, faintTexts, parseColour } from '../support/contrast.ts'

const CHROMIUM = findChromium()
if (CHROMIUM === undefined) console.log(CHROMIUM_ABSENT)

const PAGES = [
  '',
  'shards',
  'shards/1',
  'shards/2',
  'heatmap',
  'stores',
  'stores/s1',
  'operators',
  'operators?as=table',
  'operators/60',
  'events',
  'history',
  'history?since=336h',
  'slow',
  'rpc',
  'election/2?term=3',
  'data?prefix=fruit%2F&key=fruit%2F7',
  'tokens',
  'settings',
  'nowhere',
] as const

interface Asked {
  readonly name: string
  readonly route: string
  readonly button: string
  /** Enters invalid input. */
  readonly spoil?: (page: Page) => Promise<void>
}

const DIALOGS: readonly Asked[] = [
  { name: 'split', route: 'shards/2', button: 'Split …' },
  {
    name: 'split-refused',
    route: 'shards/3',
    button: 'Split …',
    spoil: async (page) => {
      await page.getByLabel('Where').selectOption('bytes')
      await page.getByLabel('First key').fill('%00')
      await page.getByRole('dialog').getByText('INVALID_ARGUMENT').waitFor()
    },
  },
  { name: 'merge', route: 'shards/2', button: 'Merge …' },
  { name: 'decommission', route: 'stores/s2', button: 'Decommission …' },
  { name: 'pause', route: 'operators', button: 'Pause …' },
  { name: 'rebalance', route: 'operators', button: 'Rebalance now …' },
  { name: 'setting', route: 'settings?filter=placement', button: 'Change …' },
  { name: 'new-key', route: 'data', button: 'New key …' },
]

const WAYS = [
  { name: 'light', options: {} },
  { name: 'dark', options: { dark: true } },
  { name: 'phone-light', options: { phone: true } },
  { name: 'phone-dark', options: { phone: true, dark: true } },
] as const

it('computes the standard contrast ratio', () => {
  const of = (a: string, b: string): string => contrast(parseColour(a), parseColour(b)).toFixed(2)
  assert.equal(of('rgb(0, 0, 0)', 'rgb(255, 255, 255)'), '21.00')
  assert.equal(of('rgb(255, 255, 255)', 'color(srgb 1 1 1)'), '1.00')
  assert.equal(of('rgb(119, 119, 119)', 'rgb(255, 255, 255)'), '4.48')
  assert.deepEqual(parseColour('rgba(255, 0, 51, 0.5)'), [1, 0, 0.2, 0.5])
  assert.throws(() => parseColour('oklch(0 0 0)'))
})

describe('console legibility', { skip: CHROMIUM === undefined ? CHROMIUM_ABSENT : false }, () => {
  const story = consoleStory({ shards: 3 })

  for (const { name, options } of WAYS) {
    it(`everything can be read: ${name}`, async () => {
      // Only a running scheduler has a pause dialog. This one has nothing to do.
      await story.cluster().resumeScheduler('drain')
      const viewer = await openViewer(story.browser(), options)
      const { page } = viewer
      await page.route('**/admin/heatmap', (route) => route.fulfill({ json: heatmapAnswer(Date.now()) }))
      const status = { ...((await story.cluster().json('s1', '/admin/status')) as object), movements: MOVEMENTS }
      await page.route('**/admin/status', (route) => route.fulfill({ json: status }))
      const operators = operatorsAnswer(Date.now())
      await page.route('**/admin/operators', (route) => route.fulfill({ json: operators }))
      await page.route('**/admin/operators/60', (route) => route.fulfill({ json: operators.operators[0] }))
      await mockElection(page, story.cluster().ids)
      for (const route of PAGES) {
        await story.visit(viewer, route)
        await waitUntilShown(viewer, route)
        if (route === '') await page.getByText('80 MiB/s · about 2 min 34 s left').waitFor()
        // Operator steps are visible only when expanded.
        for (const id of route === 'operators' ? [60, 58] : []) {
          await page.getByRole('button', { name: `Steps of operator ${id}` }).click()
        }
        await assertReadable(viewer, `${name}, ${route}`)
        if (/^(?:operators|heatmap|history)/.test(route))
          await picture(viewer, `${route.replaceAll(/\W/g, '-')}-${name}`)
      }
      await story.visit(viewer, 'data?prefix=fruit%2F')
      await page.getByRole('button', { name: 'Watch changes' }).click()
      await page.getByText('No changes yet.').waitFor()
      await story
        .cluster()
        .http('s1', { method: 'PUT', path: '/kv/fruit/7', body: 'a fig as long as a line '.repeat(9) })
      await page.getByRole('list', { name: 'Changes' }).getByText('fruit/7').waitFor()
      await assertReadable(viewer, `${name}, changes`)
      await picture(viewer, `changes-${name}`)
      for (const asked of DIALOGS) {
        await story.visit(viewer, asked.route)
        await page.locator('main').getByRole('button', { name: asked.button }).first().click()
        const dialog = page.getByRole('dialog')
        await dialog.waitFor()
        if (asked.spoil !== undefined) await asked.spoil(page)
        await dialog.getByText('Loading …').waitFor({ state: 'detached' })
        await assertReadable(viewer, `${name}, dialog ${asked.name}`)
        await assertFocusSeen(page, asked.name)
        await picture(viewer, `dialog-${asked.name}-${name}`)
        await page.keyboard.press('Escape')
        await dialog.waitFor({ state: 'detached' })
      }
      // An open page keeps polling and would slow down the next test.
      await page.context().close()
    })
  }
})

async function waitUntilShown({ page, complaints }: Viewer, route: string): Promise<void> {
  try {
    await page.locator('main .card, main .empty').first().waitFor()
    await page.locator('main .loading').first().waitFor({ state: 'detached' })
  } catch (cause) {
    const text = await page.locator('body').textContent()
    throw new Error(`#/${route} is not shown. The page: ${text}\nThe browser: ${complaints.join('\n')}`, { cause })
  }
}

async function assertReadable(viewer: Viewer, where: string): Promise<void> {
  assert.deepEqual(await faintTexts(viewer.page), [], where)
  await assertFits(viewer, where)
  assert.deepEqual(await viewer.page.evaluate(CROWDED_AXES), [], where)
}

/** Finds time axes with missing, overlapping or overflowing labels. */
const CROWDED_AXES = `[...document.querySelectorAll('.time-axis')].flatMap((axis) => {
  const { left, right } = axis.getBoundingClientRect()
  const labels = [...axis.querySelectorAll('span')].map((span) => [span.textContent, span.getBoundingClientRect()])
  if (labels.length === 0) return ['an axis without labels']
  return labels.flatMap(([words, box], i) => {
    const before = i === 0 ? left - 1 : labels[i - 1][1].right + 3
    return box.width > 0 && box.left >= before && box.right <= right + 1 ? [] : [words]
  })
})`

/** Tab cycles within a dialog, and the focused element has a ring. */
async function assertFocusSeen(page: Page, name: string): Promise<void> {
  const seen = new Set<string>()
  for (let i = 0; i < 8; i++) {
    await page.keyboard.press('Tab')
    const [where, style, width] = (await page.evaluate(`(() => {
      const element = document.activeElement
      if (element === document.body) return ['outside', '', '']
      const { outlineStyle, outlineWidth } = getComputedStyle(element)
      const isInside = element.closest('dialog') !== null
      return [isInside ? element.tagName + ' ' + element.textContent.slice(0, 20) : 'below the dialog', outlineStyle, outlineWidth]
    })()`)) as [string, string, string]
    // Focus visits the browser chrome once per cycle.
    if (where === 'outside') continue
    assert.notEqual(where, 'below the dialog', name)
    assert.ok(style === 'solid' && Number.parseFloat(width) >= 2, `${where} of ${name} shows no focus`)
    seen.add(where)
  }
  assert.ok(seen.size >= 3, `Tab reaches ${[...seen].join(', ')} of ${name}`)
}
