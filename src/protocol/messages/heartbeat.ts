/**
 * Store heartbeats and the placement driver's responses. A heartbeat can list thousands of shards, so both are encoded
 * by hand. Keys are Latin-1 strings.
 *
 *   heartbeat  [store, sequence, full, mapVersion, replicas, bytes, uptimeSeconds, [led, ...],
 *               [id of a shard no longer led, ...], snapshots, capacityBytes, availableBytes,
 *               [corrupt shard id, ...], configVersion, reserveBytes, diskState, formats, time, syncMs or null,
 *               isLogDisk or null, [[startup setting, value], ...] or null, storedBytes or null]
 *   formats    [newest supported, marked in the directory, requested or null]
 *   time       [isUsed] or [isUsed, low, high]
 *   led        [shard, term, bytes, keys, readsPerSecond, writesPerSecond, [key, hits, ...],
 *               [key, readsPerSecond, writesPerSecond, ...], [unresponsive store, silentMs, ...],
 *               [lagging store, ...], merge target or null, isTentative, isSequential, comparedMs if any]
 *   response   [resend, map or null, [shard id, leader, ...], config or null, snapshot bytes per second or null,
 *               [format to mark, blocking reason or null, isSupported if set], cluster time or null]
 *   config     [version, [[name, value], ...]]
 */
import {
  type Key,
  type KeySample,
  mapFromPlain,
  mapToPlain,
  type Shard,
  type ShardId,
  type ShardMap,
  type StoreId,
  type StoreInfo,
  shardToPlain,
  storeToPlain,
} from '../../../shard-map/index.ts'
import { DISK_STATES, type DiskState, type Policy, toPolicy } from '../../base/index.ts'
import { type ClusterConfig, readSettings } from '../../machine/index.ts'
import type { FieldReader } from '../encoding/field-reader.ts'
import { element, handWritten, record } from '../encoding/fields.ts'
import { reply, request } from './declare.ts'

export const HEARTBEAT = request('store-heartbeat', {
  code: 7,
  target: 'driver',
  fields: record({ heartbeat: handWritten(heartbeatToPlain, readHeartbeat) }),
  replies: [
    reply('store-heartbeat', {
      code: 8,
      fields: record({ answer: handWritten(heartbeatResponseToPlain, readHeartbeatResponse) }),
    }),
  ],
})

export const clusterConfig = handWritten(configToPlain, readConfig)
/** The leading store by shard id. */
export const leaders = element<Readonly<Record<number, StoreId>>>(readLeaders, leadersToPlain)

export interface Load {
  readonly readsPerSecond: number
  readonly writesPerSecond: number
}

/** A store's report to the placement driver. It includes only shards that changed since the last acknowledged one. */
export interface StoreHeartbeat {
  readonly info: StoreInfo
  /** Starts at 1 in each process, and lets the driver detect gaps. */
  readonly sequence: number
  /** Whether `led` is complete rather than a delta. */
  readonly full: boolean
  readonly mapVersion: number
  readonly replicas: number
  readonly bytes: number
  readonly uptimeSeconds: number
  readonly led: readonly LedShard[]
  readonly noLongerLed: readonly ShardId[]
  /** Snapshots being sent or received. */
  readonly snapshots: number
  /** The capacity of the data disk, or 0 if unknown. */
  readonly capacityBytes: number
  readonly availableBytes: number
  /** Groups whose local replica is stopped because its log or data is corrupt. */
  readonly damaged: readonly ShardId[]
  /** The version of the store's copy of the cluster settings. */
  readonly configVersion: number
  /** The free space below which the store rejects writes that add data, or 0 if unknown. */
  readonly reserveBytes?: number
  readonly diskState?: DiskState
  /** True if the disk figures describe a separate disk for the Raft log. */
  readonly isLogDisk?: boolean | undefined
  /** The size of the replicas on disk. Undefined if it is unknown. */
  readonly storedBytes?: number | undefined
  /** The placement settings of the store's configuration. Only in full heartbeats. */
  readonly startupSettings?: Policy | undefined
  readonly formats?: StoreFormats | undefined
  readonly time?: StoreTime | undefined
  /** The mean log write latency since the last heartbeat. Undefined without writes. */
  readonly syncMs?: number | undefined
}

/** A store's estimate of cluster time; see `ClusterTime`. */
export interface StoreTime {
  /** Whether anything on the store currently depends on cluster time. */
  readonly isUsed: boolean
  /** Undefined until the store has received the time. */
  readonly bounds: { readonly low: number; readonly high: number } | undefined
}

/** A store's format versions; see `placement/format-upgrade.ts`. */
export interface StoreFormats {
  /** The newest format that its release supports. */
  readonly reads: number
  /** The format marked in its data directory. Releases without support for it reject the directory. */
  readonly marked: number
}

