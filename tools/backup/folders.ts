/** The layout of a backup directory: one subdirectory per backup, named by timestamp so that names sort by age. */
import { mkdir, readdir, rm, stat } from 'node:fs/promises'
import path from 'node:path'
import { fileFailureCode } from '../../src/base/index.ts'
import { CliError, EXIT, fileError, shellWord } from '../cli/index.ts'
import { MANIFEST, type Manifest, readManifest, syncFolder } from './manifest.ts'

/** The checkpoint file of a backup that has no manifest yet. */
export const UNFINISHED = 'unfinished.json'
const NAME = /^[0-9]{8}T[0-9]{6}Z(?:-[0-9]+)?$/
/** Numeric, so that the suffix -10 follows -9. */
const BY_AGE = new Intl.Collator('en', { numeric: true }).compare

export interface Backups {
  /** Paths, oldest first. */
  readonly finished: readonly string[]
  readonly unfinished: readonly string[]
}

/** Lists backups, ignoring unrelated entries. A missing directory counts as empty. */
export async function backupsIn(folder: string): Promise<Backups> {
  const finished: string[] = []
  const unfinished: string[] = []
  for (const name of (await namesIn(folder)).filter((each) => NAME.test(each)).sort(BY_AGE)) {
    const backup = path.join(folder, name)
    if (await exists(path.join(backup, MANIFEST))) finished.push(backup)
    else if (await exists(path.join(backup, UNFINISHED))) unfinished.push(backup)
  }
  return { finished, unfinished }
}

export interface Complete {
  readonly backup: string
  readonly manifest: Manifest
}

/** Returns undefined if there is no backup, or if the newest has an unreadable manifest. */
export async function newestBackup(folder: string): Promise<Complete | undefined> {
  const backup = (await backupsIn(folder)).finished.at(-1)
  return backup === undefined ? undefined : await readBackup(backup)
}

/** Returns undefined if the manifest cannot be read. */
export async function readBackup(backup: string): Promise<Complete | undefined> {
  try {
    return { backup, manifest: await readManifest(backup) }
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    return undefined
  }
}

/** Creates an empty, uniquely named directory for a backup. */
export async function newBackup(folder: string, nowMs: number): Promise<string> {
  const name = `${new Date(nowMs).toISOString().replace(/[-:]|\..*$/g, '')}Z`
  await mkdir(folder, { recursive: true })
  // A lower number may be free after pruning, but would sort before older backups of the same second.
  const used = (await readdir(folder)).filter((entry) => entry.startsWith(name))
  const highest = Math.max(0, ...used.map((entry) => Number(/Z-(\d{1,6})$/.exec(entry)?.[1] ?? 1)))
  for (let number = highest + 1; ; number++) {
    const backup = path.join(folder, number === 1 ? name : `${name}-${number}`)
    try {
      await mkdir(backup)
      await syncFolder(folder)
      return backup
    } catch (error) {
      if (fileFailureCode(error) !== 'EEXIST') throw error
    }
  }
}

/** Returns `folder` if it is a backup, and otherwise the newest backup inside it. */
export async function chooseBackup(folder: string): Promise<string> {
  if (await exists(path.join(folder, MANIFEST))) return folder
  const { finished, unfinished } = await backupsIn(folder)
  const newest = finished.at(-1)
  if (newest !== undefined) return newest
  const isUnfinished = unfinished.length > 0 || (await exists(path.join(folder, UNFINISHED)))
  const what = isUnfinished ? 'contains only an unfinished backup' : 'contains no backup'
  throw new CliError(EXIT.notFound, 'INVALID_ARGUMENT', `${folder} ${what}`, [`flotilla backup ${shellWord(folder)}`])
}

export async function removeBackup(backup: string): Promise<void> {
  // Delete the manifest first, so that a partly deleted backup never appears complete.
  await rm(path.join(backup, MANIFEST), { force: true })
  await rm(backup, { recursive: true, force: true })
}

async function namesIn(folder: string): Promise<readonly string[]> {
  try {
    return await readdir(folder)
  } catch (error) {
    if (fileFailureCode(error) === 'ENOENT') return []
    throw fileError('read', folder, error)
  }
}

async function exists(file: string): Promise<boolean> {
  return (await stat(file).catch(() => undefined)) !== undefined
}
