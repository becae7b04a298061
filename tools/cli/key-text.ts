/**
 * Formats keys and ranges for tables and messages. No two keys have the same form:
 *
 *   t/globex/    text, as it is typed
 *   'a\x00 '     text that could be misread, quoted for a shell
 *   a\x00\xff    any other key, with `\xNN` for a byte and `\u{N}` for a character that is not printable
 *
 * Commands do not decode escapes, so a key of the last form is entered with `--key-base64`.
 */
import { type Key, keyPrefixEnd, keyToText } from '../../shard-map/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { type EncodedKey, keyOf, keyOfBound } from './keys.ts'
import { printable, UNPRINTABLE } from './printable.ts'

/** Text that resembles an escape, a quoted key, a table's padding, or a placeholder such as `-` or `(total)`. */
const MISLEADING = /\\x|\\u\{|^['\s]|\s$|^-?$|^\(.*\)$/
/** Characters that would make an escaped key ambiguous. */
const RESERVED = /\\|^['\s]|\s$/gu

export function displayKey(key: Key): string {
  const text = keyToText(key)
  if (text === undefined) return key.replace(/[^ -~]|\\|^[' ]| $/g, escapeByte)
  if (text !== printable(text)) return text.replace(RESERVED, escapeCharacter).replace(UNPRINTABLE, escapeCharacter)
  return MISLEADING.test(text) ? `'${text.replaceAll("'", "'\\''")}'` : text
}

/** Whether `displayKey` shows the key with escapes. */
export function isEscaped(key: Key): boolean {
  const text = keyToText(key)
  return text === undefined || text !== printable(text)
}

/** Like `displayKey`, but follows an escaped key with its form for `--key-base64`. */
export function displayKeyForInput(key: Key): string {
  return displayKey(key) + (isEscaped(key) ? ` (base64:${Buffer.from(key, 'latin1').toString('base64')})` : '')
}

export function displayJsonKey(key: EncodedKey): string {
  return displayKey(keyOf(key))
}

/** Formats a percent-encoded bound of the admin API. An open bound is a dash. */
export function displayBound(bound: string | null | undefined): string {
  return bound ? displayKey(keyOfBound(bound)) : '-'
}

/** Returns a phrase that follows "keys". */
export function displayRange({ start, end }: KeySpan): string {
  if (start !== '' && end === keyPrefixEnd(start)) return `with the prefix ${displayKey(start)}`
  const from = start === '' ? 'the lowest key' : `${displayKey(start)} (inclusive)`
  return `from ${from} to ${end === undefined ? 'the highest key' : `${displayKey(end)} (exclusive)`}`
}

function escapeByte(byte: string): string {
  return `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`
}

/** Only an ASCII character is a single byte. */
function escapeCharacter(character: string): string {
  const code = character.codePointAt(0) ?? 0
  return code < 0x80 ? escapeByte(character) : `\\u{${code.toString(16)}}`
}
