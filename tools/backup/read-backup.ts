/**
 * Puts a backup into a cluster: looks through all of its files first, tells the cluster to go on with higher revisions, puts every record, and then compares what is there. It can be stopped anywhere and goes on from what it has noted.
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

/** Batches that are on their way at a time. */
const BATCHES_AT_ONCE = 4

export interface RestoreOptions {
  readonly backup: string
  readonly manifest: Manifest
  readonly isResumed: boolean
  /** Also into a cluster that has keys. */
  readonly mayOverwrite: boolean
  /** What is left of damaged files. */
  readonly isSalvage: boolean
}

export interface Restored {
  readonly keys: number
  /** Those of the backup that cannot be read any more. */
  readonly lost: number
  /** Those that are not in the cluster as they were written. */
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
  if (!mayOverwrite && !isBegun) await refuseKeys(session, backup, skipped)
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

/** Old and new records side by side are hard to take apart again. */
async function refuseKeys(session: Session, backup: string, skipped: ReadonlySet<Key>): Promise<void> {
  if (!(await hasKey(session, ALL_KEYS, (key) => isUserKey(key) && !skipped.has(key)))) return
  throw new CliError(
    EXIT.precondition,
    'PRECONDITION_FAILED',
    'the cluster has keys already, and nothing was restored',
    [`flotilla restore ${shellWord(backup)} --overwrite    keys of the backup replace those there; others stay`],
  )
}

/** Rejects with CliError for the first file that is not as it was written, and says what is left of it. */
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
      if (damage !== undefined && !isSalvage) throw await damaged(backup, file, damage, content)
      keys += file.keys
      bytes += content.length
      await progress.show({ keys, bytes, fraction: keys / total })
      interrupted()
    }
  } finally {
    await progress.clear()
  }
}

async function damaged(backup: string, file: BackupFile, damage: string, content: Buffer): Promise<CliError> {
  let readable = 0
  for await (const lines of blocksOf(content)) readable += lines.length
  const rest = `${readable} of its ${file.keys} keys can still be read, and all other files`
  return new CliError(EXIT.failed, 'INVALID_ARGUMENT', `${damage}; ${rest}; nothing was restored`, [
    `flotilla restore ${shellWord(backup)} --salvage    restores what can be read`,
  ])
}

/** Answers how many records could be read. `done`: so many of them are there from an earlier attempt. */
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

/** How many records of the backup the cluster does not have, or has with another value. Those that go by themselves may be gone. */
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

/** All records that can be read, from number `done` + 1 on. */
async function* linesOf(backup: string, { files, changes }: Manifest, done: number): AsyncGenerator<Line> {
  let number = 0
  if (changes !== undefined) {
    for await (const text of mergedLines(backup, files, changes))
      if (++number > done) yield { text, number, endOffset: number }
    return
  }
  for (const file of files) {
    const { damage, bytes } = await readRecordFile(backup, file)
    // Where some of a file are lost, nobody knows its numbers but by reading.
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
    if (group.length < BATCHES_AT_ONCE) continue
    yield group
    group = []
  }
  if (group.length > 0) yield group
}
