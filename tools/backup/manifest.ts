/**
 * `manifest.json` lists a backup's files and checksums. It is written last, so a backup without one is unfinished. The
 * format is documented in docs/operations/backup.md.
 */

import { createHash } from 'node:crypto'
import { open, readdir, readFile, rename } from 'node:fs/promises'
import path from 'node:path'
import { fileFailureCode, isCount } from '../../src/base/index.ts'
import { CliError, EXIT, fileError, shellWord } from '../cli/index.ts'
import type { FileFormat } from '../transfer/bulk/read-chunks.ts'
import { isUserKey, keyFromBase64 } from '../transfer/keys.ts'

/** The newest format. A backup has the lowest format that describes it, so that older releases can restore it. */
const FORMAT = 3
const EXTENSIONS: Readonly<Record<FileFormat, string>> = { ndjson: '.ndjson.gz', binary: '.chunks' }
export const MANIFEST = 'manifest.json'
/** Name prefix of the delta files of an incremental backup. */
export const CHANGES_PREFIX = 'changes-'
const KIND = 'flotilla-backup'

/** A file of records. Keys are ordered within and across files. */
export interface BackupFile {
  readonly name: string
  readonly bytes: number
  /** The approximate size of the records before compression. Absent before 0.3.0. */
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
  /** Approximate snapshot time, in ISO 8601. */
  readonly takenAt: string
  /** The cluster's highest revision at the snapshot. */
  readonly revision: number
  /** The ids of the cluster (see `clusterIds`). Absent or empty if the tool or the cluster is older than 0.3.0. */
  readonly cluster?: readonly string[]
  readonly keys: number
  readonly files: readonly BackupFile[]
  /** The delta of an incremental backup. `files` is then the base, shared with an earlier backup. */
  readonly changes?: readonly BackupFile[]
}

/** Returns whether a backup holds nothing but the checkpoints of feeds and mirrors. */
export function isEmptyBackup({ keys, files, changes = [] }: Manifest): boolean {
  const bounds = [...files, ...changes].flatMap(({ first, last }) => [first, last])
  return keys === 0 || !bounds.map(keyFromBase64).some(isUserKey)
}

export function fileName(number: number, format: FileFormat): string {
  return String(number).padStart(6, '0') + EXTENSIONS[format]
}

export function formatOfFile({ name }: Pick<BackupFile, 'name'>): FileFormat {
  return name.endsWith(EXTENSIONS.binary) ? 'binary' : 'ndjson'
}

export function bytesOf(files: readonly BackupFile[]): number {
  return files.reduce((sum, file) => sum + file.bytes, 0)
}

export function keysOf(files: readonly BackupFile[]): number {
  return files.reduce((sum, file) => sum + file.keys, 0)
}

/** Resolves once the manifest is durable. */
export async function writeManifest(folder: string, manifest: Manifest): Promise<void> {
  const isBinary = manifest.files.some((file) => formatOfFile(file) === 'binary')
  const document = { kind: KIND, format: isBinary ? 3 : manifest.changes === undefined ? 1 : 2, ...manifest }
  const text = `${JSON.stringify({ ...document, checksum: checksumOf(document) }, undefined, 1)}\n`
  await writeAtomically(path.join(folder, MANIFEST), text)
}

/** Replaces a file atomically and durably. */
export async function writeAtomically(file: string, text: string): Promise<void> {
  const temporary = `${file}.new`
  const handle = await open(temporary, 'w')
  try {
    await handle.writeFile(text)
    await handle.sync()
  } finally {
    await handle.close()
  }
  await rename(temporary, file)
  await syncFolder(path.dirname(file))
}

/** Makes file creations and renames in a directory durable. */
export async function syncFolder(folder: string): Promise<void> {
  const handle = await open(folder)
  try {
    await handle.sync()
  } catch (error) {
    // Some platforms do not support syncing a directory.
    if (!['EINVAL', 'EISDIR', 'EPERM'].includes(fileFailureCode(error) ?? '')) throw error
  } finally {
    await handle.close()
  }
}

/** Rejects with CliError if the manifest is missing, corrupt or in a newer format. */
export async function readManifest(folder: string): Promise<Manifest> {
  const file = path.join(folder, MANIFEST)
  let text: string
  try {
    text = await readFile(file, 'utf8')
  } catch (error) {
    throw fileError('read', file, error)
  }
  const document = parse(text)
  const isOurs = document?.kind === KIND && isCount(document.format)
  if (isOurs && (document.format as number) > FORMAT) {
    const message = `${file} has format ${String(document.format)}, and this release reads formats up to ${FORMAT}`
    throw new CliError(
      EXIT.failed,
      'INVALID_ARGUMENT',
      message,
      [],
      'restore it with the release that wrote it, or a newer one',
    )
  }
  const { checksum, ...rest } = document ?? {}
  if (!isOurs || checksum !== checksumOf(rest)) {
    const message = `${file} is corrupt, but the data files next to it can still be imported`
    throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', message, await commandsWithoutManifest(folder))
  }
  return rest as unknown as Manifest
}

/** Delta files sort after the base, so they are imported last. `import` does not accept tombstones. */
async function commandsWithoutManifest(folder: string): Promise<readonly string[]> {
  const names = await readdir(folder)
  const hasChanges = names.some((name) => name.startsWith(CHANGES_PREFIX))
  const lines = names.some((name) => formatOfFile({ name }) === 'binary')
    ? `flotilla backup-cat ${shellWord(folder)}/*.chunks${hasChanges ? ` ${shellWord(folder)}/*.ndjson.gz` : ''}`
    : `cat ${shellWord(folder)}/*.ndjson.gz | gzip -dc`
  if (!hasChanges) return [`${lines} | flotilla import -`]
  const tombstones = `'"deleted":true}$'`
  return [
    `${lines} | grep -v ${tombstones} | flotilla import -`,
    `${lines} | grep ${tombstones}    lists the keys to delete after that`,
  ]
}

function parse(text: string): Record<string, unknown> | undefined {
  try {
    const document: unknown = JSON.parse(text)
    return typeof document === 'object' && document !== null ? (document as Record<string, unknown>) : undefined
  } catch {
    // The file is truncated or corrupt.
    return undefined
  }
}

/** The checksum depends on property order, which a JSON round trip preserves. */
function checksumOf(document: object): string {
  return sha256(Buffer.from(JSON.stringify(document)))
}

export function sha256(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}
