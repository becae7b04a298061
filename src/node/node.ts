/**
 * A node is one store, assembled in a process. This file starts and stops it.
 *
 * Raft assumes that a voter is one process that remembers its votes and its log. A starting store cannot assume that:
 * its id may be in use, and its directory may be empty, a stale copy or that of another cluster. It must find out
 * before it takes part in Raft, and yet respond to peers, because they may be starting too and waiting for it.
 *
 * ## Callers
 *
 *   flotilla start, startStore, openStore with a gateway -> startNode -> openNode -> composeNode
 *   openStore, createCluster ---------------------------------------> openNode -> composeNode
 *   the simulator, on a simulated disk ---------------------------------------> composeNode
 *
 * `startNode` adds the gateway and diagnostics, and `openNode` checks the releases of the running stores
 * (`release-check.ts`) and locks the data directory.
 *
 * ## Start-up
 *
 * 1. Open the log, the data store and the transport. On a broker (`options.shared`), the transport is a placeholder,
 *    and a probe transport connects from a temporary address meanwhile.
 * 2. Create the store, and route the transport's traffic to it. It has no replicas yet.
 * 3. On a broker, look for other clusters, claim the store id, and only then connect under it (`claimStoreId`).
 * 4. Decide whether to bootstrap the cluster, and start the replicas, which replay the log (`startReplicas`).
 * 5. Create the router and the executor.
 *
 * ## Shutdown
 *
 * Each step registers what it opens, and `close` runs that list backwards: the executor, the claim, the store, a
 * pending change of compression, the cluster membership, the audit log, the transport, the data store, the log, the
 * probe transport and the directory lock. An error does not stop the later closers. The caller closes the router, and
 * for a graceful stop first transfers leadership and drains the executor, as `start-node.ts` does.
 *
 * ## Failures
 *
 * - A step rejects: everything opened so far is closed, including the caller's storage, and `composeNode` rejects.
 * - The broker, the id's holder or a majority of the initial members is silent: steps 3 and 4 continue in the
 *   background after a time limit, and the node is returned, but not ready. A later refusal resolves `failed`.
 * - The node is closed or superseded during those steps: they check for that after their waits, and start no replicas.
 * - A fatal error resolves `failed`, and the caller closes the node.
 *
 * Waiting for steps 3 and 4 without a limit would be simpler, but no gateway could then report the wait.
 */

import { PLACEMENT_SHARD, planPlacementShard, type StoreId } from '../../shard-map/index.ts'
import { type Logger, MemoryBudget, type RpcRecorder, sleep } from '../base/index.ts'
import { Executor } from '../executor/index.ts'
import { AuditLog } from '../features/audit/index.ts'
import {
  addFeatures,
  featureAdmin,
  featureTasks,
  type RouterWithFeatures,
  type StoreFeatures,
} from '../features/index.ts'
import {
  brokerChecks,
  ClusterMembership,
  decideBootstrap,
  IdentityGuard,
  LocalState,
  loneFounderConditions,
  neighboursOnDisk,
  PeerGate,
  PeerReleases,
  RecoveryRecords,
  surveyAtStartup,
  untilConnected,
} from '../identity/index.ts'
import { watchInstallation } from '../installation/index.ts'
import { PlacementService } from '../placement/index.ts'
import { type Condition, IdentityError } from '../protocol/index.ts'
import { createRouter, type StoreRouter } from '../router/index.ts'
import {
  type Compression,
  type DataStore,
  DISK_LIMITS_DEFAULT,
  defaultCacheBytes,
  type LogStore,
  logBytesFor,
  openDataStore,
  wasEverWritten,
} from '../storage/index.ts'
import { RouterPort, StandaloneRouterPort, Store } from '../store/index.ts'
import { requireSupportedNode, VERSION } from '../system/index.ts'
import { LateTransport, type Transport, type TransportOptions } from '../transport/index.ts'
import { Closers } from './closers.ts'
import { followClusterCompression, foundingSettings } from './cluster-compression.ts'
import { createMachine } from './machines.ts'
import type { NodeOptions, SharedId } from './node-options.ts'
import { type NodeStorage, openStorage, type StorageOptions, type StorageSizes } from './node-storage.ts'
import { checkReleases } from './release-check.ts'

