/** A folder of backups: one subfolder per backup, named after its time and ordered by its sequence number. */
import { CliError } from '../cli/index.ts'
import { isReplaced, sharesId } from '../transfer/identity.ts'
import { MANIFEST, type Manifest, readManifest } from './manifest.ts'
import { requestAll } from './storage/read-ahead.ts'
import { ignoreFull, type Storage, StorageError } from './storage/storage.ts'

/** The checkpoint file of a backup that has no manifest yet. */
export const UNFINISHED = 'unfinished.json'
const NAME = /^[0-9]{8}T[0-9]{6}Z(?:-[0-9]+)?$/
/** Numeric, so that the suffix -10 follows -9. */
export const compareNames = new Intl.Collator('en', { numeric: true }).compare

export interface Complete {
  readonly backup: Storage
  readonly manifest: Manifest
}

export interface Backups {
  /** Oldest first. */
  readonly finished: readonly Complete[]
  /** Backups whose manifest is corrupt, in a newer format, or in a folder that this user may not read. */
  readonly unreadable: readonly { readonly backup: Storage; readonly error: CliError }[]
  readonly unfinished: readonly Storage[]
}

/** Lists backups, ignoring unrelated entries. A missing folder counts as empty. */
export async function backupsIn(folder: Storage): Promise<Backups> {
  const names = (await folder.list()).filter((name) => NAME.test(name)).sort(compareNames)
  const found = await requestAll(names, (name) => inspect(folder.at(name)))
  return {
    finished: inSequence(found.flatMap(({ backup, manifest }) => (manifest === undefined ? [] : { backup, manifest }))),
    unreadable: found.flatMap(({ backup, error }) => (error === undefined ? [] : { backup, error })),
    unfinished: found.flatMap(({ backup, isUnfinished }) => (isUnfinished === true ? backup : [])),
  }
}

async function inspect(
  backup: Storage,
): Promise<{ backup: Storage; manifest?: Manifest; error?: CliError; isUnfinished?: boolean }> {
  try {
    const names = await backup.list()
    if (names.includes(MANIFEST)) return { backup, manifest: await readManifest(backup) }
    return { backup, isUnfinished: names.includes(UNFINISHED) }
  } catch (error) {
    if (!(error instanceof CliError) || (error instanceof StorageError && !backup.isLocal)) throw error
    return { backup, error }
  }
}

/**
 * Orders backups, given in name order, without trusting the clock. Those without a sequence number come first,
 * unless their revisions show a different order.
 */
function inSequence(backups: readonly Complete[]): Complete[] {
  const ordered = backups
    .filter(({ manifest }) => manifest.sequence !== undefined)
    .sort((one, other) => (one.manifest.sequence ?? 0) - (other.manifest.sequence ?? 0))
  for (const unnumbered of backups.filter(({ manifest }) => manifest.sequence === undefined).reverse()) {
    const before = ordered.findLastIndex(({ manifest }) => compareRevisions(manifest, unnumbered.manifest) < 0)
    ordered.splice(before + 1, 0, unnumbered)
  }
  return ordered
}

type ClusterState = Pick<Manifest, 'cluster' | 'revision'>

/** Negative if `one` is evidently the earlier state of the same cluster, positive if the later, and otherwise 0. */
export function compareRevisions(one: ClusterState, other: ClusterState): number {
  return sharesId(one.cluster ?? [], other.cluster ?? []) ? one.revision - other.revision : 0
}

/** Skips the backups that are evidently not of the cluster with these ids. */
export async function newestBackup(folder: Storage, ids: readonly string[] = []): Promise<Complete | undefined> {
  return (await backupsIn(folder)).finished.findLast(
    ({ manifest }) => !isReplaced({ ids: manifest.cluster ?? [] }, { ids }),
  )
}

/** Returns the complete backups of the cluster with these ids, oldest first. */
export async function backupsOf(folder: Storage, ids: readonly string[]): Promise<Complete[]> {
  return (await backupsIn(folder)).finished.filter(({ manifest }) => sharesId(manifest.cluster ?? [], ids))
}

export async function nextSequence(folder: Storage): Promise<number> {
  const { finished } = await backupsIn(folder)
  return finished.reduce((highest, { manifest }) => Math.max(highest, manifest.sequence ?? 0), 0) + 1
}

/** Creates an empty, uniquely named folder for a backup. */
export async function newBackup(folder: Storage, nowMs: number): Promise<Storage> {
  const name = `${new Date(nowMs).toISOString().replace(/[-:]|\.\d+Z/g, '')}Z`
  // A lower number may be free after pruning, but would sort before older backups of the same second.
  const used = (await folder.list()).filter((entry) => entry.startsWith(name))
  const highest = Math.max(0, ...used.map((entry) => Number(/Z-(\d{1,6})$/.exec(entry)?.[1] ?? 1)))
  for (let number = highest + 1; ; number++) {
    const backup = folder.at(number === 1 ? name : `${name}-${number}`)
    if (await backup.create()) return backup
  }
}

/** A partly deleted backup never appears complete. It appears unfinished, so the next backup deletes the rest. */
export async function removeBackup(backup: Storage): Promise<void> {
  // Deleting must also work on a full disk.
  await backup.write(UNFINISHED, '').catch(ignoreFull)
  await backup.remove(MANIFEST)
  await backup.removeAll()
}
