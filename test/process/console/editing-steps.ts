/** Browser test steps for the editor of the Data page, which changes only what the user has changed. */
import assert from 'node:assert/strict'
import type { Page } from 'playwright-core'
import { nextFrame } from '../../support/browser.ts'
import type { Story } from '../../support/gateway/console-story.ts'
import { answering, assertLegible, connectTo, dataRoute, editWord, keyRoute, perform } from './data-page.ts'

async function paste(page: Page, text: string): Promise<void> {
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
  await page.evaluate(`navigator.clipboard.writeText(${JSON.stringify(text)})`)
  await page.keyboard.press('ControlOrMeta+V')
}

export function editingSteps(story: Story): void {
  const { cluster, viewer, step, visit } = story
  const put = (key: string, body: string, query = '') =>
    cluster().http('s1', { method: 'PUT', path: keyRoute(key) + query, body })
  const stored = async (key: string): Promise<string> =>
    (await cluster().http('s2', { method: 'GET', path: keyRoute(key) })).body.toString()
  const open = async (key: string, value: string, query?: string): Promise<void> => {
    await put(key, value, query)
    await visit(viewer(), dataRoute({ prefix: 'note/', key }))
  }

  step('shows every token of JSON, and saves the stored text with one word changed', async ({ page }) => {
    const order = '{"id":1234567890123456789,"price":19.90,"7":"\\u00e9","status":"open"}'
    await open('note/order', order)
    assert.equal(
      await page.getByLabel('Value').textContent(),
      '{\n  "id": 1234567890123456789,\n  "price": 19.90,\n  "7": "\\u00e9",\n  "status": "open"\n}',
    )
    await editWord(page, 'open', 'paid')
    for (const form of ['Hex', 'Text', 'JSON']) await page.getByRole('button', { name: form, exact: true }).click()
    await perform(page, 'Save')
    assert.equal(await stored('note/order'), order.replace('open', 'paid'))
  })

  step('keeps the TTL that a key has when it is saved', async ({ page }) => {
    await using db = await connectTo(story)
    await open('note/session', 'old', '?ttl=600')
    await editWord(page, 'old', 'new')
    await db.touch('note/session', { ttl: 86_400 })
    await perform(page, 'Save')
    assert.equal(await stored('note/session'), 'new')
    assert.ok(Number((await db.getEntry('note/session'))?.expiresIn) > 80_000)
  })

  step('keeps line breaks, a byte order mark and control characters', async ({ page }) => {
    await open('note/lines', '\ufeffone\r\ntwo\nth\0ree\rfour\r\n')
    await editWord(page, 'two', 'a\nb')
    await page.getByText('Line breaks: CRLF and LF and CR').waitFor()
    // The next character is the only LF.
    for (const key of ['ArrowLeft', 'ArrowRight', 'Delete', 'ControlOrMeta+Z']) await page.keyboard.press(key)
    await perform(page, 'Save')
    assert.equal(await stored('note/lines'), '\ufeffone\r\na\r\nb\nth\0ree\rfour\r\n')
  })

  step('creates a key from pasted lines, with a TTL', async ({ page }) => {
    await using db = await connectTo(story)
    await visit(viewer(), dataRoute({ prefix: 'note/' }))
    await page.getByRole('button', { name: 'New key' }).click()
    await page.locator('textarea:focus').waitFor()
    await page.keyboard.type('pasted\n')
    await page.getByLabel('New value').focus()
    await paste(page, 'one\r\ntwo\n')
    await page.getByLabel('TTL').fill('1h')
    await page.getByText('The TTL must be a whole number').waitFor()
    assert.equal(await page.getByRole('button', { name: 'Create' }).isDisabled(), true)
    await page.getByLabel('TTL').fill('3600')
    await perform(page, 'Create')
    await page.getByLabel('Value').getByText('two').waitFor()
    assert.equal(await stored('note/pasted'), 'one\r\ntwo\n')
    const seconds = Number((await db.getEntry('note/pasted'))?.expiresIn)
    assert.ok(seconds > 3000 && seconds <= 3600, `${seconds} s`)
  })

  step('shows the beginning of a large value', async ({ page }) => {
    await open('note/json', JSON.stringify(Array.from({ length: 12_000 }, (_, id) => ({ id }))))
    assert.ok((await page.getByLabel('Value').textContent())?.startsWith('[\n  {\n    "id": 0\n'))
    await page.getByText('Only the beginning is shown.').waitFor()
    await open('note/japanese', '日本語のテキストです。これは長い。'.repeat(5000))
    assert.match((await page.getByLabel('Value').textContent()) ?? '', /^[\p{L}。]{65536}$/u)
  })

  step('marks the hidden characters of a value', async ({ page }) => {
    await open('note/hidden', 'a\0b\\x00 \u202egnp.exe')
    assert.equal(await page.getByLabel('Value').textContent(), 'a\\x00b\\x00 \\u{202e}gnp.exe')
    assert.deepEqual(await page.locator('.stored mark').allTextContents(), ['\\x00', '\\u{202e}'])
    await assertLegible(story, 'hidden', dataRoute({ prefix: 'note/', key: 'note/hidden' }), (other) =>
      other.getByLabel('Value').waitFor(),
    )
  })

  step('focuses the editor, and asks before it drops a draft', async ({ page }) => {
    await open('note/draft', 'to ')
    const editor = page.getByLabel('New value')
    const press = (name: string) => () => page.getByRole('button', { name }).click()
    // An unchanged draft is dropped without a question, and each new editor takes the focus.
    await press('Edit')()
    await press('Discard')()
    await press('Edit')()
    await editor.waitFor()
    await page.keyboard.type('get')
    const url = page.url()
    const leave = () => page.getByRole('link', { name: 'Events' }).click()
    for (const action of [
      () => page.evaluate('history.back()'),
      leave,
      () => page.evaluate('location.reload()'),
      press('note/order '),
      press('New key'),
      press('Discard'),
    ]) {
      await answering(page, false, action)
      await nextFrame(page)
      assert.equal(await editor.inputValue(), 'to get')
      assert.equal(await page.evaluate('location.href'), url)
    }
    await press('All keys')()
    await page.getByRole('button', { name: 'fruit/7 ' }).waitFor()
    assert.equal(await editor.inputValue(), 'to get')
    await page.getByRole('button', { name: /^fruit\/ / }).click()
    await page.getByText('This key is not in the listed prefix').waitFor()
    await answering(page, true, leave)
    await page.getByRole('heading', { name: 'Events' }).waitFor()
    assert.equal(await stored('note/draft'), 'to ')
  })

  step('keeps the draft of a key that is deleted, and of a new key', async ({ page }) => {
    viewer().expectRefusal(404, keyRoute('note/gone'))
    await open('note/gone', 'old')
    await editWord(page, 'old', 'mine')
    await cluster().http('s2', { method: 'DELETE', path: keyRoute('note/gone') })
    await page.getByText('The key was deleted or expired').waitFor()
    await page.keyboard.type('!')
    await perform(page, 'Create')
    assert.equal(await stored('note/gone'), 'mine!')

    await page.getByRole('button', { name: 'New key' }).click()
    await page.getByLabel('New value').fill('unsaved')
    await answering(page, false, () => page.getByRole('button', { name: 'note/gone ' }).click())
    assert.equal(await page.getByLabel('New value').inputValue(), 'unsaved')
    await answering(page, true, () => page.getByRole('button', { name: 'Discard' }).click())
    await page.getByLabel('New value').waitFor({ state: 'detached' })
    await assertLegible(story, 'new-key', dataRoute({ prefix: 'note/' }), async (other) => {
      await other.getByRole('button', { name: 'New key' }).click()
      await other.getByLabel('TTL').fill('soon')
    })
  })
}
