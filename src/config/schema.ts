/**
 * The configuration schema: the type, default and description of every setting. The `placement` section is built from
 * the table in `placement/settings/table.ts`, and other shared defaults are imported from the components that own them.
 * The defaults of `store.dir` and `cluster.bootstrap.replicas` depend on other settings; see `dependentDefaults`.
 */

import { z } from 'zod'
import { DEFAULTS, LIMITS, present } from '../base/index.ts'
import { PLACEMENT_SETTINGS, type PlacementSection, type PlacementSetting } from '../placement/settings/index.ts'
import { DISK_LIMITS_DEFAULT, SCRUB_BYTES_PER_SECOND_DEFAULT } from '../storage/index.ts'
import { parseListen } from './address.ts'
import { feeds } from './feeds.ts'
import {
  brokerAddresses,
  choice,
  diskAmount,
  document,
  duration,
  flag,
  identifier,
  identifiers,
  type Leaf,
  labels,
  listen,
  optional,
  optionalPath,
  optionalText,
  origins,
  path,
  paths,
  percents,
  share,
  size,
  whole,
  writtenPath,
} from './leaf.ts'
import { MEMORY_BYTES_MIN } from './memory-limit.ts'
import { tokens } from './tokens.ts'

const KiB = 1024
const MiB = 1024 * KiB
const GiB = 1024 * MiB
const SECOND_MS = 1000
const MINUTE_MS = 60 * SECOND_MS
const HOUR_MS = 60 * MINUTE_MS

export interface SettingMeta {
  readonly leaf: Leaf<unknown>
  /** A Markdown description for the reference page. */
  readonly meaning: string
  /** Undefined if there is no default, or if it depends on other settings. */
  readonly default: unknown
  /** Whether the setting can change at run time. */
  readonly dynamic: boolean
  /** `value` redacts the whole value; `url` redacts only the credentials in it. */
  readonly secret?: 'value' | 'url'
}

/** Populated during module initialisation, and constant afterwards. */
const metas = new Map<z.ZodType, SettingMeta>()

function setting<T>(
  leaf: Leaf<T>,
  meaning: string,
  traits: Partial<Pick<SettingMeta, 'dynamic' | 'secret'>> & { readonly default?: NoInfer<T> } = {},
): z.ZodType<T> {
  const schema =
    traits.default === undefined ? leaf.schema : z._default<z.ZodType<T>>(leaf.schema, traits.default as never)
  metas.set(schema, { dynamic: false, ...traits, meaning, leaf: leaf as Leaf<unknown>, default: traits.default })
  return schema
}

/** Returns the metadata of a leaf of `configSchema`. */
export function metaOf(schema: z.ZodType): SettingMeta {
  return present(metas.get(schema), 'the meta data of a setting')
}

const pem = z.string().min(1).exactOptional()
const pemFile = writtenPath().exactOptional()

/** The option names match the `nats` client. */
const transportTls = z.strictObject({
  certFile: pemFile,
  cert: pem,
  keyFile: pemFile,
  key: pem,
  caFile: pemFile,
  ca: pem,
  handshakeFirst: z.boolean().exactOptional(),
  rejectUnauthorized: z.boolean().exactOptional(),
})

const gatewayTls = z.strictObject({ certFile: writtenPath(), keyFile: writtenPath(), caFile: pemFile })

function nullableMap<Map extends z.ZodObject>(map: Map, nullMeaning: string): Leaf<z.output<Map> | null> {
  const keys = Object.keys(map.shape)
  return document(map.nullable(), `null ${nullMeaning}, or a map with keys from ${keys.join(', ')}`, keys)
}

