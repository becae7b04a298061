/** The entry point for a whole cluster inside an application. The stores' code is loaded on first use. */
import path from 'node:path'
import { DEFAULTS } from '../base/index.ts'
import { checkOptions } from '../client/index.ts'
import { lazyPart } from '../system/index.ts'
import {
  type Cluster,
  type CreateClusterOptions,
  copyStoreOptions,
  SHARDS_MAX,
  STORE_OPTIONS,
  within,
} from './in-process/options.ts'

const loadCluster = /* @__PURE__ */ lazyPart('the cluster', () => import('./in-process/in-process-cluster.ts'))

const STORES_MAX = 9
const CLUSTER_OPTIONS = {
  ...STORE_OPTIONS,
  stores: 'number',
  replicas: 'number',
  dir: 'string',
  hub: 'object',
} as const

/**
 * Starts a cluster in this process, and resolves when all its stores are ready.
 *
 * @example
 * const cluster = await createCluster({ stores: 3 })
 * await cluster.stopStore('s2')
 * await cluster.put('greeting', 'hello')
 * await cluster.close()
 */
export async function createCluster(options: CreateClusterOptions = {}): Promise<Cluster> {
  checkOptions('createCluster', options, CLUSTER_OPTIONS)
  const stores = within('stores', options.stores ?? 3, STORES_MAX)
  const replicas = within('replicas', options.replicas ?? DEFAULTS.bootstrap.replicas, STORES_MAX)
  const shards = within('shards', options.shards ?? DEFAULTS.bootstrap.shards, SHARDS_MAX)
  const dir = options.dir === undefined ? {} : { dir: path.resolve(options.dir) }
  const hub = options.hub === undefined ? {} : { hub: options.hub }
  const settings = { ...copyStoreOptions(options), ...dir, ...hub, stores, replicas, shards }
  const { startCluster } = await loadCluster()
  return await startCluster(settings)
}
