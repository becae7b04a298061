/** A write from the Data page sends what the user has typed, and changes only what the user has seen. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { type TestContext, test } from 'node:test'
import type { Context } from '../../../src/console/app/page.ts'
import { routeOf } from '../../../src/console/app/route.ts'
import { act } from '../../../src/console/parts/actions/action.ts'
import { createAction } from '../../../src/console/parts/actions/key-actions.ts'
import { Draft } from '../../../src/console/parts/kv/draft.ts'
import { utf8Bytes } from '../../../src/console/parts/kv/keys.ts'
import { NewPanel } from '../../../src/console/parts/kv/new-panel.ts'
import { ValuePanel } from '../../../src/console/parts/kv/value-panel.ts'
import { openData } from '../../../src/console/views/data.ts'
import { buttonsIn, click, fakeConsole, fire, nodesIn, problem, type Sent, textIn, type } from './fake-console.ts'

const NEW_KEY = { prefix: '', isRecord: false, created: () => {}, cancelled: () => {} }

const writesOf = (sent: readonly Sent[]) =>
  sent.filter(({ method, path }) => method !== 'GET' && path !== 'queues/describe')

/** Opens a key with revision 7. `definition` answers the lookup of its collection. */
async function openKey(t: TestContext, key: string, definition: () => unknown = () => ({ items: [{ value: '{}' }] })) {
  const stored = { value: '1', revision: 7 }
  const fake = fakeConsole(t, ({ method, path }) => {
    if (method !== 'GET') return { exists: true }
    if (path.startsWith('kv?')) return definition()
    return new Response(stored.value, { headers: { 'Flotilla-Revision': String(stored.revision) } })
  })
  const panel = new ValuePanel(fake.context, utf8Bytes(key), () => {})
  await panel.refresh()
  return { ...fake, panel, stored }
}

test('a record is saved and deleted only if it has the displayed revision', async (t) => {
  const { context, panel, sent, confirm } = await openKey(t, 'users/id/a')
  click(panel.render(), 'Edit')
  click(panel.render(), 'Save …')
  type(panel.render(), 'New value', '2')
  await confirm()
  context.dialogs.closeAll()
  click(panel.render(), 'Delete …')
  await confirm()
  assert.deepEqual(
    writesOf(sent).map(({ path, body }) => [path, JSON.parse(body)]),
    [
      ['collections/put', { collection: 'users', id: 'a', ifRevision: 7, keepTtl: true, value: 2 }],
      ['collections/del', { collection: 'users', id: 'a', ifRevision: 7 }],
    ],
  )
})

test('a conflict shows the other value, and the draft can overwrite that revision only', async (t) => {
  const { panel, stored, sent, confirm } = await openKey(t, 'k')
  click(panel.render(), 'Edit')
  type(panel.render(), 'New value', 'mine')
  Object.assign(stored, { value: 'theirs', revision: 8 })
  await panel.refresh()
  assert.match(textIn(panel.render()), /Revision 8 has this value:theirs/)
  assert.ok(!buttonsIn(panel.render()).includes('Save …'))
  click(panel.render(), 'Overwrite revision 8 …')
  stored.revision = 9
  await panel.refresh()
  await confirm()
  assert.deepEqual(
    writesOf(sent).map(({ headers, body }) => [headers['If-Match'], body]),
    [['"8"', 'mine']],
  )
})

for (const [owner, key, definition] of [
  ['may be a record', 'users/id/a', () => problem(403, 'PERMISSION_DENIED')],
  ['belongs to an index', 'users/_ix/definition', undefined],
  ['belongs to a queue', 'mails/last', undefined],
] as const)
  test(`a key that ${owner} is written raw only if the user chooses that`, async (t) => {
    const { context, panel, sent, confirm } = await openKey(t, key, definition)
    click(panel.render(), 'Delete …')
    await confirm()
    assert.deepEqual(writesOf(sent), [])
    fire(context.dialogs.render(), ({ tag }) => tag === 'select', 'change', { target: { value: 'yes' } })
    await confirm()
    assert.equal(writesOf(sent)[0]?.method, 'DELETE')
  })

test('a new key includes what is typed while its collection is looked up', async (t) => {
  const { context, sent, confirm } = fakeConsole(t, ({ path }) => ({
    items: path.includes('users/') ? [{ value: '{}' }] : [],
  }))
  const panel = new NewPanel(context, NEW_KEY)
  type(panel.render(), 'Key', 'user/id/a')
  type(panel.render(), 'New value', '1')
  click(panel.render(), 'Create …')
  type(panel.render(), 'Key', 'users/id/a')
  type(panel.render(), 'New value', '12')
  await confirm()
  assert.equal(writesOf(sent)[0]?.body, '{"collection":"users","id":"a","value":12}')
})

/** Runs the dialog's command in a shell, where its program prints its arguments, a line break and its input. */
function commandOutput(context: Context): Buffer | undefined {
  const command = nodesIn(context.dialogs.render()).find(({ properties }) => properties.class === 'command')
  const line = nodesIn(command).find(({ tag }) => tag === 'code')
  context.dialogs.closeAll()
  const programs = 'flotilla() { echo "$*"; cat; }; curl() { echo "$*"; cat; }; FLOTILLA_TOKEN=secret'
  return line && execFileSync('sh', ['-c', `${programs}; ${textIn(line)}`], { input: '' })
}

