/** Browser test steps for collections on the Data page. Every write of a record keeps the indexes right. */
import assert from 'node:assert/strict'
import { Collection } from '../../../src/recipes/index.ts'
import { picture } from '../../support/browser.ts'
import type { Story } from '../../support/gateway/console-story.ts'
import {
  answering,
  assertLegible,
  confirm,
  connectTo,
  dataRoute,
  editWord,
  keyRoute,
  listed,
  perform,
} from './data-page.ts'

const PREFIX = 'shop/users/'
const INDEXES = {
  email: { fields: ['email'], unique: true, ignoreCase: true },
  city: { fields: ['address.city', 'age'] },
} as const
const IDS = Array.from({ length: 60 }, (_, i) => `u${String(i).padStart(2, '0')}`)

export function collectionSteps(story: Story): void {
  const { cluster, viewer, step, visit } = story
  const post = (route: string, body: string) =>
    cluster().http('s1', { method: 'POST', path: `/collections/${route}`, body })
  const open = async () => {
    const db = await connectTo(story)
    const users = new Collection(db.namespace('shop/'), 'users', { indexes: INDEXES })
    const holderOf = async (email: string) => (await users.find('email', { email }))?.id
    const assertIndexed = async (): Promise<void> => {
      const { missing, extra, duplicates } = await users.check()
      assert.deepEqual({ missing, extra, duplicates }, { missing: 0, extra: 0, duplicates: [] })
    }
    return { db, users, holderOf, assertIndexed, [Symbol.asyncDispose]: () => db.close() }
  }

  step('lists the records and indexes of a collection, and queries an index', async ({ page }) => {
    await using shop = await open()
    await shop.users.putMany(
      IDS.map(
        (id, age) => [id, { email: `${id}@example.com`, address: { city: age % 2 ? 'Oslo' : '42' }, age }] as const,
      ),
    )
    await visit(viewer(), dataRoute({ prefix: PREFIX }))
    await listed(page, IDS.slice(0, 25))
    await page.getByRole('row', { name: 'email email unique, ignores case ready' }).waitFor()
    await page.getByLabel('Query by').selectOption('city')
    await page.getByLabel('address.city equals').fill('Oslo')
    await page.getByLabel('age from').fill('4')
    await page.getByRole('button', { name: 'Find' }).click()
    const inOslo = IDS.filter((_, age) => age % 2 === 1 && age >= 4)
    await listed(page, inOslo.slice(0, 25))
    await page.getByRole('button', { name: 'Next' }).click()
    await listed(page, inOslo.slice(25))
    await page.reload()
    await listed(page, inOslo.slice(25))
    await page.getByLabel('descending').check()
    await listed(page, inOslo.toReversed().slice(0, 25))
    await page.getByLabel('address.city equals').fill('"42"')
    await page.getByLabel('age equals').fill('2')
    await page.keyboard.press('Enter')
    await listed(page, ['u02'])
    await page.getByRole('button', { name: 'Raw keys' }).click()
    await page.getByRole('button', { name: `${PREFIX}id/u59 ` }).waitFor()
    await page.reload()
    await page.getByRole('button', { name: `${PREFIX}id/u59 ` }).waitFor()
  })

  step('saves a record through its collection, also from the raw keys', async ({ page }) => {
    await using shop = await open()
    const key = `${PREFIX}id/ada`
    const record = '{"no":1234567890123456789, "price":19.90,\r\n"email":"ada@example.com"}'
    await post('create', `{"collection":"shop/users","id":"ada","ttl":86400,"value":${record}}`)
    await visit(viewer(), dataRoute({ prefix: PREFIX }))
    await page.locator('.preview').getByText('{"no":1234567890123456789, "price":19.90').waitFor()
    await visit(viewer(), dataRoute({ prefix: `${PREFIX}id/`, key }))
    await editWord(page, 'ada', 'lovelace')
    await perform(page, 'Save')
    const entry = await shop.db.getEntry(key)
    assert.equal(new TextDecoder().decode(entry?.value), record.replace('ada', 'lovelace'))
    assert.ok(Number(entry?.expiresIn) > 80_000)
    assert.equal(await shop.holderOf('lovelace@example.com'), 'ada')

    viewer().expectRefusal(412, '/collections/put')
    await page.getByLabel('Value').getByText('lovelace').waitFor()
    await editWord(page, 'lovelace', 'U07')
    await (await confirm(page, 'Save')).getByRole('link', { name: 'open that record' }).waitFor()
    await picture(viewer(), 'record-refused')
    await page.keyboard.press('Escape')
    await answering(page, true, () => page.getByRole('button', { name: 'Discard' }).click())

    const [chooser] = await Promise.all([
      page.waitForEvent('filechooser'),
      page.getByRole('button', { name: 'Upload' }).click(),
    ])
    await chooser.setFiles({
      name: 'ada.json',
      mimeType: 'application/json',
      buffer: Buffer.from('{"email":"file"}\n'),
    })
    await page.getByText('The white space before and after the record is not stored.').waitFor()
    await page.getByRole('dialog').getByRole('button', { name: 'Save', exact: true }).click()
    await page.getByText('Done.', { exact: true }).waitFor()
    await page.keyboard.press('Escape')
    assert.equal(await shop.holderOf('file'), 'ada')
    await shop.assertIndexed()
  })

  step('creates and deletes records through their collection', async ({ page }) => {
    await using shop = await open()
    for (const [prefix, noun, label, name, id] of [
      [PREFIX, 'record', 'Id', 'new/1', 'new/1'],
      ['', 'key', 'Key', `${PREFIX}id/new/2`, 'new/2'],
    ] as const) {
      viewer().expectRefusal(404, keyRoute(`${PREFIX}id/${id}`))
      await visit(viewer(), dataRoute({ prefix }))
      await page.getByRole('button', { name: `New ${noun}` }).click()
      await page.getByLabel(label, { exact: true }).fill(name)
      await page.getByLabel('New value').fill('{"email":"new@example.com"}')
      await perform(page, 'Create')
      assert.equal(await shop.holderOf('new@example.com'), id)
      await perform(page, 'Delete')
      await page.getByText('The key does not exist.').waitFor()
      await shop.assertIndexed()
    }
  })

  step('offers no write while it cannot tell whether a key is a record', async ({ page }) => {
    viewer().expectRefusal(500, '/kv')
    await visit(viewer(), dataRoute({ prefix: 'shop', key: `${PREFIX}id/u01` }))
    await page.getByRole('link', { name: 'shop/users' }).waitFor()
    await page.route(/\/kv\?start=[^&]*definition&/, (route) =>
      route.fulfill({ status: 500, json: { detail: 'no answer' } }),
    )
    await page.getByRole('button', { name: 'Delete' }).click()
    await page.locator('.value-panel').getByText('no answer').waitFor()
    assert.equal(await page.getByRole('dialog').count(), 0)
    await page.unrouteAll({ behavior: 'wait' })
    await visit(viewer(), dataRoute({ prefix: 'shop', key: `${PREFIX}_ix/definition` }))
    await page.getByText('Changing it can break its indexes.').waitFor()
  })

  step('shows an index that is not ready, and a record that is not JSON', async ({ page }) => {
    await using shop = await open()
    const indexes = { ...INDEXES, town: { fields: ['address.city'], unique: true } }
    await assert.rejects(new Collection(shop.db.namespace('shop/'), 'users', { indexes }).build())
    await shop.db.put(`${PREFIX}id/broken`, '{')
    await visit(viewer(), dataRoute({ prefix: PREFIX }))
    await page.getByRole('row', { name: 'town address.city unique not ready' }).waitFor()
    const definition = (await shop.db.json().get(`${PREFIX}_ix/definition`)) as { indexes: { generation: string }[] }
    await shop.db.put(`${PREFIX}_ix/build/town/${definition.indexes.at(-1)?.generation}`, '{"after":"ada","done":1}')
    await page.getByRole('row', { name: 'not ready 1 record indexed' }).waitFor()
    assert.equal(await page.getByRole('option', { name: 'index town' }).isDisabled(), true)
    await page.getByRole('button', { name: 'broken not JSON' }).click()
    await editWord(page, '{', '{"email":"mended"}')
    await perform(page, 'Save')
    assert.equal(await shop.holderOf('mended'), 'broken')
    const route = dataRoute({ prefix: PREFIX, index: 'city', 'where.address.city': 'Oslo', key: `${PREFIX}id/u01` })
    await assertLegible(story, 'collection', route, async (other) => {
      await other.getByLabel('age from').waitFor()
      await other.getByRole('button', { name: 'u03 ' }).waitFor()
    })
  })
}
