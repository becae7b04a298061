/**
 * The composition root of a storeless gateway. It holds no durable state and routes each request to the shard leader.
 * Any number can run, and they are not registered with the cluster.
 */

import { hostname } from 'node:os'
import { CLUSTER_CHANGE_TYPES, MemoryBudget, silentLogger } from '../base/index.ts'
import {
  type Config,
  defaultMemoryBytes,
  SETTINGS_WITHOUT_STORE,
  type SettingSource,
  unusedWithoutStore,
} from '../config/index.ts'
import {
  Certificates,
  eventsPort,
  LoopDelay,
  logFormat,
  makeBundle,
  openProcessEvents,
  type ProcessEvents,
  ReadinessEvents,
  readGatewayMetrics,
  SlowRequests,
  Tracing,
  tokenMetrics,
} from '../diagnostics/index.ts'
import { ChangeReporter } from '../features/audit/index.ts'
import { type Feeds, startFeeds } from '../features/feeds/index.ts'
import { featureAdmin, type RouterWithFeatures, startGateway } from '../features/index.ts'
import type { Gateway } from '../gateway/index.ts'
import { ConflictObserver } from '../identity/index.ts'
import { createLogger, createMetrics, takeCpuProfile, takeHeapProfile } from '../observe/index.ts'
import { FollowingRouter } from '../router/index.ts'
import { Revocations, SettingsCache } from '../store/index.ts'
import { COMMIT, systemClock as clock, systemRandom as random, uniqueName, VERSION } from '../system/index.ts'
import { discoverCluster, openNatsTransport, type Transport } from '../transport/index.ts'
import { ClusterContact } from './cluster-contact.ts'
import { DynamicSettings } from './dynamic-settings.ts'
import { brokerConditions, followCluster, gatewaySettings, reloadGateway } from './gateway-settings.ts'
import { natsConnection } from './nats-connection.ts'
import { keepHeapHeadroom, scheduleAsBatch } from './process-tuning.ts'
import { SettingsReader } from './settings-reader.ts'
import type { Reload, RunningNode } from './start-node.ts'

const STOPPING = { code: 'not-running', message: 'the gateway is stopping' }
const OUTNUMBERED = {
  code: 'outnumbered',
  message: 'another cluster of this name has more stores; restart this gateway to use it',
}

type Sources = ReadonlyMap<string, SettingSource>

interface Telemetry {
  readonly logger: ReturnType<typeof createLogger>
  readonly processEvents: ProcessEvents
  readonly tracing: Tracing
}

interface Connection {
  readonly transport: Transport
  readonly revocations: Revocations
  readonly router: RouterWithFeatures
  readonly following: FollowingRouter
  readonly contact: ClusterContact
  readonly memory: MemoryBudget
  readonly isOutnumbered: () => boolean
}

/**
 * Starts a storeless gateway. Store settings in `given` are ignored, and no data directory is opened. It starts even if
 * no broker or store is reachable, and reports that through `notReady`. See `startNode` for the parameters.
 */
export async function startGatewayProcess(
  given: Config,
  sources: Sources = new Map(),
  onListening?: (reload: Reload) => void,
): Promise<RunningNode> {
  // Used in logs, events and traces. It is not a valid store id, so it cannot collide with one.
  const id = `gateway@${hostname()}:${given.gateway.listen.port}`
  const config: Config = { ...given, store: { ...given.store, id } }
  const served = gatewaySettings(config)
  const telemetry = await openTelemetry(config)
  const events = telemetry.processEvents.bus
  const unused = unusedWithoutStore(config, sources)
  if (unused.length > 0) telemetry.logger.log('info', `a storeless gateway ignores ${unused.join(', ')}`)
  let reach: Connection | undefined
  let readiness: ReadinessEvents | undefined
  let settingsReader: SettingsReader | undefined
  let changes: ChangeReporter | undefined
  const close = async (): Promise<void> => {
    readiness?.stop()
    await events.flush()
    await changes?.close()
    reach?.contact.stop()
    settingsReader?.stop()
    await reach?.router.close()
    await telemetry.tracing.close()
    events.emit({ type: 'node_stopped' })
    await telemetry.processEvents.close()
  }
  try {
    reach = await connectToStores(config, telemetry)
    const { contact, router, following, revocations, isOutnumbered } = reach
    changes = new ChangeReporter(router, clock, telemetry.logger)
    events.add({ output: { name: 'audit', write: changes.report }, types: CLUSTER_CHANGE_TYPES })
    const settings = followSettings({ config, sources }, revocations.cache, telemetry)
    settingsReader = new SettingsReader(clock, following.admin, revocations)
    contact.start(following.admin, settingsReader)
    let isStopping = false
    const notReady = (): string[] =>
      isStopping ? [STOPPING.message] : [...contact.reasons(), ...(isOutnumbered() ? [OUTNUMBERED.message] : [])]
    let feeds: Feeds | undefined
    const gateway = await openGateway({
      config,
      served,
      telemetry,
      reach,
      settings,
      settingsReader,
      notReady,
      feeds: () => feeds?.describe() ?? [],
    })
    onListening?.((changed) => reloadGateway(gateway, config, changed, events))
    feeds = await startFeeds(config, natsConnection(config, telemetry.logger), router, telemetry.logger)
    readiness = new ReadinessEvents(events, clock, notReady)
    events.emit({ type: 'node_started', data: { address: gateway.address, version: VERSION } })
    return {
      address: gateway.address,
      // A storeless gateway has no fatal errors.
      failed: new Promise(() => {}),
      notReady,
      async stop() {
        events.emit({ type: 'node_stopping' })
        readiness?.stop()
        isStopping = true
        await feeds.stop()
        await gateway.close()
        await close()
      },
    }
  } catch (error) {
    await close()
    throw error
  }
}