test('a displayed command stores exactly the value, or is not offered', (t) => {
  const { context } = fakeConsole(t, () => ({}))
  const outputFor = (bytes: Uint8Array<ArrayBuffer>) => {
    act(context, createAction({ key: utf8Bytes('k'), owner: undefined }, { bytes }))
    return commandOutput(context)
  }
  for (const bytes of [utf8Bytes('-'), utf8Bytes("\ufeffé\r\n%s \\n '$x'\u00001\n"), Uint8Array.of(0xff, 0)])
    assert.deepEqual(outputFor(bytes), Buffer.concat([utf8Bytes('put --if-absent k -\n'), bytes]))
  assert.equal(outputFor(new Uint8Array(5_000)), undefined)
})

test('the command for a record has its whole request, takes the token from the environment, and fails if refused', (t) => {
  const { context } = fakeConsole(t, () => ({}), { name: 'app' })
  const owner = { kind: 'record', collection: utf8Bytes('users'), id: 'a' } as const
  act(context, createAction({ key: utf8Bytes('users/id/a'), owner }, { bytes: utf8Bytes('[\n1]') }))
  assert.equal(
    commandOutput(context)?.toString(),
    '--fail-with-body -X POST http://127.0.0.1:8080/collections/create --json @- -H Authorization: Bearer secret\n' +
      '{"collection":"users","id":"a","value":[\n1]}',
  )
})

test('a draft that turns out to be stored ends without a conflict', async (t) => {
  const { panel, stored } = await openKey(t, 'users/id/a')
  click(panel.render(), 'Edit')
  type(panel.render(), 'New value', '2\n')
  Object.assign(stored, { value: '2', revision: 8 })
  await panel.refresh()
  assert.deepEqual([panel.hasDraft, buttonsIn(panel.render()).includes('Edit')], [false, true])
})

test('a draft is encoded once for each change', () => {
  const draft = new Draft(utf8Bytes('a'), 'text')
  assert.equal(draft.value, draft.value)
  type(draft.render({ isNew: false, takesFocus: false }), 'New value', 'b')
  assert.deepEqual(draft.value, utf8Bytes('b'))
})

const ITEM = 'q/items/0000000000000005'

for (const [named, keys, isSent] of [
  ['the displayed job', { 'q/ids/5-x': 'dead/1/5-x/3', 'q/dead/1/5-x/3': 'mail', [ITEM]: 'mail' }, true],
  ['a job with another value', { 'q/ids/5-x': 'dead/2/5-x/3', 'q/dead/2/5-x/3': 'other' }, false],
  ['a copy in another state', { [ITEM]: 'mail' }, false],
] as const)
  for (const verb of ['Retry …', 'Remove …'])
    test(`${verb} is ${isSent ? 'sent' : 'refused'} if the id names ${named}`, async (t) => {
      const jobs = [{ id: '5-x', state: 'dead', value: 'mail', encoding: 'utf8', attempts: 3 }]
      const counts = { waiting: 0, active: 0, delayed: 0, dead: 1, oldestAge: null }
      const { context, sent, confirm } = fakeConsole(t, ({ path }) => {
        const items = Object.entries(keys).flatMap(([key, value]) => (path.includes(`=${key}&`) ? [{ value }] : []))
        return { ...counts, exists: true, items, jobs, schedules: [], prefixes: [], next: null }
      })
      const page = openData(context, routeOf('#/data?prefix=q/'))
      await page.refresh()
      click(page.render(), verb)
      await confirm()
      assert.equal(
        sent.some(({ path }) => /queues\/(retry|cancel)/.test(path)),
        isSent,
      )
      assert.equal(textIn(context.dialogs.render()).includes('names another job'), !isSent)
    })

for (const [state, isTaken] of [
  ['waiting', false],
  ['waiting', true],
  ['active', true],
] as const) {
  const isSent = isTaken === (state === 'active')
  test(`Remove of a job displayed as ${state} is ${isSent ? 'sent' : 'refused'} if a worker ${isTaken ? 'holds' : 'does not hold'} it`, async (t) => {
    const keys = { [ITEM]: 'mail', ...(isTaken && { [ITEM.replace('items', 'taken')]: 'lock' }) }
    const jobs = [{ id: '5-x', state, value: 'mail', encoding: 'utf8', attempts: 1 }]
    const counts = { waiting: 1, active: 1, delayed: 0, dead: 0, oldestAge: null }
    const { context, sent, confirm } = fakeConsole(t, ({ path }) => {
      const items = Object.entries(keys).flatMap(([key, value]) => (path.includes(`=${key}&`) ? [{ value }] : []))
      return { ...counts, exists: true, items, jobs, schedules: [], prefixes: [], next: null }
    })
    const page = openData(context, routeOf('#/data?prefix=q/'))
    await page.refresh()
    click(page.render(), 'Remove …')
    await confirm()
    assert.equal(
      sent.some(({ path }) => path.includes('queues/cancel')),
      isSent,
    )
  })
}
