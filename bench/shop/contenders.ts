/** The systems that run the shop. Each has three replicas, and acknowledges a write once two have synced it. */
import type { Client } from '../../src/index.ts'
import { missingPackage, packageVersion } from '../optional-packages.ts'
import { type Contender, flotillaContender, postgresContender, spread, withServers } from '../rounds/index.ts'
import { type ChildProcesses, EtcdSystem, MongodbSystem } from '../systems/index.ts'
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

export type ShopContender = Contender<Omit<ConnectedOrders, 'close'>>

export function contendersOf(children: ChildProcesses): Record<SystemName, ShopContender> {
  return {
    flotilla: flotilla(children, HAND_WRITTEN, ONE_SHARD),
    collection: flotilla(children, COLLECTION, ONE_SHARD),
    'flotilla-spread': flotilla(children, HAND_WRITTEN, THREE_SHARDS),
    'collection-spread': flotilla(children, COLLECTION, THREE_SHARDS),
    'flotilla-16': flotilla(children, HAND_WRITTEN, SIXTEEN_SHARDS),
    'collection-16': flotilla(children, COLLECTION, SIXTEEN_SHARDS),
    etcd: etcd(children),
    postgres: postgresContender(children, postgresOrders),
    mongodb: mongodb(children),
  }
}

function flotilla(children: ChildProcesses, variant: Variant, { label, shards }: Sharding): ShopContender {
  return flotillaContender(children, { label: `${variant.label}, ${label}` }, async (db, { storeIds }) => ({
    ...variant.orders(db),
    async afterLoad() {
      if (shards !== undefined) await spread(db, await splitKeys(db, variant.prefixes, shards), storeIds)
    },
  }))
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

function etcd(children: ChildProcesses): ShopContender {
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

function mongodb(children: ChildProcesses): ShopContender {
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