const cluster = z.strictObject({
  id: setting(
    identifier(),
    'cluster id, unique among clusters that share a broker. A data directory is bound to the cluster that created it',
    { default: 'dev' },
  ),
  join: setting(
    flag(),
    'only join an existing cluster, and never bootstrap one. `cluster.bootstrap` is then not needed. Set it on every store once the cluster exists',
    { default: false },
  ),
  bootstrap: z.strictObject({
    stores: setting(identifiers(), 'ids of the initial members; must be identical on all stores', {
      default: ['s1', 's2', 's3'],
    }),
    replicas: setting(
      whole(1, 9),
      'replication factor, from 1 to 9. Defaults to 3, or the number of initial members if that is lower',
    ),
    shards: setting(whole(1, 65_536), 'initial shard count; shards split as they grow', {
      default: DEFAULTS.bootstrap.shards,
    }),
  }),
})

const store = z.strictObject({
  id: setting(identifier(), 'store id, permanently bound to the data directory', { default: 's1' }),
  dir: setting(path('a directory'), 'data directory. Defaults to `./data/` followed by the store id'),
  labels: setting(
    labels(),
    'store labels. Replicas are spread across different values of `zone` and `host` where possible. `host` defaults to the host name',
    { default: {} },
  ),
  memoryBytes: setting(
    optional(size(MEMORY_BYTES_MIN, 1024 * GiB)),
    'the [memory budget](../operations/deployment.md#memory) of client requests, also in a storeless gateway. Defaults to a quarter of the cgroup limit or of physical memory, an eighth in an embedded member, and at most 2 GiB',
  ),
})

const transport = z.strictObject({
  servers: setting(
    brokerAddresses(),
    'NATS server addresses. Servers that they advertise are also used. A `tls://host:port` address requires TLS',
    {
      default: ['nats://127.0.0.1:4222'],
      secret: 'url',
    },
  ),
  embedded: setting(
    choice('auto', true, false),
    'whether to run an embedded broker on the first address: `true`, `false`, or `auto` (only if that address is loopback and free)',
    { default: 'auto' },
  ),
  tls: setting(
    optional(nullableMap(transportTls, 'to disable TLS')),
    'TLS options for broker connections, as in the `nats` client (`certFile`, `keyFile`, `caFile`, ...). `{}` requires TLS and `null` disables it; by default it is used if the server offers it. Files are read on every connect',
    { secret: 'value' },
  ),
  user: setting(optionalText('a string'), 'NATS user name, used with `transport.password`'),
  password: setting(optionalText('a string'), 'the password of `transport.user`', { secret: 'value' }),
  token: setting(
    optionalText('a string'),
    'NATS token, as an alternative to a user name. The embedded broker requires it of its clients. A store with `gateway.tokens` or `gateway.tls.caFile` starts that broker only with this or a password',
    { secret: 'value' },
  ),
  nkey: setting(optionalText('the seed of an NKey'), 'NKey seed (`SU...`), as an alternative to a user name', {
    secret: 'value',
  }),
  creds: setting(
    optionalPath('a .creds file'),
    'path of a NATS `.creds` file, as an alternative to a user name; read on every connect',
  ),
  clusterKey: setting(
    optionalText('a string of at least 32 characters'),
    'HMAC key of at least 32 characters, shared by all stores and native clients. Unauthenticated frames are dropped. Costs a few microseconds per frame',
    { secret: 'value' },
  ),
  clusterKeyAccepted: setting(
    optionalText('a string of at least 32 characters, or none'),
    'a second key to accept during a rolling key change, or `none` to accept unauthenticated frames',
    { secret: 'value' },
  ),
})

