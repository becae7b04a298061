/** The systems that run the shop. Each has three replicas, and acknowledges a write once two have synced it. */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { present } from '../../src/base/index.ts'
import { type Client, connect, FlotillaError } from '../../src/index.ts'
import { missingPackage, packageVersion } from '../optional-packages.ts'
import {
  ask,
  type ChildProcesses,
  EtcdSystem,
  FlotillaSystem,
  MongodbSystem,
  PostgresSystem,
} from '../systems/index.ts'
import type { ConnectedOrders, OrderStore } from './application.ts'
import { COLLECTION_PREFIXES, collectionOrders } from './collection-orders.ts'
import { etcdOrders } from './etcd-orders.ts'
import { flotillaOrders } from './flotilla-orders.ts'
import { mongodbOrders } from './mongodb-orders.ts'
import { KEY_PREFIXES } from './orders.ts'
import { postgresOrders } from './postgres-orders.ts'

export const SYSTEMS = [
  'flotilla',
  'collection',
  'flotilla-spread',
  'collection-spread',
  'flotilla-16',
  'collection-16',
  'etcd',
  'postgres',
  'mongodb',
] as const
export type SystemName = (typeof SYSTEMS)[number]

export const DEFAULT_SYSTEMS = SYSTEMS.filter((system) => !system.endsWith('-16'))

/** For each variant on `Collection`, the hand-written one with the same shards. */
export const TWINS: Partial<Record<SystemName, SystemName>> = {
  collection: 'flotilla',
  'collection-spread': 'flotilla-spread',
  'collection-16': 'flotilla-16',
}

type ByRange<Value> = Readonly<Record<keyof typeof KEY_PREFIXES, Value>>

interface Variant {
  readonly label: string
  readonly orders: (db: Client) => OrderStore
  readonly prefixes: ByRange<string>
}

interface Sharding {
  readonly label: string
  /** Without it, all keys share one shard. */
  readonly shards?: ByRange<number>
}

const HAND_WRITTEN: Variant = { label: 'Flotilla', orders: flotillaOrders, prefixes: KEY_PREFIXES }
const COLLECTION: Variant = { label: 'Collection', orders: collectionOrders, prefixes: COLLECTION_PREFIXES }

const ONE_SHARD: Sharding = { label: 'one shard' }
const THREE_SHARDS: Sharding = { label: 'three shards', shards: { byCustomer: 1, byStatus: 1, records: 1 } }
const SIXTEEN_SHARDS: Sharding = { label: '16 shards', shards: { byCustomer: 4, byStatus: 4, records: 8 } }

const PAUSE_SECONDS = 86_400
const TRANSFER_ATTEMPTS_MAX = 120
const TRANSFER_PAUSE_MS = 500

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
    flotilla: flotilla(children, HAND_WRITTEN, ONE_SHARD),
    collection: flotilla(children, COLLECTION, ONE_SHARD),
    'flotilla-spread': flotilla(children, HAND_WRITTEN, THREE_SHARDS),
    'collection-spread': flotilla(children, COLLECTION, THREE_SHARDS),
    'flotilla-16': flotilla(children, HAND_WRITTEN, SIXTEEN_SHARDS),
    'collection-16': flotilla(children, COLLECTION, SIXTEEN_SHARDS),
    etcd: etcd(children),
    postgres: postgres(children),
    mongodb: mongodb(children),
  }
}

function flotilla(children: ChildProcesses, variant: Variant, { label, shards }: Sharding): Contender {
  const system = new FlotillaSystem(children, { shards: 1 })
  return {
    label: `${variant.label}, ${label}`,
    missing: () => system.missing(),
    version: () => system.version(),
    async start(directory) {
      const running = await system.start(mkdtempSync(join(directory, 'flotilla-')))
      for (const name of ['split', 'merge'])
        await ask(running, `/admin/schedulers/${name}/pause`, { seconds: PAUSE_SECONDS })
      const db = await connect(running.metricsUrls.map((url) => new URL(url).origin).join(','))
      const afterLoad = async (): Promise<void> => {
        if (shards !== undefined) await spread(db, await splitKeys(db, variant.prefixes, shards), running.storeIds)
      }
      return withServers({ ...variant.orders(db), afterLoad, close: () => db.close() }, running)
    },
  }
}

/** Returns the ascending keys that separate the indexes and the records, and divide each into shards of equal length. */
export async function splitKeys(db: Client, prefixes: ByRange<string>, shards: ByRange<number>): Promise<string[]> {
  const starts: string[] = []
  for (const range of ['byCustomer', 'byStatus', 'records'] as const) {
    const prefix = prefixes[range]
    starts.push(prefix)
    if (shards[range] === 1) continue
    const keysPerShard = (await db.count({ prefix })) / shards[range]
    let position = 0
    let shard = 1
    for await (const key of db.text().keys({ prefix })) {
      if (position++ < shard * keysPerShard) continue
      starts.push(key)
      shard++
    }
  }
  return starts.slice(1)
}

/** Splits at ascending keys, and gives adjacent shards different leaders, as they have in a large data set. */
async function spread({ admin }: Client, keys: readonly string[], storeIds: readonly string[]): Promise<void> {
  const dataShards = async () => (await admin.shards()).filter(({ kind }) => kind === 'data')
  for (const key of keys) {
    const last = (await dataShards()).find(({ end }) => end === null)
    await admin.split(present(last, 'the last shard').id, { key })
  }
  for (const [i, { id }] of (await dataShards()).entries())
    await transferLeader(admin, id, present(storeIds[i % storeIds.length], 'a store'))
}

/** A replica that lagged during the splits cannot lead until it has caught up. */
async function transferLeader(admin: Client['admin'], shard: number, store: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      await admin.transferLeader(shard, store)
      return
    } catch (error) {
      const hasOperatorFailed = error instanceof FlotillaError && error.code === 'ABORTED'
      if (!hasOperatorFailed || attempt === TRANSFER_ATTEMPTS_MAX) throw error
      await sleep(TRANSFER_PAUSE_MS)
    }
  }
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

function mongodb(children: ChildProcesses): Contender {
  const system = new MongodbSystem(children)
  return {
    label: 'MongoDB',
    missing: () => system.missing() ?? missingPackage('mongodb'),
    version: async () => `${await system.version()} with mongodb ${packageVersion('mongodb')}`,
    async start(directory) {
      const running = await system.start(directory)
      return withServers(await mongodbOrders(running), running)
    },
  }
}

function withServers(orders: ConnectedOrders, servers: { stop(): Promise<void> }): ConnectedOrders {
  return { ...orders, close: () => orders.close().finally(() => servers.stop()) }
}
