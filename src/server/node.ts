import { planPlacementShard, type StoreId } from '../../shard-map/index.ts'
import { type Clock, type EventSink, MemoryBudget, type RpcRecorder, type Tracer } from '../base/index.ts'
import { Executor, type IsolatedHost, type MachineTable } from '../executor/index.ts'
import type { JsonValue } from '../machine/index.ts'
import { type PlacementDefaults, PlacementService } from '../placement/index.ts'
import { IdentityError, type ProcessInfo } from '../protocol/index.ts'
import { createRouter, type Router } from '../router/index.ts'
import {
  type DataStore,
  DISK_LIMITS_DEFAULT,
  type DiskLimits,
  type LogStore,
  logBytesFor,
  openDataStore,
  wasEverWritten,
} from '../storage/index.ts'
import {
  decodeStateRecord,
  type RaftSettings,
  RouterPort,
  StandaloneRouterPort,
  Store,
  type StoreOptions,
} from '../store/index.ts'
import { LateTransport, type Transport, type TransportOptions } from '../transport/index.ts'
import { AuditLog } from './audit/audit-log.ts'
import { decideBootstrap } from './identity/bootstrap.ts'
import { untilConnected } from './identity/claim.ts'
import { IdentityGuard } from './identity/identity-guard.ts'
import { RecoveryRecords } from './identity/recovery-records.ts'
import { createMachine } from './machines.ts'
import { brokerChecks, loneFounderConditions } from './membership/founding.ts'
import { LocalState } from './membership/local-state.ts'
import { Membership } from './membership/membership.ts'
import { BEACON_SUPPORT_ID, PeerGate } from './membership/peer-gate.ts'
import { surveyAtStartup } from './membership/survey.ts'
import { type NodeStorage, openStorage, type StorageOptions } from './node-storage.ts'
import { Closers } from './runtime/closers.ts'
import { VERSION } from './version.ts'

/** A sample suffices, because even thousands of replicas have the same few peers. */
const SAMPLED_REPLICAS_MAX = 200

/**
 * Composes a store from its directory, log, data store, transport, placement driver and router, and controls their
 * startup and shutdown order. `startNode` adds a gateway; `openStore` and `createCluster` use the node directly.
 */
export interface NodeOptions extends StorageOptions {
  /** The gateway's advertised `host:port`, or empty if there is no gateway. */
  readonly address: string
  readonly labels: Readonly<Record<string, string>>
  readonly overlayBytes: number
  /** See `DataStoreOptions`. */
  readonly runKeysMin?: number
  /** See `MemoryBudget`. */
  readonly memoryBytes?: number
  /** The disk reserve and warning thresholds. Uses the configuration defaults if absent. */
  readonly diskLimits?: DiskLimits
  /** The size of the change history. Uses the configuration default if absent. */
  readonly watchHistoryBytes?: number
  readonly bootstrap: { readonly stores: readonly string[]; readonly replicas: number; readonly shards: number }
  /** Forbids bootstrapping a cluster. */
  readonly join?: boolean | undefined
  /** The values of `bootstrap` that are not defaults. With `join`, only these describe the cluster. */
  readonly explicitBootstrap?: Partial<NodeOptions['bootstrap']>
  readonly raft: RaftSettings
  /** Placement settings that apply unless overridden cluster-wide. */
  readonly placement?: PlacementDefaults
  /** Validates cluster-wide settings. By default, only placement settings are accepted. */
  readonly acceptsSetting?: (name: string, value: JsonValue) => boolean
  readonly events: EventSink
  /** The application state machines that this store evaluates. */
  readonly machines?: MachineTable
  /** Runs further machines in another process. The node closes it. */
  readonly modules?: IsolatedHost | undefined
  /** Enables tracing. */
  readonly tracer?: Tracer
  /** Serves diagnostics queries; see `StoreOptions`. */
  readonly queryDiagnostics?: StoreOptions['queryDiagnostics']
  /** Called after the data directory is locked. */
  readonly openRpcLog?: () => Promise<RpcRecorder | undefined>
  /** Every frame carries the incarnation. `instance` is passed if `shared` is set. */
  readonly openTransport: (
    incarnation: string,
    instance?: Pick<TransportOptions, 'session' | 'admit'>,
  ) => Promise<Transport>
  /** Enables identity checks. Omit it if no other process can have the same id. */
  readonly shared?: SharedId
  /**
   * Makes a newly bootstrapped cluster upgrade its format version as soon as all stores support it, instead of on first
   * use. A new cluster needs no downgrade path, and a store failure could otherwise block the first watch or TTL.
   */
  readonly startsWithNewestFormat?: boolean
}

