/**
 * Repairs a corrupt RocksDB database at startup. RocksDB can neither compact nor drop a corrupt block, so the readable
 * records are copied to a new database. Only the replicas with keys in the lost ranges are then rebuilt from peers.
 */
import { promises as fs } from 'node:fs'
import type { Logger } from '../../../base/index.ts'
import { DataStoreError } from '../../data-store.ts'
import { ENGINE_FILE, removeOwnFiles } from '../../files/index.ts'
import { findUnreadable, readUntilCorrupt } from '../../integrity/unreadable-range.ts'
import type { EngineEntry, EngineRange, KvStore } from '../../kv-store.ts'
import { hasOwnKeys, SECTIONS, userPart, WHOLE_ENGINE } from '../../layout.ts'
import type { EngineFiles } from '../engine-files.ts'

/** Limits the routine check of a database with small records to about two seconds. */
const STARTUP_RECORDS_MAX = 400_000

export interface SalvageOptions {
  readonly directory: string
  readonly files: EngineFiles
  readonly logger: Logger | undefined
  readonly open: (directory: string) => Promise<KvStore>
  /** A larger database is verified only after corruption has been reported. */
  readonly startupCheckBytes: number
}

/** Rejects with DAMAGED if the data store's own records are unreadable. The caller must sync the parent directory. */
export async function openSalvaged(options: SalvageOptions): Promise<KvStore> {
  const { directory, files, open, logger } = options
  const { corruption } = files
  const copy = `${directory}.salvage`
  const removeCopy = (): Promise<void> => removeOwnFiles(copy, { files: ENGINE_FILE })
  const kv = await open(directory)
  let lost: EngineRange[]
  try {
    await removeCopy()
    if (corruption.isSuspect) logger?.log('warn', 'verifying all RocksDB data, because corruption was reported')
    if (!(await isCorrupt(kv, options))) {
      corruption.setSuspect(false)
      return kv
    }
    logger?.log('warn', `a RocksDB table is corrupt: copying the readable data to ${copy}; do not interrupt this start`)
    const target = await open(copy)
    lost = await copyReadable(kv, target).finally(() => target.close())
  } catch (error) {
    await Promise.allSettled([kv.close(), removeCopy()])
    throw error
  }
  // After a failed compaction, closing reports the corruption again.
  await Promise.allSettled([kv.close()])
  const { where, move } = await files.planQuarantine()
  const reason = `a RocksDB table is corrupt; the readable data was copied, and the original files are in ${where}`
  // Record the loss first, because the copy looks intact. A crash between the renames counts as a lost engine.
  corruption.add(lost.flatMap((keys) => userPart(keys) ?? []).map((range) => ({ range, reason })))
  await move()
  await fs.rename(copy, directory)
  corruption.setSuspect(false)
  return await open(directory)
}

async function isCorrupt(kv: KvStore, { files, startupCheckBytes }: SalvageOptions): Promise<boolean> {
  if (!files.corruption.isSuspect && (await kv.approximateBytes(WHOLE_ENGINE)) > startupCheckBytes) return false
  const recordsMax = files.corruption.isSuspect ? Number.POSITIVE_INFINITY : STARTUP_RECORDS_MAX
  return (await readUntilCorrupt(kv, WHOLE_ENGINE, { reverse: false, recordsMax })) !== undefined
}

/** Returns the ranges that could not be copied. */
async function copyReadable(source: KvStore, target: KvStore): Promise<EngineRange[]> {
  const write = (page: readonly EngineEntry[]): Promise<void> => {
    const batch = target.batch()
    for (const [key, value] of page) batch.put(key, value)
    return batch.write()
  }
  const lost: EngineRange[] = []
  for (const section of SECTIONS) {
    const range = await findUnreadable(source, section, write)
    if (range === undefined) continue
    if (hasOwnKeys(section)) throw new DataStoreError('DAMAGED', 'a RocksDB table with replica states is corrupt')
    lost.push(range)
  }
  // The copied batch sequence markers could not reveal a loss in the new write-ahead log.
  await target.settle()
  return lost
}
