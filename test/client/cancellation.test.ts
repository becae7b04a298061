/** Aborted scans and watches, and requests that fail before they are sent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HttpClient, RouterClient } from '../../src/client/index.ts'
import { connect } from '../../src/index.ts'
import { newClientWorld } from '../../src/system/adapters.ts'
import { SERVER, STRANGER } from '../support/certificates.ts'
import { startHarness } from '../support/gateway/harness.ts'

async function rejectsAfterAbort(scan: AsyncIterator<unknown>, controller: AbortController): Promise<void> {
  assert.equal((await scan.next()).done, false)
  controller.abort()
  await assert.rejects(scan.next(), { code: 'ABORTED' })
}

test('an aborted scan rejects at its next step in every client, snapshot and transaction', async (t) => {
  const h = await startHarness(t)
  const world = newClientWorld()
  for (const client of [
    new HttpClient(`http://${h.gateway.address}`, { world }),
    new RouterClient(h.router, async () => {}, undefined, world),
  ]) {
    for (const key of ['a1', 'a2', 'a3']) await client.put(key, 'v')
    for (const reader of [client, await client.snapshot()]) {
      const controller = new AbortController()
      await rejectsAfterAbort(reader.scan({ signal: controller.signal }), controller)
    }
    const controller = new AbortController()
    const transaction = client.transact(
      async (tx) => {
        tx.put('a0', 'own write')
        await rejectsAfterAbort(tx.scan(), controller)
      },
      { signal: controller.signal },
    )
    await assert.rejects(transaction, { code: 'ABORTED' })
  }
})

test('a write to a gateway with an untrusted certificate has outcome none, and its error names tls.ca', async (t) => {
  const h = await startHarness(t, { tls: SERVER })
  for (const options of [{}, { tls: { ca: STRANGER.cert } }]) {
    const client = await connect(`https://127.0.0.1:${h.gateway.port}`, options)
    await assert.rejects(client.put('k', 'v'), { code: 'UNAVAILABLE', outcome: 'none', message: /tls\.ca\b/ })
    await client.close()
  }
  assert.deepEqual(h.router.calls, [])
})
