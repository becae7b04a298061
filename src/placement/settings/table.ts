/**
 * The placement settings, each declared once. The configuration schema, its reference page, the node's options, the
 * policy record and `DriverSettings` are all derived from this table. It is plain data, because `openStore` runs the
 * driver without loading zod.
 *
 * To add a setting, add an entry and read its field from `DriverSettings`. The compiler then asks for the setting in the
 * public type `StoreSettings`, which is written out for its readers. Run `npm run reference` afterwards.
 */
import { PLAN_SETTINGS_DEFAULT } from '../../../shard-map/index.ts'
import { DEFAULTS } from '../../base/index.ts'

const KiB = 1024
const MiB = 1024 * KiB
const TiB = 1024 * 1024 * MiB
const SECOND_MS = 1000
const DAY_MS = 24 * 3600 * SECOND_MS

export type PlacementSetting = {
  readonly name: `placement.${string}`
  /** A Markdown description for the reference page. */
  readonly meaning: string
  /** Whether it can change while the cluster runs. */
  readonly dynamic: boolean
} & (
  | {
      /** A `size` is in bytes, and a `duration` in milliseconds. */
      readonly type: 'whole' | 'size' | 'duration'
      readonly min: number
      readonly max: number
      /** A setting without a default is optional. */
      readonly default?: number
    }
  | {
      readonly type: 'text'
      /** Completes the sentence "it must be ...". */
      readonly expected: string
    }
)

/** Keyed by the field that holds the value in code. The order is that of printed settings. */
export const PLACEMENT_SETTINGS = {
  replicas: {
    name: 'placement.replicas',
    type: 'whole',
    min: 1,
    max: 9,
    dynamic: true,
    meaning:
      'changes the replication factor of a running cluster. Defaults to `cluster.bootstrap.replicas`. The highest value of any store applies. To lower it, set it cluster-wide, or identically on all stores',
  },
  leaderZone: {
    name: 'placement.leaderZone',
    type: 'text',
    expected: 'the value of a zone label',
    dynamic: true,
    meaning: 'the `zone` label of the stores that should lead. Other zones lead while it is unavailable',
  },
  splitBytes: {
    name: 'placement.split.bytes',
    type: 'size',
    min: 64 * KiB,
    max: TiB,
    default: PLAN_SETTINGS_DEFAULT.split.bytes,
    dynamic: true,
    meaning: 'a shard larger than this is split',
  },
  splitOpsPerSecond: {
    name: 'placement.split.opsPerSecond',
    type: 'whole',
    min: 1,
    max: 10_000_000,
    default: PLAN_SETTINGS_DEFAULT.split.opsPerSecond,
    dynamic: true,
    meaning:
      'load above which a shard is split, in [operations](../operations/scaling.md#how-shards-split-merge-and-move). Unless set explicitly, it applies only if another store can take a part of the load, and fewer writes suffice if a store is idle',
  },
  mergeBytes: {
    name: 'placement.merge.bytes',
    type: 'size',
    min: 0,
    max: TiB,
    default: PLAN_SETTINGS_DEFAULT.merge.bytes,
    dynamic: true,
    meaning: 'adjacent, lightly loaded shards are merged if both are smaller than this; 0 disables merging',
  },
  mergeAfterSplitMs: {
    name: 'placement.merge.afterSplit',
    type: 'duration',
    min: SECOND_MS,
    max: 30 * DAY_MS,
    default: PLAN_SETTINGS_DEFAULT.merge.afterSplitMs,
    dynamic: true,
    meaning: 'cooldown after a split, during which a shard is not merged',
  },
  downAfterMs: {
    name: 'placement.downAfter',
    type: 'duration',
    min: SECOND_MS,
    max: 30 * DAY_MS,
    default: DEFAULTS.placement.downAfterMs,
    dynamic: true,
    meaning:
      'how long a store may be unreachable before its replicas are replaced, and the log entries that it lacks are discarded',
  },
  consistencyIntervalMs: {
    name: 'placement.consistency.interval',
    type: 'duration',
    min: 0,
    max: 365 * DAY_MS,
    default: DAY_MS,
    dynamic: true,
    meaning:
      'how often the replicas of each shard compare hashes of their data, at the rate of `storage.scrubBytesPerSecond`; 0 disables it',
  },
  operatorsPerStore: {
    name: 'placement.limits.operatorsPerStore',
    type: 'whole',
    min: 1,
    max: 1000,
    default: PLAN_SETTINGS_DEFAULT.limits.operatorsPerStore,
    dynamic: true,
    meaning: 'maximum concurrent replica moves to or from one store',
  },
  snapshotBytesPerSecond: {
    name: 'placement.limits.snapshotBytesPerSecond',
    type: 'size',
    min: 64 * KiB,
    max: TiB,
    default: 512 * MiB,
    dynamic: true,
    meaning:
      'per-store rate limit for sending and for receiving Raft snapshots. A store stays below it while its request latency rises',
  },
  repairBytesPerSecond: {
    name: 'placement.limits.repairBytesPerSecond',
    type: 'size',
    min: 0,
    max: TiB,
    default: 32 * MiB,
    dynamic: true,
    meaning:
      'per-store rate that Raft snapshots keep during a repair or decommission, even if request latency rises. Balancing keeps half of it, up to 16MiB. A lower `snapshotBytesPerSecond` overrides it, and 0 disables it',
  },
} as const satisfies Readonly<Record<string, PlacementSetting>>

