/** Helpers for the browser tests of the Data page. */
import assert from 'node:assert/strict'
import type { Locator, Page } from 'playwright-core'
import { connect } from '../../../src/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { assertFits, nextFrame, openViewer, picture } from '../../support/browser.ts'
import { faintTexts } from '../../support/contrast.ts'
import { closeOutcome, type Story } from '../../support/gateway/console-story.ts'

export function connectTo({ cluster }: Story): ReturnType<typeof connect> {
  return connect(`http://${cluster().address('s1')}`)
}

export function dataRoute(query: Record<string, string>): string {
  return `data?${new URLSearchParams(query)}`
}

export function keyRoute(key: string): string {
  return `/kv64/${Buffer.from(key).toString('base64url')}`
}

/** Presses `VERB …` and confirms its dialog, which stays open. */
export async function confirm(page: Page, verb: string, within: Locator = page.locator('main')): Promise<Locator> {
  await within.getByRole('button', { name: `${verb} …` }).click()
  const dialog = page.getByRole('dialog')
  await dialog.getByRole('button', { name: verb, exact: true }).click()
  return dialog
}

export async function perform(page: Page, verb: string, within?: Locator): Promise<void> {
  await closeOutcome(await confirm(page, verb, within))
}

/** Opens the editor, and types over the first occurrence of a word. */
export async function editWord(page: Page, word: string, typed: string): Promise<void> {
  await page.getByRole('button', { name: 'Edit' }).click()
  const start = (await page.getByLabel('New value').inputValue()).indexOf(word)
  assert.notEqual(start, -1)
  await page.evaluate(`document.querySelector('.editor textarea').setSelectionRange(${start}, ${start + word.length})`)
  await page.keyboard.type(typed)
}

/** Runs an action that must raise the browser's question about a draft, and answers it. */
export async function answering(page: Page, discards: boolean, action: () => Promise<unknown>): Promise<void> {
  const answered = page.waitForEvent('dialog').then((question) => (discards ? question.accept() : question.dismiss()))
  await Promise.all([answered, action()])
}

/** Waits until the list has exactly these names. */
export async function listed(page: Page, names: readonly string[]): Promise<void> {
  await poll('the list', 45_000, async () => {
    assert.deepEqual(await page.locator('.keylist code').allTextContents(), names)
    return true
  })
}

/** Checks overflow and contrast in both themes, on a desktop and a phone. `prepare` waits for the content. */
export async function assertLegible(
  story: Story,
  name: string,
  route: string,
  prepare: (page: Page) => Promise<void>,
): Promise<void> {
  const viewer = await openViewer(story.browser())
  const { page } = viewer
  await story.visit(viewer, route)
  await prepare(page)
  for (const width of [1280, 375])
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.setViewportSize({ width, height: width === 375 ? 1800 : 1000 })
      await page.emulateMedia({ colorScheme })
      await nextFrame(page)
      await picture(viewer, `${name}-${width}-${colorScheme}`)
      await assertFits(viewer, `${name} at ${width}`)
      assert.deepEqual(await faintTexts(page), [])
    }
  assert.deepEqual(viewer.complaints, [])
  await page.context().close()
}
