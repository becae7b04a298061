/** The requests and exit codes of `flotilla store compact`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sendJson, startFakeGateway } from '../../../support/cli/fake-gateway.ts'
import { run } from '../../../support/cli/run.ts'

const CASES = [
  ['', ['running'], 0, /^$/],
  [' --dry-run --wait', ['idle'], 0, /^$/],
  [' --wait', ['running', 'running', 'finished'], 0, /^$/],
  [' --wait', ['running', 'incomplete'], 1, /ABORTED/],
  [' --wait', ['running', 'idle'], 1, /restarted/],
] as const

for (const [flags, states, exitCode, stderr] of CASES) {
  test(`store compact${flags} exits with ${exitCode} after ${states.join(', ')}`, async (t) => {
    const gateway = await startFakeGateway()
    t.after(() => gateway.close())
    const left = [...states]
    gateway.misbehaviour = (_request, response) => {
      const state = left.shift()
      sendJson(response, 200, { store: 's1', state, startedAt: null, bytesBefore: 9, bytes: 1, reason: null })
      return true
    }
    const ran = await run(['-e', gateway.endpoint, ...`store compact s1${flags}`.split(' ')])
    assert.equal(ran.exitCode, exitCode, ran.stderr)
    assert.match(ran.stderr, stderr)
    const path = `/admin/stores/s1/compact${flags.includes('dry') ? '?dry_run=true' : ''}`
    assert.deepEqual(
      gateway.asked.map(({ method, url }) => `${method} ${url}`),
      states.map((_, i) => `${i === 0 ? 'POST' : 'GET'} ${path}`),
    )
  })
}
