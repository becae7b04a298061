/** Runs a whole cluster inside an application, on an in-memory transport. */
import path from 'node:path'
import { assert, DEFAULTS, FORMAT_READ } from '../../base/index.ts'
import { type Client, checkOptions, RouterClient } from '../../client/index.ts'
import { createRouter } from '../../router/index.ts'
import { createMemoryHub, type MemoryHub, openMemoryTransport } from '../../transport/index.ts'
import type { EmbeddedTracer } from '../diagnostics/embedded-tracing.ts'
import { LocalAdmin } from '../local-admin.ts'
import type { Node } from '../node.ts'
import { requireSnapshotWorkers } from '../runtime/snapshot-workers.ts'
import { newClientWorld, systemClock, systemRandom, uniqueName } from '../system.ts'

import { CLUSTER_ID, openEmbedded, openTracer } from './embedded-node.ts'
import { type InProcessOptions, SHARDS_MAX, STORE_OPTIONS, within } from './options.ts'
import { untilReady } from './until-ready.ts'

const STORES_MAX = 9
const CLUSTER_OPTIONS = {
  ...STORE_OPTIONS,
  stores: 'number',
  replicas: 'number',
  dir: 'string',
  hub: 'object',
} as const

export interface CreateClusterOptions extends InProcessOptions {
  /** The number of stores, from 1 to 9. Defaults to 3. */
  readonly stores?: number
  /** The replication factor. Defaults to 3, and is capped at the number of stores. */
  readonly replicas?: number
  /** The parent of the stores' data directories. If absent, all data is kept in memory. */
  readonly dir?: string
  /** The in-memory network. Only Flotilla's own tests can create one. */
  readonly hub?: MemoryHub
}

/** A client of an in-process cluster, which can also stop and restart individual stores. */
export interface Cluster extends Client {
  readonly stores: readonly string[]
  /** Stops a store gracefully. */
  stopStore(id: string): Promise<void>
  startStore(id: string): Promise<void>
}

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
  const count = within('stores', options.stores ?? 3, STORES_MAX)
  const replicas = within('replicas', options.replicas ?? DEFAULTS.bootstrap.replicas, STORES_MAX)
  const shards = within('shards', options.shards ?? DEFAULTS.bootstrap.shards, SHARDS_MAX)
  const root = options.dir === undefined ? undefined : path.resolve(options.dir)
  const ids = Array.from({ length: count }, (_, position) => `s${position + 1}`)
  const bootstrap = { stores: ids, replicas: Math.min(replicas, count), shards }
  const hub = options.hub ?? createMemoryHub({ clock: systemClock })
  const nodes = new Map<string, Node>()
  const start = async (id: string, beforeConnect = async (): Promise<void> => {}): Promise<void> => {
    const dir = root === undefined ? undefined : path.join(root, id)
    const traces = await openTracer(id, options)
    try {
      nodes.set(id, await openEmbedded(hub, id, dir, bootstrap, options, traces, { beforeConnect }))
    } catch (error) {
      await traces.close()
      throw error
    }
  }
  const closeAll = async (): Promise<void> => {
    await Promise.all([...nodes.values()].map((node) => node.close()))
    nodes.clear()
  }
  let traces: EmbeddedTracer | undefined
  try {
    traces = await openTracer('client', options)
    const ready = startTogether(ids, start).then(() => untilClusterReady([...nodes.values()]))
    // The other engines move replicas without workers.
    const needsWorkers = count > 1 && engineOf(options.dir, options) === 'classic-level'
    await settleAll([needsWorkers ? requireSnapshotWorkers('embedded') : Promise.resolve(), ready])
  } catch (error) {
    await closeAll()
    await traces?.close()
    throw error
  }
  const { tracer, close: closeTraces } = traces
  const transport = openMemoryTransport(hub, {
    clusterId: CLUSTER_ID,
    address: `client-${uniqueName()}`,
    incarnation: '',
    clock: systemClock,
    random: systemRandom,
  })
  let next = 0
  const router = createRouter({
    clock: systemClock,
    random: systemRandom,
    transport,
    anyStore: () => [...nodes.keys()][next++ % Math.max(1, nodes.size)] ?? 's1',
    close: () => transport.close(),
    tracer,
  })
  const admin = new LocalAdmin(router)
  const close = async (): Promise<void> => {
    await admin.close()
    await router.close()
    await closeAll()
    await closeTraces()
  }
  const client = new RouterClient(
    router,
    close,
    { tracer, clock: systemClock },
    newClientWorld(),
    undefined,
    admin.send,
  )
  return Object.assign(client, {
    stores: ids,
    stopStore: async (id: string): Promise<void> => {
      assert(ids.includes(id), `the store must be one of ${ids.join(', ')}, but is ${id}`)
      const node = nodes.get(id)
      await node?.store.drainLeaders()
      await node?.executor.drain()
      await node?.close()
      nodes.delete(id)
    },
    startStore: async (id: string): Promise<void> => {
      assert(ids.includes(id) && !nodes.has(id), `store ${id} must be stopped and one of ${ids.join(', ')}`)
      await start(id)
    },
  })
}

/**
 * Connects the stores only when all of them have opened their storage, so that none has to repeat a request to another.
 * If one fails to open, the others do not start.
 */
async function startTogether(
  ids: readonly string[],
  start: (id: string, beforeConnect: () => Promise<void>) => Promise<void>,
): Promise<void> {
  let opened = 0
  let connect = (): void => {}
  let abort = (_error: unknown): void => {}
  const allOpen = new Promise<void>((resolve, reject) => {
    connect = resolve
    abort = reject
  })
  const beforeConnect = (): Promise<void> => {
    if (++opened === ids.length) connect()
    return allOpen
  }
  const starts = ids.map((id) => start(id, beforeConnect))
  for (const started of starts) started.catch(abort)
  await settleAll([allOpen, ...starts])
}

/** Rejects with the first error in the list, but only when nothing is in progress that would escape the cleanup. */
async function settleAll(tasks: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(tasks)) if (result.status === 'rejected') throw result.reason
}

/** A new cluster also waits for its format and clock, so that TTLs and watches work even if a store is stopped at once. */
function untilClusterReady(nodes: readonly Node[]): Promise<void> {
  const isNew = nodes.every(({ store }) => store.isNew)
  return untilReady(nodes, ({ store, notReady }) => {
    const reasons = notReady()
    if (isNew && store.formats.inUse < FORMAT_READ) reasons.push('the cluster is adopting its format')
    if (isNew && store.time.report.bounds === undefined) reasons.push('the cluster time is not known yet')
    return reasons
  })
}

function engineOf(dir: string | undefined, { engine = 'classic-level' }: InProcessOptions): typeof engine {
  return dir === undefined ? 'memory' : engine
}
