/** Runs one store of a cluster inside an application, on the same composition root as `flotilla start`. */

import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import { type Clock, type Logger, latin1ToBytes, type Timer } from '../../base/index.ts'
import { invalidArgument, RouterClient, throwIfAborted } from '../../client/index.ts'
import { loadSettings, resolvePaths } from '../../config/index.ts'
import { toMachineTable } from '../../executor/index.ts'
import { type Node, type RunningStoreNode, startNode } from '../../node/index.ts'
import { callStore } from '../../protocol/index.ts'
import { type Store, storeFailed } from '../../store/index.ts'
import { newClientWorld, systemClock } from '../../system/index.ts'
import { publicBrokerError } from '../broker-error.ts'
import { keepAlive, publicStartError } from '../embedding.ts'
import { adminOf, hostedGatewayOf } from '../hosted-services.ts'
import type { StoreSettings } from './settings.ts'
import type { EmbeddedStore, LocalShard, StartStoreOptions } from './types.ts'

/** The options that are not sections of the configuration. */
type HostOptions = { readonly [Name in Exclude<keyof StartStoreOptions, keyof StoreSettings>]: StartStoreOptions[Name] }

/** Relative paths are resolved against `workingDirectory`. */
export async function startNetworkedStore(
  settings: StoreSettings,
  { logger, events, machines = [], signal }: HostOptions,
  workingDirectory: string,
): Promise<EmbeddedStore> {
  const paths = machines.filter((machine) => typeof machine === 'string')
  const host = {
    logger,
    events,
    signal,
    machines: toMachineTable(machines.filter((machine) => typeof machine !== 'string')),
  }
  const loaded = loadSettings(paths.length === 0 ? settings : { ...settings, machines: paths }, 'startStore')
  if (!loaded.ok) throw invalidArgument(loaded.errors.join('\n'))
  throwIfAborted(signal)
  const release = keepAlive()
  let running: RunningStoreNode | undefined
  try {
    running = await startNode(resolvePaths(loaded.config, workingDirectory), loaded.sources, host)
    const { node, services } = running
    for (const warning of loaded.warnings) services.logger.log('warn', warning)
    const { join, bootstrap } = loaded.config.cluster
    await untilReady(node, join ? [] : bootstrap.stores, services.logger, signal)
    return toEmbeddedStore(running, release)
  } catch (error) {
    // The cause of the failed start takes precedence over an error during the cleanup.
    await running?.stop().catch(() => {})
    release()
    throw publicStartError(publicBrokerError(error))
  }
}

function toEmbeddedStore(running: RunningStoreNode, release: () => void): EmbeddedStore {
  const { node, services } = running
  const shards = new LocalShards(node.store, systemClock, services.logger)
  const admin = adminOf(running)
  let fatal: Error | undefined
  const { promise: stopped, resolve: settle } = Promise.withResolvers<void>()
  const closed = stopped.finally(() => {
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
  const tracing = { tracer: services.tracing, clock: systemClock, observer: running.calls }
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
    ...hostedGatewayOf(running),
    stats: () => running.window.stats,
    localShards: () => shards.list(),
    onShardsChanged: shards.subscribe.bind(shards),
    closed,
  })
}

const POLL_MS = 20
const FIRST_REPORT_MS = 1_000
const REPORT_MS = 5_000
const PROBE_MS = 500

/** Logs what the store is waiting for, and has no time limit. Rejects on a fatal error or when `signal` aborts. */
async function untilReady(
  node: Node,
  initialMembers: readonly string[],
  logger: Logger,
  signal: AbortSignal | undefined,
): Promise<void> {
  let failure: Error | undefined
  void node.failed.then((error) => {
    failure = error
  })
  for (let reportAtMs = systemClock.nowMs() + FIRST_REPORT_MS; ;) {
    await sleep(POLL_MS)
    if (failure !== undefined) throw failure
    throwIfAborted(signal)
    const reasons = node.notReady()
    if (reasons.length === 0) return
    if (systemClock.nowMs() < reportAtMs) continue
    reportAtMs = systemClock.nowMs() + REPORT_MS
    const missing = await missingStores(node, initialMembers)
    if (node.transport.state !== 'open') logger.log('warn', 'waiting for a connection to the broker', { missing })
    else if (missing.length > 0) logger.log('warn', `waiting for stores: ${missing.join(', ')}`, { missing })
    else logger.log('info', `not ready yet: ${reasons[0]}`)
  }
}

async function missingStores({ id, store, transport }: Node, initialMembers: readonly string[]): Promise<string[]> {
  const registered = store.map.map.stores.filter(({ state }) => state !== 'gone').map((each) => each.id)
  const missing = new Set(registered.length > 0 ? registered : initialMembers)
  missing.delete(id)
  for (const peer of missing) {
    callStore(transport, peer, { kind: 'map', since: Number.MAX_SAFE_INTEGER }, PROBE_MS, (reply) => {
      if (reply !== undefined) missing.delete(peer)
    })
  }
  await sleep(PROBE_MS)
  return [...missing]
}

/** Coalesces the changes of a mass election, because each notification lists all replicas. */
const NOTIFY_DELAY_MS = 25

interface Subscription {
  readonly listener: (shards: LocalShard[]) => unknown
  reported: readonly LocalShard[]
}

/** Lists a store's replicas for the application, and notifies its listeners outside the store loop. */
class LocalShards {
  readonly #store: Store
  readonly #logger: Logger
  readonly #subscriptions = new Set<Subscription>()
  #timer: Timer | undefined
  #isClosed = false

  constructor(store: Store, clock: Clock, logger: Logger) {
    this.#store = store
    this.#logger = logger
    store.onReplicasChanged = () => {
      if (this.#subscriptions.size > 0) this.#timer ??= clock.after(NOTIFY_DELAY_MS, () => this.#notify())
    }
  }

  list(): LocalShard[] {
    if (this.#isClosed) return []
    return [...this.#store.replicas.values()]
      .filter((replica) => replica.group !== PLACEMENT_SHARD && replica.isInitialised)
      .sort((a, b) => (a.shard.start < b.shard.start ? -1 : 1))
      .map(({ shard: { id, start, end, replicas }, isLeader }) => {
        const isLearner = replicas.some(({ store, role }) => store === this.#store.id && role === 'learner')
        return {
          id,
          start: new Uint8Array(latin1ToBytes(start)),
          ...(end === undefined ? {} : { end: new Uint8Array(latin1ToBytes(end)) }),
          role: isLeader ? 'leader' : isLearner ? 'learner' : 'follower',
        }
      })
  }

  subscribe(listener: Subscription['listener']): () => void {
    if (typeof listener !== 'function') throw invalidArgument('the listener must be a function')
    const subscription = { listener, reported: this.list() }
    this.#subscriptions.add(subscription)
    return () => void this.#subscriptions.delete(subscription)
  }

  /** Reports an empty list, so that listeners stop their per-range work. */
  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#notify()
    this.#subscriptions.clear()
  }

  #notify(): void {
    this.#timer = undefined
    const shards = this.list()
    for (const subscription of this.#subscriptions) {
      if (isDeepStrictEqual(subscription.reported, shards)) continue
      subscription.reported = shards
      void this.#call(subscription, [...shards])
    }
  }

  async #call({ listener }: Subscription, shards: LocalShard[]): Promise<void> {
    try {
      await listener(shards)
    } catch (error) {
      this.#logger.log('error', 'an onShardsChanged listener failed', { error: String(error) })
    }
  }
}
