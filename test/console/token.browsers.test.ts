/** The console prompts for a token, keeps it per tab, sends it with every request and forgets it on demand. It creates tokens, and makes only the requests that a token may make. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import type { Page } from 'playwright-core'
import type { EventRow } from '../../src/console/api/shapes.ts'
import {
  buildConsole,
  CHROMIUM_ABSENT,
  findChromium,
  launchBrowser,
  nextFrame,
  openViewer,
  picture,
} from '../support/browser.ts'
import { startStore } from '../support/cluster/running-store.ts'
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
  await dialog.getByLabel('Token').fill('“open-sesame”')
  await page.keyboard.press('Enter')
  await dialog.getByText('A token cannot contain the character “.').waitFor()
  await picture(viewer, 'token-quoted')
  await dialog.getByLabel('Token').fill('guess')
  await dialog.getByRole('alert').waitFor({ state: 'detached' })
  assert.deepEqual(anonymous, ['/access'])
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
  await page.getByRole('region', { name: 'Token' }).getByText('Token two, role read').waitFor()
  await page.getByRole('heading', { level: 1, name: 'Data' }).waitFor()
  await page.getByRole('button', { name: 'Forget token' }).click()
  await dialog.waitFor()
  // A dismissed prompt does not reopen automatically.
  await page.keyboard.press('Escape')
  await dialog.waitFor({ state: 'detached' })
  await page.getByRole('button', { name: 'Enter token' }).click()
  await dialog.waitFor()
})

const skip = CHROMIUM === undefined && CHROMIUM_ABSENT
const ROOT = 'open-sesame'

/** Starts a store whose only token is `ROOT`, and a browser. */
async function start(t: TestContext) {
  buildConsole()
  const hash = `sha256:${createHash('sha256').update(ROOT).digest('hex')}`
  const { base } = await startStore(t, { 'gateway.tokens': JSON.stringify([{ name: 'root', hash, role: 'admin' }]) })
  const browser = await launchBrowser(CHROMIUM ?? '')
  t.after(() => browser.close())
  const viewer = await openViewer(browser)
  const admin = async <Shape>(method: string, path: string, json?: object): Promise<Shape> => {
    const body = json === undefined ? null : JSON.stringify(json)
    const response = await fetch(base + path, { method, body, headers: { Authorization: `Bearer ${ROOT}` } })
    assert.ok(response.ok, `${path}: ${response.status}`)
    return (await response.json()) as Shape
  }
  const signIn = async (route: string, token: string): Promise<void> => {
    await viewer.page.goto(`${base}/console#/${route}`)
    await viewer.page.getByRole('dialog').getByLabel('Token').fill(token)
    await click(viewer.page, 'Continue')
  }
  return { base, viewer, page: viewer.page, admin, signIn }
}

function click(page: Page, name: string): Promise<void> {
  return page.getByRole('button', { name, exact: true }).last().click()
}

test('the console creates a token once, keeps it until it is saved, and revokes it', { skip }, async (t) => {
  const { base, viewer, page, signIn } = await start(t)
  await signIn('settings', ROOT)
  await page.getByRole('link', { name: 'Tokens' }).click()
  await click(page, 'New token …')
  await page.getByLabel('Name').fill('acme')
  await page.getByLabel('Key prefix').fill('<b>/')
  await page.getByLabel('Days').fill('0')
  await page.getByText('The days must be from 1 to 11574').waitFor()
  await page.getByLabel('Days').fill('90')
  const dialog = page.getByRole('dialog')
  const dismiss = async (): Promise<void> => {
    for (let i = 0; i < 3; i++) {
      await page.keyboard.press('Escape')
      await nextFrame(page)
    }
    await page.mouse.click(5, 5)
    await nextFrame(page)
    assert.equal(await dialog.isVisible(), true)
  }
  const released = Promise.withResolvers<void>()
  let creations = 0
  await page.route('**/admin/tokens', async (route) => {
    if (route.request().method() === 'POST') creations++
    await released.promise
    await route.continue()
  })
  const create = dialog.locator('button[type=submit]:enabled')
  const { x, y } = (await create.boundingBox()) ?? assert.fail()
  await create.dblclick()
  await dismiss()
  released.resolve()
  const secret = page.getByText(/^flotilla\.acme\./)
  const headers = { Authorization: `Bearer ${await secret.textContent()}` }
  await page.mouse.click(x + 5, y + 5)
  await dismiss()
  await page.goBack()
  await page.getByRole('heading', { level: 1, name: 'Settings' }).waitFor()
  await page.goForward()
  await page.getByRole('table').getByText('<b>/').waitFor()
  assert.deepEqual([await secret.isVisible(), creations], [true, 1])
  const statusOf = async (prefix: string) => (await fetch(`${base}/usage?prefix=${prefix}`, { headers })).status
  assert.deepEqual([await statusOf('<b>/'), await statusOf('')], [200, 403])
  await picture(viewer, 'token-created')
  await dialog.getByLabel('I have saved it').check()
  for (const name of ['Close', 'Revoke …', 'Revoke']) await click(page, name)
  await page.getByText('Done.', { exact: true }).waitFor()
  assert.equal(await statusOf('<b>/'), 401)
})

