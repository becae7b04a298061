/**
 * Confirmed differences between replicas. A finding belongs to a key range, so the children of a split inherit it.
 * Each is a cluster setting. Their ranges are disjoint.
 *
 *   name   inconsistent.ID
 *   value  [start, end or null, [[store, ...], ...], wall-clock time, settings version]
 */
import type { Shard, ShardMap, StoreId } from '../../../shard-map/index.ts'
import { FINDING_SETTING_PREFIX, isCount, type KeyRange, rangesOverlap, subtractRanges } from '../../base/index.ts'
import type { ClusterConfig, JsonValue } from './types.ts'

interface Finding extends KeyRange {
  /** The stores, grouped by equal hash. */
  readonly groups: readonly (readonly StoreId[])[]
  readonly foundMs: number
  /** The version of the settings that first contained it. */
  readonly version: number
}

type StoredFinding = Finding & { readonly name: string }
type Settings = { readonly settings: ReadonlyMap<string, unknown> }
export type SettingChanges = readonly (readonly [string, JsonValue])[]

/** Returns the shards that have a finding, in key order. */
export function inconsistentShards(map: ShardMap, config: Settings): { shard: Shard; finding: Finding }[] {
  const findings = findingsIn(config).sort((a, b) => (a.start < b.start ? -1 : 1))
  const found: { shard: Shard; finding: Finding }[] = []
  let position = 0
  for (const shard of map.shards) {
    let finding = findings[position]
    while (finding?.end !== undefined && finding.end <= shard.start) finding = findings[++position]
    if (finding === undefined) break
    if (rangesOverlap(finding, shard)) found.push({ shard, finding })
  }
  return found
}

/** Returns the changes that record a difference. Only a requested, complete comparison replaces a finding. */
export function recordFinding(
  config: ClusterConfig,
  shard: Shard,
  { groups, foundMs }: Pick<Finding, 'groups' | 'foundMs'>,
  isRequested: boolean,
): SettingChanges {
  const earlier = findingsIn(config).filter((finding) => rangesOverlap(finding, shard))
  const covering = earlier.find((finding) => subtractRanges(shard, [finding]).length === 0)
  const mayReplace = isRequested && groups.flat().length === shard.replicas.length
  if (covering !== undefined && (!mayReplace || JSON.stringify(covering.groups) === JSON.stringify(groups))) return []
  const { start, end } = shard
  return replace(config, earlier, shard, [{ start, end, groups, foundMs, version: config.version + 1 }])
}

/**
 * Returns the changes that clear a shard whose replicas are all equal, in a comparison that began at `sinceVersion`.
 *
 * They may be equal because the only right copy was replaced or overwritten. An administrator must learn of that, so
 * only a requested comparison clears a finding.
 */
export function clearFindings(
  config: ClusterConfig,
  shard: Shard,
  sinceVersion: number,
  isRequested: boolean,
): SettingChanges {
  if (!isRequested) return []
  const cleared = findingsIn(config).filter(
    (finding) => rangesOverlap(finding, shard) && finding.version <= sinceVersion,
  )
  return replace(config, cleared, shard, [])
}

/** Cuts `range` out of the `earlier` findings, and adds others. */
function replace(
  config: ClusterConfig,
  earlier: readonly StoredFinding[],
  range: KeyRange,
  added: readonly Finding[],
): SettingChanges {
  const remaining = earlier.flatMap((finding) =>
    subtractRanges(finding, [range]).map((rest) => ({ ...finding, ...rest })),
  )
  const written = [...remaining, ...added].map(
    ({ start, end = null, groups, foundMs, version }, position): [string, JsonValue] => [
      `${FINDING_SETTING_PREFIX}${config.version + 1}-${position}`,
      [start, end, groups, foundMs, version],
    ],
  )
  return [...earlier.map(({ name }) => [name, null] as const), ...written]
}

/** Ignores invalid values. */
function findingsIn({ settings }: Settings): StoredFinding[] {
  const findings: StoredFinding[] = []
  for (const [name, value] of settings) {
    if (!name.startsWith(FINDING_SETTING_PREFIX) || !Array.isArray(value)) continue
    const [start, end, groups, foundMs, version] = value as unknown[]
    if (typeof start !== 'string' || (typeof end !== 'string' && end !== null) || !isGroups(groups)) continue
    if (isCount(foundMs) && isCount(version))
      findings.push({ name, start, end: end ?? undefined, groups, foundMs, version })
  }
  return findings
}

function isGroups(value: unknown): value is Finding['groups'] {
  const isGroup = (group: unknown): boolean => Array.isArray(group) && group.every((id) => typeof id === 'string')
  return Array.isArray(value) && value.every(isGroup)
}
