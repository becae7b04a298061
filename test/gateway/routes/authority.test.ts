/** Every route that changes something passes a stored token on to the router, which checks it again. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { encode } from '@msgpack/msgpack'
import { encodeBlock } from '../../../src/chunks/binary-block.ts'
import { describeApi } from '../../../src/features/index.ts'
import { rejection } from '../../../src/gateway/failures.ts'
import type { SettingsPort } from '../../../src/gateway/ports/settings-port.ts'
import type { CallOptions } from '../../../src/router/index.ts'
import { startHarness } from '../../support/gateway/harness.ts'

const SECRET = 'flotilla.acme.secret'
const digestOf = (secret: string) => createHash('sha256').update(secret).digest()
const STORED = {
  hash: digestOf(SECRET).toString('hex'),
  role: 'admin',
  prefixes: [],
  rate: null,
  createdAtMs: 1,
  createdBy: 'root',
  expiresAtMs: null,
}

/** The routes other than GET and HEAD that make no router call with an effect. */
const WITHOUT_EFFECT = [
  'POST /changes',
  'POST /admin/restores',
  ...['get', 'find', 'list', 'count', 'groups', 'total', 'partitions'].map((name) => `POST /collections/${name}`),
]
const PARAMETERS: Readonly<Record<string, string>> = {
  key: 'YQ',
  name: 'machine',
  id: 'open',
  store: 's1',
  shard: '2',
  operator: '1',
  scheduler: 'merge',
  comparison: '1',
  token: 'acme',
}
const QUERIES: Readonly<Record<string, string>> = { '/kv': '?prefix=a', '/snapshots/{id}/range': '?start=a' }
const ops = [{ op: 'delete', key: 'k' }]
const receipt = { queue: 'q', receipt: '1.1.1.1' }
/** By the end of the path. The first match applies, and the default is an empty document. */
const BODIES = Object.entries<object>({
  '{key}': { value: 'v' },
  '/batch': { ops },
  '/txn': { if: [], then: ops },
  '/calls': encode({ calls: [['DELETE', '/kv/k', 60_000, null, null, 0]] }),
  '/ingest': encodeBlock(new Uint8Array(0), false),
  '/locks/acquire': { key: 'k', ttl: 5 },
  '/locks/renew': { key: 'k', token: 1 },
  '/locks/release': { key: 'k', token: 1 },
  '/locks/abandon': { key: 'k', request: 'r' },
  '/queues/push': { queue: 'q', value: 'v' },
  '/queues/take': { queue: 'q', ttl: 5, request: 'r' },
  '/queues/done': receipt,
  '/queues/renew': receipt,
  '/queues/give-back': receipt,
  '/queues/fail': receipt,
  '/queues/keep-defaults': { ...receipt, defaults: '[]' },
  '/queues/schedule': { queue: 'q', schedule: 's', cron: '* * * * *', value: 'v' },
  '/queues/unschedule': { queue: 'q', schedule: 's' },
  '/queues/abandon': { queue: 'q', request: 'r' },
  '/queues/cancel': { queue: 'q', id: 'i' },
  ...Object.fromEntries(
    ['purge', 'retry', 'dead-letters', 'counts', 'time', 'jobs', 'pause', 'resume', 'schedules', 'describe'].map(
      (name) => [`/queues/${name}`, { queue: 'q' }],
    ),
  ),
  '/collections/create': { collection: 'c', id: 'i', value: {} },
  '/collections/put': { collection: 'c', id: 'i', value: {} },
  '/collections/del': { collection: 'c', id: 'stored' },
  '/collections/create-many': { collection: 'c', records: [{ id: 'i', value: {} }] },
  '/transact': { ops: [{ op: 'increment', key: 'k' }] },
  '/stores': { id: 's9', address: '127.0.0.1:1' },
  '/nodes': { id: 's9', address: '127.0.0.1:1' },
  '{store}': { labels: { rack: 'r' } },
  '/transfer-leader': { store: 's2' },
  '/move': { from: 's1', to: 's2' },
  '-replica': { store: 's2' },
  '/promote': { store: 's2' },
  '/rebuild': { keep: 's1' },
  '/pause': { seconds: 1 },
  '/revisions': { above: 5 },
  '/kept-ranges': { first: 'a', last: 'b', seconds: 1 },
  '/recovery': { lost: ['s3'] },
  '/config': { placement: { downAfter: '6m' } },
  '/tokens': { name: 'other', role: 'read' },
})

test('each route that has an effect passes the stored token to the router', async (t) => {
  const tokens = [{ name: 'root', digest: digestOf('root'), role: 'admin', prefixes: [] } as const]
  const settings = { 'tokens.acme': STORED }
  const port: SettingsPort = {
    cache: new Map(),
    update: () => {},
    show: () => ({}),
    plan: () => ({ ok: true, changes: [['placement.downAfter', 1]], shown: {} }),
    display: (_, value) => value,
  }
  const h = await startHarness(t, { tokens, settings: port })
  h.gateway.setClusterSettings(new Map(Object.entries(settings)), true)
  await h.router.put('c/id/stored', Buffer.from('{}'), { kind: 'none' }, {})
  let effects: (CallOptions | undefined)[] = []
  const effect = async (...call: unknown[]) => {
    effects.push(call.at(-1) as CallOptions | undefined)
    throw rejection('PRECONDITION_FAILED', 'recorded')
  }
  const intercept = (target: object, names: string) => {
    for (const name of names.split(' ')) Object.assign(target, { [name]: effect })
  }
  intercept(
    h.router,
    'put touch delete deleteRange batch txn execute coordinate snapshot position ingest raiseRevisions',
  )
  intercept(h.router.admin, 'transferLeader rebuild compactStore recover')
  Object.assign(h.router, { findSnapshot: async () => ({ start: '', close: effect, discard: effect }) })
  Object.assign(h.router.admin, {
    operate: async (request: { what: string }, options: CallOptions) =>
      request.what === 'show-settings' ? { version: 1, settings } : await effect(options),
  })
  const failures: string[] = []
  const check = async (method: string, route: string, headers = {}) => {
    const path = route.replace(/{(\w+)}/g, (_, name: string) => PARAMETERS[name] ?? name) + (QUERIES[route] ?? '')
    const document = BODIES.find(([end]) => route.endsWith(end))?.[1] ?? {}
    const body = document instanceof Uint8Array ? document : JSON.stringify(document)
    effects = []
    const { text } = await h.ask(path, {
      method,
      headers: { ...headers, authorization: `Bearer ${SECRET}` },
      ...(method === 'DELETE' ? {} : { body }),
    })
    if (effects.length === 0) failures.push(`${method} ${route} had no effect: ${text}`)
    else if (!effects.every((options) => options?.authority?.state === 'valid' && options.tokenName === 'acme'))
      failures.push(`${method} ${route} omits the token`)
  }
  for (const [route, operations] of Object.entries(describeApi('0').paths))
    for (const method of Object.keys(operations).map((name) => name.toUpperCase()))
      if (method !== 'GET' && method !== 'HEAD' && !WITHOUT_EFFECT.includes(`${method} ${route}`))
        await check(method, route)
  await check('POST', '/batch', { 'flotilla-attempt-id': 'attempt-number-one' })
  assert.deepEqual(failures, [])
})