/** The statistics that a leader reports for its shard. */
export interface ShardStats {
  readonly bytes: number
  readonly keys: number
  readonly load: Load
  /** Members that have been unresponsive for a long time. */
  readonly silent: readonly SilentMember[]
  readonly behind: readonly StoreId[]
  /** The start keys of ranges with about equal load, in order. Empty unless the shard is among the busiest. */
  readonly samples: readonly KeySample[]
  /** True if the keys are accessed in sequence. The samples then locate the load, but are useless as split keys. */
  readonly isSequential?: boolean | undefined
  readonly hotKeys: readonly HotKey[]
  /** The merge target, if the shard is frozen. */
  readonly mergingInto?: ShardId | undefined
  /** True if size or load may be greatly underestimated, because the leader has only begun to measure them. */
  readonly isTentative?: boolean | undefined
  /** The wall-clock time of the last comparison of all replicas, if any. */
  readonly comparedMs?: number | undefined
}

export interface LedShard extends ShardStats {
  readonly shard: Shard
  readonly term: number
}

export interface SilentMember {
  readonly store: StoreId
  readonly silentMs: number
}

/** A key with a large share of its shard's requests. */
export interface HotKey extends Load {
  readonly key: Key
}

export interface StoreHeartbeatResponse {
  /** The driver detected a gap and requests a full heartbeat. */
  readonly resend: boolean
  readonly map: ShardMap | undefined
  readonly leaders: Readonly<Record<number, StoreId>>
  /** The cluster settings, if they are newer than the store's. */
  readonly config: ClusterConfig | undefined
  /** The Raft snapshot rate limit per direction. Undefined leaves it unchanged. */
  readonly snapshotBytesPerSecond: number | undefined
  readonly formats?: FormatsResponse | undefined
  /** Cluster time. Undefined if the driver cannot vouch for it. */
  readonly timeMs?: number | undefined
  /** The floor of the Raft snapshot rate. Undefined unless a scheduler is copying a replica. */
  readonly repairBytesPerSecond?: number | undefined
}

export interface FormatsResponse {
  /** The format with which the store must mark its directory before an upgrade or its registration can proceed. */
  readonly mark: number
  /** A human-readable reason why the cluster has not adopted the store's newest format yet. */
  readonly blockedReason: string | undefined
  /** Set while that format is pending, if the driver reads it and knows no store that does not. */
  readonly isSupported?: boolean
}

function heartbeatToPlain(heartbeat: StoreHeartbeat): readonly unknown[] {
  return [
    storeToPlain(heartbeat.info),
    heartbeat.sequence,
    heartbeat.full,
    heartbeat.mapVersion,
    heartbeat.replicas,
    heartbeat.bytes,
    heartbeat.uptimeSeconds,
    heartbeat.led.map(
      ({
        shard,
        term,
        bytes,
        keys,
        load,
        samples,
        hotKeys,
        silent,
        behind,
        mergingInto,
        isTentative,
        isSequential,
        comparedMs,
      }) => [
        shardToPlain(shard),
        term,
        bytes,
        keys,
        load.readsPerSecond,
        load.writesPerSecond,
        samples.flatMap(({ key, hits }) => [key, hits]),
        hotKeys.flatMap(({ key, readsPerSecond, writesPerSecond }) => [key, readsPerSecond, writesPerSecond]),
        silent.flatMap(({ store, silentMs }) => [store, silentMs]),
        behind,
        mergingInto ?? null,
        isTentative ?? null,
        isSequential ?? null,
        ...(comparedMs === undefined ? [] : [comparedMs]),
      ],
    ),
    heartbeat.noLongerLed,
    heartbeat.snapshots,
    heartbeat.capacityBytes,
    heartbeat.availableBytes,
    heartbeat.damaged,
    heartbeat.configVersion,
    heartbeat.reserveBytes ?? 0,
    DISK_STATES.indexOf(heartbeat.diskState ?? 'ample'),
    formatsToPlain(heartbeat.formats),
    timeToPlain(heartbeat.time),
    heartbeat.syncMs ?? null,
    heartbeat.isLogDisk ?? null,
    heartbeat.startupSettings === undefined ? null : [...heartbeat.startupSettings],
    heartbeat.storedBytes ?? null,
  ]
}

function formatsToPlain(formats: StoreFormats | undefined): readonly unknown[] | null {
  return formats === undefined ? null : [formats.reads, formats.marked]
}

function timeToPlain(time: StoreTime | undefined): readonly unknown[] | null {
  if (time === undefined) return null
  const { isUsed, bounds } = time
  return bounds === undefined ? [isUsed] : [isUsed, bounds.low, bounds.high]
}

function readTime(fields: FieldReader): StoreTime {
  return {
    isUsed: fields.flag(),
    bounds: fields.optional(() => ({ low: fields.count(), high: fields.count() })),
  }
}