/** How long startup waits for the bootstrap decision before continuing without it. */
const BOOTSTRAP_WAIT_MS = 1_500
/** How long startup waits for the identity check before the gateway opens and reports "not ready". */
const START_WAIT_MS = 3_000

export interface Node {
  readonly id: string
  readonly store: Store
  readonly membership: Pick<ClusterMembership, 'identity' | 'isOutnumbered'>
  readonly features: StoreFeatures
  readonly router: RouterWithFeatures
  readonly executor: Executor
  readonly log: LogStore
  readonly data: DataStore
  readonly transport: Transport
  readonly storageSizes: StorageSizes | undefined
  /** Resolves on a fatal error, after which the process should exit. */
  readonly failed: Promise<Error>
  /** Returns the reasons why the store is not ready, or an empty list. */
  notReady(): string[]
  /** How the engine now writes new tables. */
  compression(): Compression
  close(): Promise<void>
}

/** What the first step has opened, and how later steps register a closer or report a fatal error. */
interface Resources {
  readonly options: NodeOptions
  readonly storage: NodeStorage
  readonly log: LogStore
  readonly data: DataStore
  readonly transport: Transport
  readonly closers: Closers
  readonly fail: (error: Error) => void
}

/** The gate, the releases and the guard exist only on a broker. The guard is created after the store. */
interface Identity {
  readonly membership: ClusterMembership
  readonly gate: PeerGate | undefined
  readonly releases: PeerReleases | undefined
  guard: IdentityGuard | undefined
}

export async function openNode(options: NodeOptions & StorageOptions): Promise<Node> {
  requireSupportedNode()
  const shared = options.shared && (await checkReleases(options, options.shared))
  const storage = await openStorage(options).catch(async (error: unknown) => {
    if (shared !== options.shared) await (await shared?.openProbeTransport())?.close()
    throw error
  })
  const node = await composeNode({ ...options, ...(shared && { shared }) }, storage)
  const stopWatching = reportReplacedFiles(node.store, options.logger)
  return { ...node, close: () => node.close().finally(stopWatching) }
}

/** Composes a node on storage supplied by the caller, and releases that storage on close. */
export async function composeNode(options: NodeOptions, storage: NodeStorage): Promise<Node> {
  const { id, clock, shared } = options
  const closers = new Closers()
  closers.add(() => storage.release())
  const { promise: failed, resolve: fail } = Promise.withResolvers<Error>()
  try {
    // 1. Open the resources. The broker can reject the probe long before step 3 awaits it and reports the failure.
    const probeOpening = shared?.openProbeTransport()
    const probeIfOpened = probeOpening?.catch(() => undefined)
    closers.add(async () => (await probeIfOpened)?.close())
    const log = storage.openLog()
    closers.add(() => log.close())
    const data = await openData(options, storage, log, fail)
    closers.add(() => closeData(data, storage, fail))
    const late = shared === undefined ? undefined : new LateTransport(id, (run) => clock.soon(run))
    const transport = late ?? (await options.openTransport(storage.incarnation))
    closers.add(() => transport.close())
    const resources: Resources = { options, storage, log, data, transport, closers, fail }

    // 2. Create the store.
    const rpc = await options.openRpcLog?.()
    const store = createStore(resources, rpc, () => identity)
    const features = addFeatures(store, new RecoveryRecords(() => identity.guard, storage.reports))
    const identity: Identity = connectStore(resources, store)
    const { membership } = identity
    const placement = createPlacement(resources, membership)
    followClusterCompression(options, storage, store.settings, closers, fail)
    closers.add(() => store.stop())

    // 3 and 4. Claim the store id if another process could have it, and start the replicas.
    const start = (): Promise<void> => startReplicas(resources, store, identity, placement)
    if (shared === undefined || late === undefined || probeOpening === undefined) {
      await start()
    } else {
      const guard = createIdentityGuard(resources, shared, store, membership)
      identity.guard = guard
      const probeTransport = await probeOpening
      const started = claimStoreId(resources, shared, { ...identity, guard }, probeTransport, late).then(start)
      closers.add(async () => {
        guard.close()
        await probeTransport.close()
        // Any error has already been reported below.
        await started.catch(() => {})
      })
      const isInTime = await Promise.race([started.then(() => true), sleep(clock, START_WAIT_MS)])
      if (isInTime === undefined) started.catch(fail)
    }

    // 5. Create the components that send requests to this store and to others.
    const router = createLocalRouter(resources, store)
    const executor = createExecutor(options, store, router)
    closers.add(async () => executor.close())
    const notReady = (): string[] => store.readiness.reasons()
    const close = (): Promise<void> => closers.closeAll()
    const { engine, sizes: storageSizes } = storage
    const compression = (): Compression => (engine.kind === 'classic-level' && engine.compression?.current) || 'none'
    const parts = { store, features, membership, router, executor, log, data, transport }
    return { id, ...parts, storageSizes, failed, notReady, compression, close }
  } catch (error) {
    await closers.closeAll()
    throw error
  }
}

