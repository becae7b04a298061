/** The progress of a restore, bound to its source, its options and the identity of the target cluster. */
import { mkdir } from 'node:fs/promises'
import path from 'node:path'
import { isCount } from '../../../src/base/index.ts'
import type { Context } from '../../cli/index.ts'
import { stateFolder } from '../../cli/state-folder.ts'
import { sharesId } from '../../transfer/identity.ts'
import type { Catalog } from '../catalog.ts'
import { MANIFEST } from '../manifest.ts'
import { readJson, sha256 } from '../metadata-file.ts'
import { FolderStorage } from '../storage/folder-storage.ts'
import { type Storage, StorageError } from '../storage/storage.ts'
import type { KeptDifferences } from './kept-keys.ts'
import type { Selection } from './selection.ts'

/** The numbers of keys that a restore reports. */
export interface Totals extends KeptDifferences {
  created: number
  deleted: number
  different: number
  expired: number
}

export interface Progress {
  /** The ids of the target. */
  readonly cluster: readonly string[]
  /** The time of the backup or restore point. */
  readonly takenAt: string
  /** The wall time before the first write, from which all TTLs count. */
  readonly startedMs: number
  readonly keys: number
  /**
   * This many of the records, in key order, have been written, except for the jobs among them. In the job phase, all
   * records but the last `keys - done` jobs have been written.
   */
  readonly done: number
  /** Set before the first job is written. `jobs` is the number of jobs among the records. Stored totals may lack `expired`. */
  readonly jobPhase?: { readonly jobs: number; readonly totals: Totals } | undefined
}

export class RestoreCheckpoint {
  /** The candidate files in order of preference: next to a local backup, and in the user's state folder. */
  #files: Storage[]

  /**
   * `source` is a backup, or the folder of a log. Restores of different keys have separate checkpoints. So does
   * `--if-absent`, because its checkpoint must not permit overwriting.
   */
  constructor(source: Storage, { prefix, into, isEverything }: Selection, ifAbsent: boolean, env: Context['env']) {
    const location = source.isLocal ? path.resolve(source.location) : source.location
    const name = `restore-${sha256(Buffer.from(JSON.stringify([location, prefix, into, ifAbsent]))).slice(0, 16)}.progress`
    const state = stateFolder(env)
    this.#files = [
      ...(source.isLocal ? [source.at(isEverything && !ifAbsent ? `${MANIFEST}.progress` : name)] : []),
      ...(state === undefined ? [] : [new FolderStorage(state).at(name)]),
    ]
  }

  get path(): string {
    return this.#files[0]?.location ?? ''
  }

  /** Ignores a checkpoint that does not name its cluster. */
  async read(): Promise<Progress | undefined> {
    // A later candidate exists only if an earlier one became unwritable, and so stale.
    for (const [index, file] of [...this.#files.entries()].reverse()) {
      const progress = await readJson<Progress>(file, '.').catch(ignoreFailure)
      if (!Array.isArray(progress?.cluster) || !isCount(progress.done)) continue
      this.#files = this.#files.slice(index)
      return progress
    }
    return undefined
  }

  /** Returns false if no candidate is writable. */
  async write(progress: Progress): Promise<boolean> {
    for (const file of [...this.#files]) {
      // The state folder must be private. If it cannot be created, the write fails too.
      await mkdir(path.dirname(file.location), { recursive: true, mode: 0o700 }).catch(() => {})
      if (await file.write('.', JSON.stringify(progress)).then(() => true, ignoreFailure)) return true
      await this.remove()
      this.#files.shift()
    }
    return false
  }

  async remove(): Promise<void> {
    await this.#files[0]?.remove('.').catch(ignoreFailure)
  }
}

/** The checkpoints that restores of these keys have for each backup of the repository, and for its log. */
export function checkpointsOf(
  { log, finished }: Catalog,
  selection: Selection,
  ifAbsent: boolean,
  env: Context['env'],
): RestoreCheckpoint[] {
  const sources = [log.folder, ...finished.map(({ backup }) => backup)]
  return sources.map((source) => new RestoreCheckpoint(source, selection, ifAbsent, env))
}

export async function latestProgress(checkpoints: readonly RestoreCheckpoint[]): Promise<Progress | undefined> {
  let latest: Progress | undefined
  for (const checkpoint of checkpoints) {
    const progress = await checkpoint.read()
    if (progress !== undefined && progress.startedMs >= (latest?.startedMs ?? 0)) latest = progress
  }
  return latest
}

export async function removeCheckpoints(
  checkpoints: readonly RestoreCheckpoint[],
  cluster: readonly string[],
): Promise<void> {
  for (const checkpoint of checkpoints)
    if (sharesId((await checkpoint.read())?.cluster ?? [], cluster)) await checkpoint.remove()
}

/** A restore must work without a checkpoint, for example on a read-only file system. */
function ignoreFailure(error: unknown): undefined {
  if (!(error instanceof StorageError)) throw error
  return undefined
}
