/** TLS on a real store, with the CLI and the client, including reload on SIGHUP. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import tls from 'node:tls'
import { connect } from '../../src/index.ts'
import { ManagedProcess } from '../../tools/dev/cluster/managed-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { CA, CLIENT, RENEWED, SERVER } from '../support/certificates.ts'
import { run } from '../support/cli/run.ts'
import { FLOTILLA } from '../support/places.ts'

const START_MS_MAX = 60_000

function serverName(listen: string): Promise<string> {
  const [host = '', port] = listen.split(':')
  return new Promise((resolve, reject) => {
    const socket = tls.connect({ host, port: Number(port), ca: CA, ...CLIENT }, () => {
      resolve(String(socket.getPeerCertificate().subject.CN))
      socket.destroy()
    })
    socket.on('error', reject)
  })
}

test('a store with TLS verifies client certificates and reloads certificates on SIGHUP', async () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-tls-'))
  const inside = (name: string): string => path.join(directory, name)
  for (const [name, { cert, key }] of Object.entries({ gateway: SERVER, client: CLIENT })) {
    writeFileSync(inside(`${name}.crt`), cert)
    writeFileSync(inside(`${name}.key`), key)
  }
  writeFileSync(inside('ca.crt'), CA)
  const listen = `127.0.0.1:${await freePort()}`
  const config = {
    cluster: { bootstrap: { stores: ['s1'], shards: 2 } },
    store: { id: 's1', dir: inside('s1') },
    transport: { servers: [`nats://127.0.0.1:${await freePort()}`], embedded: true, token: 'broker-secret' },
    gateway: {
      listen,
      tls: { certFile: inside('gateway.crt'), keyFile: inside('gateway.key'), caFile: inside('ca.crt') },
    },
    observability: { log: { level: 'info', format: 'json' } },
  }
  const file = inside('flotilla.yaml')
  writeFileSync(file, JSON.stringify(config))
  const command = [process.execPath, ...FLOTILLA, 'start', '-c', file]
  const store = new ManagedProcess('s1', command)
  try {
    const url = `https://${listen}`
    const client = await connect(url, { tls: { ca: CA, ...CLIENT } })
    await poll('the store serves', START_MS_MAX, async () => (await client.put('a', 'v')).revision > 0)
    assert.equal(Buffer.from((await client.get('a')) ?? []).toString(), 'v')
    assert.equal(await client.get('absent'), undefined)
    assert.deepEqual(
      (await client.batch([{ op: 'get', key: 'a' }])).map(({ ok }) => ok),
      [true],
    )
    assert.equal(await client.del('a'), true)
    await client.close()

    const trust = { FLOTILLA_ENDPOINT: url, FLOTILLA_CA: inside('ca.crt') }
    const known = { ...trust, FLOTILLA_CERT: inside('client.crt'), FLOTILLA_KEY: inside('client.key') }
    assert.equal((await run(['put', 'b', 'w'], { env: known })).exitCode, 0)
    assert.equal((await run(['get', 'b'], { env: known })).stdout, 'w')
    assert.equal((await run(['get', 'b'], { env: trust })).exitCode, 5)
    const distrusting = await run(['put', 'b', 'x'], { env: { FLOTILLA_ENDPOINT: url } })
    assert.equal(distrusting.exitCode, 5, 'nothing left this process, so the outcome is known')
    assert.match(distrusting.stderr, /--ca/)
    assert.equal((await run(['get', 'b', '--cert', inside('client.crt')], { env: trust })).exitCode, 2)

    assert.equal(await serverName(listen), 'Flotilla server')
    writeFileSync(inside('gateway.crt'), RENEWED.cert)
    writeFileSync(inside('gateway.key'), RENEWED.key)
    store.signal('SIGHUP')
    await poll(
      'the new certificate is shown',
      START_MS_MAX,
      async () => (await serverName(listen)) === 'Flotilla renewed',
    )
    // Reject a mismatched key and a reload that removes protection.
    writeFileSync(inside('gateway.key'), CLIENT.key)
    for (const gateway of [config.gateway, { listen }, { listen, tls: { ...config.gateway.tls, caFile: undefined } }]) {
      writeFileSync(file, JSON.stringify({ ...config, gateway }))
      const before = store.lines.length
      store.signal('SIGHUP')
      await poll('the store complains', START_MS_MAX, () =>
        store.lines.slice(before).some((line) => line.includes('the configuration was not reloaded')),
      )
      assert.equal(await serverName(listen), 'Flotilla renewed')
    }
    assert.doesNotMatch(store.lines.join('\n'), /PRIVATE KEY|BEGIN/)
    store.signal('SIGTERM')
    assert.equal((await store.ended(START_MS_MAX)).code, 0)

    writeFileSync(file, JSON.stringify(config))
    const second = new ManagedProcess('s1', command)
    assert.equal((await second.ended(START_MS_MAX)).code, 1)
    assert.match(second.lines.join('\n'), /gateway\.tls cannot be used: key values mismatch/)
  } finally {
    await store.kill()
    rmSync(directory, { recursive: true, force: true })
  }
})
