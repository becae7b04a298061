/** The cluster identity is stored as a cluster setting, because every release preserves and distributes unknown ones. */
import type { ClusterConfig, PlacementCommand } from './types.ts'

export const IDENTITY_SETTING = 'cluster.identity'

/** Empty if none has been committed. */
export function clusterIdentityIn({ settings }: ClusterConfig): string {
  const identity = settings.get(IDENTITY_SETTING)
  return typeof identity === 'string' ? identity : ''
}

/** The command is conditional on the settings version, so it cannot replace the identity of an earlier leader. */
export function assignIdentity({ version }: ClusterConfig, identity: string): PlacementCommand {
  return { kind: 'configure', settings: [[IDENTITY_SETTING, identity]], expectedVersion: version }
}
