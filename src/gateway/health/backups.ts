/** Reads the status that backups report; see `base/backup-status.ts`. */
import { z } from 'zod'
import type { ShardMap } from '../../../shard-map/index.ts'
import { BACKUP_STATUS_PREFIX, BACKUP_STATUS_TTL_SECONDS, type BackupStatus } from '../../base/index.ts'
import type { CallOptions, Router } from '../../router/index.ts'
import type { BackupDocument, FindingDocument } from '../documents/index.ts'
import { finding } from './findings.ts'

const BACKUPS_MAX = 100
const STALE_SECONDS_MIN = 60
const STALE_INTERVALS = 3

const statusSchema = z.object({
  location: z.string().max(4096),
  intervalSeconds: z.int().positive(),
  lagSeconds: z.int().nonnegative(),
  staleAfterSeconds: z.int().positive().optional(),
  cluster: z.array(z.string()),
})

export async function fetchBackups(
  router: Pick<Router, 'scan'>,
  { stores }: ShardMap,
  options: CallOptions,
): Promise<BackupDocument[]> {
  const range = { start: BACKUP_STATUS_PREFIX, end: `${BACKUP_STATUS_PREFIX}g` }
  const query = { ...range, reverse: false, keysOnly: false, itemsMax: BACKUPS_MAX, withTtls: true }
  const { items } = await router.scan({ ...query, consistency: 'stale' }, options)
  const backups = new Map<string, BackupDocument>()
  for (const { key, value, expiresInSeconds = 0 } of items) {
    const status = statusOf(value)
    if (status === undefined || !/^[\w/]+$/.test(key)) continue
    const { location, intervalSeconds, lagSeconds, staleAfterSeconds, cluster } = status
    const ageSeconds = lagSeconds + Math.max(0, BACKUP_STATUS_TTL_SECONDS - expiresInSeconds)
    if (!stores.some(({ incarnation }) => cluster.includes(incarnation))) continue
    const backup = { location, key, intervalSeconds, ageSeconds, ...(staleAfterSeconds && { staleAfterSeconds }) }
    const other = backups.get(location)
    backups.set(location, other === undefined ? backup : moreRelevant(backup, other))
  }
  return [...backups.values()]
}

/** A scheduled and a continuous backup may share a location. Neither may hide that the other is overdue. */
function moreRelevant(one: BackupDocument, other: BackupDocument): BackupDocument {
  if (isStale(one) !== isStale(other)) return isStale(one) ? one : other
  return one.ageSeconds < other.ageSeconds ? one : other
}

function isStale({ intervalSeconds, ageSeconds, staleAfterSeconds }: BackupDocument): boolean {
  return ageSeconds > Math.max(STALE_SECONDS_MIN, staleAfterSeconds ?? STALE_INTERVALS * intervalSeconds)
}

/** Any client can write these keys, so other values are ignored. */
function statusOf(value: Uint8Array): BackupStatus | undefined {
  try {
    return statusSchema.safeParse(JSON.parse(Buffer.from(value).toString())).data
  } catch {
    return undefined
  }
}

export function backupFindings(backup: BackupDocument): FindingDocument[] {
  if (!isStale(backup)) return []
  const { location, key, ageSeconds, staleAfterSeconds } = backup
  const newest = staleAfterSeconds === undefined ? 'restore point' : 'scheduled backup'
  const message =
    ageSeconds < BACKUP_STATUS_TTL_SECONDS
      ? `the newest ${newest} in ${location} is ${ageSeconds} s old`
      : `${location} has no known ${newest} from the last ${BACKUP_STATUS_TTL_SECONDS / 86_400} days`
  const advice = `Check the backup process and its storage. If it was retired, delete the key ${key}.`
  return [finding('backup-stale', location, message, advice)]
}
