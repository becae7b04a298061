/**
 * The one schema of the configuration: every setting with its kind, its default and its nature. Everything else in this folder reads it; nothing
 * repeats it. Defaults that others go by, too, come from those. The defaults of `store.dir` and `cluster.bootstrap.replicas` depend on other settings and are filled in by the loader.
 */
import { z } from 'zod'
import { PLAN_SETTINGS_DEFAULT } from '../../../shard-map/index.ts'
import { DEFAULTS, LIMITS, present } from '../../base/index.ts'
import { DISK_LIMITS_DEFAULT, SCRUB_BYTES_PER_SECOND_DEFAULT } from '../../storage/index.ts'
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
  percents,
  share,
  size,
  whole,
  writtenPath,
} from './leaf.ts'
import { tokens } from './tokens.ts'

const KiB = 1024
const MiB = 1024 * KiB
const GiB = 1024 * MiB
const SECOND_MS = 1000
const MINUTE_MS = 60 * SECOND_MS
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS

/** What is known of a setting beyond its schema. */
export interface SettingMeta {
  readonly leaf: Leaf<unknown>
  /** For people, in Markdown: what it does, without its default. */
  readonly meaning: string
  /** The effective value where nothing is said; undefined where there is none, or where it depends on other settings. */
  readonly default: unknown
  /** May change while the process runs. */
  readonly dynamic: boolean
  /** `value`: never shown. `url`: credentials inside of it are never shown. */
  readonly secret?: 'value' | 'url'
}

/** Filled while this module loads, constant afterwards. */
const metas = new Map<z.ZodType, SettingMeta>()

function setting<T>(
  leaf: Leaf<T>,
  meaning: string,
  nature: Partial<Pick<SettingMeta, 'dynamic' | 'secret'>> & { readonly default?: NoInfer<T> } = {},
): z.ZodType<T> {
  const schema =
    nature.default === undefined ? leaf.schema : z._default<z.ZodType<T>>(leaf.schema, nature.default as never)
  metas.set(schema, { dynamic: false, ...nature, meaning, leaf: leaf as Leaf<unknown>, default: nature.default })
  return schema
}

/** The meta data of a leaf of `configSchema`. */
export function metaOf(schema: z.ZodType): SettingMeta {
  return present(metas.get(schema), 'the meta data of a setting')
}

const pem = z.string().min(1).exactOptional()
const pemFile = writtenPath().exactOptional()

/** Names as in the `nats` client. */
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

/** A map that may also be null. */
function nullableMap<Map extends z.ZodObject>(map: Map, nullMeans: string): Leaf<z.output<Map> | null> {
  const keys = Object.keys(map.shape)
  return document(map.nullable(), `null ${nullMeans}, or a map with some of ${keys.join(', ')}`, keys)
}

const cluster = z.strictObject({
  id: setting(
    identifier(),
    'names the cluster; clusters that share a broker need different names. A data directory stays with the cluster that it began in',
    { default: 'dev' },
  ),
  bootstrap: z.strictObject({
    stores: setting(identifiers(), 'who founds the cluster; the same on every store', { default: ['s1', 's2', 's3'] }),
    replicas: setting(whole(1, 9), 'copies of every shard, 1 to 9; without a word 3, or as many as there are founders'),
    shards: setting(whole(1, 65_536), 'how many shards a new cluster begins with; they are split as they grow', {
      default: DEFAULTS.bootstrap.shards,
    }),
  }),
})

const store = z.strictObject({
  id: setting(identifier(), 'names this store, for as long as its data lives', { default: 's1' }),
  dir: setting(path('a directory'), 'where everything durable lives; without a word `./data/` and the id'),
  labels: setting(
    labels(),
    'replicas of a shard are kept in different zones (`zone`) and on different hosts (`host`) where that is possible; other names are for people',
    { default: {} },
  ),
})

