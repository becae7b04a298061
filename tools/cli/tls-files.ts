/** Reads the certificate, key and token files named on the command line. */
import { readFileSync } from 'node:fs'
import { decodeTextFile, fileFailure } from '../../src/base/index.ts'
import { UsageError } from './cli-error.ts'
import { refuseShellPath } from './file-error.ts'

/** PEM texts. Without `ca`, the authorities that Node knows are trusted. */
export interface ClientTls {
  readonly ca?: string
  readonly cert?: string
  readonly key?: string
}

/** The texts of the files that were named, by flags that begin with `flags`. */
export function readClientTls(
  files: { readonly [Part in keyof ClientTls]: string | undefined },
  flags = '--',
): ClientTls {
  if ((files.cert === undefined) !== (files.key === undefined)) {
    throw new UsageError(`${flags}cert and ${flags}key belong together: a certificate, and the key it is for`)
  }
  const texts: { -readonly [Part in keyof ClientTls]: string } = {}
  for (const part of ['ca', 'cert', 'key'] as const) {
    const file = files[part]
    if (file !== undefined) texts[part] = readClientFile(`${flags}${part}`, file)
  }
  return texts
}

/** The text of a file that a flag names. */
export function readClientFile(flag: string, file: string): string {
  refuseShellPath(flag, file)
  const named = `${flag} ${JSON.stringify(file)}`
  let bytes: Uint8Array
  try {
    bytes = readFileSync(file)
  } catch (error) {
    // The file is the caller's to mend.
    throw new UsageError(`${named} cannot be read: ${fileFailure(error)}`)
  }
  const decoded = decodeTextFile(bytes)
  if (decoded.ok) return decoded.text
  throw new UsageError(`${named}: line ${decoded.line} ${decoded.why}`)
}
