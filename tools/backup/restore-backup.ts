/**
 * Restores a backup: verifies its files, raises the cluster's revisions above the backup's, pre-splits the target,
 * ingests the records, and verifies them. An interrupted restore resumes from its checkpoint.
 */

import path from 'node:path'
import type { Key } from '../../shard-map/index.ts'
import { CliError, EXIT, type Session, shellWord } from '../cli/index.ts'
import { ProgressLine } from '../cli/progress.ts'
import { withRetries } from '../cli/retry.ts'
import { presplit, SHARD_BYTES } from '../transfer/bulk/presplit.ts'
import { CheckpointFile } from '../transfer/import/checkpoint.ts'
import { ALL_KEYS, FEED_CHECKPOINTS, isUserKey, keyFromBase64, keyOf } from '../transfer/keys.ts'
import { raiseRevisions } from '../transfer/raise-revisions.ts'
import { hasKey } from '../transfer/scan.ts'
import { FILE_BYTES } from './file-series.ts'
import { onInterruption } from './interruption.ts'
import { loadSegments } from './load-segments.ts'
import { type BackupFile, formatOfFile, keysOf, MANIFEST, type Manifest } from './manifest.ts'
import { blocksOf, readRecordFile } from './record-file.ts'
import { segmentsOf } from './segments.ts'
import { verifyRestore } from './verify-restore.ts'

export interface RestoreOptions {
  readonly backup: string
  readonly manifest: Manifest
  readonly concurrency: number
  readonly isResumed: boolean
  /** Allows restoring into a non-empty cluster. */
  readonly mayOverwrite: boolean
  /** Restores the readable blocks of corrupt files instead of failing. */
  readonly isSalvage: boolean
}

export interface Restored {
  readonly keys: number
  /** Number of unreadable records in the backup. */
  readonly lost: number
  /** Number of records that were missing or different when read back. */
  readonly different: number
}

export async function restoreBackup(session: Session, options: RestoreOptions): Promise<Restored> {
  const { backup, manifest, isResumed, mayOverwrite } = options
  const interrupted = onInterruption(session.context, 'interrupted')
  const checkpoint = new CheckpointFile(path.join(backup, MANIFEST), manifest.keys + 1, session.context.env)
  const begun = await checkpoint.read()
  const isStarted = begun !== undefined && begun.keys > 0
  if (isStarted && !isResumed) {
    const percent = Math.floor((100 * begun.keys) / Math.max(1, manifest.keys))
    throw new CliError(EXIT.usage, 'INVALID_ARGUMENT', `a restore of ${backup} was interrupted at ${percent} %`, [
      resumeCommand(backup),
      `rm ${shellWord(checkpoint.path)}    to start over`,
    ])
  }
  const skipped = await feedKeys(session)
  if (!mayOverwrite && !isStarted) await requireEmptyCluster(session, backup, skipped)
  const counts = await checkFiles(session, options, interrupted)
  await withRetries(session, (untilMs) => raiseRevisions(session, manifest.revision, untilMs))
  if (!isStarted) await presplit(session, splitKeysOf(manifest.files), interrupted)
  const segments = segmentsOf(backup, manifest)
  const shared = { keys: manifest.keys, concurrency: options.concurrency, skipped, interrupted }
  try {
    const loaded = await loadSegments(session, segments, { ...shared, counts, checkpoint, done: begun?.offset ?? 0 })
    const keys = loaded.flatMap(({ chunks }) => chunks).reduce((sum, chunk) => sum + chunk.keys, 0)
    if (keys !== manifest.keys && !options.isSalvage) {
      // The checkpoint has counted past the unreadable records, so a resumed restore must write everything.
      await checkpoint.write({ offset: 0, lines: 0, keys })
      throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', `${backup} was changed or deleted during the restore`)
    }
    const different = await verifyRestore(session, loaded, shared)
    await checkpoint.remove()
    return { keys, lost: manifest.keys - keys, different }
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    const saved = await checkpoint.read()
    const message = error.message + (saved === undefined ? '' : `; ${saved.keys} of ${manifest.keys} keys are restored`)
    throw new CliError(error.exitCode, error.code, message, [resumeCommand(backup)], error.hint)
  }
}

/** Groups the files into shards. Releases before 0.3.0 record no size, but fill every file except the last. */
function splitKeysOf(files: readonly BackupFile[]): Key[] {
  const cuts: Key[] = []
  let gathered = 0
  for (const { first, rawBytes = FILE_BYTES } of files) {
    if (gathered > 0 && gathered + rawBytes > SHARD_BYTES) {
      cuts.push(keyFromBase64(first))
      gathered = 0
    }
    gathered += rawBytes
  }
  return cuts
}

function resumeCommand(backup: string): string {
  return `flotilla restore ${shellWord(backup)} --resume`
}

/** Rejects a non-empty cluster, because restored and existing records would be hard to separate afterwards. */
async function requireEmptyCluster(session: Session, backup: string, skipped: ReadonlySet<Key>): Promise<void> {
  if (!(await hasKey(session, ALL_KEYS, (key) => isUserKey(key) && !skipped.has(key)))) return
  throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', 'the cluster is not empty; nothing was restored', [
    `flotilla restore ${shellWord(backup)} --overwrite    overwrite matching keys and keep the others`,
  ])
}

/** Returns the number of readable records in each file. Unless salvaging, rejects with CliError at a corrupt one. */
async function checkFiles(
  session: Session,
  { backup, manifest, isSalvage }: RestoreOptions,
  interrupted: () => void,
): Promise<number[]> {
  const counts: number[] = []
  const progress = new ProgressLine(session.context, 'checked')
  const files = [...manifest.files, ...(manifest.changes ?? [])]
  const total = Math.max(1, keysOf(files))
  let keys = 0
  let bytes = 0
  try {
    for (const file of files) {
      const { damage, bytes: content } = await readRecordFile(backup, file)
      const readable = damage === undefined ? file.keys : await countReadable(file, content)
      if (damage !== undefined && !isSalvage) throw corruptionError(backup, file, damage, readable)
      counts.push(readable)
      keys += file.keys
      bytes += content.length
      await progress.show({ keys, bytes, fraction: keys / total })
      interrupted()
    }
    return counts
  } finally {
    await progress.clear()
  }
}

async function countReadable(file: BackupFile, content: Buffer): Promise<number> {
  let readable = 0
  for await (const lines of blocksOf(content, formatOfFile(file))) readable += lines.length
  return readable
}

function corruptionError(backup: string, file: BackupFile, damage: string, readable: number): CliError {
  const rest = `${readable} of its ${file.keys} keys can still be read`
  return new CliError(EXIT.failed, 'INVALID_ARGUMENT', `${damage}; ${rest}; nothing was restored`, [
    `flotilla restore ${shellWord(backup)} --salvage    restore the readable records`,
  ])
}

/** The keys that the feeds of a cluster maintain. A restore neither counts them as user data nor overwrites them. */
interface Settings {
  readonly feeds?: { readonly value: readonly { readonly name: string; readonly key?: string }[] }
}

/** Returns the checkpoint, lock and health key of each configured feed. Requires a token with the `admin` role. */
async function feedKeys(session: Session): Promise<ReadonlySet<Key>> {
  const { document } = await withRetries(session, (untilMs) => session.getJson<Settings>('/admin/config', untilMs))
  const checkpoints = (document.feeds?.value ?? []).map(({ name, key = FEED_CHECKPOINTS + name }) => keyOf({ key }))
  return new Set(checkpoints.flatMap((key) => [key, `${key}/lock`, `${key}/health`]))
}
