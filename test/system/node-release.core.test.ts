/** An older Node is refused at the start. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { openStore } from '../../src/index.ts'
import { requireSupportedNode } from '../../src/system/index.ts'
import { ROOT } from '../support/places.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const OLDEST: string = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')).engines.node.slice(2)

test('the supported releases are those of `engines`', () => {
  for (const version of [`${OLDEST}.0`, '26.100.0', '100.0.0']) requireSupportedNode(version)
  for (const version of ['20.20.2', '26.9.0'])
    assert.throws(() => requireSupportedNode(version), {
      code: 'UNAVAILABLE',
      message: new RegExp(`Node ${OLDEST} or`),
    })
})

test('a store does not open on an older Node', async (t) => {
  t.mock.property(process, 'versions', { ...process.versions, node: '24.16.0' })
  await assert.rejects(openStore(temporaryDirectory(t)), { code: 'UNAVAILABLE' })
})

test('the CLI says which Node it requires', () => {
  const older = "data:text/javascript,Object.defineProperty(process.versions,'node',{value:'22.0.0'})"
  const words = ['--import', older, path.join(ROOT, 'dist/tools/flotilla.js'), 'version']
  const { status, stderr } = spawnSync(process.execPath, words, { encoding: 'utf8' })
  assert.deepEqual([status, stderr.includes(`requires Node ${OLDEST} or later`)], [2, true])
})
