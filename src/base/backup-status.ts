/**
 * A continuous backup, or one with `--report`, reports its progress in a key, so that every gateway can show it. The key's
 * remaining TTL gives the age of the report in cluster time, whatever the clock of the backup's machine says.
 */
export const BACKUP_STATUS_PREFIX = 'flotilla/backups/'
export const BACKUP_STATUS_TTL_SECONDS = 30 * 86_400

export interface BackupStatus {
  readonly location: string
  readonly intervalSeconds: number
  /** The age of the newest restore point when the report was sent, or the key's TTL if there is none. */
  readonly lagSeconds: number
  /** The age above which a scheduled backup is overdue. Defaults to three intervals. */
  readonly staleAfterSeconds?: number | undefined
  /** The cluster's ids, because a restore can copy the key to another cluster. */
  readonly cluster: readonly string[]
}
