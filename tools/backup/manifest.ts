/**
 * `manifest.json` lists a backup's files and checksums. It is written last, so a backup without one is unfinished. The
 * format is documented in docs/internals/backup-format.md.
 */

import { shellPath } from '../cli/index.ts'
import type { FileFormat } from '../transfer/bulk/read-chunks.ts'
import { isClientKey, keyFromBase64 } from '../transfer/keys.ts'
import { CorruptBackup, parseMetadata, writeMetadata } from './metadata-file.ts'
import type { Storage } from './storage/storage.ts'

/** The newest format. A backup has the lowest format that describes it. */
const FORMAT = 3
const EXTENSIONS: Readonly<Record<FileFormat, string>> = { ndjson: '.ndjson.gz', binary: '.chunks' }
export const MANIFEST = 'manifest.json'
/** Name prefix of the delta files of an incremental backup. */
export const CHANGES_PREFIX = 'changes-'
const KIND = 'flotilla-backup'

/** A file of records. Keys are ordered within and across files. */
export interface BackupFile {
  /** Relative to the backup. In an object store, the base of an incremental backup is in `../OTHER/`. */
  readonly name: string
  readonly bytes: number
  /** The approximate size of the records before compression. */
  readonly rawBytes?: number
  /** Hex digest of the compressed file. */
  readonly sha256: string
  readonly keys: number
  /** The first and the last key in base64. */
  readonly first: string
  readonly last: string
}

export interface Manifest {
  /** The release that wrote the backup. */
  readonly version: string
  /** Orders the backups of a folder. `folders.ts` orders those without one. */
  readonly sequence?: number
  /** Approximate snapshot time, in ISO 8601. */
  readonly takenAt: string
  /** The cluster's highest revision at the snapshot. */
  readonly revision: number
  /** The ids of the cluster (see `identifyCluster`). Absent or empty if they are unknown. */
  readonly cluster?: readonly string[]
  /** See `folder-owner.ts`. */
  readonly clusterName?: string | undefined
  readonly keys: number
  readonly files: readonly BackupFile[]
  /** The delta of an incremental backup. `files` is then the base, shared with an earlier backup. */
  readonly changes?: readonly BackupFile[]
}

/** Returns whether a backup holds nothing but the checkpoints of feeds and mirrors. */
export function isEmptyBackup({ keys, files, changes = [] }: Manifest): boolean {
  const bounds = [...files, ...changes].flatMap(({ first, last }) => [first, last])
  return keys === 0 || !bounds.map(keyFromBase64).some(isClientKey)
}

/** Ranges are written in parallel, so each numbers its own files. */
export function fileName(number: number, format: FileFormat, range = 0): string {
  return (range === 0 ? '' : String(range).padStart(3, '0')) + String(number).padStart(6, '0') + EXTENSIONS[format]
}

export function formatOfFile({ name }: Pick<BackupFile, 'name'>): FileFormat {
  return name.endsWith(EXTENSIONS.binary) ? 'binary' : 'ndjson'
}

export function bytesOf(files: readonly Pick<BackupFile, 'bytes'>[]): number {
  return files.reduce((sum, file) => sum + file.bytes, 0)
}

export function keysOf(files: readonly BackupFile[]): number {
  return files.reduce((sum, file) => sum + file.keys, 0)
}

/** Resolves once the manifest is durable. */
export async function writeManifest(folder: Storage, manifest: Manifest): Promise<void> {
  const isBinary = manifest.files.some((file) => formatOfFile(file) === 'binary')
  const format = isBinary ? 3 : manifest.changes === undefined ? 1 : 2
  await writeMetadata(folder, MANIFEST, { kind: KIND, format }, manifest)
}

/** Rejects with CliError if the manifest is missing, corrupt or in a newer format. */
export async function readManifest(folder: Storage): Promise<Manifest> {
  const file = folder.at(MANIFEST).location
  const bytes = await folder.read(MANIFEST)
  if (bytes === undefined) throw new CorruptBackup(`${file} is missing`)
  const manifest = parseMetadata<Manifest>(bytes, file, { kind: KIND, format: FORMAT })
  if (manifest !== undefined) return manifest
  const next = folder.isLocal ? commandsWithoutManifest(folder.location, await folder.list()) : []
  throw new CorruptBackup(`${file} is corrupt, but the data files next to it can still be imported`, next)
}

/** Delta files sort after the base, so they are imported last. `import` does not accept tombstones. */
function commandsWithoutManifest(folder: string, names: readonly string[]): readonly string[] {
  const hasChanges = names.some((name) => name.startsWith(CHANGES_PREFIX))
  const lines = names.some((name) => formatOfFile({ name }) === 'binary')
    ? `flotilla backup-cat ${shellPath(folder)}/*.chunks${hasChanges ? ` ${shellPath(folder)}/*.ndjson.gz` : ''}`
    : `cat ${shellPath(folder)}/*.ndjson.gz | gzip -dc`
  if (!hasChanges) return [`${lines} | flotilla import -`]
  const tombstones = `'"deleted":true}$'`
  return [
    `${lines} | grep -v ${tombstones} | flotilla import -`,
    `${lines} | grep ${tombstones}    lists the keys to delete after that`,
  ]
}