const storage = z.strictObject({
  engine: setting(
    choice('classic-level', 'rocksdb', 'memory'),
    'storage engine: `classic-level` (LevelDB), `rocksdb` (requires the npm package `rocksdb-native`) or `memory`. If unset, an existing directory keeps its engine. **Warning:** `memory` loses all data when the store stops',
    { default: 'classic-level' },
  ),
  compression: setting(
    optional(choice('snappy', 'none')),
    'compression of new LevelDB tables: `snappy` or `none`. If unset, a store compresses if its cluster recorded compression at the bootstrap, as a new one does without `none`, or if its directory has been compressed before. RocksDB cannot compress. See [deployment.md](../operations/deployment.md#compression)',
  ),
  logDir: setting(
    optionalPath('a directory'),
    'an existing directory for the Raft log, normally on its own disk. See [deployment.md](../operations/deployment.md#a-separate-log-disk)',
  ),
  logBytes: setting(
    optional(size(MiB, 1024 * GiB)),
    'size limit for the Raft log files of the whole store. Entries that a responsive follower needs may exceed it. Defaults to 5% of the disk, up to 1GiB',
  ),
  segmentBytes: setting(
    optional(size(4 * KiB, GiB)),
    'size of a log segment. Defaults to a sixteenth of `storage.logBytes`, up to 64MiB',
  ),
  overlayBytes: setting(
    size(64 * KiB, 16 * GiB),
    'memory limit for applied writes that are durable in the log but not yet flushed to the engine. LevelDB uses at most 1% of its disk, or 4MiB if that is more',
    {
      default: DEFAULTS.storage.overlayBytes,
    },
  ),
  cacheBytes: setting(
    optional(size(0, LIMITS.cacheBytesMax)),
    'memory limit of the [record cache](../operations/deployment.md#the-record-cache), which also holds scanned ranges and fills on demand; 0 disables it, and the maximum is 16GiB. Defaults to a quarter of `store.memoryBytes`, up to 512MiB',
  ),
  scrubBytesPerSecond: setting(
    size(0, 1024 * GiB),
    'maximum read rate of the background scrubber, which slows down under load. 0 checks only where corruption was already found. The first pass after startup runs at a quarter of this rate',
    { default: SCRUB_BYTES_PER_SECOND_DEFAULT, dynamic: true },
  ),
  disk: z.strictObject({
    reserve: setting(
      optional(diskAmount()),
      'free space below which the store accepts no more data, such as `2GiB` or `5%`; 0 disables the reserve. Defaults to 10% of the disk, up to 1GiB. A shard that needs such a store for its quorum rejects writes that add data with `DISK_FULL`; reads and deletes continue',
    ),
    warnAt: setting(percents(), 'disk usage thresholds that emit a warning event', {
      default: [...DISK_LIMITS_DEFAULT.warnAt],
    }),
  }),
})

const watch = z.strictObject({
  historyBytes: setting(
    size(MiB, 16 * GiB),
    'memory for the change history, from which slow or reconnecting watches resume; see [watch.md](../guides/watch.md)',
    { default: LIMITS.watchHistoryBytesDefault },
  ),
})

const raft = z.strictObject({
  tickMs: setting(whole(1, 10_000), 'the unit of `raft.electionTicks` and `raft.heartbeatTicks`, in milliseconds', {
    default: DEFAULTS.raft.tickMs,
  }),
  electionTicks: setting(whole(2, 1000), 'election timeout in ticks, randomised between one and two times this value', {
    default: DEFAULTS.raft.electionTicks,
  }),
  heartbeatTicks: setting(whole(1, 999), 'heartbeat interval in ticks', {
    default: DEFAULTS.raft.heartbeatTicks,
  }),
  preVote: setting(
    flag(),
    'run a pre-vote before each election, so that a replica that cannot win does not disrupt the group',
    { default: DEFAULTS.raft.preVote },
  ),
  checkQuorum: setting(flag(), 'make a leader step down when it loses contact with its quorum', {
    default: DEFAULTS.raft.checkQuorum,
  }),
  reads: setting(
    choice('readIndex', 'lease'),
    'how a leader confirms its leadership for a read: `readIndex` contacts a quorum. `lease` saves that round trip, but can return stale data after a machine is paused together with its clocks',
    { default: DEFAULTS.raft.reads },
  ),
  maxInflight: setting(whole(1, 65_536), 'maximum unacknowledged AppendEntries messages per follower', {
    default: DEFAULTS.raft.maxInflight,
  }),
  maxMessageBytes: setting(
    size(KiB, LIMITS.messageBytesMax),
    'maximum size of the entries in one AppendEntries message',
    {
      default: DEFAULTS.raft.maxMessageBytes,
    },
  ),
  compactEntries: setting(
    whole(1, 100_000_000),
    'log entries that an active shard retains for lagging followers, as far as `storage.logBytes` allows. If it is set, a follower that is further behind receives a snapshot; otherwise its entries are [kept](../operations/deployment.md#disk-space) until `placement.downAfter`',
    {
      default: DEFAULTS.raft.compactEntries,
    },
  ),
})

