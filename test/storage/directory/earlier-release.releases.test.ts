/** Release 0.5.0 as the other process of a directory. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { test } from 'node:test'
import { EarlierBuild, RELEASES, reasonToSkip } from '../../support/earlier-build.ts'
import { newDirectory, startOwner } from '../../support/storage/directories.ts'

test('either release respects an owner that has copied its directory', {
  skip: reasonToSkip(RELEASES['0.5.0']),
}, async (t) => {
  const build = new EarlierBuild(RELEASES['0.5.0'])
  t.after(() => build.remove())
  const earlier = { library: path.join(...build.cli(), '../../src/index.js') }
  for (const [first, second] of [
    [earlier, {}],
    [{}, earlier],
  ]) {
    const dir = newDirectory()
    const [owner, successor] = [startOwner(t, dir, first), startOwner(t, dir, second)]
    await owner.run('open', 'copy')
    // The earlier release does not know the format of this one's directory.
    assert.equal(await successor.send('open'), second === earlier ? 'UNSUPPORTED_VERSION' : 'STORE_LOCKED')
    await owner.run('increment')
    await owner.kill()
    if (second !== earlier) await successor.run('open', 'increment', 'close')
  }
})
