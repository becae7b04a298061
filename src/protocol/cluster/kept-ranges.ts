/**
 * Ranges whose shard boundaries the merge scheduler keeps for a time. Each is a cluster setting.
 *
 *   name   kept.ID
 *   value  [first key, last key, wall-clock end in milliseconds]
 */
import type { PlanSettings } from '../../../shard-map/index.ts'
import { isCount, KEPT_RANGE_SETTING_PREFIX } from '../../base/index.ts'
import type { JsonValue } from '../../machine/index.ts'

export type KeptRange = NonNullable<PlanSettings['merge']['kept']>[number] & { readonly id: string }

export function isKeptRangeSetting(name: string): boolean {
  return name.startsWith(KEPT_RANGE_SETTING_PREFIX)
}

/** Includes expired ranges, and ignores invalid values. */
export function keptRangesIn(settings: Iterable<readonly [string, unknown]>): KeptRange[] {
  const ranges: KeptRange[] = []
  for (const [name, value] of settings) {
    if (!isKeptRangeSetting(name) || !Array.isArray(value)) continue
    const [first, last, untilMs] = value as unknown[]
    if (typeof first === 'string' && typeof last === 'string' && isCount(untilMs))
      ranges.push({ id: name.slice(KEPT_RANGE_SETTING_PREFIX.length), first, last, untilMs })
  }
  return ranges
}

/** Returns the change that stores the range, or removes it if it has expired. */
export function keptRangeChange({ id, first, last, untilMs }: KeptRange, wallMs: number): readonly [string, JsonValue] {
  return [KEPT_RANGE_SETTING_PREFIX + id, untilMs > wallMs ? [first, last, untilMs] : null]
}
