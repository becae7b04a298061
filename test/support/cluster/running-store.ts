/** An in-process store with its gateway and an embedded broker, for HTTP tests. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { TestContext } from 'node:test'
import { loadConfig } from '../../../src/config/index.ts'
import { connect } from '../../../src/index.ts'
import { type RunningNode, startNode } from '../../../src/node/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { freePort } from '../../../tools/dev/cluster/ports.ts'
import { ROOT } from '../places.ts'

export interface RunningStore {
  readonly node: RunningNode
  readonly base: string
  readonly dir: string
}

/** Takes settings in `--set` syntax. The store stops when the test ends. */
export async function startStore(
  t: TestContext,
  settings: Readonly<Record<string, string>> = {},
): Promise<RunningStore> {
  const dir = mkdtempSync(path.join(tmpdir(), 'flotilla-store-'))
  const loaded = loadConfig({
    env: {},
    flags: {
      'cluster.bootstrap.stores': 's1',
      'cluster.bootstrap.shards': '2',
      'store.dir': dir,
      'transport.servers': `nats://127.0.0.1:${await freePort()}`,
      'transport.embedded': 'true',
      'gateway.listen': `127.0.0.1:${await freePort()}`,
      'observability.log.level': 'error',
      ...(('gateway.tokens' in settings || 'gateway.tls.caFile' in settings) && { 'transport.token': 'broker-secret' }),
      ...settings,
    },
  })
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.errors))
  // The store's own timers do not keep a process alive.
  const alive = setInterval(() => {}, 1_000)
  let running: RunningNode | undefined
  t.after(async () => {
    await running?.stop()
    clearInterval(alive)
    rmSync(dir, { recursive: true, force: true })
  })
  const node = await startNode(loaded.config)
  running = node
  // `fetch` does not trust the test CA, so the caller must wait for readiness.
  if (loaded.config.gateway.tls !== null) return { node, base: `https://${node.address}`, dir }
  const base = `http://${node.address}`
  while (!(await fetch(`${base}/readyz`)).ok) await new Promise((resolve) => setTimeout(resolve, 20))
  return { node, base, dir }
}

/** These have no series without TLS, tokens, a continuous backup or embedding. The tests of those features cover them. */
export const OPTIONAL_METRICS = /^flotilla_(certificate_expiry_seconds$|token_|backup_|embedded_)/

/** A store with a feed, a machine and a health finding, so that their metrics have series. */
export async function startObservedStore(t: TestContext): Promise<RunningStore> {
  const store = await startStore(t, {
    feeds: '[{ name: orders, prefix: orders/, subject: changes }]',
    machines: `${ROOT}/test/support/faulty-machine.mjs`,
  })
  const client = await connect(store.base)
  await assert.rejects(client.execute('faulty', 'm', 'typeError'), { reason: 'machine-fault' })
  await client.close()
  await poll('the finding is exported', 60_000, async () =>
    (await (await fetch(`${store.base}/metrics`)).text()).includes('code="machine-failing"'),
  )
  return store
}
