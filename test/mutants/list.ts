/** All planted bugs, area by area: what `npm run mutants` goes through, and what its test counts and applies. */

import { ACCESS_MUTANTS } from './access-mutants.ts'
import { ADMISSION_MUTANTS } from './admission-mutants.ts'
import { AUDIT_MUTANTS } from './audit-mutants.ts'
import { BENCH_MUTANTS } from './bench-mutants.ts'
import { BULK_MUTANTS } from './bulk-mutants.ts'
import { CACHE_MUTANTS } from './cache-mutants.ts'
import { CLIENT_MUTANTS } from './client-mutants.ts'
import { COLLECTION_COMMAND_MUTANTS } from './collection-command-mutants.ts'
import { COLLECTION_MUTANTS } from './collection-mutants.ts'
import { COMPRESSION_MUTANTS } from './compression-mutants.ts'
import { CONSISTENCY_MUTANTS } from './consistency-mutants.ts'
import { COORDINATION_MUTANTS } from './coordination-mutants.ts'
import { CORE_MUTANTS } from './core-mutants.ts'
import { DIRECTORY_MUTANTS } from './directory-mutants.ts'
import { DISK_PLACEMENT_MUTANTS } from './disk-placement-mutants.ts'
import { EXECUTOR_MUTANTS } from './executor-mutants.ts'
import { EXPIRY_INDEX_MUTANTS } from './expiry-index-mutants.ts'
import { EXTENDED_MUTANTS } from './extended-mutants.ts'
import { FORMAT_MUTANTS } from './format-mutants.ts'
import { GROWTH_MUTANTS } from './growth-mutants.ts'
import { INGEST_MUTANTS } from './ingest-mutants.ts'
import { INSTALLATION_MUTANTS } from './installation-mutants.ts'
import { KEY_VERSION_MUTANTS } from './key-version-mutants.ts'
import { LIFETIME_MUTANTS } from './lifetime-mutants.ts'
import { LIVENESS_MUTANTS } from './liveness-mutants.ts'
import { LOAD_MUTANTS } from './load-mutants.ts'
import { LOCK_MUTANTS } from './lock-mutants.ts'
import { MEMBERSHIP_MUTANTS } from './membership-mutants.ts'
import { MEMORY_MUTANTS } from './memory-mutants.ts'
import type { Mutant } from './mutant.ts'
import { ONCE_MUTANTS } from './once-mutants.ts'
import { PARTITION_MUTANTS } from './partition-mutants.ts'
import { PAUSE_MUTANTS } from './pause-mutants.ts'
import { PLACEMENT_MUTANTS } from './placement-mutants.ts'
import { PROGRESS_MUTANTS } from './progress-mutants.ts'
import { REBUILD_MUTANTS } from './rebuild-mutants.ts'
import { RESTORED_TOTAL_MUTANTS } from './restored-total-mutants.ts'
import { ROUTE_MUTANTS } from './route-mutants.ts'
import { SERVICE_MUTANTS } from './service-mutants.ts'
import { SETTINGS_MUTANTS } from './settings-mutants.ts'
import { SNAPSHOT_MUTANTS } from './snapshot-mutants.ts'
import { SPACE_MUTANTS } from './space-mutants.ts'
import { STORAGE_MUTANTS } from './storage-mutants.ts'
import { TENANT_MUTANTS } from './tenant-mutants.ts'
import { TOLERANCE_MUTANTS } from './tolerance-mutants.ts'
import { TOTAL_MUTANTS } from './total-mutants.ts'
import { TRANSACTION_MUTANTS } from './transaction-mutants.ts'
import { TRANSFER_MUTANTS } from './transfer-mutants.ts'
import { WATCH_MUTANTS } from './watch-mutants.ts'

export const MUTANTS: readonly Mutant[] = [
  ...CORE_MUTANTS,
  ...LIVENESS_MUTANTS,
  ...STORAGE_MUTANTS,
  ...CACHE_MUTANTS,
  ...KEY_VERSION_MUTANTS,
  ...COMPRESSION_MUTANTS,
  ...DIRECTORY_MUTANTS,
  ...SPACE_MUTANTS,
  ...REBUILD_MUTANTS,
  ...LIFETIME_MUTANTS,
  ...EXPIRY_INDEX_MUTANTS,
  ...SERVICE_MUTANTS,
  ...MEMBERSHIP_MUTANTS,
  ...PLACEMENT_MUTANTS,
  ...DISK_PLACEMENT_MUTANTS,
  ...TOLERANCE_MUTANTS,
  ...PROGRESS_MUTANTS,
  ...GROWTH_MUTANTS,
  ...LOAD_MUTANTS,
  ...SETTINGS_MUTANTS,
  ...ACCESS_MUTANTS,
  ...CONSISTENCY_MUTANTS,
  ...FORMAT_MUTANTS,
  ...WATCH_MUTANTS,
  ...COORDINATION_MUTANTS,
  ...LOCK_MUTANTS,
  ...COLLECTION_MUTANTS,
  ...PARTITION_MUTANTS,
  ...TOTAL_MUTANTS,
  ...RESTORED_TOTAL_MUTANTS,
  ...ROUTE_MUTANTS,
  ...CLIENT_MUTANTS,
  ...PAUSE_MUTANTS,
  ...EXTENDED_MUTANTS,
  ...ONCE_MUTANTS,
  ...TRANSACTION_MUTANTS,
  ...SNAPSHOT_MUTANTS,
  ...BULK_MUTANTS,
  ...INSTALLATION_MUTANTS,
  ...INGEST_MUTANTS,
  ...EXECUTOR_MUTANTS,
  ...MEMORY_MUTANTS,
  ...ADMISSION_MUTANTS,
  ...TRANSFER_MUTANTS,
  ...BENCH_MUTANTS,
  ...TENANT_MUTANTS,
  ...AUDIT_MUTANTS,
  ...COLLECTION_COMMAND_MUTANTS,
]
