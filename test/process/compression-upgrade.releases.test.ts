/** An upgraded directory stays uncompressed, and earlier releases leave a compressed directory untouched. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { after, test } from 'node:test'
import { openStore } from '../../src/index.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../support/earlier-build.ts'
import { countBlocks } from '../support/storage/compression.ts'
import { newDirectory } from '../support/storage/directories.ts'

const VALUE = 'compressible '.repeat(100)

const builds = new Map<string, EarlierBuild>()
after(() => {
  for (const build of builds.values()) build.remove()
})

function buildOf(commit: string): EarlierBuild {
  const build = builds.get(commit) ?? new EarlierBuild(commit)
  builds.set(commit, build)
  return build
}

function filesOf(dir: string): Map<string, Buffer> {
  const names = fs.readdirSync(dir, { recursive: true, encoding: 'utf8' }).map((name) => path.join(dir, name))
  return new Map(names.filter((name) => fs.statSync(name).isFile()).map((name) => [name, fs.readFileSync(name)]))
}

for (const release of ['0.1.0', '0.2.0', '0.3.0', '0.4.0', '0.5.0'] as const) {
  const commit = RELEASES[release]
  test(`${release} refuses a directory that was compressed, and changes no file`, {
    skip: reasonToSkip(commit),
  }, async () => {
    const build = buildOf(commit)
    const dir = newDirectory()
    for (const compression of ['snappy', 'snappy', 'none'] as const) {
      await using db = await openStore(dir, { compression })
      await db.put(compression, VALUE)
    }
    assert(countBlocks(dir).snappy > 0)
    const before = filesOf(dir)
    const library = JSON.stringify(path.join(...build.cli(), '../../src/index.js'))
    const script = `const { openStore } = await import(${library})
      await openStore(${JSON.stringify(dir)}).then((db) => db.close(), (error) => console.log(error.code))`
    const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' })
    assert.equal(stdout.trim(), 'UNSUPPORTED_VERSION')
    assert.deepEqual(filesOf(dir), before)
  })
}

const skip = reasonToSkip(RELEASES['0.5.0'])

test('a directory of openStore from 0.5.0 stays uncompressed', { skip }, async () => {
  const build = buildOf(RELEASES['0.5.0'])
  const earlier = await build.import<{ openStore: typeof openStore }>('src/index.js')
  const dir = newDirectory()
  for (const [i, open] of [earlier.openStore, openStore, openStore].entries()) {
    await using db = await open(dir)
    await db.put(`key/${i}`, VALUE)
    assert.equal(await db.count({ prefix: 'key/' }), i + 1)
  }
  assert.equal(countBlocks(dir).snappy, 0)
})
