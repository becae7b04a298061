/**
 * The free space that RocksDB's compactions need. The binding cannot shrink its tables or levels, so a small database
 * has one level below level 0, and is rewritten as a whole.
 */
import { readdir, stat } from 'node:fs/promises'
import path from 'node:path'
import type { KvStore } from '../../kv-store.ts'
import { WHOLE_ENGINE } from '../../layout.ts'
import { stepBytesFor } from '../compaction-budget.ts'

/** A dozen tables of 64 MiB. This also covers merging level 0 with the base level. */
export const ROCKS_OVERLAP_BYTES = 768 * 1024 * 1024
/** A compaction preallocates each output table, up to this size, however little it then writes. */
const PREALLOCATED_BYTES_MAX = 71 * 1024 * 1024
const STAT_BLOCK_BYTES = 512

/** Excludes what a running compaction has already taken, so that it does not make the disk appear full. */
export async function rocksHeadroomBytes(kv: KvStore, directory: string): Promise<number> {
  let dataBytes = await kv.approximateBytes(WHOLE_ENGINE)
  let temporaryBytes = -dataBytes
  for (const name of await readdir(directory)) {
    if (!/\.(sst|log)$/.test(name)) continue
    // The engine may have deleted the file.
    const file = await stat(path.join(directory, name)).catch(() => undefined)
    if (file === undefined) continue
    if (name.endsWith('.log')) dataBytes += file.size
    else temporaryBytes += file.blocks * STAT_BLOCK_BYTES
  }
  const outputBytes = dataBytes + Math.min(dataBytes, PREALLOCATED_BYTES_MAX)
  return Math.max(0, Math.min(outputBytes, stepBytesFor(ROCKS_OVERLAP_BYTES)) - Math.max(0, temporaryBytes))
}
