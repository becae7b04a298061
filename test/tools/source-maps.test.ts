import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { ROOT } from '../support/places.ts'

const TRACE_WRITE = 'process.stdout.write = () => { console.error(new Error().stack); process.exit() }'

test('stack traces of the built CLI name source files and lines', () => {
  const args = ['--import', `data:text/javascript,${TRACE_WRITE}`, path.join(ROOT, 'dist/tools/flotilla.js'), '--help']
  const { stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', env: { ...process.env, NODE_OPTIONS: '' } })
  assert.doesNotMatch(stderr, /dist\/tools\/program/)
  const [, file = '', line] = /(tools\/[\w/-]+\.ts):(\d+)/.exec(stderr) ?? assert.fail(stderr)
  assert.match(readFileSync(path.join(ROOT, file), 'utf8').split('\n')[Number(line) - 1] ?? '', /\.write\(/)
})
