/**
 * The tombstones of forgotten stores. `store forget` frees a store's id, and an unknown id registers with its first
 * heartbeat. Without a tombstone, a store that still runs, or returns from a pause or a partition, would therefore
 * receive replicas just before its machine is retired. Refusing to forget a running store would miss the other two cases.
 *
 * A tombstone is the cluster record `forgotten.<incarnation>`, whose value is the version of the settings before it was
 * added. It is committed before the store leaves the map. The driver does not register that incarnation, and the store
 * stops when it learns the record. An empty directory has a new incarnation, and can join under the same id.
 */
import type { StoreInfo } from '../../../shard-map/index.ts'
import { FORGOTTEN_SETTING_PREFIX } from '../../base/index.ts'
import type { ClusterConfig, PlacementCommand } from './types.ts'

/** Every store receives all settings with each change, so the oldest tombstones are dropped. */
export const FORGOTTEN_STORES_MAX = 256

export function isForgotten({ settings }: ClusterConfig, incarnation: string): boolean {
  return settings.has(recordOf(incarnation))
}

export function recordForgotten(
  config: ClusterConfig,
  { id, incarnation }: Pick<StoreInfo, 'id' | 'incarnation'>,
  atMs: number,
): PlacementCommand & { readonly kind: 'configure' } {
  const record = recordOf(incarnation)
  const dropped = [...config.settings]
    .filter(([name]) => name.startsWith(FORGOTTEN_SETTING_PREFIX) && name !== record)
    .sort(([, a], [, b]) => Number(b) - Number(a))
    .slice(FORGOTTEN_STORES_MAX - 1)
    .map(([name]) => [name, null] as const)
  const settings = [[record, config.version] as const, ...dropped]
  return { kind: 'configure', settings, expectedVersion: undefined, by: `store forget ${id}`, atMs }
}

/** The name of a setting allows fewer characters than an incarnation. */
function recordOf(incarnation: string): string {
  return FORGOTTEN_SETTING_PREFIX + incarnation.replace(/[^\w-]/g, '_')
}
