/** Runs a whole cluster inside an application, on an in-memory transport. */

import path from 'node:path'
import { assert, FORMAT_READ } from '../../base/index.ts'
import { RouterClient } from '../../client/index.ts'
import type { EmbeddedTracer } from '../../diagnostics/index.ts'
import { featureAdmin } from '../../features/index.ts'
import { type Node, requireSnapshotWorkers, requireWorkerSupport, runAll } from '../../node/index.ts'
import { createRouter } from '../../router/index.ts'
import { newClientWorld, systemClock, systemRandom, uniqueName } from '../../system/index.ts'
import { createMemoryHub, openMemoryTransport } from '../../transport/index.ts'
import { LocalAdmin } from '../local-admin.ts'
import { CLUSTER_ID, openEmbedded, openTracer } from './embedded-node.ts'
import type { Cluster, ClusterSettings, InProcessOptions } from './options.ts'
import { untilReady } from './until-ready.ts'

export async function startCluster(options: ClusterSettings): Promise<Cluster> {
  const { stores: count, replicas, shards, dir: root } = options
  // The other engines move replicas without workers.
  const needsWorkers = count > 1 && engineOf(root, options) === 'classic-level'
  // Precedes the first file. The trial of a worker takes longer, and runs beside the start.
  if (needsWorkers) requireWorkerSupport()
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
    addAdmin: featureAdmin,
    clock: systemClock,
    random: systemRandom,
    transport,
    anyStore: () => [...nodes.keys()][next++ % Math.max(1, nodes.size)] ?? 's1',
    close: () => transport.close(),
    tracer,
  })
  const admin = new LocalAdmin(router)
  const close = (): Promise<void> => runAll([() => admin.close(), () => router.close(), closeAll, closeTraces])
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
  const { promise: allOpen, resolve: connect, reject: abort } = Promise.withResolvers<void>()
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

/** A new cluster also waits for its format and clock, so that every feature works even if a store is stopped at once. */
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
