/** The console over TLS, and mounted in an application that nginx serves under another path. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { type StartStoreOptions, startStore } from '../../src/index.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { buildConsole, CHROMIUM_ABSENT, findChromium, launchBrowser, openViewer } from '../support/browser.ts'
import { SERVER } from '../support/certificates.ts'
import { closeOutcome } from '../support/gateway/console-story.ts'
import { findProxy, startProxy } from '../support/reverse-proxy.ts'

const CHROMIUM = findChromium()
const skip = CHROMIUM === undefined && CHROMIUM_ABSENT
const TOKEN = 'open-sesame'

async function start(t: TestContext, gateway: StartStoreOptions['gateway']) {
  buildConsole()
  const store = await startStore({
    storage: { engine: 'memory' },
    cluster: { bootstrap: { stores: ['s1'], shards: 1 } },
    transport: { servers: [`nats://127.0.0.1:${await freePort()}`], token: 'broker-secret' },
    observability: { log: { level: 'error' } },
    gateway: { ...gateway, tokens: [{ name: 'root', role: 'admin', hash: `sha256:${hash('sha256', TOKEN)}` }] },
  })
  t.after(() => store.close())
  return store
}

/** Opens every page, and uses each kind of request: a stream, a preview, a change and a download. */
async function assertWorks(t: TestContext, base: string, put: (key: string) => Promise<unknown>): Promise<void> {
  const browser = await launchBrowser(CHROMIUM ?? '')
  t.after(() => browser.close())
  const viewer = await openViewer(browser, { trustsAnyCertificate: true })
  const { page } = viewer
  const strays: string[] = []
  page.on('request', (request) => request.url().startsWith(`${base}/`) || strays.push(request.url()))
  viewer.expectRefusal(401, new URL(`${base}/access`).pathname)
  const dialog = page.getByRole('dialog')
  await page.goto(`${base}/console/#/stores`)
  await dialog.getByLabel('Token').fill(TOKEN)
  await page.keyboard.press('Enter')
  await page.getByRole('table', { name: 'Stores' }).waitFor()
  await page.locator('.health', { hasText: /Healthy.*live/ }).waitFor()
  for (const name of await page.locator('nav a').allTextContents()) {
    await page.locator('nav').getByRole('link', { name }).click()
    await page.getByRole('heading', { level: 1, name }).waitFor()
    await page.locator('main .loading').first().waitFor({ state: 'detached' })
    assert.deepEqual(await page.getByRole('alert').allTextContents(), [], name)
  }

  const row = page.getByRole('row', { name: 'placement.downAfter' })
  await row.getByRole('button', { name: 'Change' }).click()
  await dialog.getByLabel('Value').fill('10m')
  await dialog.getByText(`flotilla config set placement.downAfter 10m -e ${base}`).waitFor()
  await dialog.getByRole('button', { name: 'Change', exact: true }).click()
  await closeOutcome(dialog)
  await row.getByText('10m').waitFor()

  // Unlike the change above, a POST is checked against its origin.
  await page.goto(`${base}/console#/operators`)
  await page.getByRole('row', { name: 'isolation' }).getByRole('button', { name: 'Pause' }).click()
  await dialog.getByRole('button', { name: 'Pause', exact: true }).click()
  await closeOutcome(dialog)

  await page.goto(`${base}/console#/data?prefix=live%2F`)
  await page.getByRole('button', { name: 'Watch changes' }).click()
  await page.getByText('No changes yet.').waitFor()
  await put('live/../1')
  await page.getByRole('list', { name: 'Changes' }).getByText('live/../1').waitFor()
  await page.getByRole('button', { name: 'live/../1' }).click()
  await page.getByLabel('Value').getByText('stored').waitFor()

  await page.goto(`${base}/console#/events`)
  await page.reload()
  await page.getByRole('table', { name: 'Events' }).getByText('config changed').waitFor()
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: 'CSV' }).click(),
  ])
  assert.equal(await download.failure(), null)
  assert.deepEqual([strays, viewer.complaints], [[], []])
  await browser.close()
}

test('the console works over TLS', { skip }, async (t) => {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-console-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const tls = { certFile: path.join(directory, 'cert.pem'), keyFile: path.join(directory, 'key.pem') }
  writeFileSync(tls.certFile, SERVER.cert)
  writeFileSync(tls.keyFile, SERVER.key, { mode: 0o600 })
  const listen = `127.0.0.1:${await freePort()}`
  const store = await start(t, { listen, tls })
  await assertWorks(t, `https://${listen}`, (key) => store.put(key, 'stored'))
})

test('the console works when it is mounted under a path behind nginx', {
  skip: skip || (findProxy('nginx') === undefined && 'nginx is not installed'),
}, async (t) => {
  const store = await start(t, {})
  const application = createServer((request, response) => {
    if (!request.url?.startsWith('/db/')) return void response.writeHead(404).end()
    request.url = request.url.slice('/db'.length)
    store.handler(request, response)
  })
  await once(application.listen(0, '127.0.0.1'), 'listening')
  t.after(() => application.close().closeAllConnections())
  const proxy = await startProxy(t, 'nginx', (application.address() as AddressInfo).port)
  await assertWorks(t, `${proxy}/proxied/db`, (key) => store.put(key, 'stored'))
})
