/** The backups in a folder: each has a folder of its own, named by its time, so that names sort like times. */
import { mkdir, readdir, rm, stat } from 'node:fs/promises'
import path from 'node:path'
import { fileFailureCode } from '../../src/base/index.ts'
import { CliError, EXIT, fileError, shellWord } from '../cli/index.ts'
import { MANIFEST, type Manifest, readManifest, syncFolder } from './manifest.ts'

/** In a folder whose backup was begun and has no manifest yet. */
export const UNFINISHED = 'unfinished.json'
const NAME = /^[0-9]{8}T[0-9]{6}Z(?:-[0-9]+)?$/

export interface Backups {
  /** Paths, the oldest first. */
  readonly finished: readonly string[]
  readonly unfinished: readonly string[]
}

/** Of a folder that need not exist. What is no backup in it is passed over. */
export async function backupsIn(folder: string): Promise<Backups> {
  const finished: string[] = []
  const unfinished: string[] = []
  for (const name of (await namesIn(folder)).filter((each) => NAME.test(each)).sort()) {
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

/** Undefined where the folder has none, or where the manifest of the newest cannot be read. */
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

/** A new and empty one for a backup of this moment. */
export async function newBackup(folder: string, nowMs: number): Promise<string> {
  const name = `${new Date(nowMs).toISOString().replace(/[-:]|\..*$/g, '')}Z`
  await mkdir(folder, { recursive: true })
  for (let number = 1; ; number++) {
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

/** The backup that a person means: the folder itself, or the newest in it. */
export async function chooseBackup(folder: string): Promise<string> {
  if (await exists(path.join(folder, MANIFEST))) return folder
  const { finished, unfinished } = await backupsIn(folder)
  const newest = finished.at(-1)
  if (newest !== undefined) return newest
  const isUnfinished = unfinished.length > 0 || (await exists(path.join(folder, UNFINISHED)))
  const what = isUnfinished ? 'has only a backup that was not finished' : 'has no backup'
  throw new CliError(EXIT.notFound, 'INVALID_ARGUMENT', `${folder} ${what}`, [`flotilla backup ${shellWord(folder)}`])
}

export async function removeBackup(backup: string): Promise<void> {
  // First what makes it one: a half of it must not look whole.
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
