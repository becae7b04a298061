/** In Chromium, other pages cannot write to a gateway without tokens, and its console can, also behind nginx. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { freePort } from '../../../tools/dev/cluster/ports.ts'
import { buildConsole, CHROMIUM_ABSENT, findChromium, launchBrowser, openViewer } from '../../support/browser.ts'
import { startHarness } from '../../support/gateway/harness.ts'
import { findProxy, startProxy } from '../../support/reverse-proxy.ts'

const CHROMIUM = findChromium()
const skip = CHROMIUM === undefined && CHROMIUM_ABSENT
/** Chromium sends `Sec-Fetch-Site` to the first, but only `Origin` to the second. */
const HOSTS = ['127.0.0.1', '[::ffff:127.0.0.1]']

test('a page on another port cannot write by fetch or by form', { skip }, async (t) => {
  const h = await startHarness(t)
  const port = await freePort()
  const site = createServer((_, response) => response.setHeader('content-type', 'text/html').end('<body></body>'))
  await once(site.listen(port, '127.0.0.1'), 'listening')
  t.after(() => site.close().closeAllConnections())
  const browser = await launchBrowser(CHROMIUM ?? '')
  t.after(() => browser.close())
  for (const host of HOSTS) {
    const url = `http://${host}:${h.gateway.port}/kv/a`
    const form = `<form method=post enctype=text/plain action="${url}"><input name='{"value":"' value='"}'></form>`
    for (const script of [
      `fetch('${url}', { method: 'POST', mode: 'no-cors', body: '{"value":"x"}' }).catch(() => {})`,
      `document.body.innerHTML = ${JSON.stringify(form)}; document.forms[0].submit()`,
    ]) {
      const page = await browser.newPage()
      await page.goto(`http://127.0.0.1:${port}`)
      const [response] = await Promise.all([page.waitForResponse(/\/kv\/a$/), page.evaluate(script)])
      assert.deepEqual([response.status(), (await h.ask('/kv/a')).status], [403, 404], script)
      await page.close()
    }
  }
})

for (const isProxied of [false, true]) {
  const absent = skip || (isProxied && findProxy('nginx') === undefined && 'nginx is not installed')
  test(`the console can send a POST ${isProxied ? 'through nginx' : 'directly'}`, { skip: absent }, async (t) => {
    buildConsole()
    const h = await startHarness(t)
    const port = isProxied ? new URL(await startProxy(t, 'nginx', h.gateway.port)).port : h.gateway.port
    const browser = await launchBrowser(CHROMIUM ?? '')
    t.after(() => browser.close())
    const { page } = await openViewer(browser)
    for (const [key, host] of HOSTS.entries()) {
      await page.goto(`http://${host}:${port}/console`)
      await page.getByText('Healthy: every store answers').waitFor()
      // The request is subject to the page's referrer policy, which can turn its Origin into null.
      await page.evaluate(`fetch('/kv/${key}', { method: 'POST', body: '{"value":"x"}' }).then(() => {})`)
      assert.equal((await h.ask(`/kv/${key}`)).text, 'x', host)
    }
  })
}
