/** Reads the status that continuous backups report; see `base/backup-status.ts`. */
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
    const { location, intervalSeconds, lagSeconds, cluster } = status
    const ageSeconds = lagSeconds + Math.max(0, BACKUP_STATUS_TTL_SECONDS - expiresInSeconds)
    if (stores.some(({ incarnation }) => cluster.includes(incarnation)))
      backups.set(location, { location, key, intervalSeconds, ageSeconds })
  }
  return [...backups.values()]
}

/** Any client can write these keys, so other values are ignored. */
function statusOf(value: Uint8Array): BackupStatus | undefined {
  try {
    return statusSchema.safeParse(JSON.parse(Buffer.from(value).toString())).data
  } catch {
    return undefined
  }
}

export function backupFindings({ location, key, intervalSeconds, ageSeconds }: BackupDocument): FindingDocument[] {
  if (ageSeconds <= Math.max(STALE_SECONDS_MIN, STALE_INTERVALS * intervalSeconds)) return []
  const advice = `Check the backup process and its storage. If it was retired, delete the key ${key}.`
  return [finding('backup-stale', location, `the newest restore point in ${location} is ${ageSeconds} s old`, advice)]
}
