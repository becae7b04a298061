/** Stored tokens across a restart without a quorum, with real disks, sockets, clients and the CLI. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { startBroker } from '../../../src/broker/index.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { connect } from '../../../src/index.ts'
import { type RunningNode, startGatewayProcess, startNode } from '../../../src/node/index.ts'
import { Queue } from '../../../src/recipes/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { freePort } from '../../../tools/dev/cluster/ports.ts'
import { run } from '../../support/cli/run.ts'

const ROOT = 'root-token-0123456789abcdef'
const WAIT_MS = 60_000

test('a worker, a lock and a watch outlast a store that cannot confirm their token', async (t) => {
  const dir = mkdtempSync(path.join(tmpdir(), 'flotilla-tokens-'))
  const broker = await startBroker({ host: '127.0.0.1', port: 0 })
  const running = new Map<string, RunningNode>()
  const start = async (id: string, address?: string): Promise<string> => {
    const flags = {
      'cluster.bootstrap.stores': 's1,s2,s3',
      'cluster.bootstrap.shards': '1',
      'store.id': id,
      'store.dir': path.join(dir, id),
      'transport.servers': `nats://127.0.0.1:${broker.port}`,
      'gateway.listen': address ?? `127.0.0.1:${await freePort()}`,
      'gateway.tokens': `[{ name: root, role: admin, hash: "sha256:${createHash('sha256').update(ROOT).digest('hex')}" }]`,
      'observability.log.level': 'error',
    }
    const loaded = loadConfig({ env: {}, flags })
    assert(loaded.ok)
    const node = await (id === 'gateway' ? startGatewayProcess : startNode)(loaded.config)
    running.set(id, node)
    return node.address
  }
  const stop = async (...ids: string[]): Promise<void> => {
    await Promise.all(ids.map((id) => running.get(id)?.stop()))
    for (const id of ids) running.delete(id)
  }
  t.after(async () => {
    await stop(...running.keys())
    await broker.stop()
    rmSync(dir, { recursive: true, force: true })
  })
  const [s1, , , address] = await Promise.all([start('s1'), start('s2'), start('s3'), start('gateway')])
  await poll('all are ready', WAIT_MS, () => [...running.values()].every((node) => node.notReady().length === 0))
  const cli = (...words: string[]) =>
    run(['token', ...words, '-e', `http://${s1}`, '--token', ROOT, '--timeout', '60s'])
  const create = async (name: string): Promise<string> =>
    JSON.parse((await cli('create', name, '--role', 'write')).stdout).token
  const status = async (token: string): Promise<number> =>
    (await fetch(`http://${address}/kv/k?consistency=stale`, { headers: { authorization: `Bearer ${token}` } })).status

  // The storeless gateway accepts a token before its next poll.
  const revoked = await create('revoked')
  await using early = await connect(`http://${address}`, { token: revoked })
  await early.put('other', 'v')
  await stop('s3')
  assert.match((await cli('revoke', 'revoked')).stderr, /\bs3\b/)
  const token = await create('created')
  await using db = await connect(`http://${address}`, { token })
  const lock = await db.lock('lock', { ttl: 600 })
  const watch = db.watch({ prefix: 'k' })
  await watch.next()
  const watching = (async () => {
    for await (const { type } of watch) if (type === 'put') return
    assert.fail('the watch ended')
  })()
  const queue = new Queue(db, 'jobs')
  const done = new AbortController()
  const working = queue.work(() => db.put('k', 'v'), { signal: done.signal })
  const waiting = db.lock('lock', { ttl: 600, wait: 600_000 })

  await stop('gateway')
  await stop('s1', 's2')
  // The clients now reach s3, as they would behind a load balancer.
  await start('s3', address)
  await poll('a configured token reads', WAIT_MS, async () => (await status(ROOT)) === 404)
  assert.deepEqual([await status(revoked), await status(token)], [503, 503])
  await assert.rejects(db.put('other', 'v'), { code: 'NOT_READY', outcome: 'none', retryable: true })

  await start('s1')
  await poll('the revocation arrives', WAIT_MS, async () => (await status(revoked)) === 401)
  await poll('the shard has a leader', WAIT_MS, () => db.get('other'))
  await queue.push('job')
  await watching
  done.abort()
  await working
  assert(lock.isHeld)
  await lock.release()
  await (await waiting).release()
})
