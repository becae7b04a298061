/** The Data page with a token that covers only some prefixes, and that is revoked during an edit. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { startStore } from '../../src/index.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { buildConsole, CHROMIUM_ABSENT, findChromium, launchBrowser, openViewer } from '../support/browser.ts'

const CHROMIUM = findChromium()
if (CHROMIUM === undefined) console.log(CHROMIUM_ABSENT)

test('the Data page follows the rights of a token, and keeps a draft for the next token', {
  skip: CHROMIUM === undefined && CHROMIUM_ABSENT,
}, async (t) => {
  buildConsole()
  const listen = `127.0.0.1:${await freePort()}`
  const hash = `sha256:${createHash('sha256').update('root').digest('hex')}`
  const store = await startStore({
    storage: { engine: 'memory' },
    cluster: { bootstrap: { stores: ['s1'], shards: 1 } },
    transport: { servers: [`nats://127.0.0.1:${await freePort()}`], token: 'broker-secret' },
    observability: { log: { level: 'error' } },
    gateway: { listen, tokens: [{ name: 'root', hash, role: 'admin' }] },
  })
  t.after(() => store.close())
  const send = async (method: string, path: string, body: string | null = null): Promise<Response> => {
    const response = await fetch(`http://${listen}/${path}`, {
      method,
      body,
      headers: { Authorization: 'Bearer root' },
    })
    assert.ok(response.ok, `${method} ${path}: ${response.status}`)
    return response
  }
  await send('PUT', 'kv/app/id/1', 'old')
  const created = await send('POST', 'admin/tokens', '{"name":"app","role":"write","prefixes":["app/id/"]}')
  const { token } = (await created.json()) as { token: string }

  const browser = await launchBrowser(CHROMIUM ?? '')
  t.after(() => browser.close())
  const { page } = await openViewer(browser)
  const click = (name: string) => page.getByRole('button', { name, exact: true }).click()
  const enter = async (text: string): Promise<void> => {
    await page.getByRole('dialog').getByLabel('Token').fill(text)
    await click('Continue')
  }
  await page.goto(`http://${listen}/console#/data?prefix=app%2Fid%2F`)
  await enter(token)
  await page.getByRole('button', { name: 'app/id/1 old' }).click()
  await page.getByText('This token cannot tell whether app is a collection').waitFor()
  await click('app/')
  await page.getByText('This token can list only these prefixes').waitFor()
  assert.equal(await page.locator('.keylist li').count(), 0)

  await click('Edit')
  await page.getByLabel('New value').fill('new')
  await Promise.all([page.waitForEvent('dialog').then((question) => question.dismiss()), click('Forget token')])
  assert.equal(await page.evaluate("sessionStorage.getItem('flotilla.token')"), token)
  await send('DELETE', 'admin/tokens/app')
  await Promise.all([page.waitForEvent('dialog').then((question) => question.dismiss()), enter('root')])
  await click('Save …')
  await click('Save')
  await page.getByText('Done.', { exact: true }).waitFor()
  assert.equal(await (await send('GET', 'kv/app/id/1')).text(), 'new')
})