async function openTelemetry(config: Config): Promise<Telemetry> {
  const { store, observability } = config
  const { level } = observability.log
  const format = logFormat(config)
  const logger = createLogger({ level, format, store: store.id })
  scheduleAsBatch(logger)
  keepHeapHeadroom(clock)
  const tracing = new Tracing(clock, random, logger)
  await tracing.configure(config)
  const processEvents = openProcessEvents(store.id, level, format)
  await processEvents.keepHistory(undefined)
  processEvents.bus.emit({ type: 'node_starting', data: { version: VERSION, pid: process.pid } })
  return { logger, processEvents, tracing }
}

async function connectToStores(config: Config, { logger, processEvents, tracing }: Telemetry): Promise<Connection> {
  const connection = natsConnection(config, logger)
  const address = `gateway-${uniqueName()}`
  const transport = await openNatsTransport({ ...connection, address, incarnation: '', role: 'client' })
  const revocations = new Revocations(new SettingsCache(), transport, clock)
  transport.start({
    // A gateway receives only responses.
    onItems: () => {},
    onRequest: () => {},
    onWatermark: revocations.hear,
    onState: (state) => processEvents.bus.emit({ type: `transport_${state}` }),
  })
  // The transport already logs broker problems.
  const discover = () => discoverCluster({ ...connection, logger: silentLogger })
  const contact = new ClusterContact({
    clock,
    transport,
    discover,
    likely: config.cluster.bootstrap.stores,
  })
  const memory = new MemoryBudget(clock, config.store.memoryBytes ?? defaultMemoryBytes('dedicated'))
  const following = new FollowingRouter({
    release: VERSION,
    addAdmin: featureAdmin,
    memory,
    clock,
    random,
    transport,
    anyStore: () => contact.anyStore(),
    discover,
    close: () => transport.close(),
    tracer: tracing,
  })
  const conflicts = new ConflictObserver(transport, clock)
  const isOutnumbered = (): boolean => conflicts.isOutnumbered(following.follower.identity)
  await following.follower.started
  return { transport, revocations, router: following.router, following, contact, memory, isOutnumbered }
}

/** Applies cluster-wide settings as they change. */
function followSettings(
  started: { readonly config: Config; readonly sources: Sources },
  settingsCache: SettingsCache,
  { logger, processEvents, tracing }: Telemetry,
): DynamicSettings {
  const settings = new DynamicSettings(started, settingsCache, processEvents.bus, SETTINGS_WITHOUT_STORE)
  settings.follow((now) => {
    const { log, events } = now.observability
    logger.adjust(log.level, logFormat(now))
    processEvents.adjust(log.level, logFormat(now), events.level)
    // `configure` reports its own failures.
    tracing.configure(now).catch(() => {})
  })
  return settings
}

async function openGateway(parts: {
  readonly config: Config
  readonly served: ReturnType<typeof gatewaySettings>
  readonly telemetry: Telemetry
  readonly reach: Connection
  readonly settings: DynamicSettings
  readonly settingsReader: SettingsReader
  readonly notReady: () => string[]
  readonly feeds: Feeds['describe']
}): Promise<Gateway> {
  const { config, served, telemetry, reach, settings, notReady, feeds } = parts
  const { router, transport, memory, isOutnumbered } = reach
  const { bus } = telemetry.processEvents
  const history = eventsPort(telemetry.processEvents)
  const slow = await SlowRequests.open(config.store.id, undefined, clock, router)
  settings.follow((now) => slow.adjust(now))
  const certificates: Certificates = new Certificates(config.transport.tls, () => gateway.tls, clock)
  const metrics = createMetrics(
    () => ({
      ...certificates.metrics(),
      ...tokenMetrics(gateway),
      ...readGatewayMetrics({
        router,
        transport,
        memory,
        events: bus,
        feeds,
        isReady: notReady().length === 0,
        inflight: gateway.inflight,
      }),
    }),
    new LoopDelay(clock),
  )
  const gateway: Gateway = await startGateway({
    ...served,
    router,
    storeId: config.store.id,
    hasStore: false,
    clusterIdentity: () => reach.following.follower.identity,
    isOutnumbered,
    conditions: () => [...certificates.conditions(), ...brokerConditions(transport, gateway, settings)],
    memory: memory.requests,
    version: VERSION,
    commit: COMMIT,
    network: () => transport.selector?.report(),
    feeds,
    readiness: () => {
      const reasons = notReady()
      const causes = [STOPPING, OUTNUMBERED].filter(({ message }) => reasons.includes(message))
      return { ready: reasons.length === 0, reasons, ...(causes.length > 0 && { causes }) }
    },
    clock,
    random,
    logger: telemetry.logger,
    metrics,
    metricsPage: metrics,
    events: bus,
    history,
    debug: {
      cpuProfile: (seconds, signal) => takeCpuProfile(seconds, clock, signal),
      heapProfile: (seconds, signal) => takeHeapProfile(seconds, clock, signal),
      bundle: () => makeBundle({ node: { router, notReady }, config, metrics, events: history, clock }),
    },
    settings,
    refreshSettings: parts.settingsReader.refresh,
    revocations: reach.revocations,
    tracer: telemetry.tracing,
    slow,
    recall: async (topic, query) => (topic === 'slow' ? slow.query(topic, query) : undefined),
  })
  followCluster(gateway, settings)
  return gateway
}
