/**
 * `manifest.json`: what a backup consists of. It is written last, so a folder without one holds an unfinished backup. `docs/operations/backup.md` describes it for people.
 */

import { createHash } from 'node:crypto'
import { open, readdir, readFile, rename } from 'node:fs/promises'
import path from 'node:path'
import { fileFailureCode, isCount } from '../../src/base/index.ts'
import { CliError, EXIT, fileError, shellWord } from '../cli/index.ts'
import { isUserKey, keyFromBase64 } from '../transfer/keys.ts'

/** Of an incremental backup. A full one has format 1, so that every release restores it. */
const FORMAT = 2
export const MANIFEST = 'manifest.json'
/** Begins the names of an incremental backup's own files. */
export const CHANGES_PREFIX = 'changes-'
const KIND = 'flotilla-backup'

/** A file of records, in key order like its neighbours. */
export interface BackupFile {
  readonly name: string
  readonly bytes: number
  /** Of the file, in hex. */
  readonly sha256: string
  readonly keys: number
  /** The first and the last key in base64. */
  readonly first: string
  readonly last: string
}

export interface Manifest {
  /** Of the program that wrote it. */
  readonly version: string
  /** ISO 8601: the moment of the snapshot lies right behind it. */
  readonly takenAt: string
  /** The highest revision that the cluster had given by then. */
  readonly revision: number
  /** The ids of the cluster (see `clusterIds`). Absent or empty if the tool or the cluster is older than 0.3.0. */
  readonly cluster?: readonly string[]
  readonly keys: number
  readonly files: readonly BackupFile[]
  /** Only in an incremental backup: what differs from `files`, which are those of an earlier one. */
  readonly changes?: readonly BackupFile[]
}

/** Returns whether a backup holds nothing but the checkpoints of feeds and mirrors. */
export function isEmptyBackup({ keys, files, changes = [] }: Manifest): boolean {
  const bounds = [...files, ...changes].flatMap(({ first, last }) => [first, last])
  return keys === 0 || !bounds.map(keyFromBase64).some(isUserKey)
}

export function bytesOf(files: readonly BackupFile[]): number {
  return files.reduce((sum, file) => sum + file.bytes, 0)
}

export function keysOf(files: readonly BackupFile[]): number {
  return files.reduce((sum, file) => sum + file.keys, 0)
}

/** Durable when it resolves. */
export async function writeManifest(folder: string, manifest: Manifest): Promise<void> {
  const document = { kind: KIND, format: manifest.changes === undefined ? 1 : FORMAT, ...manifest }
  const text = `${JSON.stringify({ ...document, checksum: checksumOf(document) }, undefined, 1)}\n`
  await writeWhole(path.join(folder, MANIFEST), text)
}

/** A crash leaves the former file or the new one. */
export async function writeWhole(file: string, text: string): Promise<void> {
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

/** Names of files are durable only with their folder. */
export async function syncFolder(folder: string): Promise<void> {
  const handle = await open(folder)
  try {
    await handle.sync()
  } catch (error) {
    // Some systems have nothing to do there, and say so.
    if (!['EINVAL', 'EISDIR', 'EPERM'].includes(fileFailureCode(error) ?? '')) throw error
  } finally {
    await handle.close()
  }
}

/** Rejects with CliError for what is no manifest, or not whole. */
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
    const message = `${file} is damaged; the records beside it are in files of their own, and can still be read`
    throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', message, await commandsWithoutManifest(folder))
  }
  return rest as unknown as Manifest
}

/** Changes sort behind their base, so they are imported last. `import` takes no tombstones. */
async function commandsWithoutManifest(folder: string): Promise<readonly string[]> {
  const lines = `cat ${shellWord(folder)}/*.ndjson.gz | gzip -dc`
  if (!(await readdir(folder)).some((name) => name.startsWith(CHANGES_PREFIX))) return [`${lines} | flotilla import -`]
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
    // Cut or overwritten.
    return undefined
  }
}

/** Of the members in their order, which JSON keeps. */
function checksumOf(document: object): string {
  return sha256(Buffer.from(JSON.stringify(document)))
}

export function sha256(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}