type Table = typeof PLACEMENT_SETTINGS
type Field = keyof Table
type ValueOf<Setting> = Setting extends { readonly default: number }
  ? number
  : (Setting extends { readonly type: 'text' } ? string : number) | undefined

/** The value of every setting, by field. */
export type PlacementValues = { readonly [Each in Field]: ValueOf<Table[Each]> }

/** The values from a store's own configuration. The policy record and dynamic cluster settings override them. */
export interface PlacementDefaults extends PlacementValues {
  /** True if `splitOpsPerSecond` was set explicitly, even to its default value. */
  readonly isSplitOpsSet?: boolean
}

/** The `placement` section of a parsed configuration. */
export type PlacementSection = Section<'placement'>

/** Nests the settings whose dotted names continue `Path`. */
type Section<Path extends string> = {
  [Each in Field as NextWord<Table[Each]['name'], Path>]: Table[Each]['name'] extends `${Path}.${infer Word}.${string}`
    ? Section<`${Path}.${Word}`>
    : PlacementValues[Each]
}

type NextWord<Name, Path extends string> = Name extends `${Path}.${infer Rest}`
  ? Rest extends `${infer Word}.${string}`
    ? Word
    : Rest
  : never

export const PLACEMENT_DEFAULTS: PlacementDefaults = /* @__PURE__ */ placementValues(() => undefined)

/** Looks up every setting. One that is absent or invalid gets its default. */
export function placementValues(lookUp: (name: string) => unknown): PlacementValues {
  const values = Object.entries<PlacementSetting>(PLACEMENT_SETTINGS).map(([field, setting]) => {
    const value = lookUp(setting.name)
    if (setting.type === 'text') return [field, typeof value === 'string' ? value : undefined]
    // The bounds are not checked here, because embedded stores and other releases may exceed them.
    return [field, typeof value === 'number' && Number.isFinite(value) && value >= 0 ? value : setting.default]
  })
  return Object.fromEntries(values)
}

/** `isSet` tells whether a setting was configured explicitly. */
export function configuredPlacement(placement: PlacementSection, isSet: (name: string) => boolean): PlacementDefaults {
  const lookUp = (name: string): unknown =>
    name.split('.').reduce<unknown>((section, word) => (section as Record<string, unknown>)[word], { placement })
  return { ...placementValues(lookUp), isSplitOpsSet: isSet(PLACEMENT_SETTINGS.splitOpsPerSecond.name) }
}
