/**
 * The composition root of a store with a gateway, for `flotilla start` and for an application (`Host`). It surrounds
 * the node, whose own life cycle `node.ts` describes.
 *
 * Before it creates any file, start-up checks the certificates and snapshot workers, and starts the machine modules.
 * It then opens the process services (log, tracing, events and any embedded broker), the node, the cluster-wide
 * settings, the diagnostics, the gateway and the feeds. If a step fails, those before it are closed.
 *
 * Shutdown (`stopStore`) is not the reverse: the store gives up its leadership while the gateway still serves.
 */
import { CLUSTER_CHANGE_TYPES, errorMessage, type Logger, recordKindOf } from '../base/index.ts'
import { invalidArgument } from '../client/index.ts'
import { acceptsSetting, type Config, defaultMemoryBytes, formatBytes, type SettingSource } from '../config/index.ts'
import {
  Certificates,
  EmbeddedCalls,
  EventFeeds,
  eventsPort,
  HistoryRecorder,
  LoopDelay,
  logFormat,
  MetricSampler,
  makeBundle,
  ProcessSampler,
  ReadinessEvents,
  readMetrics,
  readStore,
  SlowRequests,
  StatsWindow,
  tokenMetrics,
  withSpans,
} from '../diagnostics/index.ts'
import { type Feeds, startFeeds } from '../features/feeds/index.ts'
import { startGateway } from '../features/index.ts'
import { describeSnapshots, type EventsPort, type Gateway } from '../gateway/index.ts'
import { ModuleHost } from '../machine-modules/index.ts'
import { createMetrics, type MetricsPage, takeCpuProfile, takeHeapProfile } from '../observe/index.ts'
import { defaultCacheBytes, engineOfDirectory } from '../storage/index.ts'
import { COMMIT, requireSupportedNode, systemClock, systemRandom, uniqueName, VERSION } from '../system/index.ts'
import { openNatsTransport } from '../transport/index.ts'
import { runAll } from './closers.ts'
import { DynamicSettings } from './dynamic-settings.ts'
import { brokerConditions, followCluster, gatewaySettings, reloadGateway } from './gateway-settings.ts'
import { natsConnection } from './nats-connection.ts'
import { type Node, openNode } from './node.ts'
import type { NodeOptions, NodeSettings } from './node-options.ts'
import { advertisedAddress, nodeSettings, processInfo } from './node-settings.ts'
import { closeProcessServices, type Host, openProcessServices, type ProcessServices } from './process-services.ts'
import { SettingsReader } from './settings-reader.ts'
import { requireSnapshotWorkers } from './snapshot-workers.ts'

/** Reloads tokens and certificates. On failure, changes nothing and returns the reason. */
export type Reload = (changed: Config) => string | undefined

/** A started store or storeless gateway. */
export interface RunningNode {
  /** The gateway's listen address. */
  readonly address: string
  /** Resolves on a fatal error. */
  readonly failed: Promise<Error>
  notReady(): string[]
  /** Stops gracefully: transfers leadership, finishes pending requests and flushes. */
  stop(): Promise<void>
}

/** A started store, with the parts that an embedding application uses. */
export interface RunningStoreNode extends RunningNode {
  readonly node: Node
  readonly services: ProcessServices
  readonly gateway: Gateway
  /** Observes the client of an application that embeds this store. */
  readonly calls: EmbeddedCalls
  readonly feeds: Feeds
  readonly window: StatsWindow
}

/** What exists before the gateway opens. */
interface StoreParts {
  readonly config: Config
  readonly host: Host | undefined
  readonly services: ProcessServices
  readonly node: Node
  readonly readiness: ReadinessEvents
  readonly settings: DynamicSettings
  readonly settingsReader: SettingsReader
  readonly metered: Parameters<typeof readStore>[0]
  readonly window: StatsWindow
  /** Lets the gateway report "not ready" while it is still serving during shutdown. */
  isStopping: boolean
}

/**
 * `sources` gives the origin of each setting for `GET /admin/config`. Missing entries are shown as defaults. `host` is
 * set if the store runs inside an application. `onListening` is called before the gateway reads its first request.
 */
