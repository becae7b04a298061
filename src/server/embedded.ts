import path from 'node:path'
import { assert, DEFAULTS, type Logger, silentEvents, silentLogger } from '../base/index.ts'
import { type AnyMachine, type Client, checkOptions, RouterClient } from '../client/index.ts'
import { toMachineTable } from '../executor/index.ts'
import type { EventBus } from '../observe/index.ts'
import { PLACEMENT_DEFAULTS } from '../placement/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import { createRouter } from '../router/index.ts'
import { RAFT_SETTINGS_DEFAULT, storeFailed } from '../store/index.ts'
import { createMemoryHub, type MemoryHub, openMemoryTransport } from '../transport/index.ts'
import { type EmbeddedTracer, openEmbeddedTracer, type TracingOptions } from './diagnostics/embedded-tracing.ts'
import { withSpans } from './diagnostics/event-spans.ts'
import { LocalAdmin } from './local-admin.ts'
import { type Node, openNode } from './node.ts'
import { runAll } from './runtime/closers.ts'
import { keepAlive, publicStartError } from './runtime/embedding.ts'
import { defaultMemoryBytes } from './runtime/memory-limit.ts'
import { requireSnapshotWorkers } from './runtime/snapshot-workers.ts'
import { newClientWorld, systemClock, systemRandom, uniqueName } from './system.ts'

/** Runs a store or a whole cluster inside an application, with an in-memory transport and no HTTP server. */
const READY_TIMEOUT_MS = 15_000

export interface OpenStoreOptions {
  /** The initial shard count. Defaults to 1 for `openStore` and 8 for `createCluster`. */
  readonly shards?: number
  /**
   * Whether large or busy shards split automatically. Defaults to true. Transactions work across shards either way, but
   * those within one shard avoid two-phase commit.
   */
  readonly splits?: boolean
  /** Defaults to the engine of an existing directory, and otherwise to `classic-level`. */
  readonly engine?: 'classic-level' | 'rocksdb' | 'memory'
  readonly logger?: Logger
  /** A bus from `createEvents`. The caller must close it after the store. */
  readonly events?: EventBus
  /** The state machines that `execute` can run. */
  readonly machines?: readonly AnyMachine[]
  /** Enables tracing. */
  readonly tracing?: TracingOptions
}

/**
 * Opens or creates a store in a dedicated directory. Rejects with STORE_LOCKED if the directory is in use.
 * After a fatal error, such as a disk failure, every call and `close` reject with CLOSED, whose `cause` is that error.
 *
 * @example
 * const db = await openStore('./data')
 * await db.put('greeting', 'hello')
 * await db.close()
 */
export async function openStore(dir: string, options: OpenStoreOptions = {}): Promise<Client> {
  checkOptions('openStore', { dir }, { dir: 'string' })
  checkOptions('openStore', options, STORE_OPTIONS)
  const root = path.resolve(dir)
  const hub = createMemoryHub({ clock: systemClock })
  const bootstrap = { stores: ['s1'], replicas: 1, shards: within('shards', options.shards ?? 1, SHARDS_MAX) }
  const traces = await openTracer('s1', options)
  let node: Node | undefined
  try {
    node = await openEmbedded(hub, 's1', root, bootstrap, options, traces)
    await untilReady([node])
  } catch (error) {
    // Closing a node also closes its tracer.
    await (node ?? traces).close()
    throw error
  }
  const admin = new LocalAdmin(node.router, { storeId: node.id, notReady: node.notReady })
  /** Unlike `store.failure`, it is also set after the store has stopped. */
  let fatal: Error | undefined
  const failure = (): Error | undefined => {
    const cause = node.store.failure ?? fatal
    return cause && storeFailed(cause)
  }
  const close = async (): Promise<void> => {
    const steps = [() => admin.close(), () => node.executor.drain(), () => node.router.close(), () => node.close()]
    // A failed node closes first, so that pending calls and watches end with its error.
    if (failure() !== undefined) steps.unshift(() => node.close())
    await runAll(steps).finally(() => {
      const error = failure()
      if (error !== undefined) throw error
    })
  }
  const tracing = { tracer: traces.tracer, clock: systemClock }
  const client = new RouterClient(node.router, close, tracing, newClientWorld(), undefined, admin.send, failure)
  // The application's own call of `close` receives the error.
  node.failed
    .then((error) => {
      fatal = error
      return client.close()
    })
    .catch(() => {})
  return client
}

function openTracer(name: string, { tracing }: OpenStoreOptions): Promise<EmbeddedTracer> {
  return openEmbeddedTracer(name, tracing, { clock: systemClock, random: systemRandom })
}

