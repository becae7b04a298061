/**
 * Computes the effective configuration by overlaying cluster-wide settings on the startup configuration. Cluster-wide
 * settings take precedence, because they are the only source that is identical on all stores. For placement settings,
 * the policy record comes next.
 */
import { type Policy, recordedPolicy } from '../base/index.ts'
import type { SettingSource } from './merge.ts'
import { redactValue } from './redact.ts'
import { type Config, dependentDefaults } from './schema.ts'
import { getAt, SETTINGS, type Setting, setAt, type Tree } from './settings.ts'
import { formatDurationMs } from './units.ts'

/** The startup configuration and the source of each setting. */
export interface StartedWith {
  readonly config: Config
  /** A missing entry means `default`. */
  readonly sources: ReadonlyMap<string, SettingSource>
}

export interface Effective {
  readonly config: Config
  readonly sources: ReadonlyMap<string, SettingSource | 'cluster'>
}

/** Cluster-wide settings by name, as stored by the placement group. */
export type ClusterSettings = ReadonlyMap<string, unknown>

/** A setting as shown by the API: sizes in bytes, durations in milliseconds and secrets redacted. */
export interface ShownSetting {
  readonly value: unknown
  readonly default: unknown
  readonly source: SettingSource | 'cluster'
  readonly dynamic: boolean
  readonly unit?: 'bytes' | 'ms'
  /** The value is a string, even if it looks like a number. */
  readonly text?: true
}

/** Ignores unknown or invalid cluster-wide settings, which a newer release may have written. */
export function effectiveConfig(started: StartedWith, cluster: ClusterSettings): Effective {
  const tree: Tree = {}
  const sources = new Map<string, SettingSource | 'cluster'>()
  const policy = recordedPolicy(cluster)
  for (const [name, setting] of SETTINGS) {
    const override = setting.dynamic ? validValue(setting, cluster.get(name)) : undefined
    const recorded = policy === undefined ? undefined : recordedValue(setting, policy)
    const own = getAt(started.config, name)
    const implied = name === 'placement.replicas' ? (own ?? started.config.cluster.bootstrap.replicas) : own
    const isClusters = override !== undefined || (recorded !== undefined && recorded.value !== implied)
    setAt(tree, name, (override ?? recorded ?? { value: own }).value)
    sources.set(name, isClusters ? 'cluster' : (started.sources.get(name) ?? 'default'))
  }
  // The cast is safe, because every setting of the schema was copied or parsed.
  return { config: tree as Config, sources }
}

function validValue(setting: Setting, value: unknown): { readonly value: unknown } | undefined {
  const parsed = value === undefined ? undefined : parseSetting(setting, value)
  return parsed?.ok === true ? parsed : undefined
}

function recordedValue(setting: Setting, policy: Policy): { readonly value: unknown } | undefined {
  const value = policy.get(setting.name)
  if (!setting.name.startsWith('placement.')) return validValue(setting, value)
  // The driver obeys a recorded number beyond the setting's bounds, such as the thresholds of `splits: false`.
  if (typeof value === 'number') return { value }
  return value === undefined ? { value: setting.default } : validValue(setting, value)
}

/** Returns whether this release accepts a value for a cluster-wide setting. Null removes the setting. */
export function acceptsSetting(name: string, value: unknown): boolean {
  const setting = SETTINGS.get(name)
  return setting?.dynamic === true && (value === null || parseSetting(setting, value).ok)
}

/** Returns all settings, or those in `names`, in schema order. */
export function shownSettings(effective: Effective, names?: ReadonlySet<string>): Record<string, ShownSetting> {
  const { config, sources } = effective
  const dependent = dependentDefaults((name) => getAt(config, name))
  const wanted = [...SETTINGS.values()].filter(({ name }) => names?.has(name) !== false)
  return Object.fromEntries(
    wanted.map((setting): [string, ShownSetting] => {
      const { name, dynamic, leaf } = setting
      const shown: ShownSetting = {
        value: shownAs(setting, getAt(config, name)),
        default: shownAs(setting, dependent.get(name) ?? setting.default),
        source: sources.get(name) ?? 'default',
        dynamic,
        ...(leaf.unit === undefined ? {} : { unit: leaf.unit }),
        ...(leaf.form === 'text' && { text: true }),
      }
      return [name, shown]
    }),
  )
}

/** Formats a value for the API. An unset value becomes null. */
export function shownAs(setting: Setting, value: unknown): unknown {
  if (value === undefined) return null
  const { leaf } = setting
  return redactValue(setting, leaf.unit === undefined && leaf.print !== undefined ? leaf.print(value) : value)
}

type ParsedSetting = { readonly ok: true; readonly value: unknown } | { readonly ok: false }

/**
 * Normalises the JSON value of a cluster-wide setting, so that all stores use the same number however it was written. A
 * duration may also be a number of milliseconds, as returned by `GET /admin/config`.
 */
export function parseSetting(setting: Setting, raw: unknown): ParsedSetting {
  const isMs = setting.leaf.unit === 'ms' && typeof raw === 'number'
  const parsed = setting.leaf.schema.safeParse(isMs ? formatDurationMs(raw) : raw)
  return parsed.success ? { ok: true, value: parsed.data } : { ok: false }
}