// The cast is safe, because the type and the schema are derived from the same table.
const placement = placementSection('placement.') as z.ZodType as z.ZodType<PlacementSection>

/** Builds the section of the placement settings whose names start with `prefix`. */
function placementSection(prefix: string): z.ZodObject {
  const shape: Record<string, z.ZodType> = {}
  for (const declared of Object.values<PlacementSetting>(PLACEMENT_SETTINGS)) {
    if (!declared.name.startsWith(prefix)) continue
    const [word = '', ...below] = declared.name.slice(prefix.length).split('.')
    shape[word] ??= below.length === 0 ? placementSetting(declared) : placementSection(`${prefix}${word}.`)
  }
  return z.strictObject(shape)
}

function placementSetting(declared: PlacementSetting): z.ZodType {
  const { meaning, dynamic } = declared
  if (declared.type === 'text') return setting(optionalText(declared.expected), meaning, { dynamic })
  const leaf = { whole, size, duration }[declared.type](declared.min, declared.max)
  if (declared.default === undefined) return setting(optional(leaf), meaning, { dynamic })
  return setting(leaf, meaning, { default: declared.default, dynamic })
}

const gateway = z.strictObject({
  listen: setting(listen(), 'HTTP listen address', {
    default: present(parseListen('127.0.0.1:8080'), 'the default of gateway.listen'),
  }),
  advertise: setting(
    optional(listen()),
    'the address that a store advertises to other stores and clients. Defaults to `gateway.listen`',
  ),
  tls: setting(
    nullableMap(gatewayTls, 'to disable TLS'),
    'enables HTTPS with `certFile` and `keyFile` (PEM). With `caFile`, clients must present a certificate signed by that CA',
    { default: null },
  ),
  tokens: setting(
    tokens(),
    'access tokens, each with `name`, `role`, `hash` and optional `prefixes` and `rate`; see [security.md](../operations/security.md)',
    { default: [], secret: 'value' },
  ),
  allowAnonymous: setting(
    flag(),
    'allow listening on a non-loopback address, or mounting in an application, without authentication',
    {
      default: false,
    },
  ),
  fastPath: setting(
    flag(),
    'serve the hot data routes directly from the socket. With `false`, Hono serves every route, more slowly',
    {
      default: true,
    },
  ),
  cors: z.strictObject({
    origins: setting(
      origins(),
      'origins that may call this gateway from a browser, such as `https://shop.example`. `*` allows all, and requires tokens or `gateway.allowAnonymous`',
      { default: [] },
    ),
  }),
  limits: z.strictObject({
    valueBytes: setting(size(1, LIMITS.valueBytesMax), 'maximum value size', {
      default: LIMITS.valueBytesMax,
      dynamic: true,
    }),
    inflight: setting(
      whole(1, 100_000),
      'upper bound of the adaptive concurrency limit; excess requests receive `429`',
      {
        default: DEFAULTS.gateway.inflightMax,
        dynamic: true,
      },
    ),
    inflightMin: setting(
      whole(1, 100_000),
      'lower bound of the adaptive concurrency limit; this many concurrent requests are admitted at any latency',
      {
        default: DEFAULTS.gateway.inflightMin,
        dynamic: true,
      },
    ),
    queueDelayMs: setting(
      whole(1, 60_000),
      'latency target of admission control. If even the fastest recent requests exceed it, the concurrency limit drops and excess requests receive `429`. Raise it for slow disks',
      { default: DEFAULTS.gateway.queueDelayMs, dynamic: true },
    ),
    keepAlive: setting(
      duration(SECOND_MS, HOUR_MS),
      'idle timeout of HTTP connections. It must exceed that of the load balancer, to avoid sporadic `502` responses; see [gateways.md](../operations/gateways.md#behind-a-load-balancer-or-proxy)',
      { default: DEFAULTS.gateway.keepAliveMs, dynamic: true },
    ),
  }),
})

