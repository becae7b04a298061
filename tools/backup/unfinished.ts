/**
 * A backup that is being written: what it has so far, beside its files. A process that comes after one that died goes on from here, as long as the cluster still has the snapshot; one that comes while the other lives
 * leaves it alone.
 */
import { readFile, rm, stat, utimes } from 'node:fs/promises'
import { hostname } from 'node:os'
import path from 'node:path'
import { fileFailureCode } from '../../src/base/index.ts'
import type { SnapshotDocument } from '../../src/gateway/documents/index.ts'
import { CliError, EXIT } from '../cli/index.ts'
import { isGone } from '../cli/other-process.ts'
import { UNFINISHED } from './folders.ts'
import { type BackupFile, writeWhole } from './manifest.ts'

export interface Unfinished {
  readonly takenAt: string
  readonly snapshot: SnapshotDocument
  /** Those that are written: of records, or of changes. */
  readonly files: readonly BackupFile[]
  readonly incremental?:
    | {
        readonly base: readonly BackupFile[]
        /** How many keys of the snapshot are compared, and the last of them in base64. */
        readonly keys: number
        readonly last: string | undefined
      }
    | undefined
}

/** As it stands in the file, with the process that writes the backup. */
interface Noted extends Unfinished {
  readonly format: number
  readonly pid: number
  readonly host: string
}

/** A writer that has not called `sayAlive` for this long loses the backup to the next process that comes. */
const SILENT_MS_MAX = 30_000

export async function writeUnfinished(
  backup: string,
  { takenAt, snapshot, files, incremental }: Unfinished,
): Promise<void> {
  // A release that knows only format 1 would take changes for all records.
  const format = incremental === undefined ? 1 : 2
  const document = { format, pid: process.pid, host: hostname(), takenAt, snapshot, files, incremental }
  await writeWhole(path.join(backup, UNFINISHED), JSON.stringify(document))
}

/** Undefined where nobody can go on from it. */
export async function readUnfinished(backup: string): Promise<Noted | undefined> {
  try {
    const document = JSON.parse(await readFile(path.join(backup, UNFINISHED), 'utf8')) as Noted
    return document.format === 1 || document.format === 2 ? document : undefined
  } catch (error) {
    if (!(error instanceof SyntaxError) && fileFailureCode(error) === undefined) throw error
    return undefined
  }
}

/** The process that writes there now; undefined where none does. */
export async function writerOf(backup: string, nowMs: number): Promise<number | undefined> {
  const file = path.join(backup, UNFINISHED)
  try {
    const { pid, host } = JSON.parse(await readFile(file, 'utf8')) as Noted
    const { mtimeMs } = await stat(file)
    const isSilent = nowMs - mtimeMs > SILENT_MS_MAX
    return isSilent || pid === process.pid || isGone({ pid, host }) ? undefined : pid
  } catch (error) {
    if (!(error instanceof SyntaxError) && fileFailureCode(error) === undefined) throw error
    return undefined
  }
}

/** Rejects with CliError where the backup is no longer this process's to write. */
export async function sayAlive(backup: string, nowMs: number): Promise<void> {
  const noted = await readUnfinished(backup)
  if (noted?.pid !== process.pid || noted.host !== hostname())
    throw new CliError(EXIT.failed, 'OPERATOR_CONFLICT', `another process has taken over or deleted ${backup}`)
  const now = new Date(nowMs)
  await utimes(path.join(backup, UNFINISHED), now, now)
}

export function removeUnfinished(backup: string): Promise<void> {
  return rm(path.join(backup, UNFINISHED), { force: true })
}