const transport = z.strictObject({
  servers: setting(
    brokerAddresses(),
    'NATS servers, tried in turn, and after them those that they tell of in their cluster; `tls://host:port` is never spoken with unencrypted',
    {
      default: ['nats://127.0.0.1:4222'],
      secret: 'url',
    },
  ),
  embedded: setting(
    choice('auto', true, false),
    'whether this process hosts the broker on the first address: `false`, `true`, or only where that address is loopback and nobody listens there',
    { default: 'auto' },
  ),
  tls: setting(
    optional(nullableMap(transportTls, 'to refuse encryption')),
    'encryption between store and broker, as in the `nats` client: `certFile`, `keyFile`, `caFile`, ...; `{}` insists on it, `null` refuses it, and without either it is taken where a server offers it. Files are read at each connect',
    { secret: 'value' },
  ),
  user: setting(optionalText('a text'), 'the user at the broker, with `transport.password`'),
  password: setting(optionalText('a text'), 'the password of `transport.user`', { secret: 'value' }),
  token: setting(optionalText('a text'), 'a token for the broker, instead of a user', { secret: 'value' }),
  nkey: setting(optionalText('the seed of an NKey'), 'the seed of an NKey (`SU...`), instead of a user', {
    secret: 'value',
  }),
  creds: setting(optionalPath('a .creds file'), 'the path of a `.creds` file, instead of a user; read at each connect'),
  clusterKey: setting(
    optionalText('a secret text of at least 32 characters'),
    'a secret of at least 32 characters that all stores and NATS clients share: frames without its seal are dropped. Costs some microseconds per frame',
    { secret: 'value' },
  ),
  clusterKeyAccepted: setting(
    optionalText('a secret text of at least 32 characters, or none'),
    'what else is accepted while keys are exchanged, one store after the other: another key, or `none` for frames without a seal',
    { secret: 'value' },
  ),
})

const storage = z.strictObject({
  engine: setting(
    choice('classic-level', 'rocksdb', 'memory'),
    '`classic-level` is LevelDB; `rocksdb` needs the npm package of that name and is probed first; `memory` forgets everything',
    { default: 'classic-level' },
  ),
  segmentBytes: setting(size(4 * KiB, GiB), 'size of a log segment', { default: DEFAULTS.storage.segmentBytes }),
  overlayBytes: setting(
    size(64 * KiB, 16 * GiB),
    'how much applied data may wait in memory for its flush; the log has it already',
    {
      default: DEFAULTS.storage.overlayBytes,
    },
  ),
  scrubBytesPerSecond: setting(
    size(0, 1024 * GiB),
    'the data are read through for damage no faster than this, and slower while the store is busy; 0 looks only where damage was met already. The first reading after a start takes four times as long',
    { default: SCRUB_BYTES_PER_SECOND_DEFAULT, dynamic: true },
  ),
  disk: z.strictObject({
    reserve: setting(
      optional(diskAmount()),
      'a store with less free than this takes no more data: `2GiB`, or a part of the disk such as `5%`; 0 keeps nothing back. Absent: a tenth of the disk, 1GiB at most. A shard that has no quorum without such stores refuses writes that grow data with `DISK_FULL`, while reads and deletes go on',
    ),
    warnAt: setting(percents(), 'shares of the disk in use at which there is a warning event', {
      default: [...DISK_LIMITS_DEFAULT.warnAt],
    }),
  }),
})

const watch = z.strictObject({
  historyBytes: setting(
    size(MiB, 16 * GiB),
    'memory for the latest changes of watched shards, so that a watch that comes back or is slow misses nothing; see [watch.md](../guides/watch.md#how-far-back-a-watch-can-begin)',
    { default: LIMITS.watchHistoryBytesDefault },
  ),
})

