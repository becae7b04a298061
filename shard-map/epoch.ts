/**
 * Epoch ordering. Every change to a shard increases one counter and decreases neither, so the epochs of one shard are
 * totally ordered. `contradictory` indicates an invalid epoch.
 */
import type { Epoch } from './types.ts'

export type EpochOrder = 'same' | 'newer' | 'older' | 'contradictory'

/**
 * Compares `epoch` with `other`. It is `newer` if one counter is higher and neither is lower.
 *
 * @example
 * compareEpochs({ membership: 2, range: 1 }, { membership: 1, range: 1 }) // 'newer'
 */
export function compareEpochs(epoch: Epoch, other: Epoch): EpochOrder {
  const membership = epoch.membership - other.membership
  const range = epoch.range - other.range
  if (membership === 0 && range === 0) return 'same'
  if (membership >= 0 && range >= 0) return 'newer'
  if (membership <= 0 && range <= 0) return 'older'
  return 'contradictory'
}

/**
 * Formats an epoch as `membership.range`, the form used in HTTP headers.
 *
 * @example
 * epochToText({ membership: 3, range: 2 }) // '3.2'
 */
export function epochToText(epoch: Epoch): string {
  return `${epoch.membership}.${epoch.range}`
}
