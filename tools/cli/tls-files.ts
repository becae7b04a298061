/** Reads the certificate, key and token files named on the command line. */
import { readFileSync } from 'node:fs'
import { decodeTextFile, fileFailure } from '../../src/base/index.ts'
import { UsageError } from './cli-error.ts'
import { rejectShellPath } from './file-error.ts'

/** PEM text. Without `ca`, Node's certificate authorities are trusted. */
export interface ClientTls {
  readonly ca?: string
  readonly cert?: string
  readonly key?: string
}

/** Reads the given files. `flags` is the prefix of their flag names, for error messages. */
export function readClientTls(
  files: { readonly [Part in keyof ClientTls]: string | undefined },
  flags = '--',
): ClientTls {
  if ((files.cert === undefined) !== (files.key === undefined)) {
    throw new UsageError(`${flags}cert and ${flags}key must be given together`)
  }
  const texts: { -readonly [Part in keyof ClientTls]: string } = {}
  for (const part of ['ca', 'cert', 'key'] as const) {
    const file = files[part]
    if (file !== undefined) texts[part] = readClientFile(`${flags}${part}`, file)
  }
  return texts
}

/** Reads the text file given by `flag`. */
export function readClientFile(flag: string, file: string): string {
  rejectShellPath(flag, file)
  const named = `${flag} ${JSON.stringify(file)}`
  let bytes: Uint8Array
  try {
    bytes = readFileSync(file)
  } catch (error) {
    // An unreadable file is a usage error.
    throw new UsageError(`${named} cannot be read: ${fileFailure(error)}`)
  }
  const decoded = decodeTextFile(bytes)
  if (decoded.ok) return decoded.text
  throw new UsageError(`${named} ${decoded.reason}`)
}