const raft = z.strictObject({
  tickMs: setting(whole(1, 10_000), 'the unit of `raft.electionTicks` and `raft.heartbeatTicks`, in milliseconds', {
    default: DEFAULTS.raft.tickMs,
  }),
  electionTicks: setting(
    whole(2, 1000),
    'how long a leader may be silent before an election begins: one to two times this',
    { default: DEFAULTS.raft.electionTicks },
  ),
  heartbeatTicks: setting(whole(1, 999), 'between two heartbeats of a leader', {
    default: DEFAULTS.raft.heartbeatTicks,
  }),
  preVote: setting(
    flag(),
    'a store asks whether it could win before it begins an election, so that one that cannot disturbs nobody',
    { default: DEFAULTS.raft.preVote },
  ),
  checkQuorum: setting(flag(), 'a leader that hears from no quorum steps down', { default: DEFAULTS.raft.checkQuorum }),
  reads: setting(
    choice('lease', 'readIndex'),
    'how a leader knows that it still leads when it answers a read: `lease` because the stores of a quorum have promised it their support, `readIndex` by asking a quorum each time',
    { default: DEFAULTS.raft.reads },
  ),
  maxInflight: setting(whole(1, 65_536), 'AppendEntries messages on their way to one follower', {
    default: DEFAULTS.raft.maxInflight,
  }),
  maxMessageBytes: setting(size(KiB, LIMITS.messageBytesMax), 'entries in one AppendEntries message', {
    default: DEFAULTS.raft.maxMessageBytes,
  }),
  compactEntries: setting(
    whole(1, 100_000_000),
    'entries that a log keeps for followers that are a little behind; one further behind gets a snapshot',
    {
      default: DEFAULTS.raft.compactEntries,
    },
  ),
})

const placement = z.strictObject({
  split: z.strictObject({
    bytes: setting(size(64 * KiB, 1024 * GiB), 'a shard larger than this is split', {
      default: PLAN_SETTINGS_DEFAULT.split.bytes,
      dynamic: true,
    }),
    opsPerSecond: setting(
      whole(1, 10_000_000),
      'a shard busier than this is split; while nobody has set it, only where that helps to spread the load over the stores',
      {
        default: PLAN_SETTINGS_DEFAULT.split.opsPerSecond,
        dynamic: true,
      },
    ),
  }),
  merge: z.strictObject({
    bytes: setting(
      size(0, 1024 * GiB),
      'neighbours that are both smaller than this, and cold, become one shard; 0 merges nothing',
      { default: PLAN_SETTINGS_DEFAULT.merge.bytes, dynamic: true },
    ),
    afterSplit: setting(
      duration(SECOND_MS, 30 * DAY_MS),
      'what was split or merged is not merged (again) for so long',
      { default: PLAN_SETTINGS_DEFAULT.merge.afterSplitMs, dynamic: true },
    ),
  }),
  downAfter: setting(
    duration(SECOND_MS, 30 * DAY_MS),
    'how long a store may be silent before its replicas are replaced',
    {
      default: DEFAULTS.placement.downAfterMs,
      dynamic: true,
    },
  ),
  limits: z.strictObject({
    operatorsPerStore: setting(whole(1, 1000), 'replicas on their way to or from one store at the same time', {
      default: PLAN_SETTINGS_DEFAULT.limits.operatorsPerStore,
      dynamic: true,
    }),
    snapshotBytesPerSecond: setting(
      size(64 * KiB, 1024 * GiB),
      'a store sends snapshots no faster than this, all together, and takes them in no faster; a smaller number spares the other requests while replicas move',
      { default: DEFAULTS.placement.snapshotBytesPerSecond, dynamic: true },
    ),
  }),
})

