/** Reads a UTF-8 or UTF-16 file named by a setting or option. */
import { readFileSync } from 'node:fs'
import { decodeTextFile, fileFailure } from '../base/index.ts'

export type ReadText =
  | { readonly ok: true; readonly text: string }
  /** `why` is printed after the file name. */
  | { readonly ok: false; readonly why: string }

export function readTextFile(file: string): ReadText {
  let bytes: Uint8Array
  try {
    bytes = readFileSync(file)
  } catch (error) {
    // An unreadable file is a configuration error, not a crash.
    return { ok: false, why: `cannot be read: ${fileFailure(error)}` }
  }
  const decoded = decodeTextFile(bytes)
  return decoded.ok ? decoded : { ok: false, why: `${decoded.reason}; save the file as UTF-8` }
}
