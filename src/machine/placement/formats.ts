/** The cluster format version is stored as a cluster setting, which users cannot change. */
import { FORMAT_FIRST, FORMATS_SETTING, isCount } from '../../base/index.ts'
import type { ClusterConfig, PlacementCommand } from './types.ts'

const BY = 'the placement driver'

export function formatInUse({ settings }: ClusterConfig): number {
  const format = settings.get(FORMATS_SETTING)
  return isCount(format) && format > FORMAT_FIRST ? format : FORMAT_FIRST
}

/** The command is conditional on the settings version, so it cannot lower a format that another leader has raised. */
export function raiseFormat({ version }: ClusterConfig, format: number, atMs: number): PlacementCommand {
  return { kind: 'configure', settings: [[FORMATS_SETTING, format]], expectedVersion: version, by: BY, atMs }
}