test('a prefix token lands on its keys, is told its prefixes, and makes no forbidden request', { skip }, async (t) => {
  const { viewer, page, admin, signIn } = await start(t)
  const prefixes = ['shop/', 'cart\u202e/']
  const { token } = await admin<{ token: string }>('POST', '/admin/tokens', {
    name: 'shop',
    role: 'read',
    prefixes,
    expiresIn: 30 * 86_400,
  })
  await admin('POST', '/batch', { ops: [{ op: 'put', key: 'shop/1', value: 'fig' }] })
  await page.clock.install()
  const forbidden: string[] = []
  page.on('response', (response) => response.status() === 403 && forbidden.push(new URL(response.url()).pathname))
  await signIn('', token)
  await page.getByRole('button', { name: 'shop/1' }).waitFor()
  await page.locator('.health', { hasText: 'Healthy' }).waitFor()
  const rights = page.getByRole('region', { name: 'Token' })
  assert.deepEqual(await rights.getByRole('link').allTextContents(), ['shop/', 'cart\\u{202e}/'])
  await rights.getByText(/^Expires \d{4}-.* UTC$/).waitFor()
  assert.deepEqual(await page.locator('nav a').allTextContents(), ['Data'])
  assert.equal(await page.locator('.notice').count(), 0)
  await picture(viewer, 'prefix-token')

  await page.keyboard.type('ge')
  await page.getByText('Events requires a token with the role admin.').waitFor()
  await page.getByRole('link', { name: 'Go to Data' }).click()
  await page.getByRole('button', { name: 'shop/1' }).click()
  await page.getByRole('button', { name: 'Download' }).waitFor()
  assert.equal(await page.getByRole('button', { name: /Edit|Delete|Upload|New key/ }).count(), 0)
  await page.getByRole('button', { name: 'All keys' }).click()
  await page.getByRole('group', { name: 'Allowed prefixes' }).getByText('shop/').waitFor()
  await picture(viewer, 'allowed-prefixes')
  assert.deepEqual(forbidden, [])

  await click(page, 'Watch changes')
  const changes = page.locator('.card', { has: page.getByRole('heading', { name: 'Changes' }) })
  await changes.getByText('PERMISSION_DENIED').waitFor()
  await page.clock.runFor(10_000)
  await picture(viewer, 'forbidden-watch')
  assert.equal(await page.getByText('Reconnecting').count(), 0)
  assert.equal(forbidden.filter((path) => path === '/watch').length, 1)
  assert.deepEqual((await admin<{ events: EventRow[] }>('GET', '/events?type=admin_refused')).events, [])
})

test('the sign-in says that a token has expired', { skip }, async (t) => {
  const { page, admin, signIn } = await start(t)
  const { token } = await admin<{ token: string }>('POST', '/admin/tokens', {
    name: 'ops',
    role: 'admin',
    expiresIn: 1,
  })
  await signIn('', token)
  await page.getByRole('dialog').getByText('The previous token has expired.').waitFor()
})

test('a cancelled dialog leaves no audit record', { skip }, async (t) => {
  const { base, page, admin, signIn } = await start(t)
  await admin('POST', '/admin/tokens', { name: 'acme', role: 'read' })
  const cancel = async (action: string): Promise<void> => {
    const previewed = page.waitForResponse(/dry_run=true/)
    await click(page, `${action} …`)
    await previewed
    await click(page, 'Cancel')
  }
  await signIn('settings', ROOT)
  await page.getByRole('link', { name: 'Tokens' }).click()
  await cancel('Revoke')
  await page.goto(`${base}/console#/stores/s1`)
  await cancel('Decommission')
  await page.goto(`${base}/console#/shards/2`)
  await cancel('Split')
  const { events } = await admin<{ events: EventRow[] }>('GET', '/events?type=admin_action&level=info')
  assert.deepEqual(
    events.map(({ data }) => data.action),
    ['createToken'],
  )
  await page.goto(`${base}/console#/events`)
  await page.getByText('createToken').first().waitFor()
  assert.equal(await page.getByText(/revokeToken|decommission|split/).count(), 0)
})

test('the console stops polling when its token is revoked', { skip }, async (t) => {
  const { page, admin, signIn } = await start(t)
  const { token } = await admin<{ token: string }>('POST', '/admin/tokens', { name: 'ops', role: 'admin' })
  await page.clock.install()
  await signIn('', token)
  await page.locator('.health', { hasText: /Healthy.*live/ }).waitFor()
  await admin('DELETE', '/admin/tokens/ops')
  await page.getByText('The previous token was revoked.').waitFor()
  await page.keyboard.press('Escape')
  await page.getByText('Enter an access token').waitFor()
  const requests: string[] = []
  page.on('request', (request) => request.headers().authorization && requests.push(request.url()))
  await page.keyboard.type('rgs')
  await page.clock.runFor(60_000)
  await nextFrame(page)
  assert.deepEqual(requests, [])
})