function openData(
  options: NodeOptions,
  storage: NodeStorage,
  log: LogStore,
  fail: Resources['fail'],
): Promise<DataStore> {
  const { clock, memoryBytes } = options
  return openDataStore({
    engine: storage.engine,
    overlayBytes: options.overlayBytes,
    cacheBytes: options.cacheBytes ?? (memoryBytes === undefined ? undefined : defaultCacheBytes(memoryBytes)),
    runKeysMin: options.runKeysMin,
    rangeCacheLimits: options.rangeCacheLimits,
    clock,
    logger: options.logger,
    ownership: storage.ownership,
    hasLog: wasEverWritten(log),
    onFatal: fail,
  })
}

async function closeData(data: DataStore, storage: NodeStorage, fail: Resources['fail']): Promise<void> {
  const [closed] = await Promise.allSettled([data.close()])
  const loss = await storage.findLoss?.()
  // A lost directory also explains a failure of the last flush.
  if (loss !== undefined) fail(loss)
  else if (closed.status === 'rejected') throw closed.reason
}

/** `identity` is available only once the store exists. */
function createStore(resources: Resources, rpc: RpcRecorder | undefined, identity: () => Identity): Store {
  const { options, storage, log, data, transport, fail } = resources
  const { id, address, bootstrap, clock, random, events, logger, raft, tracer } = options
  const labels = { ...options.defaultLabels, ...options.labels }
  const peers = (): StoreId[] =>
    store.map.map.stores.filter((each) => each.id !== id && each.state !== 'gone').map((each) => each.id)
  const audit = new AuditLog({ store: id, clock, events, transport, file: storage.audit, peers })
  options.followChanges?.(audit.record)
  const store: Store = new Store({
    info: { id, address, labels, incarnation: storage.incarnation, version: VERSION, state: 'up' },
    configuredLabels: options.labels,
    placementShard: planPlacementShard(bootstrap.stores, bootstrap.replicas),
    clock,
    random,
    log,
    data,
    transport,
    memory: new MemoryBudget(clock, options.memoryBytes),
    formatMark: storage.formatMark,
    formatRead: options.formatRead,
    revocationFile: storage.revocation,
    events,
    logger,
    raft,
    rpc,
    tracer,
    createMachine,
    logLimits: storage.logLimits ?? { bytes: logBytesFor() },
    downAfterMs: options.placement?.downAfterMs,
    diskSpace: storage.space,
    probeDisk:
      storage.probe &&
      (async (disk) => {
        const loss = await storage.probe?.(disk)
        if (loss !== undefined) store.fail(loss)
      }),
    diskLimits: options.diskLimits ?? DISK_LIMITS_DEFAULT,
    watchHistoryBytes: options.watchHistoryBytes,
    queryDiagnostics: (topic, query) =>
      topic === 'audit' ? audit.query(query) : options.queryDiagnostics?.(topic, query),
    auditDelete: audit.observe,
    identify: (other) => identity().guard?.identify(other),
    discovered: () => identity().membership.contacts.map((peer) => peer.store),
    onRollback: (setBack) => identity().guard?.recordRollback(setBack),
    onFatal: fail,
  })
  resources.closers.add(() => audit.close())
  return store
}