function readFormats(fields: FieldReader): StoreFormats {
  return { reads: fields.count(), marked: fields.count() }
}

/** On invalid input, fails the reader. */
function readHeartbeat(fields: FieldReader): StoreHeartbeat {
  return {
    info: fields.store(),
    sequence: fields.count(),
    full: fields.flag(),
    mapVersion: fields.count(),
    replicas: fields.count(),
    bytes: fields.measure(),
    uptimeSeconds: fields.measure(),
    led: fields.list((led) => ({
      shard: led.shard(),
      term: led.count(),
      bytes: led.measure(),
      keys: led.measure(),
      load: { readsPerSecond: led.measure(), writesPerSecond: led.measure() },
      samples: led.flat(2, (sample) => ({ key: sample.key(), hits: sample.count() })),
      hotKeys: led.flat(3, (hot) => ({
        key: hot.key(),
        readsPerSecond: hot.measure(),
        writesPerSecond: hot.measure(),
      })),
      silent: led.flat(2, (silent) => ({ store: silent.text(), silentMs: silent.measure() })),
      behind: led.flat(1, (behind) => behind.text()),
      mergingInto: led.optional(() => led.count()),
      isTentative: led.optional(() => led.flag()),
      isSequential: led.optional(() => led.flag()),
      ...led.optional(() => ({ comparedMs: led.count() })),
    })),
    noLongerLed: fields.flat(1, (ids) => ids.count()),
    snapshots: fields.count(),
    capacityBytes: fields.measure(),
    availableBytes: fields.measure(),
    damaged: fields.flat(1, (ids) => ids.count()),
    configVersion: fields.count(),
    reserveBytes: fields.measure(),
    diskState: fields.choice(DISK_STATES),
    formats: fields.optional(() => fields.nested(readFormats)),
    time: fields.optional(() => fields.nested(readTime)),
    syncMs: fields.optional(() => fields.measure()),
    isLogDisk: fields.optional(() => fields.flag()),
    startupSettings: fields.optional(() => toPolicy(readSettingList(fields))),
    storedBytes: fields.optional(() => fields.measure()),
  }
}

function heartbeatResponseToPlain(response: StoreHeartbeatResponse): readonly unknown[] {
  const map = response.map === undefined ? null : mapToPlain(response.map)
  const config = response.config === undefined ? null : configToPlain(response.config)
  const formats = response.formats === undefined ? null : formatsResponseToPlain(response.formats)
  const { resend, snapshotBytesPerSecond = null, timeMs = null, repairBytesPerSecond } = response
  const plain = [resend, map, leadersToPlain(response.leaders), config, snapshotBytesPerSecond, formats, timeMs]
  return repairBytesPerSecond === undefined ? plain : [...plain, repairBytesPerSecond]
}

function readHeartbeatResponse(fields: FieldReader): StoreHeartbeatResponse {
  return {
    resend: fields.flag(),
    map: fields.optional(() => fields.model(mapFromPlain)),
    leaders: readLeaders(fields),
    config: fields.optional(() => fields.nested(readConfig)),
    snapshotBytesPerSecond: fields.optional(() => Math.max(1, fields.count())),
    formats: fields.optional(() => fields.nested(readFormatsResponse)),
    timeMs: fields.optional(() => fields.count()),
    repairBytesPerSecond: fields.optional(() => fields.count()),
  }
}

function formatsResponseToPlain({ mark, blockedReason, isSupported }: FormatsResponse): readonly unknown[] {
  return [mark, blockedReason ?? null, ...(isSupported === undefined ? [] : [isSupported])]
}

function readFormatsResponse(fields: FieldReader): FormatsResponse {
  return {
    mark: fields.count(),
    blockedReason: fields.optional(() => fields.text()),
    ...fields.optional(() => ({ isSupported: fields.flag() })),
  }
}

function configToPlain({ version, settings }: ClusterConfig): readonly unknown[] {
  return [version, [...settings]]
}

/** Reads cluster settings, failing the reader on invalid input. */
function readConfig(fields: FieldReader): ClusterConfig {
  return { version: fields.count(), settings: new Map(readSettingList(fields)) }
}

export function readSettingList(fields: FieldReader, countMax = Number.POSITIVE_INFINITY) {
  const plain = fields.any()
  const settings = Array.isArray(plain) && plain.length <= countMax ? readSettings(plain) : undefined
  if (settings === undefined) fields.fail()
  return settings ?? []
}

function leadersToPlain(leaders: Readonly<Record<number, StoreId>>): readonly unknown[] {
  const plain: unknown[] = []
  for (const shard of Object.keys(leaders).map(Number)) plain.push(shard, leaders[shard])
  return plain
}

function readLeaders(fields: FieldReader): Record<number, StoreId> {
  return Object.fromEntries(fields.flat(2, (pair) => [pair.count(), pair.text()] as const))
}
