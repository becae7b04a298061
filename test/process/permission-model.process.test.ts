/** The built package under Node's permission model, which forbids fsync. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { ROOT } from '../support/places.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const PROGRAM = `
  import { createCluster, openStore, startStore } from 'flotilla'
  const dir = process.argv[1]
  const starts = [
    () => openStore(dir),
    () => createCluster({ dir }),
    () => startStore({ store: { dir }, cluster: { bootstrap: { stores: ['s1'] } } }),
    () => createCluster({ stores: 1 }),
  ]
  const results = []
  for (const start of starts)
    results.push(await start().then((db) => db.close().then(() => 'started'), (error) => [error.code, error.message]))
  console.log(JSON.stringify(results))`

test('a store with a directory names the permission model before it creates a file, and one in memory starts', async (t) => {
  const root = temporaryDirectory(t)
  const flags = [
    '--permission',
    '--allow-fs-read=*',
    `--allow-fs-write=${root}`,
    '--allow-addons',
    '--input-type=module',
  ]
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '-e', PROGRAM, path.join(root, 'data')], {
    cwd: ROOT,
  })
  const results: [code: string, message: string][] = JSON.parse(stdout)
  assert.equal(results.pop(), 'started')
  assert.deepEqual(
    results.map(([code, message]) => [code, /permission model.*fsync/.test(message)]),
    Array(3).fill(['IO_ERROR', true]),
  )
  assert.deepEqual(readdirSync(root), [])
})