/** Routes incoming traffic to the store, unless it comes from another cluster. */
function connectStore({ options, storage, transport, closers }: Resources, store: Store): Identity {
  const { id, clock, events, shared, bootstrap, join = false } = options
  const membership = new ClusterMembership({
    ...options,
    incarnation: storage.incarnation,
    release: VERSION,
    cluster: shared?.cluster ?? '',
    initialMembers: join ? [] : store.options.placementShard.replicas.map((replica) => replica.store),
    file: storage.cluster,
    local: new LocalState(store),
  })
  closers.add(() => membership.close())
  store.settings.follow(() => membership.refresh())
  store.addService(() => ({ conditions: () => membership.conditions() }))
  if (!join && bootstrap.stores.join() === id)
    store.addService(() => ({ conditions: () => loneFounderConditions(store) }))
  const releases = shared && new PeerReleases(membership, transport, clock, events)
  if (releases !== undefined) store.addService(() => ({ conditions: () => releases.conditions() }))
  const gate = releases && new PeerGate(membership, releases, clock, (request) => store.onRequest(request))
  const identity: Identity = { membership, gate, releases, guard: undefined }
  // The store responds to peers as soon as the transport is open, even before it has any state.
  transport.start({
    onItems: (from, lane, items, theirs) => {
      if (gate?.admitsItems(from, theirs) !== false) store.onItems(from, lane, items, theirs)
    },
    onRequest: (request) => (gate ?? store).onRequest(request),
    onWatermark: (from, watermark, theirs) => {
      if (gate?.isMember(from, theirs) !== false) store.revocations.hear(from, watermark)
    },
    onState: (state) => {
      if (state === 'open') {
        membership.query()
        identity.guard?.connected()
      }
      events.emit({ type: `transport_${state}` })
    },
    onAnnouncement: (announcement) => {
      if (gate?.admitsAnnouncement(announcement)) identity.guard?.onAnnouncement(announcement)
    },
  })
  return identity
}

function createPlacement({ options, transport }: Resources, membership: ClusterMembership): PlacementService {
  const { bootstrap, clock, logger, events, placement: defaults, acceptsSetting } = options
  return new PlacementService({
    tasks: featureTasks,
    bootstrap,
    clock,
    logger,
    events,
    transport,
    reportedBootstrap: options.join ? (options.explicitBootstrap ?? {}) : bootstrap,
    chooseIdentity: (map) => membership.identityToPropose(map),
    foundingSettings: foundingSettings(options.compression),
    ...(defaults === undefined ? {} : { defaults }),
    ...(acceptsSetting === undefined ? {} : { acceptsSetting }),
  })
}

function createIdentityGuard(
  { options, storage, log, data, transport }: Resources,
  shared: SharedId,
  store: Store,
  membership: ClusterMembership,
): IdentityGuard {
  const { id, clock, random, logger, bootstrap } = options
  const near = neighboursOnDisk(data)
  return new IdentityGuard({
    ...shared,
    id,
    incarnation: storage.incarnation,
    release: VERSION,
    clock,
    random,
    logger,
    record: storage.generations,
    transport,
    registeredAs: (other) => store.map.map.stores.find((each) => each.id === other)?.incarnation,
    stores: () => [
      ...new Set([
        ...(options.join ? [] : bootstrap.stores),
        ...near,
        ...membership.contacts.map((each) => each.store),
        ...store.map.map.stores.map((each) => each.id),
      ]),
    ],
    hasData: () => store.replicas.size > 0 || near.length > 0,
    promises: () => log.stats().syncs,
    onSuperseded: (reason) => {
      void transport.abandon()
      store.fail(reason)
    },
  })
}

/** Runs the start-up sequence of `IdentityGuard`, and connects `late` under the store id. */
async function claimStoreId(
  { options, storage, closers }: Resources,
  shared: SharedId,
  { membership, gate, releases, guard }: Identity & { readonly guard: IdentityGuard },
  probeTransport: Transport,
  late: LateTransport,
): Promise<void> {
  const { stage, initialMembers } = membership.self
  const mayBootstrapAlone = stage === 'empty' && initialMembers === options.id
  await untilConnected(options.clock, probeTransport, shared.hostsBroker === true && mayBootstrapAlone)
  await shared.checkReleases?.()
  await surveyAtStartup(membership, probeTransport, options.clock, shared)
  await guard.claim(probeTransport, (map) => membership.isForeignMap(map))
  await probeTransport.close()
  if (closers.isClosing) return
  storage.join?.()
  await guard.begin()
  const admit: TransportOptions['admit'] = (address, incarnation, session) =>
    gate?.admitsInstance(incarnation) ? guard.admit(address, incarnation, session) : 'never'
  const instance = { session: guard.session, admit }
  const opened = await options.openTransport(storage.incarnation, instance)
  await late.become(opened, (store) => releases?.isSupported(store) === true)
  membership.start(late, guard.session)
  await guard.confirmUnique()
  if (!closers.isClosing) guard.startAnnouncing()
}

