/** Runs a cluster member inside an application, on the same composition root as `flotilla start`. */
import { checkOptions, invalidArgument, RouterClient, throwIfAborted } from '../../client/index.ts'
import { toMachineTable } from '../../executor/index.ts'
import { storeFailed } from '../../store/index.ts'
import { loadSettings, resolvePaths } from '../config/index.ts'
import { LocalAdmin } from '../local-admin.ts'
import { keepAlive, publicStartError } from '../runtime/embedding.ts'
import { type RunningStore, startNode } from '../start-node.ts'
import { newClientWorld, systemClock } from '../system.ts'
import { LocalShards } from './local-shards.ts'
import type { EmbeddedStore, StartStoreOptions } from './types.ts'
import { untilReady } from './until-ready.ts'

/**
 * Starts a cluster member in this process, and resolves when it is ready, which requires a quorum of the cluster.
 * Environment variables are not read.
 *
 * Rejects with INVALID_ARGUMENT before creating any file, with STORE_LOCKED if the directory or id is in use, and with
 * ABORTED if `signal` aborts. A failed start releases all its resources.
 * @example
 * const store = await startStore({
 *   cluster: { id: 'shop', bootstrap: { stores: ['a', 'b', 'c'] } },
 *   store: { id: 'a', dir: './data' },
 *   transport: { servers: ['nats://127.0.0.1:4222'] },
 * })
 * await store.put('user/1', 'Ada')
 * await store.close()
 */
export async function startStore(options: StartStoreOptions): Promise<EmbeddedStore> {
  if (typeof options !== 'object' || options === null)
    throw invalidArgument('the options of startStore must be an object')
  const { logger, events, machines = [], signal, ...settings } = options
  checkHostOptions(options)
  if (!Array.isArray(machines))
    throw invalidArgument('machines must be an array of module paths or results of defineMachine')
  const paths = machines.filter((machine) => typeof machine === 'string')
  const host = { logger, events, machines: toMachineTable(machines.filter((machine) => typeof machine !== 'string')) }
  const loaded = loadSettings(paths.length === 0 ? settings : { ...settings, machines: paths }, 'startStore')
  if (!loaded.ok) throw invalidArgument(loaded.errors.join('\n'))
  throwIfAborted(signal)
  const release = keepAlive()
  let running: RunningStore | undefined
  try {
    running = await startNode(resolvePaths(loaded.config), loaded.sources, host)
    const { node, services } = running.parts
    for (const warning of loaded.warnings) services.logger.log('warn', warning)
    const { join, bootstrap } = loaded.config.cluster
    await untilReady(node, join ? [] : bootstrap.stores, services.logger, signal)
    return toEmbeddedStore(running, release)
  } catch (error) {
    // The cause of the failed start takes precedence over an error during the cleanup.
    await running?.stop().catch(() => {})
    release()
    throw publicStartError(error)
  }
}

function checkHostOptions({ logger, events, signal }: StartStoreOptions): void {
  checkOptions('startStore', { logger, events, signal }, { logger: 'object', events: 'object', signal: 'object' })
  if (logger !== undefined && typeof logger.log !== 'function')
    throw invalidArgument('logger must have a method log(level, message, fields)')
  if (events !== undefined && typeof events.of !== 'function')
    throw invalidArgument('events must come from createEvents')
  if (signal !== undefined && typeof signal.aborted !== 'boolean')
    throw invalidArgument('signal must be an AbortSignal')
}

function toEmbeddedStore(running: RunningStore, release: () => void): EmbeddedStore {
  const { node, gateway, services, feeds } = running.parts
  const shards = new LocalShards(node.store, systemClock, services.logger)
  const admin = new LocalAdmin(node.router, {
    storeId: node.id,
    notReady: node.notReady,
    network: () => node.transport.selector?.report(),
    feeds: () => feeds.describe(),
    events: services.events,
  })
  let fatal: Error | undefined
  let settle: (stopped: Promise<void>) => void
  const closed = new Promise<void>((resolve) => {
    settle = resolve
  }).finally(() => {
    if (fatal !== undefined) throw fatal
  })
  // A fatal error is logged. It must not end an application that ignores `closed`.
  closed.catch(() => {})
  const stop = (): Promise<void> => {
    shards.close()
    const stopped = running
      .stop()
      .finally(() => admin.close())
      .finally(release)
    settle(stopped)
    return stopped
  }
  const tracing = { tracer: services.tracing, clock: systemClock }
  const failure = (): Error | undefined => fatal && storeFailed(fatal)
  const client = new RouterClient(node.router, stop, tracing, newClientWorld(), undefined, admin.send, failure)
  void node.failed.then(async (error) => {
    fatal = error
    services.logger.log('error', `the store is closing after a fatal error: ${error.message}`)
    // Reported through `closed`.
    await client.close().catch(() => {})
  })
  return Object.assign(client, {
    id: node.id,
    address: running.address || undefined,
    fetch: (request: Request, bindings?: unknown) => gateway.fetch(request, bindings),
    handler: gateway.handler as EmbeddedStore['handler'],
    stats: () => running.parts.window.stats,
    localShards: () => shards.list(),
    onShardsChanged: shards.subscribe.bind(shards),
    closed,
  })
}