export async function startNode(
  given: Config,
  sources: ReadonlyMap<string, SettingSource> = new Map(),
  host?: Host,
  onListening?: (reload: Reload) => void,
): Promise<RunningStoreNode> {
  requireSupportedNode()
  const config = withDirectoryEngine(given, sources)
  const listens = host === undefined || sources.get('gateway.listen') !== 'default'
  const gatewayOptions = { ...loadGatewaySettings(config, host), ...(listens ? {} : { listen: undefined }) }
  // Any free port is chosen only after the store has registered, so an application then advertises none.
  const isAdvertised = listens && (host === undefined || (config.gateway.advertise ?? config.gateway.listen).port !== 0)
  const kind = host === undefined ? 'dedicated' : 'embedded'
  if (config.storage.engine !== 'memory') await requireSnapshotWorkers(kind)
  const memoryBytes = config.store.memoryBytes ?? defaultMemoryBytes(kind)
  const modules = await startModules(config.machines, memoryBytes, host)
  const services = await openProcessServices(config, host).catch((error: unknown) => {
    modules?.close()
    throw error
  })
  const { events, processEvents } = services
  let node: Node | undefined
  let settingsReader: SettingsReader | undefined
  let readiness: ReadinessEvents | undefined
  let gateway: Gateway | undefined
  try {
    const opened = await openNode({
      ...(host?.standalone ?? { ...nodeSettings(config, sources), ...brokerOptions(config, services.logger) }),
      ...serviceOptions(config, services),
      address: isAdvertised ? advertisedAddress(config.gateway) : '',
      memoryBytes,
      machines: host?.machines ?? new Map(),
      modules,
      signal: host?.signal,
    })
    node = opened
    await processEvents.keepHistory(config.storage.engine === 'memory' ? undefined : config.store.dir)
    readiness = new ReadinessEvents(events, systemClock, () => opened.notReady())
    const chosenDefaults = () => chosenDefaultsOf(opened, memoryBytes, host)
    const settings = new DynamicSettings({ config, sources, chosenDefaults }, opened.store.settings, events)
    settingsReader = new SettingsReader(systemClock, opened.router.admin, opened.store.revocations)
    settingsReader.keepConfirmed()
    let feeds: Feeds | undefined
    const described = () => feeds?.describe() ?? []
    const metered = {
      node: opened,
      events,
      rpcLog: services.rpcLog,
      feeds: described,
      inflight: () => gateway?.inflight ?? 0,
    }
    const { loop } = opened.store
    const window = new StatsWindow(systemClock, () => readStore(metered), {
      write: loop.slow.seconds,
      sync: loop.stats.syncSeconds,
    })
    const built = { config, host, services, node: opened, readiness, settings, settingsReader, metered, window }
    const parts: StoreParts = { ...built, isStopping: false }
    const { calls, gateway: started } = await openGateway(parts, gatewayOptions)
    gateway = started
    onListening?.((changed) => reloadGateway(started, config, changed, events))
    feeds = await startFeeds(config, natsConnection(config, services.logger), opened.router, services.logger)
    events.emit({ type: 'node_started', data: { address: gateway.address, version: VERSION } })
    return runningStoreNode(parts, gateway, calls, feeds)
  } catch (error) {
    readiness?.stop()
    settingsReader?.stop()
    modules?.close()
    // The cause of the failed start takes precedence over an error during the cleanup.
    await runAll([
      () => gateway?.close(),
      () => services.diagnostics.close(),
      () => node?.close(),
      () => closeProcessServices(services),
      () => processEvents.close(),
    ]).catch(() => {})
    throw error
  }
}

function runningStoreNode(parts: StoreParts, gateway: Gateway, calls: EmbeddedCalls, feeds: Feeds): RunningStoreNode {
  const { services, node, window } = parts
  return {
    node,
    services,
    gateway,
    calls,
    feeds,
    window,
    address: gateway.address,
    failed: node.failed,
    notReady: node.notReady,
    stop: () => stopStore(parts, gateway, feeds),
  }
}

async function stopStore(parts: StoreParts, gateway: Gateway, feeds: Feeds): Promise<void> {
  const { services, node, readiness, settingsReader } = parts
  const { events, processEvents } = services
  events.emit({ type: 'node_stopping' })
  readiness.stop()
  parts.isStopping = true
  await runAll([
    () => feeds.stop(),
    // Transfer leadership while still serving, so that requests wait for a transfer instead of an election.
    () => node.store.drainLeaders(),
    () => {
      if (node.router.watchers > 0) node.store.preserveChangeHistory()
    },
    () => gateway.close(),
    () => settingsReader.stop(),
    // Leadership may have returned while the last requests finished.
    () => node.store.drainLeaders(),
    () => node.executor.drain(),
    // Complete other gateways' long-poll requests while the transport is still open.
    () => services.diagnostics.close(),
    () => node.router.close(),
    () => node.close(),
    () => closeProcessServices(services),
    () => events.emit({ type: 'node_stopped' }),
    () => processEvents.close(),
  ])
}

