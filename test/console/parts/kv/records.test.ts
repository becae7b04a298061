/** The Data page recognises the keys of collections, and builds the requests for their records. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nameOf, pathOf } from '../../../../src/console/parts/collection/names.ts'
import { queryBody, queryOf, recordBody, withFieldTypes } from '../../../../src/console/parts/collection/requests.ts'
import { keyText, utf8Bytes } from '../../../../src/console/parts/kv/keys.ts'
import { possibleOwners } from '../../../../src/console/parts/kv/owner.ts'
import { partitionPath } from '../../../../src/recipes/collection/partition-names.ts'

function ownersOf(key: string): string[] {
  return possibleOwners(Buffer.from(key, 'latin1')).map(
    (owner) =>
      `${owner.kind} ${owner.kind === 'record' ? `${keyText(owner.collection)} ${owner.id}` : keyText(owner.name)}`,
  )
}

test('a key may belong to each collection or queue whose keys enclose it', () => {
  assert.deepEqual(ownersOf('t/users/id/a/id/b'), ['record t/users a/id/b', 'record t/users/id/a b'])
  assert.deepEqual(ownersOf('users/_ix/definition'), ['index users'])
  assert.deepEqual(ownersOf('\xff/users/id/1'), ['record \\xff/users 1'])
  assert.deepEqual(ownersOf('t/dead/ids/last'), ['queue t', 'queue t/dead', 'queue t/dead/ids'])
  for (const key of ['q/lasts', 'users/1', 'id/1', '/id/1', 'a//id/1', 'users/id/', 'users/id/\xff'])
    assert.deepEqual(ownersOf(key), [])
})

test('a record is spliced into its request, and cannot add fields to it', () => {
  const record = { collection: utf8Bytes('users'), id: '"' }
  assert.equal(
    recordBody(record, { ifRevision: 7, ttl: undefined }, utf8Bytes('{"n": 19.90}\n')),
    '{"collection":"users","id":"\\"","ifRevision":7,"value":{"n": 19.90}}',
  )
  assert.equal(
    recordBody({ collection: Uint8Array.of(0xff, 0x75), id: '1' }, {}),
    '{"collection":"/3U=","keyEncoding":"base64","id":"1"}',
  )
  for (const value of [utf8Bytes('{},"id":"other"'), Uint8Array.of(0xff), new Uint8Array()])
    assert.equal(recordBody(record, {}, value), undefined)
})

test('typed values of a query keep their digits, and are strings unless they are JSON scalars', () => {
  const body = (link: string): string => {
    const query = queryOf(new URLSearchParams(link))
    return queryBody(query, { cursor: undefined, limit: 1, index: query.index })
  }
  assert.equal(
    body('prefix=p&index=i&where.a.b=1234567890123456789&where.c="42"&where.d=007&where.e=&from=true&to=null'),
    '{"limit":1,"index":"i","where":{"a.b":1234567890123456789,"c":"42","d":"007"},"from":true,"to":"null"}',
  )
  assert.equal(body('index=i&startsWith=4'), '{"limit":1,"index":"i","startsWith":"4"}')
  assert.equal(body('from=1&to="a","b"'), '{"limit":1,"from":"1","to":"\\"a\\",\\"b\\""}')
})

test('digits are quoted for a field of strings, which is probed among the entries that the query selects', async () => {
  const index = {
    name: 'i',
    fields: ['a', 'b', 'c'],
    types: { a: 'string' },
    unique: false,
    generation: '',
    ready: true,
  }
  const probes: unknown[] = []
  const typed = await withFieldTypes(
    index,
    { 'where.a': '1', 'where.b': '2', from: '3', to: 'x' },
    (field, preceding) => {
      probes.push([field, { ...preceding }])
      return Promise.resolve(field === 'c')
    },
  )
  assert.deepEqual(typed, { 'where.a': '"1"', 'where.b': '2', from: '"3"', to: 'x' })
  assert.deepEqual(probes, [
    ['b', { 'where.a': '"1"' }],
    ['c', { 'where.a': '"1"', 'where.b': '2' }],
  ])
})

test('a partition has the path that the collection gives it, and no other path names it', () => {
  const collection = utf8Bytes('t/events')
  for (const partition of ['acme', '7', 'a/b%2F%', 'ü😀', 'id']) {
    const path = pathOf({ collection, partition })
    assert.deepEqual(path, utf8Bytes(partitionPath('t/events', partition)))
    assert.deepEqual(nameOf(path), { collection, partition })
  }
  const wrongHash = utf8Bytes('t/events/p/0000/acme')
  assert.deepEqual(nameOf(wrongHash), { collection: wrongHash })
})
