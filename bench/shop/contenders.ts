/** The systems that run the shop. Each has three replicas, and acknowledges a write once two have synced it. */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { present } from '../../src/base/index.ts'
import { type Client, connect } from '../../src/index.ts'
import { missingPackage, packageVersion } from '../optional-packages.ts'
import { ask, type ChildProcesses, EtcdSystem, FlotillaSystem, PostgresSystem } from '../systems/index.ts'
import type { ConnectedOrders } from './application.ts'
import { etcdOrders } from './etcd-orders.ts'
import { flotillaOrders } from './flotilla-orders.ts'
import { KEY_PREFIXES } from './orders.ts'
import { postgresOrders } from './postgres-orders.ts'

export const SYSTEMS = ['flotilla', 'flotilla-spread', 'etcd', 'postgres'] as const
export type SystemName = (typeof SYSTEMS)[number]

const PAUSE_SECONDS = 86_400

export interface Contender {
  readonly label: string
  /** Returns installation instructions if the server or its client is missing. */
  missing(): string | undefined
  version(): Promise<string>
  /** Closing the result also stops the servers. */
  start(directory: string): Promise<ConnectedOrders>
}

export function contendersOf(children: ChildProcesses): Record<SystemName, Contender> {
  return {
    flotilla: flotilla(children, 'Flotilla, one shard', []),
    'flotilla-spread': flotilla(children, 'Flotilla, three shards', [KEY_PREFIXES.byStatus, KEY_PREFIXES.records]),
    etcd: etcd(children),
    postgres: postgres(children),
  }
}

function flotilla(children: ChildProcesses, label: string, splitKeys: readonly string[]): Contender {
  const system = new FlotillaSystem(children, { shards: 1 })
  return {
    label,
    missing: () => system.missing(),
    version: () => system.version(),
    async start(directory) {
      const running = await system.start(mkdtempSync(join(directory, 'flotilla-')))
      for (const name of ['split', 'merge'])
        await ask(running, `/admin/schedulers/${name}/pause`, { seconds: PAUSE_SECONDS })
      const db = await connect(running.metricsUrls.map((url) => new URL(url).origin).join(','))
      if (splitKeys.length > 0) await spread(db, splitKeys, running.storeIds)
      return withServers({ ...flotillaOrders(db), close: () => db.close() }, running)
    },
  }
}

/** Splits at ascending keys, and gives the shards different leaders, as records and indexes have in a large data set. */
async function spread({ admin }: Client, keys: readonly string[], storeIds: readonly string[]): Promise<void> {
  const dataShards = async () => (await admin.shards()).filter(({ kind }) => kind === 'data')
  for (const key of keys) {
    const last = (await dataShards()).find(({ end }) => end === null)
    await admin.split(present(last, 'the last shard').id, { key })
  }
  for (const [i, { id }] of (await dataShards()).entries())
    await admin.transferLeader(id, present(storeIds[i], 'a store'))
}

function etcd(children: ChildProcesses): Contender {
  const system = new EtcdSystem(children)
  return {
    label: 'etcd',
    missing: () => system.missing() ?? missingPackage('etcd3'),
    version: () => system.version(),
    async start(directory) {
      const running = await system.start(directory)
      return withServers(etcdOrders(running.endpoints), running)
    },
  }
}

function postgres(children: ChildProcesses): Contender {
  const system = new PostgresSystem(children)
  return {
    label: 'PostgreSQL',
    missing: () => system.missing() ?? missingPackage('pg'),
    version: async () => `${await system.version()} with pg ${packageVersion('pg')}`,
    async start(directory) {
      const running = await system.start(directory)
      return withServers(await postgresOrders(running), running)
    },
  }
}

function withServers(orders: ConnectedOrders, servers: { stop(): Promise<void> }): ConnectedOrders {
  return { ...orders, close: () => orders.close().finally(() => servers.stop()) }
}
