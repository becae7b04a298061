/**
 * Checks LevelDB's tables before the engine opens, and excises corrupt blocks. Every table must exist with the right
 * size, or LevelDB could start empty or crash. The data store's own records are verified, and so are the newest tables,
 * which the engine is likely to compact at once.
 *
 * A corrupt block that decodes to keys out of order makes a compaction abort the process, with or without compression.
 * If the last two processes each died in a compaction soon after opening, a start therefore checks all tables.
 */
import { promises as fs } from 'node:fs'
import path from 'node:path'
import { EMPTY_BYTES } from '../../../base/index.ts'
import { DataStoreError } from '../../data-store.ts'
import type { CorruptionRecord } from '../../integrity/corruption-record.ts'
import { DATA_RANGE, hasOwnKeys } from '../../layout.ts'
import { exciseBlocks } from './block-excision.ts'
import { type LiveTable, Manifest, nameOf } from './manifest.ts'
import { RecordCheck } from './record-check.ts'
import { INFORMATION_LOGS } from './startup-room.ts'
import { rangeBetween } from './stored-keys.ts'
import { checkTable, type Defect, type Pace, URGENT_STEP_BYTES } from './table-check.ts'
import { COMPACTED, describe, limited, whole } from './table-findings.ts'
import type { IndexEntry, TableIndex } from './table-index.ts'
import type { TableLinks } from './table-links.ts'

const FIRST_USER_KEY = Buffer.from(DATA_RANGE.start)
/** A longer information log is that of a process that ran for some time. */
const SHORT_LOG_BYTES = 64 * 1024

export interface StartupCheckOptions {
  readonly directory: string
  readonly corruption: CorruptionRecord
  readonly links: TableLinks
  /** Limits the tables that are verified completely, unless corruption has been reported. */
  readonly startupCheckBytes: number
  readonly pace: Pace
  readonly onFindings: (count: number) => void
}

/** Rejects with DAMAGED if own records are lost. */
export async function checkAtStartup(options: StartupCheckOptions): Promise<void> {
  const { directory, corruption, links, pace } = options
  const tables = await (await Manifest.find(directory)).readOn()
  for (const orphan of await links.orphans(tables)) {
    const reading = { pace, stepBytes: URGENT_STEP_BYTES, skipsFilter: true }
    const defects = await checkTable(links.fileOf(orphan), orphan, reading)
    // Its first key is unknown, so its first block may have held state records.
    if (defects?.some((defect) => describe({ ...orphan, firstKey: EMPTY_BYTES }, defect).isOwn))
      throw new DataStoreError('DAMAGED', describe(orphan, COMPACTED).reason)
    if (defects?.length !== 0) record(options, orphan, [COMPACTED])
  }
  await links.clear()
  const checksAll = corruption.isSuspect || (await keepsAborting(directory))
  let bytes = 0
  for (const table of [...tables.values()].sort((a, b) => b.number - a.number)) {
    const file = path.join(directory, nameOf(table))
    bytes += table.bytes
    const isDeferred = !checksAll && bytes > options.startupCheckBytes && (await links.add([table]))
    const defects = limited((await findDefects(options, file, table, isDeferred)) ?? [whole('is missing')])
    if (defects.length === 0) continue
    record(options, table, defects)
    await exciseBlocks(file, table, defects)
  }
  corruption.setSuspect(false)
}

/**
 * LevelDB aborts the process if a compaction meets corrupt keys that are out of order, and repeats that compaction at
 * every start. Its last two information logs are then short, and end within a compaction.
 */
async function keepsAborting(directory: string): Promise<boolean> {
  for (const name of INFORMATION_LOGS) {
    const file = path.join(directory, name)
    const stats = await fs.stat(file).catch(() => undefined)
    if (stats === undefined || stats.size > SHORT_LOG_BYTES) return false
    const log = await fs.readFile(file, 'latin1').catch(() => '')
    if (log.lastIndexOf(' Compacting ') <= log.lastIndexOf(' compacted to: ')) return false
  }
  return true
}

function record({ corruption, onFindings }: StartupCheckOptions, table: LiveTable, defects: readonly Defect[]): void {
  const findings = defects.map((defect) => describe(table, defect))
  for (const { isOwn, reason } of findings) if (isOwn) throw new DataStoreError('DAMAGED', reason)
  corruption.add(findings.flatMap(({ loss }) => (loss === undefined ? [] : [loss])))
  onFindings(defects.length)
}

/** Returns undefined if the file is missing. */
async function findDefects(
  { corruption, pace }: StartupCheckOptions,
  file: string,
  table: LiveTable,
  isDeferred: boolean,
): Promise<readonly Defect[] | undefined> {
  const stats = await fs.stat(file).catch(() => undefined)
  if (stats === undefined) return undefined
  if (stats.size !== table.bytes) return [whole(`has ${stats.size} bytes instead of ${table.bytes}`)]
  const reading = { pace, stepBytes: URGENT_STEP_BYTES }
  if (corruption.isSuspect || hasOwnKeys(rangeBetween(table.firstKey, table.lastKey))) {
    const { visit, suspects } = new RecordCheck(true)
    const defects = await checkTable(file, table, {
      ...reading,
      visit,
      select: corruption.isSuspect ? undefined : ownBlocks,
    })
    // Compaction may have re-sorted a corrupt key, so the lost record could belong to any group.
    if (suspects.some(hasOwnKeys))
      throw new DataStoreError('DAMAGED', `a record of the data store in ${nameOf(table)} fails its checksum`)
    if (corruption.isSuspect || isDeferred || defects?.some((defect) => describe(table, defect).isOwn)) return defects
  }
  return isDeferred ? [] : await checkTable(file, table, reading)
}

function ownBlocks(index: TableIndex): IndexEntry[] {
  return index.entries(index.blocksBelow(FIRST_USER_KEY) + 1)
}
