/** The error for a gateway of an unsupported release. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { requestLabel } from '../../../src/protocol/calls/index.ts'
import { sendJson, sendProblem, startFakeGateway } from '../../support/cli/fake-gateway.ts'
import { run } from '../../support/cli/run.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const UNSUPPORTED = /^error: NOT_READY: .* must run release 0\.8\.0 or later/

/** Responds to the paths in `documents`, and lacks all other routes. */
async function startGateway(t: TestContext, documents: Readonly<Record<string, object>>) {
  const gateway = await startFakeGateway()
  t.after(() => gateway.close())
  gateway.misbehaviour = ({ method, url }, response) => {
    response.setHeader('flotilla-request', requestLabel(method, url))
    const document = documents[url]
    if (document === undefined) sendProblem(response, 404, 'ROUTE_NOT_FOUND', 'there is no such route')
    else sendJson(response, 200, document)
    return true
  }
  return gateway
}

test('a missing route is attributed to the release only if that is an earlier one', async (t) => {
  for (const [version, error] of [
    ['0.7.0', UNSUPPORTED],
    ['0.8.0', /^error: NOT_READY: .* runs release 0\.8\.0, which lacks this command/],
    ['0.10.0', /^error: ROUTE_NOT_FOUND/],
  ] as const) {
    const { endpoint } = await startGateway(t, { '/version': { version } })
    const { exitCode, stderr } = await run(['-e', endpoint, 'store', 'compact', 's1'])
    assert.equal(exitCode, 1, version)
    assert.match(stderr, error)
  }
})

test('a backup and a mirror reject an unsupported gateway before they write', async (t) => {
  const gateway = await startGateway(t, { '/version': { version: '0.6.0' }, '/identity': { incarnations: ['a'] } })
  const { endpoint } = gateway
  assert.match((await run(['-e', endpoint, 'backup', temporaryDirectory(t)])).stderr, UNSUPPORTED)
  assert.match((await run(['mirror', endpoint, endpoint])).stderr, UNSUPPORTED)
  assert.deepEqual([...new Set(gateway.asked.map(({ method }) => method))], ['GET'])
})

test('a request that needs an upgrade is not retried', async (t) => {
  const gateway = await startGateway(t, {})
  gateway.misbehaviour = (_, response) => {
    const problem = { outcome: 'none', reason: 'upgrade-required' }
    sendProblem(response, 503, 'NOT_READY', 'upgrade that store', problem)
    return true
  }
  const { exitCode } = await run(['-e', gateway.endpoint, 'check', 'consistency'])
  assert.deepEqual([exitCode, gateway.asked.length], [5, 1])
})