/** To an application, an unusable certificate file is an invalid option. */
function loadGatewaySettings(config: Config, host: Host | undefined): ReturnType<typeof gatewaySettings> {
  try {
    return gatewaySettings(config)
  } catch (error) {
    throw host === undefined ? error : invalidArgument(errorMessage(error))
  }
}

/** Unless `storage.engine` is set, an existing directory determines it. */
function withDirectoryEngine(config: Config, sources: ReadonlyMap<string, SettingSource>): Config {
  if (sources.get('storage.engine') !== 'default') return config
  return { ...config, storage: { ...config.storage, engine: engineOfDirectory(config.store.dir) } }
}

/** The defaults that depend on the machine, the directory or the host. The compression can change after the start. */
function chosenDefaultsOf(node: Node, memoryBytes: number, host: Host | undefined): Record<string, unknown> {
  const { logBytes, segmentBytes, reserveBytes } = node.storageSizes ?? {}
  return {
    'store.memoryBytes': memoryBytes,
    'storage.cacheBytes': defaultCacheBytes(memoryBytes),
    'storage.compression': node.compression(),
    'storage.logBytes': logBytes ?? null,
    'storage.segmentBytes': segmentBytes ?? null,
    'storage.disk.reserve': reserveBytes === undefined ? null : formatBytes(reserveBytes),
    ...(host === undefined ? {} : { 'gateway.listen': null }),
    ...(host?.standalone === undefined ? {} : { 'transport.servers': [] }),
  }
}

async function startModules(paths: readonly string[], heapBytes: number, host?: Host): Promise<ModuleHost | undefined> {
  if (paths.length === 0) return undefined
  const modules = await ModuleHost.start(paths, heapBytes, systemClock)
  const repeated = modules.names.find((name) => host?.machines.has(name))
  if (repeated === undefined) return modules
  modules.close()
  throw invalidArgument(`machines must have unique names, but ${repeated} appears twice`)
}

/** Returns the node options that come from process services. */
function serviceOptions(
  config: Config,
  { logger, events, tracing, rpcLog, diagnostics }: ProcessServices,
): Omit<NodeOptions, keyof NodeSettings> {
  return {
    clock: systemClock,
    random: systemRandom,
    logger,
    events: withSpans(events, tracing, systemClock, systemRandom),
    followChanges: (write) => events.add({ output: { name: 'audit', write }, types: CLUSTER_CHANGE_TYPES }),
    tracer: tracing,
    acceptsSetting: (name, value) => recordKindOf(name)?.isWritable ?? acceptsSetting(name, value),
    queryDiagnostics: diagnostics.query,
    openRpcLog: async () => {
      await rpcLog.configure(config)
      return rpcLog
    },
  }
}

/** Returns the node options of a store that reaches its cluster through a broker. */
function brokerOptions(config: Config, logger: Logger): Pick<NodeSettings, 'openTransport' | 'shared'> {
  const connection = natsConnection(config, logger)
  return {
    openTransport: (incarnation, instance) =>
      openNatsTransport({ ...connection, address: config.store.id, incarnation, role: 'store', ...instance }),
    shared: {
      cluster: config.cluster.id,
      processInfo: processInfo(config),
      hostsBroker: config.transport.embedded === true,
      openProbeTransport: () =>
        openNatsTransport({ ...connection, address: `asks-${uniqueName()}`, incarnation: '', role: 'client' }),
    },
  }
}

