/** The JSON files of a repository. Each has `kind`, `format`, its fields, and `checksum`, the SHA-256 of the rest. */
import { createHash } from 'node:crypto'
import { isCount } from '../../src/base/index.ts'
import { CliError, EXIT } from '../cli/index.ts'
import type { Storage } from './storage/storage.ts'

interface FileType {
  readonly kind: string
  readonly format: number
}

/** A file of a backup is missing or corrupt. */
export class CorruptBackup extends CliError {
  constructor(message: string, next: readonly string[] = []) {
    super(EXIT.failed, 'INVALID_ARGUMENT', message, next)
  }
}

export function writeMetadata(folder: Storage, name: string, type: FileType, fields: object): Promise<void> {
  const document = { ...type, ...fields }
  return folder.write(name, `${JSON.stringify({ ...document, checksum: checksumOf(document) }, undefined, 1)}\n`)
}

/** Returns undefined if the file is missing or corrupt. Rejects with CliError if its format is newer than `type`. */
export async function readMetadata<Fields>(folder: Storage, name: string, type: FileType): Promise<Fields | undefined> {
  return parseMetadata(await folder.read(name), folder.at(name).location, type)
}

/** Like `readMetadata`, for a file that has been read from `location`. */
export function parseMetadata<Fields>(bytes: Buffer | undefined, location: string, type: FileType): Fields | undefined {
  const { checksum, ...document } = parseJson<Record<string, unknown>>(bytes) ?? {}
  const { kind, format } = document
  if (kind !== type.kind || !isCount(format)) return undefined
  if (format > type.format) {
    const message = `${location} has format ${format}, and this release reads formats up to ${type.format}`
    throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', message, [], 'use the release that wrote it, or a newer one')
  }
  return checksum === checksumOf(document) ? (document as Fields) : undefined
}

/** Returns undefined if the file is missing or is not JSON. */
export async function readJson<Fields>(folder: Storage, name: string): Promise<Fields | undefined> {
  return parseJson(await folder.read(name))
}

export function parseJson<Fields>(bytes: Buffer | undefined): Fields | undefined {
  try {
    return JSON.parse(bytes?.toString('utf8') ?? 'null') ?? undefined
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