/** Options for detecting a duplicate store id, caused by misconfiguration or a copied directory. */
export interface SharedId {
  /** The cluster id, for error messages. */
  readonly cluster: string
  readonly processInfo: ProcessInfo
  /** Whether the broker starts with this process, so that running stores have yet to reconnect. */
  readonly hostsBroker?: boolean
  /** Opens a transport with a unique temporary address, used to claim the store id. */
  readonly openProbeTransport: () => Promise<Transport>
}

export interface Node {
  readonly id: string
  readonly store: Store
  readonly membership: Pick<Membership, 'identity' | 'isOutnumbered'>
  readonly router: Router
  readonly executor: Executor
  readonly log: LogStore
  readonly data: DataStore
  readonly transport: Transport
  /** Resolves on a fatal error, after which the process should exit. */
  readonly failed: Promise<Error>
  /** Returns the reasons why the store is not ready, or an empty list. */
  notReady(): string[]
  close(): Promise<void>
}

/** The options of a caller that supplies its own storage. */
type ComposeOptions = Omit<NodeOptions, 'dir' | 'engine' | 'logBytes' | 'segmentBytes'>

export async function openNode(options: NodeOptions): Promise<Node> {
  return composeNode(options, await openStorage(options))
}

/** Composes a node on storage supplied by the caller, and releases that storage on close. */
export async function composeNode(options: ComposeOptions, storage: NodeStorage): Promise<Node> {
  const { id, clock, tracer } = options
  const closers = new Closers()
  closers.add(() => storage.release())
  let fail: (error: Error) => void = () => {}
  const failed = new Promise<Error>((resolve) => {
    fail = resolve
  })
  try {
    const resources = await openResources({ options, storage, closers, fail })
    const { log, data, transport } = resources
    const { store, identity } = await createStore(resources)
    const { membership } = identity
    await startStore(resources, store, identity)
    const router = createRouter({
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
    const executor = new Executor({
      router,
      clock,
      random: options.random,
      machines: options.machines ?? new Map(),
      formats: store.formats,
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
    store.conditions.sources.push(() =>
      executor
        .failingMachines()
        .map((name) => ({ code: 'machine-failing', detail: `the machine ${name} has failed recently` })),
    )
    closers.add(async () => executor.close())
    const notReady = (): string[] => store.readiness.reasons()
    return {
      id,
      store,
      membership,
      router,
      executor,
      log,
      data,
      transport,
      failed,
      notReady,
      close: () => closers.closeAll(),
    }
  } catch (error) {
    await closers.closeAll()
    throw error
  }
}

/** State shared by all startup steps. */
interface Composition {
  readonly options: ComposeOptions
  readonly storage: NodeStorage
  readonly closers: Closers
  /** Reports a fatal error. */
  readonly fail: (error: Error) => void
}

/** The open resources that a store depends on. */
interface Resources extends Composition {
  readonly log: LogStore
  readonly data: DataStore
  readonly transport: Transport
  /** With identity checks, `late` stays disconnected until the id has been claimed through `probeOpening`. */
  readonly late: LateTransport | undefined
  readonly probeOpening: Promise<Transport> | undefined
}

/** The gate and the guard exist only with identity checks. The guard is created after the store. */
interface Identity {
  readonly membership: Membership
  readonly gate: PeerGate | undefined
  guard: IdentityGuard | undefined
}

async function openResources(composition: Composition): Promise<Resources> {
  const { options, storage, closers, fail } = composition
  const { id, clock, shared } = options
  // Connect to the broker in parallel with opening the log and the data.
  const probeOpening = shared?.openProbeTransport()
  closers.add(async () => (await probeOpening?.catch(() => undefined))?.close())
  const log = storage.openLog()
  closers.add(() => log.close())
  const data = await openDataStore({
    engine: storage.engine,
    overlayBytes: options.overlayBytes,
    runKeysMin: options.runKeysMin,
    clock,
    logger: options.logger,
    ownership: storage.ownership,
    hasLog: wasEverWritten(log),
    onFatal: fail,
  })
  closers.add(async () => {
    const [closed] = await Promise.allSettled([data.close()])
    const loss = await storage.findLoss?.()
    // A lost directory also explains a failure of the last flush.
    if (loss !== undefined) fail(loss)
    else if (closed.status === 'rejected') throw closed.reason
  })
  const late = shared === undefined ? undefined : new LateTransport(id, (run) => clock.soon(run))
  const transport = late ?? (await options.openTransport(storage.incarnation))
  closers.add(() => transport.close())
  return { ...composition, log, data, transport, late, probeOpening }
}

/** Creates the store and connects it to its transport, without starting it. */
async function createStore(resources: Resources): Promise<{ store: Store; identity: Identity }> {
  const { options, storage, log, data, transport, fail } = resources
  const { id, address, labels, bootstrap, clock, random, events, logger, raft, tracer } = options
  const peers = (): StoreId[] =>
    store.map.map.stores.filter((each) => each.id !== id && each.state !== 'gone').map((each) => each.id)
  const rpc = await options.openRpcLog?.()
  const audit = new AuditLog({ store: id, clock, events, transport, file: storage.audit, peers })
  const store: Store = new Store({
    info: { id, address, labels, incarnation: storage.incarnation, version: VERSION, state: 'up' },
    placementShard: planPlacementShard(bootstrap.stores, bootstrap.replicas),
    clock,
    random,
    log,
    data,
    transport,
    memory: new MemoryBudget(clock, options.memoryBytes),
    formatMark: storage.formatMark,
    events,
    logger,
    raft,
    rpc,
    tracer,
    createMachine,
    logLimits: storage.logLimits ?? { bytes: logBytesFor() },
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
    identify: (other) => identity.guard?.identify(other === BEACON_SUPPORT_ID ? id : other),
    // Stores of earlier releases send no beacons, but respond to the selector's pings.
    discovered: () =>
      [...identity.membership.contacts, ...(transport.selector?.report().peers ?? [])].map((peer) => peer.store),
    onRollback: (setBack) => identity.guard?.recordRollback(setBack),
    recovery: new RecoveryRecords(() => identity.guard, storage.reports),
    onFatal: fail,
  })
  resources.closers.add(() => audit.close())
  const identity: Identity = connectStore(resources, store)
  return { store, identity }
}

/** Routes incoming traffic to the store, unless it comes from another cluster. */
function connectStore({ options, storage, transport, closers }: Resources, store: Store): Identity {
  const { id, clock, events, shared, bootstrap, join = false } = options
  const membership = new Membership({
    ...options,
    incarnation: storage.incarnation,
    cluster: shared?.cluster ?? '',
    initialMembers: join ? [] : store.options.placementShard.replicas.map((replica) => replica.store),
    file: storage.cluster,
    local: new LocalState(store),
  })
  closers.add(() => membership.close())
  store.settings.follow(() => membership.refresh())
  store.conditions.sources.push(() => membership.conditions())
  if (!join && bootstrap.stores.join() === id) store.conditions.sources.push(() => loneFounderConditions(store))
  const gate = shared && new PeerGate(membership, transport, clock, (request) => store.onRequest(request))
  const identity: Identity = { membership, gate, guard: undefined }
  // The store responds to peers as soon as the transport is open, even before it has any state.
  transport.start({
    onItems: (from, lane, items, theirs) => {
      if (gate?.admitsItems(from, theirs) !== false) store.onItems(from, lane, items, theirs)
    },
    onRequest: (request) => (gate ?? store).onRequest(request),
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

/** Starts the store, after claiming its id if identity checks are enabled. */
async function startStore(resources: Resources, store: Store, identity: Identity): Promise<void> {
  const { options, closers, transport, late, probeOpening } = resources
  const { bootstrap, clock, logger, events, shared, placement: defaults, acceptsSetting } = options
  const placement = new PlacementService({
    bootstrap,
    clock,
    logger,
    events,
    transport,
    reportedBootstrap: options.join ? (options.explicitBootstrap ?? {}) : bootstrap,
    chooseIdentity: (map) => identity.membership.identityToPropose(map),
    ...(defaults === undefined ? {} : { defaults }),
    ...(acceptsSetting === undefined ? {} : { acceptsSetting }),
  })
  const start = async (): Promise<void> => {
    const found = await mayBootstrap(resources, store, identity)
    // Another instance may have superseded this one during the wait.
    if (closers.isClosing || store.state !== 'starting') return
    await store.start(placement, found, identity.guard?.setBack)
    if (found && options.startsWithNewestFormat) store.formats.requestNewest()
  }
  closers.add(() => store.stop())
  if (shared === undefined || late === undefined || probeOpening === undefined) await start()
  else await startUnderSharedId({ ...resources, shared, late, probeOpening }, store, identity, start)
}

type SharedResources = Resources & {
  readonly shared: SharedId
  readonly late: LateTransport
  readonly probeOpening: Promise<Transport>
}

async function startUnderSharedId(
  resources: SharedResources,
  store: Store,
  identity: Identity,
  start: () => Promise<void>,
): Promise<void> {
  const { options, closers, fail, probeOpening } = resources
  const guard = createIdentityGuard(resources, store, identity.membership)
  identity.guard = guard
  const probeTransport = await probeOpening
  const taken = claimStoreId(resources, identity, guard, probeTransport).then(start)
  closers.add(async () => {
    guard.close()
    await probeTransport.close()
    // Any error has already been reported below.
    await taken.catch(() => {})
  })
  const isInTime = await Promise.race([taken.then(() => true), timeout(options.clock, START_WAIT_MS)])
  // The broker or the id's current holder is unresponsive. Continue in the background, so that probes report the wait.
  if (isInTime === undefined) taken.catch(fail)
}

function createIdentityGuard(
  { options, shared, storage, log, data, transport }: SharedResources,
  store: Store,
  membership: Membership,
): IdentityGuard {
  const { id, clock, random, logger, bootstrap } = options
  const near = neighboursOnDisk(data)
  return new IdentityGuard({
    ...shared,
    id,
    incarnation: storage.incarnation,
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

/** Runs the startup sequence of `IdentityGuard`. */
async function claimStoreId(
  { options, storage, closers, late, shared }: SharedResources,
  { membership, gate }: Identity,
  guard: IdentityGuard,
  probeTransport: Transport,
): Promise<void> {
  const { stage, initialMembers } = membership.self
  const mayBootstrapAlone = stage === 'empty' && initialMembers === options.id
  await untilConnected(options.clock, probeTransport, shared.hostsBroker === true && mayBootstrapAlone)
  await surveyAtStartup(membership, probeTransport, options.clock, shared)
  await guard.claim(probeTransport, (map) => membership.isForeignMap(map))
  await probeTransport.close()
  if (closers.isClosing) return
  storage.join?.()
  await guard.begin()
  const admit: TransportOptions['admit'] = (address, incarnation, session) =>
    gate?.admitsInstance(address, incarnation) ? guard.admit(address, incarnation, session) : 'never'
  const instance = { session: guard.session, admit }
  await late.become(await options.openTransport(storage.incarnation, instance))
  membership.start(late, guard.session)
  await guard.confirmUnique()
  if (!closers.isClosing) guard.startAnnouncing()
}

/** Returns whether this store may bootstrap the cluster. Rejects if its id is registered with other data. */
async function mayBootstrap(
  { options, storage, transport, fail }: Resources,
  store: Store,
  { membership, gate }: Identity,
): Promise<boolean> {
  const { id, clock } = options
  const { incarnation } = storage
  const initialMembers = store.options.placementShard.replicas.map((replica) => replica.store)
  if (options.join || !initialMembers.includes(id) || membership.self.stage !== 'empty') return false
  const broker = gate && brokerChecks(membership, gate, transport, options)
  const decision = decideBootstrap({ clock, transport, id, incarnation, initialMembers, broker })
  const verdict = await Promise.race([decision, timeout(clock, BOOTSTRAP_WAIT_MS)])
  if (verdict?.kind === 'refuse') throw new IdentityError('STORE_MISMATCH', verdict.reason)
  // No majority has responded yet. Keep waiting in the background, so that probes can report why it is not ready.
  if (verdict === undefined)
    decision.then((late) => {
      if (late.kind === 'refuse') fail(new IdentityError('STORE_MISMATCH', late.reason))
      else if (late.kind === 'found') {
        store.found()
        if (options.startsWithNewestFormat) store.formats.requestNewest()
      }
    }, fail)
  return verdict?.kind === 'found'
}

/** How long startup waits for the bootstrap decision before continuing without it. */
const BOOTSTRAP_WAIT_MS = 1_500
/** How long startup waits for the identity check before the gateway opens and reports "not ready". */
const START_WAIT_MS = 3_000

function timeout(clock: Clock, forMs: number): Promise<undefined> {
  return new Promise((resolve) => {
    clock.after(forMs, () => resolve(undefined))
  })
}

/** Returns the peer stores named in the replica states on disk. */
function neighboursOnDisk(data: Pick<DataStore, 'groups' | 'state'>): StoreId[] {
  const stores = new Set<StoreId>()
  let seen = 0
  for (const group of data.groups()) {
    if (++seen > SAMPLED_REPLICAS_MAX) break
    const state = data.state(group)
    const record = state === undefined ? 'none' : decodeStateRecord(state)
    // Replica recovery handles unreadable state.
    if (typeof record === 'string') continue
    for (const { store } of record.shard.replicas) stores.add(store)
  }
  return [...stores]
}
