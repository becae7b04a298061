/** Browser test steps for the data view: value formats, conditional edits and hostile keys. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { connect } from '../../../src/index.ts'
import { picture, type Viewer } from '../../support/browser.ts'
import { closeOutcome, type Story } from '../../support/gateway/console-story.ts'
import { keyRoute } from './data-page.ts'

export function dataSteps({ cluster, viewer, step, visit }: Story): void {
  step('gives the key list the whole width until a key is chosen', async ({ page }) => {
    await cluster().http('s1', { method: 'PUT', path: '/kv/width/1', body: 'one'.repeat(100) })
    await visit(viewer(), 'data?prefix=width%2F')
    const key = page.getByRole('button', { name: 'width/1 ' })
    const widthOf = async (selector: string) => (await page.locator(selector).boundingBox())?.width ?? assert.fail()
    const listShare = async () => (await widthOf('.card:has(.keylist)')) / (await widthOf('.split'))
    await key.waitFor()
    assert.equal(await listShare(), 1)
    await page
      .locator('.preview')
      .getByText(/^(one){66}on…$/)
      .waitFor()
    await key.click()
    await page.getByLabel('Value').getByText('one').waitFor()
    assert.ok((await listShare()) < 0.5)
  })

  step('shows a value as text, JSON and bytes, and saves edits conditionally', async ({ page }) => {
    expectAbsenceAndConflict(viewer(), 'fruit/7')
    await cluster().http('s1', { method: 'PUT', path: '/kv/fruit/7', body: '{"name":"fig","tons":7}' })
    await visit(viewer(), 'data?prefix=fruit%2F')
    await page.getByRole('button', { name: 'fruit/7 ' }).click()
    await page.getByLabel('Value').getByText('"name": "fig"').waitFor()
    await picture(viewer(), 'data')
    await page.getByRole('button', { name: 'Hex' }).click()
    await page.getByLabel('Value').getByText('000000  7b 22').waitFor()
    await page.getByRole('button', { name: 'Text' }).click()
    await page.getByRole('button', { name: 'Edit' }).click()
    await page.getByLabel('New value').fill('figs')
    await page.getByRole('button', { name: 'Save' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByText('flotilla put --if-revision').waitFor()
    await cluster().http('s2', { method: 'PUT', path: '/kv/fruit/7', body: 'of somebody else' })
    await dialog.getByRole('button', { name: 'Save', exact: true }).click()
    await dialog.getByText('was changed or deleted after you opened it').waitFor()
    await page.keyboard.press('Escape')
    await page.getByLabel('Value', { exact: true }).getByText('of somebody else').waitFor()
    await page.getByRole('button', { name: 'Overwrite revision' }).click()
    await dialog.getByRole('button', { name: 'Save', exact: true }).click()
    await dialog.getByText('Done.', { exact: true }).waitFor()
    await closeOutcome(dialog)
    await page.getByLabel('Value').getByText('figs').waitFor()
    const answer = await cluster().http('s3', { method: 'GET', path: '/kv/fruit/7' })
    assert.equal(answer.body.toString('utf8'), 'figs')
    await page.getByRole('button', { name: 'Delete' }).click()
    await dialog.getByRole('button', { name: 'Delete', exact: true }).click()
    await closeOutcome(dialog)
    await page.getByText('The key does not exist.').waitFor()
    await page.getByRole('button', { name: 'New key' }).click()
    await page.getByLabel('Key', { exact: true }).fill('fruit/7')
    await page.getByLabel('New value').fill('again')
    await page.getByRole('button', { name: 'Create' }).click()
    await dialog.getByText('if the key does not exist').waitFor()
    await dialog.getByRole('button', { name: 'Create' }).click()
    await closeOutcome(dialog)
  })

  step('browses prefixes with counts and previews, and lists open snapshots', async ({ page }) => {
    await using db = await connect(`http://${cluster().address('s1')}`)
    const many = Array.from({ length: 1_500 }, (_, i) => `tree/big/${i}`)
    // One request, so that admission control has no reason to reject those of the console.
    const keys = [...many, 'tree/leaf', 'tree/zoë:1', 'tree/zoë:2']
    await db.batch(
      keys.map((key) => ({ op: 'put', key, value: `<i>${key}</i>` })),
      { atomic: true },
    )
    const snapshot = await db.snapshot({ prefix: 'tree/' })
    await visit(viewer(), 'data?prefix=tree%2F')
    await page.getByText('1,503 keys').waitFor()
    const prefixes = page.getByRole('group', { name: 'Nested prefixes' }).getByRole('button')
    // They appear only once another request has shown that the prefix is no collection or queue.
    await prefixes.last().waitFor()
    assert.match((await prefixes.allTextContents()).join(), /^big\/ 1,500 keys, [\d.]+ KiB,zoë: 2 keys, 58 B$/)
    await page.getByRole('table', { name: 'Open snapshots' }).getByText('tree0').waitFor()
    await picture(viewer(), 'prefixes')
    await prefixes.last().click()
    await page.locator('.preview').getByText('<i>tree/zoë:2</i>').waitFor()
    await Promise.all([db.put('tree/zoë:2', Uint8Array.of(0xff, 0)), snapshot.close()])
    await page.locator('.preview').getByText('binary, 2 B').waitFor()
    await page.getByText('No snapshots are open.').waitFor()
    await page.getByRole('button', { name: 'tree/', exact: true }).click()
    await page.getByText('1,503 keys').waitFor()
    await db.deleteRange({ prefix: 'tree/' })
  })

  step('clears the latency figure when the load ends', async ({ page }) => {
    let requests = 0
    let isLoaded = true
    await page.route('**/metrics', (route) => {
      if (isLoaded) requests += 100
      const bucket = (le: string) =>
        `flotilla_http_request_duration_seconds_bucket{le="${le}",route="/txn"} ${requests}\n`
      return route.fulfill({ body: bucket('0.01') + bucket('+Inf') })
    })
    await visit(viewer(), '')
    await page.getByText(/^p50 5(\.0+)? ms, at this gateway/).waitFor()
    isLoaded = false
    await page.getByText('no recent requests at this gateway').waitFor()
    await page.unroute('**/metrics')
  })

  step('shows live changes on request', async ({ page }) => {
    await visit(viewer(), 'data?prefix=live%2F')
    await page.getByText('No matching keys.').waitFor()
    await page.getByRole('button', { name: 'Watch changes' }).click()
    await page.getByText('No changes yet.').waitFor()
    await cluster().http('s2', { method: 'PUT', path: '/kv/live/1', body: 'here <b>and</b> now' })
    await cluster().http('s3', { method: 'PUT', path: '/kv/other', body: 'not asked for' })
    const changes = page.getByRole('list', { name: 'Changes' })
    await changes.getByText('here <b>and</b> now').waitFor()
    await page.getByRole('button', { name: 'live/1 ' }).waitFor()
    await cluster().http('s1', { method: 'DELETE', path: '/kv/live/1' })
    await changes.getByText('delete').waitFor()
    await page.getByText('No matching keys.').waitFor()
    assert.equal(await changes.getByRole('listitem').count(), 2)
    await picture(viewer(), 'changes')
    await page.getByRole('button', { name: 'Stop watching' }).click()
    await changes.waitFor({ state: 'detached' })
  })

  step('downloads and conditionally uploads a value byte for byte', async ({ page }) => {
    const every = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))
    const photo = Buffer.concat(Array.from({ length: 4096 }, () => every))
    const path = '/kv/files/photo.png'
    const stored = async (): Promise<Buffer> => (await cluster().http('s2', { method: 'GET', path })).body
    const choose = async (name: string, buffer: Buffer): Promise<void> => {
      const [chooser] = await Promise.all([
        page.waitForEvent('filechooser'),
        page.getByRole('button', { name: 'Upload' }).click(),
      ])
      await chooser.setFiles({ name, mimeType: 'image/png', buffer })
    }
    const dialog = page.getByRole('dialog')
    const save = async (name = 'Save'): Promise<void> => {
      await dialog.getByRole('button', { name, exact: true }).click()
      await dialog.getByText('Done.', { exact: true }).waitFor()
      await closeOutcome(dialog)
    }
    expectAbsenceAndConflict(viewer(), 'files/photo.png')
    await visit(viewer(), 'data?prefix=files%2F&key=files%2Fphoto.png')
    await page.getByText('The key does not exist.').waitFor()
    await choose("a cat's.png", every)
    await dialog.getByText('flotilla put --if-absent').waitFor()
    await dialog.getByText("< 'a cat'\\''s.png'").waitFor()
    await save('Create')
    await page.getByRole('button', { name: 'Edit' }).waitFor()
    assert.deepEqual(await stored(), every)

    // A maximum-size value is too large to edit, and one more byte is rejected before upload.
    await choose('more.png', Buffer.concat([photo, Buffer.of(0)]))
    await page.getByText('more.png has 1048577 bytes, but a value must be at most 1048576.').waitFor()
    await choose('photo.png', photo)
    await dialog.getByText(/256 B.* 1 MiB/).waitFor()
    await picture(viewer(), 'upload')
    await save()
    await page.getByText('To edit a larger value').waitFor()
    assert.equal(await page.getByRole('button', { name: 'Edit' }).isDisabled(), true)
    assert.ok((await stored()).equals(photo))
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('button', { name: 'Download' }).click(),
    ])
    assert.equal(download.suggestedFilename(), 'photo.png')
    assert.ok(readFileSync(await download.path()).equals(photo))
    await picture(viewer(), 'large-value')

    const [chooser] = await Promise.all([
      page.waitForEvent('filechooser'),
      page.getByRole('button', { name: 'Upload' }).click(),
    ])
    await cluster().http('s3', { method: 'PUT', path, body: 'of somebody else' })
    await page.getByLabel('Value').getByText('of somebody else').waitFor()
    await chooser.setFiles({ name: 'late.png', mimeType: 'image/png', buffer: every })
    await dialog.getByRole('button', { name: 'Save', exact: true }).click()
    await dialog.getByText('was changed or deleted after you opened it').waitFor()
    await page.keyboard.press('Escape')
    assert.equal((await stored()).toString(), 'of somebody else')
  })

  step('renders hostile keys and values as plain text', async ({ page }) => {
    const hostile = ['<img src=x onerror=alert(1)>', '\u202egnp.exe', 'a"\'><script>alert(1)</script>', 'x\n\0y']
    for (const key of hostile) {
      const path = `/kv64/${Buffer.from(`hostile/${key}`).toString('base64url')}`
      await cluster().http('s1', { method: 'PUT', path, body: `<b>${key}</b>` })
    }
    await cluster().http('s1', { method: 'PUT', path: '/kv/hostile/%FF%00', body: Buffer.from([0xff, 0x00]) })
    await visit(viewer(), 'data?prefix=hostile%2F')
    const keys = page.locator('.keylist code')
    await page.getByText('hostile/\\xff\\x00').waitFor()
    assert.deepEqual(
      (await keys.allTextContents()).sort(),
      [
        'hostile/<img src=x onerror=alert(1)>',
        'hostile/\\u{202e}gnp.exe',
        'hostile/\\xff\\x00',
        'hostile/a"\'><script>alert(1)</script>',
        'hostile/x\\x0a\\x00y',
      ].sort(),
    )
    for (let i = 0; i < 5; i++) {
      await keys.nth(i).click()
      await page
        .locator('.value-panel h2')
        .getByText((await keys.nth(i).textContent()) ?? '')
        .waitFor()
      await page.getByLabel('Value').waitFor()
    }
    assert.equal(await page.locator('main img, main script, main b').count(), 0)
    await picture(viewer(), 'hostile')
  })
}

function expectAbsenceAndConflict(viewer: Viewer, key: string): void {
  for (const status of [404, 412]) viewer.expectRefusal(status, keyRoute(key))
}
