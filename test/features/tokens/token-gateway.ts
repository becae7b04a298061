/** Mounted gateways with stored tokens on a cluster in virtual time, wired as `src/node` does. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { silentEvents, silentLogger } from '../../../src/base/index.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { featureAdmin, startGateway } from '../../../src/features/index.ts'
import { DynamicSettings } from '../../../src/node/dynamic-settings.ts'
import { followCluster } from '../../../src/node/gateway-settings.ts'
import { SettingsReader } from '../../../src/node/settings-reader.ts'
import { createRouter, type RouterOptions } from '../../../src/router/create-router.ts'
import { Revocations, RouterPort, SettingsCache } from '../../../src/store/index.ts'
import { systemClock as clock } from '../../../src/system/adapters.ts'
import { openMemoryTransport } from '../../../src/transport/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

/** A configured token, which has the form of a stored one. */
export const ROOT = 'flotilla.root.secret'

export type TokenGateway = Awaited<ReturnType<typeof open>>

export function withCluster(stores: number, use: (cluster: TestCluster) => Promise<void>, shards = 1): Promise<void> {
  const placement = { schedulers: [], acceptsSetting: () => true }
  return TestCluster.with({ stores, shards, placement }, async (cluster) => {
    await cluster.client.put('k', 'v')
    await cluster.agree(2)
    await use(cluster)
  })
}

export function settingsOf(cache: SettingsCache): DynamicSettings {
  const loaded = loadConfig({ env: {}, flags: {} })
  assert(loaded.ok)
  return new DynamicSettings(loaded, cache, silentEvents)
}

/** Opens the gateway of a store. With its own `cache`, it receives neither pushes nor watermarks. */
export function openGateway(cluster: TestCluster, id: string, cache?: SettingsCache): Promise<TokenGateway> {
  const store = cluster.store(id)
  const { transport, random } = store.options
  const revocations = cache === undefined ? store.revocations : new Revocations(cache, transport, clock)
  return open(revocations, { transport, random, local: new RouterPort(store), anyStore: () => id })
}

/** Opens a storeless gateway with the address `gateway`. Unlike a real one, it does not poll the settings. */
export function openStorelessGateway(cluster: TestCluster): Promise<TokenGateway> {
  const { hub, random } = cluster
  const transport = openMemoryTransport(hub, { clusterId: 'test', address: 'gateway', incarnation: '', clock, random })
  const revocations = new Revocations(new SettingsCache(), transport, clock)
  transport.start({ onItems: () => {}, onRequest: () => {}, onState: () => {}, onWatermark: revocations.hear })
  return open(revocations, { transport, random, anyStore: () => `s${1 + random.below(3)}` })
}

async function open(
  revocations: Revocations,
  routing: Pick<RouterOptions, 'transport' | 'random' | 'local' | 'anyStore'>,
) {
  const router = createRouter({ ...routing, addAdmin: featureAdmin, clock, close: async () => {} })
  const reader = new SettingsReader(clock, router.admin, revocations)
  reader.keepConfirmed()
  const gateway = await startGateway({
    listen: undefined,
    router,
    clock,
    random: routing.random,
    storeId: routing.transport.address,
    version: '0',
    logger: silentLogger,
    metrics: { observe: () => {} },
    readiness: () => ({ ready: true, reasons: [] }),
    tokens: [{ name: 'root', role: 'admin', prefixes: [], digest: createHash('sha256').update(ROOT).digest() }],
    refreshSettings: reader.refresh,
    revocations,
  })
  followCluster(gateway, settingsOf(revocations.cache))
  const send = (path: string, token: string, init?: RequestInit) => {
    const headers = { ...init?.headers, authorization: `Bearer ${token}` }
    return gateway.fetch(new Request(`http://localhost${path}`, { ...init, headers }))
  }
  const change = async (path: string, init: RequestInit) =>
    (await (await send(path, ROOT, init)).json()) as { token: string; unreached: string[] }
  return {
    revocations,
    send,
    create: async (name: string, role = 'read') =>
      (await change('/admin/tokens', { method: 'POST', body: JSON.stringify({ name, role }) })).token,
    revoke: async (name: string) => (await change(`/admin/tokens/${name}`, { method: 'DELETE' })).unreached,
    statuses: (...tokens: string[]) =>
      Promise.all(tokens.map(async (token) => (await send('/kv/k?consistency=stale', token)).status)),
  }
}
