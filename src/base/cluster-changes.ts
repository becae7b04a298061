/** The events that record a change of the whole cluster. The audit log keeps them beyond the process that emits them. */
import type { EventType } from './event-catalogue.ts'

export const CLUSTER_CHANGE_TYPES: readonly EventType[] = [
  'admin_action',
  'cluster_bootstrapped',
  'config_changed',
  'formats_raised',
  'operator_finished',
  'replica_rebuilt',
  'restore_reported',
  'shard_renewed',
  'store_registered',
  'token_created',
  'token_revoked',
]

/** For an event of those types. Inspections have the level `debug`, and leadership is not part of the shard map. */
export function isClusterChange({ level, data }: { level: string; data: Readonly<Record<string, unknown>> }): boolean {
  return level !== 'debug' && data.kind !== 'transfer-leader'
}
