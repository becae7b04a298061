/** An error's `reason` survives each hop from a store to the command line. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PROBLEM_CONTENT_TYPE, problemOf } from '../../../src/gateway/http/problem.ts'
import { decodeReply, type ErrorValue, encodeReply, errorValue, FlotillaError } from '../../../src/protocol/index.ts'
import { startFakeGateway } from '../../support/cli/fake-gateway.ts'
import { run } from '../../support/cli/run.ts'

function overTheWire(error: ErrorValue): ErrorValue {
  const reply = decodeReply(encodeReply({ kind: 'error', error }))
  assert(reply.ok && reply.value.kind === 'error')
  return reply.value.error
}

test('a reason from a newer release is dropped, and the rest of the error is kept', () => {
  const error = errorValue('NOT_READY', 'any text')
  assert.deepEqual(overTheWire({ ...error, reason: 'from-the-future' as never }), error)
})

test('a command does not retry if the reason is upgrade-required, whatever the message', async (t) => {
  const gateway = await startFakeGateway()
  t.after(() => gateway.close())
  const error = overTheWire(errorValue('NOT_READY', 'any text', { reason: 'upgrade-required', retryable: false }))
  const problem = problemOf(new FlotillaError(error), 'request')
  let rejected = 0
  gateway.misbehaviour = ({ url }, response) => {
    if (!url.startsWith('/snapshots')) return false
    rejected++
    response.writeHead(problem.status, { 'content-type': PROBLEM_CONTENT_TYPE }).end(JSON.stringify(problem))
    return true
  }
  const { exitCode, stderr } = await run(['--endpoint', gateway.endpoint, 'export'])
  assert.deepEqual([exitCode, rejected], [5, 1], stderr)
})
