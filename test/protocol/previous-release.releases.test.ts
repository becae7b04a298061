/** The stores of the previous release accept requests with the extensions that were added since. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type decodeRequest, encodeRequest } from '../../src/protocol/index.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../support/earlier-build.ts'

test('release 0.6.0 reads an overdue prepare as an ordinary one', {
  skip: reasonToSkip(RELEASES['0.6.0']),
}, async (t) => {
  const build = new EarlierBuild(RELEASES['0.6.0'])
  t.after(() => build.remove())
  const earlier = await build.import<{ decodeRequest: typeof decodeRequest }>('src/protocol/index.js')
  const request = { kind: 'write', shard: 7, rangeEpoch: 1, command: Uint8Array.of(1, 2), tokenName: 'app' } as const
  const plain = encodeRequest(request)
  const overdue = encodeRequest({ ...request, isOverdue: true })
  assert.notDeepEqual(overdue, plain)
  assert.equal(earlier.decodeRequest(overdue).ok, true)
  assert.deepEqual(earlier.decodeRequest(overdue), earlier.decodeRequest(plain))
})
