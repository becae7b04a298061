/**
 * Checks contrast, overflow and visible focus on every console page and dialog, in both themes, on desktop and phone.
 * Screenshots go to `.artifacts/console`.
 */
import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import type { Page } from 'playwright-core'
import type { Status } from '../../src/console/api/shapes.ts'
import { backupFindings } from '../../src/gateway/health/backups.ts'
import { assertFits, CHROMIUM_ABSENT, findChromium, openViewer, picture, type Viewer } from '../support/browser.ts'
import { contrast, faintTexts, parseColour } from '../support/contrast.ts'
import {
  CONSISTENCY,
  heatmapAnswer,
  MOVEMENTS,
  mockElection,
  operatorsAnswer,
} from '../support/gateway/console-answers.ts'
import { consoleStory } from '../support/gateway/console-story.ts'
import { mockBusyCluster } from './console/busy-cluster.ts'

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
  { name: 'delete-key', route: 'data?key=fruit%2F7', button: 'Delete …' },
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
      const status = {
        ...((await story.cluster().json('s1', '/admin/status')) as object),
        movements: MOVEMENTS,
        consistency: CONSISTENCY,
      }
      await page.route('**/admin/status', (route) => route.fulfill({ json: status }))
      const operators = operatorsAnswer(Date.now())
      await page.route('**/admin/operators', (route) => route.fulfill({ json: operators }))
      await page.route('**/admin/operators/60', (route) => route.fulfill({ json: operators.operators[0] }))
      await mockElection(page, story.cluster().ids)
      for (const route of PAGES) {
        await story.visit(viewer, route)
        await waitUntilShown(viewer, route)
        for (const text of route === '' ? ['80 MiB/s · about 2 min 34 s left', 's1, s2 ≠ s3'] : [])
          await page.getByText(text).waitFor()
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

  async function openBusyCluster(t: TestContext, changes: Partial<Status> = {}): Promise<Viewer> {
    const viewer = await openViewer(story.browser())
    t.after(() => viewer.page.context().close())
    const status = (await story.cluster().json('s1', '/admin/status')) as Status
    await mockBusyCluster(viewer.page, { ...status, ...changes }, Date.parse('2026-03-03T23:30:00Z'))
    return viewer
  }

  it('clips nothing with a dozen stores that have long names', async (t) => {
    const viewer = await openBusyCluster(t)
    for (const route of ['stores', '', 'history']) {
      await story.visit(viewer, route)
      await waitUntilShown(viewer, route)
      if (route === 'stores') await viewer.page.getByRole('table', { name: 'Network' }).waitFor()
      for (const width of [1440, 1024, 375]) {
        await viewer.page.setViewportSize({ width, height: 900 })
        await assertFits(viewer, `${route} at ${width}`)
        assert.deepEqual(await viewer.page.evaluate(CLIPPED), [], `${route} at ${width}`)
        await picture(viewer, `busy-${route || 'overview'}-${width}`)
      }
    }
  })

  it('labels the shard id and the first key of a tile, and omits the words in a narrow tile', async (t) => {
    const viewer = await openBusyCluster(t)
    await story.visit(viewer, '')
    const tile = (id: number) => viewer.page.getByRole('link', { name: `Shard ${id}:` }).innerText()
    assert.equal(await tile(4), 'shard 4\nfrom "9"')
    assert.equal(await tile(1206), 'shard 1206\nfrom "p<b>"')
    assert.equal(await tile(1207), 'shard 1207\nfrom "…000100"')
    assert.equal(await tile(3), '3\n"4"')
  })

  it('marks events below the curves, and names those under the pointer', async (t) => {
    const viewer = await openBusyCluster(t)
    await story.visit(viewer, 'history')
    const plot = viewer.page.locator('.plot').first()
    const curves = await plot.getByRole('img').boundingBox()
    const lane = await plot.locator('.event-lane').boundingBox()
    assert.ok(curves !== null && lane !== null && lane.y >= curves.y + curves.height)
    assert.equal((await plot.locator('.event-lane path').getAttribute('d'))?.match(/M/g)?.length, 120)
    assert.equal(await plot.locator('line').count(), 0)
    await plot.hover({ position: { x: (curves.width * 91.5) / 180, y: 50 } })
    await plot.getByText('2026-03-03 23:00:20 UTC').waitFor()
    assert.match((await plot.getAttribute('title')) ?? '', /elected for shard 91$/)
  })

  it('shows times in UTC in a browser with another time zone', async (t) => {
    const viewer = await openBusyCluster(t)
    const { page } = viewer
    await story.visit(viewer, 'history')
    assert.equal(await page.evaluate('new Date().getTimezoneOffset()'), -345)
    await page.getByText('2026-03-03 22:30:00 UTC to 2026-03-03 23:30:00 UTC').waitFor()
    const axis = page.locator('.time-axis').first()
    assert.deepEqual(await axis.locator('span').allTextContents(), ['22:40', '23:00', '23:20'])
    assert.equal(await page.locator('.marks time').first().textContent(), '2026-03-03 23:29:40.000 UTC')

    const token = {
      name: 'app',
      source: 'cluster',
      role: 'read',
      prefixes: [],
      rate: null,
      expiresAt: '2026-03-03T23:30:00Z',
    }
    await page.route('**/admin/tokens', (route) => route.fulfill({ json: { tokens: [token] } }))
    await story.visit(viewer, 'tokens')
    await page.getByText('2026-03-03 23:30:00 UTC (expired)').waitFor()
  })

  const recent = { location: '/backups', key: 'a', intervalSeconds: 10, ageSeconds: 12 }
  const old = { location: 's3://<b>bucket</b>', key: 'b', intervalSeconds: 10, ageSeconds: 97_000 }
  const findings = backupFindings(old)
  for (const [name, changes, expected] of [
    ['no backup', {}, /–\s+no backup reported$/],
    ['a stale backup', { backups: [old], findings }, /1 d 2 h\s+stale, in\s+s3:\/\/<b>bucket<\/b>$/],
    ['a failed first backup', { backups: [{ ...old, ageSeconds: 30 * 86_400 }], findings }, /^none\s+stale, in/],
    ['a stale and a recent backup', { backups: [old, recent], findings }, /\d s\s+newest, in\s+\/backups$/],
  ] satisfies [string, Partial<Status>, RegExp][]) {
    it(`shows the age of the newest restore point: ${name}`, async (t) => {
      const viewer = await openBusyCluster(t, changes)
      await story.visit(viewer, '')
      await viewer.page.locator('.sentence').waitFor()
      const figure = viewer.page.locator('.figure', { hasText: 'Restore point age' })
      assert.match((await figure.locator('p').allTextContents()).join(' '), expected)
      assert.deepEqual(await faintTexts(viewer.page), [])
    })
  }
})

/** Finds tables, cells and lists whose content is wider than they are, and cells squeezed into a column of letters. */
const CLIPPED = `[...document.querySelectorAll('.table, td, .rows')]
  .filter((element) => element.scrollWidth > element.clientWidth || (element.matches('.store-list td') && element.offsetHeight > 150))
  .map((element) => element.textContent.slice(0, 40))`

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