async function startReplicas(
  resources: Resources,
  store: Store,
  identity: Identity,
  placement: PlacementService,
): Promise<void> {
  const { closers, options, fail } = resources
  const decision = decideWhetherToBootstrap(resources, store, identity)
  const isFounder = await Promise.race([decision, sleep(options.clock, BOOTSTRAP_WAIT_MS)])
  // Another instance may have superseded this one during the wait.
  if (closers.isClosing || store.state !== 'starting') return
  await store.start(placement, isFounder === true, identity.guard?.setBack)
  // No majority had responded. The store runs meanwhile, so that probes can report why it is not ready. It would ignore
  // a decision that it received while starting.
  if (isFounder === undefined) decision.then((isLateFounder) => (isLateFounder ? store.found() : undefined)).catch(fail)
}

/** Resolves with whether this store may bootstrap the cluster. Rejects if its id is registered with other data. */
async function decideWhetherToBootstrap(
  { options, storage, transport }: Resources,
  store: Store,
  { membership, releases }: Identity,
): Promise<boolean> {
  const { id, clock } = options
  const { incarnation } = storage
  const initialMembers = store.options.placementShard.replicas.map((replica) => replica.store)
  if (options.join || !initialMembers.includes(id) || membership.self.stage !== 'empty') return false
  const broker = releases && brokerChecks(membership, releases, transport, options)
  const verdict = await decideBootstrap({ clock, transport, id, incarnation, initialMembers, broker })
  if (verdict.kind === 'refuse') throw new IdentityError('STORE_MISMATCH', verdict.reason)
  return verdict.kind === 'found'
}

function createLocalRouter({ options, transport }: Resources, store: Store): StoreRouter & RouterWithFeatures {
  const { id, clock, tracer } = options
  const router = createRouter({
    addAdmin: featureAdmin,
    clock,
    transport,
    random: options.random,
    local: options.shared === undefined ? new StandaloneRouterPort(store) : new RouterPort(store),
    memory: store.options.memory,
    anyStore: () => id,
    close: async () => {},
    ...(tracer === undefined ? {} : { tracer }),
  })
  store.unfinished.lockResolver = router.locks
  return router
}

function createExecutor(options: NodeOptions, store: Store, router: StoreRouter): Executor {
  const { clock } = options
  const executor = new Executor({
    router,
    clock,
    random: options.random,
    machines: options.machines ?? new Map(),
    leads: ({ shard, rangeEpoch }) => {
      const replica = store.replicas.get(shard)
      return replica?.isLeader === true && replica.shard.epoch.range === rangeEpoch
    },
    modules: options.modules,
    memoryBytes: store.options.memory.limitBytes,
    logger: options.logger,
    onFatal: (error) => store.fail(error),
  })
  store.executor = executor
  store.addService(() => ({
    sweep(nowMs) {
      if (store.replicas.get(PLACEMENT_SHARD)?.isLeader === true) executor.tidy(nowMs)
    },
    conditions: () =>
      executor
        .failingMachines()
        .map((name) => ({ code: 'machine-failing', detail: `the machine ${name} has failed recently` })),
  }))
  return executor
}

/** Returns a function that ends the reports. */
function reportReplacedFiles(store: Store, logger: Logger): () => void {
  const detail = "the package's files have been replaced or removed, so the store needs a restart"
  let conditions: readonly Condition[] = []
  store.addService(() => ({ conditions: () => conditions }))
  return watchInstallation((isReplaced) => {
    conditions = isReplaced ? [{ code: 'restart-required', detail }] : []
    if (isReplaced) logger.log('warn', detail)
  })
}
