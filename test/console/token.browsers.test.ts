/** The console prompts for a token, keeps it per tab, sends it with every request and forgets it on demand. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { startStore } from '../../src/index.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { buildConsole, CHROMIUM_ABSENT, findChromium, launchBrowser, openViewer, picture } from '../support/browser.ts'
import { startHarness } from '../support/gateway/harness.ts'

const CHROMIUM = findChromium()
if (CHROMIUM === undefined) console.log(CHROMIUM_ABSENT)

test('the console asks for a token and sends it', {
  skip: CHROMIUM === undefined ? CHROMIUM_ABSENT : false,
}, async (t) => {
  buildConsole()
  const digest = createHash('sha256').update('open-sesame').digest()
  const readDigest = createHash('sha256').update('look-only').digest()
  const h = await startHarness(t, {
    tokens: [
      { name: 'one', digest, role: 'admin', prefixes: [] },
      { name: 'two', digest: readDigest, role: 'read', prefixes: [] },
    ],
  })
  const browser = await launchBrowser(CHROMIUM ?? '')
  t.after(() => browser.close())
  const viewer = await openViewer(browser)
  const { page } = viewer
  const sent = new Set<string>()
  const anonymous: string[] = []
  page.on('request', (request) => {
    const { pathname } = new URL(request.url())
    if (pathname.startsWith('/console')) return
    if (request.headers().authorization === undefined) anonymous.push(pathname)
    sent.add(request.headers().authorization ?? 'none')
  })
  const healthy = page.getByText('Healthy: every store answers')
  const dialog = page.getByRole('dialog', { name: 'Token required' })

  await page.goto(`http://127.0.0.1:${h.gateway.port}/console`)
  await dialog.getByLabel('Token').fill('guess')
  assert.deepEqual(anonymous, ['/stats'])
  assert.equal(await page.locator('.notice').count(), 0)
  await picture(viewer, 'token')
  await page.keyboard.press('Enter')
  await dialog.getByText('The gateway rejected the previous token.').waitFor()
  await page.locator('a.health', { hasText: 'Token required' }).waitFor()
  assert.equal(await page.getByText('0/s').count(), 0)
  await dialog.getByLabel('Token').fill('open-sesame')
  await dialog.getByRole('button', { name: 'Continue' }).click()
  await healthy.waitFor()
  assert.deepEqual([...sent], ['none', 'Bearer guess', 'Bearer open-sesame'])

  sent.clear()
  await page.reload()
  await healthy.waitFor()
  assert.deepEqual([...sent], ['Bearer open-sesame'])
  assert.equal(await page.evaluate('Object.values(localStorage).join()'), '')
  assert.doesNotMatch(page.url(), /sesame/)

  await page.getByRole('button', { name: 'Forget token' }).click()
  await dialog.getByLabel('Token').fill('look-only')
  await dialog.getByRole('button', { name: 'Continue' }).click()
  await page.getByText('Access denied').waitFor()
  await page.getByText('the token does not have the role admin').first().waitFor()
  await page.getByRole('button', { name: 'Forget token' }).click()
  await dialog.waitFor()
  // A dismissed prompt does not reopen automatically.
  await page.keyboard.press('Escape')
  await dialog.waitFor({ state: 'detached' })
  await page.getByRole('button', { name: 'Enter token' }).click()
  await dialog.waitFor()
})

test('the console creates and revokes a token', { skip: CHROMIUM === undefined && CHROMIUM_ABSENT }, async () => {
  const listen = `127.0.0.1:${await freePort()}`
  const tokens = [
    {
      name: 'root',
      hash: `sha256:${createHash('sha256').update('open-sesame').digest('hex')}`,
      role: 'admin' as const,
    },
  ]
  const store = await startStore({
    storage: { engine: 'memory' },
    cluster: { bootstrap: { stores: ['s1'], shards: 1 } },
    transport: { servers: [`nats://127.0.0.1:${await freePort()}`], token: 'broker-secret' },
    observability: { log: { level: 'error' } },
    gateway: { listen, tokens },
  })
  const browser = await launchBrowser(CHROMIUM ?? '')
  try {
    const viewer = await openViewer(browser)
    const { page } = viewer
    const click = (name: string) => page.getByRole('button', { name, exact: true }).last().click()
    await page.goto(`http://${listen}/console#/tokens`)
    await page.getByRole('dialog').getByLabel('Token').fill('open-sesame')
    await click('Continue')
    await click('New token …')
    await page.getByLabel('Name').fill('acme')
    await page.getByLabel('Key prefix').fill('<b>/')
    await page.getByLabel('Days').fill('90')
    await click('Create')
    const headers = { Authorization: `Bearer ${await page.getByText(/^flotilla\.acme\./).textContent()}` }
    const statusOf = async (prefix: string) =>
      (await fetch(`http://${listen}/usage?prefix=${prefix}`, { headers })).status
    assert.deepEqual([await statusOf('<b>/'), await statusOf('')], [200, 403])
    await page.getByRole('table').getByText('<b>/').waitFor()
    await picture(viewer, 'token-created')
    for (const name of ['Close', 'Revoke …', 'Revoke']) await click(name)
    await page.getByText('Done.').waitFor()
    assert.equal(await statusOf('<b>/'), 401)
  } finally {
    await browser.close()
    await store.close()
  }
})
