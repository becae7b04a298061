/** A store that authenticates its clients hosts no open broker, and reports one that it uses. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { Server } from 'node:net'
import { type TestContext, test } from 'node:test'
import { startBroker } from '../../src/broker/index.ts'
import { loadConfig } from '../../src/config/index.ts'
import type { StatusDocument } from '../../src/gateway/documents/index.ts'
import { connect } from '../../src/index.ts'
import { type Reload, startGatewayProcess, startNode } from '../../src/node/index.ts'
import { temporaryAuthority } from '../../tools/dev/cluster/certificate-files.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { run } from '../support/cli/run.ts'

type Flags = Readonly<Record<string, string>>

const WAIT_MS = 60_000
const headers = { authorization: 'Bearer secret' }
const hash = `sha256:${createHash('sha256').update('secret').digest('hex')}`
const TOKENS = { 'gateway.tokens': JSON.stringify([{ name: 'root', role: 'admin', hash }]) }

function configOf(broker: string, flags: Flags) {
  const common = { 'storage.engine': 'memory', 'gateway.listen': '127.0.0.1:0', 'observability.log.level': 'error' }
  const cluster = { 'cluster.bootstrap.stores': 's1', 'cluster.bootstrap.shards': '1', 'transport.servers': broker }
  const loaded = loadConfig({ env: {}, flags: { ...common, ...cluster, ...flags } })
  assert.ok(loaded.ok)
  return loaded.config
}

async function start(t: TestContext, broker: string, flags: Flags) {
  let reload: Reload | undefined
  const node = await startNode(configOf(broker, flags), undefined, undefined, (given) => {
    reload = given
  })
  t.after(() => node.stop())
  return { address: node.address, reload: (changed: Flags) => reload?.(configOf(broker, changed)) }
}

async function freeAddress(credentials = ''): Promise<string> {
  return `nats://${credentials}127.0.0.1:${await freePort()}`
}

/** The subjects of the finding `broker-open`. */
async function reporters(address: string): Promise<string[]> {
  return await poll('the store responds', WAIT_MS, async () => {
    const status = (await (await fetch(`http://${address}/admin/status`, { headers })).json()) as StatusDocument
    return (
      status.stores.up === 1 &&
      status.findings?.flatMap(({ code, subject }) => (code === 'broker-open' ? [subject] : []))
    )
  })
}

test('a store with tokens or client certificates refuses to start an open broker', async (t) => {
  const authority = await temporaryAuthority(t)
  const { certFile, keyFile } = await authority.sign('gateway', '127.0.0.1')
  const tls = { 'gateway.tls': JSON.stringify({ certFile, keyFile, caFile: authority.caFile }) }
  const broker = await freeAddress()
  for (const flags of [
    TOKENS,
    tls,
    { ...TOKENS, 'transport.embedded': 'true' },
    { ...TOKENS, 'transport.user': 'without-password' },
    { ...TOKENS, 'transport.clusterKey': 'k'.repeat(32) },
  ])
    await assert.rejects(start(t, broker, flags), { code: 'INVALID_ARGUMENT', message: /^transport\.token / })
})

test('the refusal is an invalid configuration, and nothing listens before it', async (t) => {
  const broker = await freeAddress()
  const listen = t.mock.method(Server.prototype, 'listen')
  for (const embedded of ['auto', 'true']) {
    const settings = {
      ...TOKENS,
      'storage.engine': 'memory',
      'transport.servers': broker,
      'transport.embedded': embedded,
    }
    const words = Object.entries(settings).flatMap(([name, value]) => ['--set', `${name}=${value}`])
    const { exitCode, stderr } = await run(['start', '--set', 'gateway.listen=127.0.0.1:0', ...words])
    assert.match(stderr, /transport\.token must be set/)
    assert.deepEqual([exitCode, listen.mock.callCount()], [2, 0])
  }
})

test('the embedded broker requires the credentials of the settings or of the address', async (t) => {
  for (const [inAddress, flags, credentials] of [
    ['', { 'transport.token': 't' }, { token: 't' }],
    ['u:p@', {}, { user: 'u', password: 'p' }],
  ] as const) {
    const broker = await freeAddress(inAddress)
    const { address } = await start(t, broker, { ...TOKENS, ...flags })
    assert.deepEqual(await reporters(address), [])
    const bare = broker.replace(inAddress, '')
    await assert.rejects(connect(bare), { code: 'UNAUTHENTICATED' })
    await using db = await connect(bare, credentials)
    assert.equal(await db.get('a'), undefined)
  }
})

test('tokens beside an open external broker raise a finding, even if the store sends credentials', async (t) => {
  for (const flags of [{}, { 'transport.token': 'ignored' }]) {
    const broker = await startBroker({ host: '127.0.0.1', port: 0 })
    const { address } = await start(t, broker.url, { ...TOKENS, ...flags })
    t.after(() => broker.stop())
    assert.deepEqual(await reporters(address), ['s1'])
  }
})

test('tokens that a reload adds raise the finding', async (t) => {
  const { address, reload } = await start(t, await freeAddress(), {})
  assert.deepEqual(await reporters(address), [])
  assert.equal(reload(TOKENS), undefined)
  assert.deepEqual(await reporters(address), ['s1'])
})

test('a storeless gateway reports the broker for its tokens, and every store for stored ones', async (t) => {
  const broker = await freeAddress()
  const { address } = await start(t, broker, {})
  const gateway = await startGatewayProcess(configOf(broker, TOKENS))
  t.after(() => gateway.stop())
  assert.match((await reporters(gateway.address)).join(), /^gateway@[^,]+$/)
  assert.deepEqual(await reporters(address), [])
  const body = JSON.stringify({ name: 'app', role: 'read' })
  assert.ok((await fetch(`http://${gateway.address}/admin/tokens`, { method: 'POST', headers, body })).ok)
  await poll('the store reports its broker', WAIT_MS, async () => (await reporters(address)).includes('s1'))
  assert.ok((await fetch(`http://${gateway.address}/admin/tokens/app`, { method: 'DELETE', headers })).ok)
  await poll('the store has no tokens to protect', WAIT_MS, async () => !(await reporters(address)).includes('s1'))
})
