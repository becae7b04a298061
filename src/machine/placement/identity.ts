/** The cluster identity is stored as a cluster setting. */

import { isBootstrapped, type ShardMap } from '../../../shard-map/index.ts'
import { IDENTITY_SETTING } from '../../base/index.ts'
import type { ClusterConfig, PlacementCommand } from './types.ts'

/** Empty if none has been committed. */
export function clusterIdentityIn({ settings }: ClusterConfig): string {
  const identity = settings.get(IDENTITY_SETTING)
  return typeof identity === 'string' ? identity : ''
}

/**
 * The command is conditional on the settings version, so it cannot replace the identity of an earlier leader. A cluster
 * that has a shard map already is not new, and does not get the `foundingSettings`.
 */
export function assignIdentity(
  { map, config: { version } }: { readonly map: ShardMap; readonly config: ClusterConfig },
  identity: string,
  foundingSettings: readonly (readonly [string, string])[] = [],
): PlacementCommand {
  const others = isBootstrapped(map) ? [] : foundingSettings
  return { kind: 'configure', settings: [[IDENTITY_SETTING, identity], ...others], expectedVersion: version }
}
