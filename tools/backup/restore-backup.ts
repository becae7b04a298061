/**
 * Restores a backup in four steps: verify its files, raise the cluster's revisions above the backup's, write all
 * records, and read them back for comparison. An interrupted restore resumes from its checkpoint.
 */

import path from 'node:path'
import type { Key } from '../../shard-map/index.ts'
import { CliError, EXIT, type Session, shellWord } from '../cli/index.ts'
import { ProgressLine } from '../cli/progress.ts'
import { withRetries } from '../cli/retry.ts'
import { type Batch, batchesOf, missingOf, writeBatch } from '../transfer/batches.ts'
import { CheckpointFile } from '../transfer/import/checkpoint.ts'
import type { Line } from '../transfer/import/line-file.ts'
import { ALL_KEYS, isUserKey, keyOf } from '../transfer/keys.ts'
import { raiseRevisions } from '../transfer/raise-revisions.ts'
import { hasKey } from '../transfer/scan.ts'
import { mergedLines } from './changes.ts'
import { feedKeys } from './feed-keys.ts'
import { onInterruption } from './interruption.ts'
import { type BackupFile, keysOf, MANIFEST, type Manifest } from './manifest.ts'
import { blocksOf, readRecordFile } from './record-file.ts'

const CONCURRENT_BATCHES = 4

export interface RestoreOptions {
  readonly backup: string
  readonly manifest: Manifest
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
  const isBegun = begun !== undefined && begun.offset > 0
  if (isBegun && !isResumed) {
    const percent = Math.floor((100 * begun.offset) / Math.max(1, manifest.keys))
    throw new CliError(EXIT.usage, 'INVALID_ARGUMENT', `a restore of ${backup} was interrupted at ${percent} %`, [
      resumeCommand(backup),
      `rm ${shellWord(checkpoint.path)}    to start over`,
    ])
  }
  const skipped = await feedKeys(session)
  if (!mayOverwrite && !isBegun) await requireEmptyCluster(session, backup, skipped)
  await checkFiles(session, options, interrupted)
  await withRetries(session, (untilMs) => raiseRevisions(session, manifest.revision, untilMs))
  const readable = await putAll(session, options, skipped, checkpoint, begun?.offset ?? 0, interrupted)
  const different = await compareAll(session, options, skipped, interrupted)
  await checkpoint.remove()
  return { keys: readable, lost: manifest.keys - readable, different }
}

function without(puts: Batch['puts'], skipped: ReadonlySet<Key>): Batch['puts'] {
  return skipped.size === 0 ? puts : puts.filter((put) => !skipped.has(keyOf(put)))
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

/** Unless salvaging, rejects with CliError at the first corrupt file and reports how much of it is readable. */
async function checkFiles(
  session: Session,
  { backup, manifest, isSalvage }: RestoreOptions,
  interrupted: () => void,
): Promise<void> {
  const progress = new ProgressLine(session.context, 'checked')
  const files = [...manifest.files, ...(manifest.changes ?? [])]
  const total = Math.max(1, keysOf(files))
  let keys = 0
  let bytes = 0
  try {
    for (const file of files) {
      const { damage, bytes: content } = await readRecordFile(backup, file)
      if (damage !== undefined && !isSalvage) throw await corruptionError(backup, file, damage, content)
      keys += file.keys
      bytes += content.length
      await progress.show({ keys, bytes, fraction: keys / total })
      interrupted()
    }
  } finally {
    await progress.clear()
  }
}

async function corruptionError(backup: string, file: BackupFile, damage: string, content: Buffer): Promise<CliError> {
  let readable = 0
  for await (const lines of blocksOf(content)) readable += lines.length
  const rest = `${readable} of its ${file.keys} keys can still be read`
  return new CliError(EXIT.failed, 'INVALID_ARGUMENT', `${damage}; ${rest}; nothing was restored`, [
    `flotilla restore ${shellWord(backup)} --salvage    restore the readable records`,
  ])
}

/** Writes all records except the first `done`, which an earlier attempt restored. Returns the total readable. */
async function putAll(
  session: Session,
  { backup, manifest }: RestoreOptions,
  skipped: ReadonlySet<Key>,
  checkpoint: CheckpointFile,
  done: number,
  interrupted: () => void,
): Promise<number> {
  const progress = new ProgressLine(session.context, 'restored')
  let keys = done
  let bytes = 0
  try {
    for await (const batches of groupsOf(batchesOf(linesOf(backup, manifest, done)))) {
      await Promise.all(batches.map(({ puts }) => writeBatch(session, without(puts, skipped), false)))
      for (const batch of batches) bytes += batch.bytes
      keys = batches.at(-1)?.last.number ?? keys
      await checkpoint.write({ offset: keys, lines: keys, keys })
      await progress.show({ keys, bytes, fraction: keys / Math.max(1, manifest.keys) })
      interrupted()
    }
    return keys
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    const message = `${error.message}; ${keys} of ${manifest.keys} keys are restored`
    throw new CliError(error.exitCode, error.code, message, [resumeCommand(backup)], error.hint)
  } finally {
    await progress.clear()
  }
}

/** Counts records that are missing or different in the cluster. Skips keys with a TTL, which may have expired. */
async function compareAll(
  session: Session,
  { backup, manifest }: RestoreOptions,
  skipped: ReadonlySet<Key>,
  interrupted: () => void,
): Promise<number> {
  const progress = new ProgressLine(session.context, 'compared')
  let keys = 0
  let bytes = 0
  let different = 0
  try {
    for await (const batches of groupsOf(batchesOf(linesOf(backup, manifest, 0)))) {
      const missing = await Promise.all(
        batches.map(({ puts }) =>
          missingOf(
            session,
            without(puts, skipped).filter(({ ttl }) => ttl === undefined),
          ),
        ),
      )
      for (const puts of missing) different += puts.length
      for (const batch of batches) bytes += batch.bytes
      keys = batches.at(-1)?.last.number ?? keys
      await progress.show({ keys, bytes, fraction: keys / Math.max(1, manifest.keys) })
      interrupted()
    }
    return different
  } finally {
    await progress.clear()
  }
}

/** Yields the readable records, skipping the first `done`. */
async function* linesOf(backup: string, { files, changes }: Manifest, done: number): AsyncGenerator<Line> {
  let number = 0
  if (changes !== undefined) {
    for await (const text of mergedLines(backup, files, changes))
      if (++number > done) yield { text, number, endOffset: number }
    return
  }
  for (const file of files) {
    const { damage, bytes } = await readRecordFile(backup, file)
    // Only an intact file can be skipped by its key count. The readable records of a corrupt file must be counted.
    if (damage === undefined && number + file.keys <= done) {
      number += file.keys
      continue
    }
    for await (const lines of blocksOf(bytes))
      for (const text of lines) if (++number > done) yield { text, number, endOffset: number }
  }
}

async function* groupsOf(batches: AsyncIterable<Batch>): AsyncGenerator<readonly Batch[]> {
  let group: Batch[] = []
  for await (const batch of batches) {
    group.push(batch)
    if (group.length < CONCURRENT_BATCHES) continue
    yield group
    group = []
  }
  if (group.length > 0) yield group
}