/** Subscribes the components to dynamic settings, and starts the HTTP server. */
async function openGateway(
  parts: StoreParts,
  gatewayOptions: ReturnType<typeof gatewaySettings>,
): Promise<Pick<RunningStoreNode, 'gateway' | 'calls'>> {
  const { config, services, node, settings, metered, window } = parts
  const { logger, events, processEvents, rpcLog, tracing, diagnostics } = services
  const clock = systemClock
  let gateway: Gateway | undefined
  const certificates = new Certificates(config.transport.tls, () => gateway?.tls, clock)
  node.store.addService(() => ({ conditions: () => certificates.conditions() }))
  node.store.addService(() => ({ conditions: () => brokerConditions(node.transport, gateway, settings) }))
  const metrics = createMetrics(
    () => ({ ...readMetrics(metered), ...certificates.metrics(), ...tokenMetrics(gateway) }),
    parts.host === undefined ? new LoopDelay(clock) : undefined,
  )
  const history = eventsPort(processEvents)
  settings.follow((now) => adjust(services, node, now))
  const slow = await openDiagnostics(parts, metrics, history)
  const network = () => node.store.options.transport.selector?.report()
  diagnostics.add('network', async () => network())
  diagnostics.add('snapshots', async () => describeSnapshots(node.store.views.list()))
  const opened = await startGateway({
    ...gatewayOptions,
    router: node.router,
    memory: node.store.options.memory.requests,
    storeId: config.store.id,
    incarnation: node.store.options.info.incarnation,
    clusterIdentity: () => node.membership.identity,
    isOutnumbered: () => node.membership.isOutnumbered,
    version: VERSION,
    commit: COMMIT,
    network,
    feeds: metered.feeds,
    stats: () => ({ ...window.stats }),
    readiness: () => {
      const causes: { code: string; message: string }[] = parts.isStopping
        ? [{ code: 'not-running', message: 'the store is stopping' }]
        : node.store.readiness.causes()
      if (node.membership.isOutnumbered)
        causes.push({
          code: 'outnumbered',
          message: 'another cluster of this name has more stores; if it was stopped for good, restart this store',
        })
      return { ready: causes.length === 0, reasons: causes.map(({ message }) => message), causes }
    },
    clock,
    random: systemRandom,
    logger,
    metrics,
    metricsPage: metrics,
    events,
    history,
    debug: {
      cpuProfile: (seconds, signal) => takeCpuProfile(seconds, clock, signal),
      heapProfile: (seconds, signal) => takeHeapProfile(seconds, clock, signal),
      bundle: () => makeBundle({ node, config, metrics, events: history, clock }),
    },
    settings,
    refreshSettings: parts.settingsReader.refresh,
    revocations: node.store.revocations,
    tracer: tracing,
    rpcLog,
    slow,
    recall: diagnostics.query,
  })
  gateway = opened
  node.store.conditions.tokenPolicy = () => opened.tokenPolicy
  followCluster(opened, settings)
  return { gateway: opened, calls: new EmbeddedCalls(clock, slow, metrics) }
}

function adjust({ logger, processEvents, rpcLog, tracing }: ProcessServices, node: Node, now: Config): void {
  const { log, events } = now.observability
  logger.adjust(log.level, logFormat(now))
  processEvents.adjust(log.level, logFormat(now), events.level)
  node.data.setScrubRate(now.storage.scrubBytesPerSecond)
  node.features.hasher.setRate(now.storage.scrubBytesPerSecond)
  // Both components report their own failures.
  void Promise.allSettled([rpcLog.configure(now), tracing.configure(now)])
}

/** The leader records timings from a quarter of the threshold, because it sees only part of the client's latency. */
const PART_OF_SLOW = 4

/** Opens the slow-request log, the event feeds and the metric history, and registers their query handlers. */
async function openDiagnostics(parts: StoreParts, metrics: MetricsPage, history: EventsPort): Promise<SlowRequests> {
  const { config, services, node, settings, window } = parts
  const clock = systemClock
  const { diagnostics, events } = services
  const dir = config.storage.engine === 'memory' ? undefined : config.store.dir
  const openSlow = (folder: string | undefined): Promise<SlowRequests> =>
    SlowRequests.open(config.store.id, folder, clock, node.router)
  const slow = await openSlow(dir).catch((error: unknown) => {
    events.emit({ type: 'history_failed', data: { error: String(error) } })
    return openSlow(undefined)
  })
  diagnostics.add('slow', slow.query, () => slow.close())
  settings.follow((now) => {
    slow.adjust(now)
    node.store.loop.slow.afterMs = now.observability.slow.after / PART_OF_SLOW
  })
  const feeds = new EventFeeds(history, clock)
  diagnostics.add('events', feeds.query, () => feeds.close())
  const watch = new ProcessSampler(clock)
  const reader = new MetricSampler()
  const recorder = await HistoryRecorder.open({
    dir,
    clock,
    bus: events,
    events,
    read: (passedMs) => ({ ...reader.read(window.advance(), metrics.requests(), passedMs), ...watch.take() }),
  })
  diagnostics.add('history', recorder.query, async () => {
    watch.close()
    await recorder.close()
  })
  return slow
}