const gateway = z.strictObject({
  listen: setting(listen(), 'where HTTP is served, and the address that others are told', {
    default: present(parseListen('127.0.0.1:8080'), 'the default of gateway.listen'),
  }),
  tls: setting(
    nullableMap(gatewayTls, 'for none'),
    '`certFile` and `keyFile` (PEM); with `caFile` only clients that show a certificate it signed come in',
    { default: null },
  ),
  tokens: setting(
    tokens(),
    'who may use the gateway: maps with `name`, `role`, `hash`, and `prefixes` where wanted; see [security.md](../operations/security.md)',
    { default: [], secret: 'value' },
  ),
  allowAnonymous: setting(flag(), 'without tokens, a store listens on loopback only, unless this is `true`', {
    default: false,
  }),
  cors: z.strictObject({
    origins: setting(
      origins(),
      'origins of the web pages that may call this gateway, such as `https://shop.example`; `*` is all, and needs tokens',
      { default: [] },
    ),
  }),
  limits: z.strictObject({
    valueBytes: setting(size(1, LIMITS.valueBytesMax), 'the largest value that is taken', {
      default: LIMITS.valueBytesMax,
      dynamic: true,
    }),
    inflight: setting(whole(1, 100_000), 'requests in progress; beyond it `429`', {
      default: DEFAULTS.gateway.inflightMax,
      dynamic: true,
    }),
    inflightMin: setting(whole(1, 100_000), 'as many are let in however long they take', {
      default: DEFAULTS.gateway.inflightMin,
      dynamic: true,
    }),
    queueDelayMs: setting(
      whole(1, 60_000),
      'where even the fastest requests of a moment take longer, fewer are let in and the others get `429` at once; raise it where the disks are slow',
      { default: DEFAULTS.gateway.queueDelayMs, dynamic: true },
    ),
    keepAlive: setting(
      duration(SECOND_MS, HOUR_MS),
      'connections without requests are kept so long: longer than the load balancer before the stores keeps them, or it answers `502` now and then; see [operating.md](../operations/gateways.md#behind-a-load-balancer-or-proxy)',
      { default: DEFAULTS.gateway.keepAliveMs, dynamic: true },
    ),
  }),
})

const observability = z.strictObject({
  log: z.strictObject({
    level: setting(
      choice('debug', 'info', 'warn', 'error'),
      '`debug`, `info`, `warn`, `error`; the log goes to standard error',
      { default: 'info', dynamic: true },
    ),
    format: setting(choice('auto', 'json', 'pretty'), '`json`, `pretty`, or pretty on a terminal only', {
      default: 'auto',
      dynamic: true,
    }),
  }),
  events: z.strictObject({
    level: setting(choice('debug', 'info', 'warn', 'error'), 'events below it are not kept in the history', {
      default: 'debug',
      dynamic: true,
    }),
  }),
  slow: z.strictObject({
    after: setting(
      duration(1, MINUTE_MS),
      'requests for data that take at least so long are kept, with where the time went; see [operating.md](../operations/monitoring.md#why-was-it-slow)',
      { default: DEFAULTS.slow.afterMs, dynamic: true },
    ),
    keys: setting(flag(), 'their keys are kept, too, in the data directory, and shown to whoever may administrate', {
      default: false,
      dynamic: true,
    }),
  }),
  rpcLog: z.strictObject({
    enabled: setting(flag(), 'keep a log of the votes, appends and snapshots sent to other stores', {
      default: true,
      dynamic: true,
    }),
    maxRows: setting(
      whole(0, 10_000_000),
      'rows of 64 bytes that it keeps; heartbeats have a tenth of that for themselves',
      { default: 200_000, dynamic: true },
    ),
  }),
  tracing: z.strictObject({
    otlp: setting(
      document(z.url({ protocol: /^https?$/ }).nullable(), 'null, or the http address of a collector'),
      'the address of an OpenTelemetry collector, such as `http://127.0.0.1:4318` (OTLP over HTTP); see [operating.md](../operations/monitoring.md#traces)',
      {
        default: null,
        dynamic: true,
        secret: 'url',
      },
    ),
    ratio: setting(
      share(),
      'share of the requests without a `traceparent` that are traced, 0 to 1; never more than 50 a second and store',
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
    'changes that are published to subjects of the broker: maps with `name`, `prefix` and `subject`; the same on every store. See [watch.md](../guides/feeds.md#into-nats)',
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

/**
 * The effective configuration. Sizes are bytes, durations (`placement.downAfter`) milliseconds, whatever they were written as.
 */
export type Config = DeepReadonly<z.output<typeof configSchema>>
