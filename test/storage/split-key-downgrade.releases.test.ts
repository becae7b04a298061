/** Runs release 0.5.0 itself on directories with a key that is split across tables. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openStore } from '../../src/index.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../support/earlier-build.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { unpack } from './fixtures/archive.ts'
import { expectedContents, readContents, SPLIT_KEY, SPLIT_KEY_FIXTURES } from './fixtures/split-key.ts'

test('split keys of release 0.5.0', { skip: reasonToSkip(RELEASES['0.5.0']) }, async (t) => {
  const build = new EarlierBuild(RELEASES['0.5.0'])
  t.after(() => build.remove())
  const earlier = await build.import<{ openStore: typeof openStore }>('src/index.js')

  for (const fixture of SPLIT_KEY_FIXTURES) {
    const expected = expectedContents(fixture)
    const stale = { gets: { ...expected, [SPLIT_KEY]: `old ${SPLIT_KEY}` }, scan: expected }

    await t.test(`${fixture}: 0.5.0 reads it wrongly, and cannot open it again once it is repaired`, async () => {
      const directory = temporaryDirectory()
      unpack(fixture, directory)
      assert.deepEqual(await readContents(earlier.openStore, directory), stale)
      assert.deepEqual(await readContents(openStore, directory), { gets: expected, scan: expected })
      await assert.rejects(readContents(earlier.openStore, directory), { code: 'UNSUPPORTED_VERSION' })
    })
  }
})
