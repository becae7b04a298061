/** The previous release skips the fields that were added since. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as current from '../../src/protocol/index.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../support/earlier-build.ts'

test('release 0.7.0 skips the release in a beacon and in the query of a client', {
  skip: reasonToSkip(RELEASES['0.7.0']),
}, async (t) => {
  const build = new EarlierBuild(RELEASES['0.7.0'])
  t.after(() => build.remove())
  const previous = await build.import<typeof current>('src/protocol/index.js')
  const sender = { store: 's1', incarnation: 'one', session: 1, sequence: 2, identity: 'abc', stage: 'data' } as const
  const beacon = { ...sender, initialMembers: 's1', founders: [], members: [], hasDriver: true, isOutnumbered: false }
  const announcement = current.encodeBeacon({ replyTo: '', beacon: { ...beacon, release: '0.8.0' } })
  assert.deepEqual(previous.decodeBeacon(announcement), { replyTo: '', beacon })
  const query = { replyTo: '@to-client', beacon: undefined }
  assert.deepEqual(previous.decodeBeacon(current.encodeBeacon({ ...query, clientRelease: '0.8.0' })), query)
})