const observability = z.strictObject({
  log: z.strictObject({
    level: setting(
      choice('debug', 'info', 'warn', 'error'),
      'minimum level logged to standard error: `debug`, `info`, `warn` or `error`',
      { default: 'info', dynamic: true },
    ),
    format: setting(
      choice('auto', 'json', 'pretty'),
      '`json`, `pretty`, or `auto` (pretty on a terminal, otherwise JSON)',
      {
        default: 'auto',
        dynamic: true,
      },
    ),
  }),
  events: z.strictObject({
    level: setting(choice('debug', 'info', 'warn', 'error'), 'minimum level stored in the event history', {
      default: 'debug',
      dynamic: true,
    }),
  }),
  slow: z.strictObject({
    after: setting(
      duration(1, MINUTE_MS),
      'latency threshold of the slow-request log; see [monitoring.md](../operations/monitoring.md#why-was-it-slow)',
      { default: DEFAULTS.slow.afterMs, dynamic: true },
    ),
    keys: setting(
      flag(),
      'include keys in the slow-request log, which is stored in the data directory and visible to administrators',
      {
        default: false,
        dynamic: true,
      },
    ),
  }),
  rpcLog: z.strictObject({
    enabled: setting(flag(), 'keep a log of the votes, appends and snapshots sent to other stores', {
      default: true,
      dynamic: true,
    }),
    maxRows: setting(
      whole(0, 10_000_000),
      'capacity of the RPC log in 64-byte rows; heartbeats get an additional 10%',
      { default: 200_000, dynamic: true },
    ),
  }),
  tracing: z.strictObject({
    otlp: setting(
      document(z.url({ protocol: /^https?$/ }).nullable(), 'null, or the HTTP URL of a collector'),
      'URL of an OpenTelemetry collector (OTLP over HTTP), such as `http://127.0.0.1:4318`; see [monitoring.md](../operations/monitoring.md#traces)',
      {
        default: null,
        dynamic: true,
        secret: 'url',
      },
    ),
    ratio: setting(
      share(),
      'sampling ratio for requests without a `traceparent`, from 0 to 1; capped at 50 traces per second and store',
      { default: DEFAULTS.tracing.ratio, dynamic: true },
    ),
  }),
})

export const configSchema = z.strictObject({
  cluster,
  store,
  transport,
  storage,
  watch,
  feeds: setting(
    feeds(),
    'change feeds to publish to NATS, each with `name`, `prefix` and `subject`; must be identical on all stores. See [feeds.md](../guides/feeds.md)',
    { default: [] },
  ),
  machines: setting(
    paths('JavaScript modules'),
    'modules whose exported state machines this store evaluates; see [machines.md](../guides/machines.md)',
    { default: [] },
  ),
  raft,
  placement,
  gateway,
  observability,
})

type DeepReadonly<T> = T extends (infer Item)[]
  ? readonly DeepReadonly<Item>[]
  : T extends object
    ? { readonly [Key in keyof T]: DeepReadonly<T[Key]> }
    : T

/** The parsed configuration, with sizes in bytes and durations in milliseconds. */
export type Config = DeepReadonly<z.output<typeof configSchema>>

/** Returns the defaults that depend on other settings, by name. `given` looks up those settings. */
export function dependentDefaults(given: (name: string) => unknown): ReadonlyMap<string, unknown> {
  const initialStores = given('cluster.bootstrap.stores') as readonly string[]
  return new Map<string, unknown>([
    ['store.dir', `./data/${String(given('store.id'))}`],
    // Limited by the number of initial stores.
    ['cluster.bootstrap.replicas', Math.min(DEFAULTS.bootstrap.replicas, initialStores.length)],
  ])
}