export interface CreateClusterOptions extends OpenStoreOptions {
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
  // The other engines move replicas without workers.
  if (count > 1 && engineOf(options.dir, options) === 'classic-level') await requireSnapshotWorkers('embedded')
  const ids = Array.from({ length: count }, (_, position) => `s${position + 1}`)
  const bootstrap = { stores: ids, replicas: Math.min(replicas, count), shards }
  const hub = options.hub ?? createMemoryHub({ clock: systemClock })
  const nodes = new Map<string, Node>()
  const start = async (id: string): Promise<void> => {
    const dir = root === undefined ? undefined : path.join(root, id)
    const traces = await openTracer(id, options)
    try {
      nodes.set(id, await openEmbedded(hub, id, dir, bootstrap, options, traces))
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
    await Promise.all(ids.map(start))
    await untilReady([...nodes.values()])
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

/** Throws INVALID_ARGUMENT unless the value is an integer from 1 to `max`. */
function within(name: string, value: number, max: number): number {
  if (Number.isSafeInteger(value) && value >= 1 && value <= max) return value
  const message = `${name} must be a whole number from 1 to ${max}, not ${value}`
  throw new FlotillaError({ code: 'INVALID_ARGUMENT', message, outcome: 'none', retryable: false })
}

const STORE_OPTIONS = {
  shards: 'number',
  splits: 'boolean',
  engine: ['classic-level', 'rocksdb', 'memory'],
  logger: 'object',
  events: 'object',
  tracing: 'object',
  machines: 'object',
} as const
const CLUSTER_OPTIONS = {
  ...STORE_OPTIONS,
  stores: 'number',
  replicas: 'number',
  dir: 'string',
  hub: 'object',
} as const
/** Thresholds that no shard can reach. */
const WITHOUT_SPLITS = {
  ...PLACEMENT_DEFAULTS,
  splitBytes: Number.MAX_SAFE_INTEGER,
  splitOpsPerSecond: Number.MAX_SAFE_INTEGER,
}
const STORES_MAX = 9
const SHARDS_MAX = 65_536
const CLUSTER_ID = 'embedded'

function engineOf(dir: string | undefined, { engine = 'classic-level' }: OpenStoreOptions): typeof engine {
  return dir === undefined ? 'memory' : engine
}

async function openEmbedded(
  hub: MemoryHub,
  id: string,
  dir: string | undefined,
  bootstrap: { stores: readonly string[]; replicas: number; shards: number },
  options: OpenStoreOptions,
  traces: EmbeddedTracer,
): Promise<Node> {
  const { logger = silentLogger } = options
  const events = withSpans(options.events?.of(id) ?? silentEvents, traces.tracer, systemClock, systemRandom)
  const release = keepAlive()
  try {
    const node = await openNode({
      id,
      address: '',
      labels: {},
      dir,
      engine: options.engine,
      ...DEFAULTS.storage,
      memoryBytes: defaultMemoryBytes('embedded'),
      bootstrap,
      ...(options.splits === false ? { placement: WITHOUT_SPLITS } : {}),
      raft: RAFT_SETTINGS_DEFAULT,
      clock: systemClock,
      random: systemRandom,
      logger,
      events,
      tracer: traces.tracer,
      machines: toMachineTable(options.machines),
      openTransport: async (incarnation) =>
        openMemoryTransport(hub, {
          clusterId: CLUSTER_ID,
          address: id,
          incarnation,
          clock: systemClock,
          random: systemRandom,
          logger,
        }),
    })
    void node.failed.then(async (error) => {
      logger.log('error', `the store is closing after a fatal error: ${error.message}`)
      node.store.fail(error)
      // A later call of `close` returns the same result.
      await node.close().catch(() => {})
    })
    return {
      ...node,
      close: () =>
        node
          .close()
          .finally(() => traces.close())
          .finally(release),
    }
  } catch (error) {
    release()
    throw publicStartError(error)
  }
}

async function untilReady(nodes: readonly Node[]): Promise<void> {
  const deadlineMs = systemClock.nowMs() + READY_TIMEOUT_MS
  for (;;) {
    for (const { store } of nodes) if (store.failure !== undefined) throw store.failure
    const reasons = nodes.flatMap((node) => node.notReady())
    if (reasons.length === 0) return
    if (systemClock.nowMs() > deadlineMs) {
      throw new FlotillaError({
        code: 'NOT_READY',
        message: `not ready after ${READY_TIMEOUT_MS / 1000} s: ${reasons[0]}`,
        outcome: 'none',
        retryable: true,
      })
    }
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
}
