/**
 * Compares the UTF-8 keys in LevelDB's files, and decodes them to engine keys. Separator keys may be truncated within a
 * character, in which case the resulting range is slightly too large.
 */
import type { EngineKey, EngineRange } from '../../kv-store.ts'

/** Like `Buffer.prototype.compare`, whose call costs more than the comparison of short keys. */
export function compareKeys(
  key: Uint8Array,
  other: Uint8Array,
  otherStart = 0,
  otherEnd: number = other.length,
  keyStart = 0,
  keyEnd: number = key.length,
): number {
  const length = Math.min(keyEnd - keyStart, otherEnd - otherStart)
  for (let i = 0; i < length; i++) {
    const difference = (key[keyStart + i] as number) - (other[otherStart + i] as number)
    if (difference !== 0) return difference
  }
  return keyEnd - keyStart - (otherEnd - otherStart)
}

/** A range that covers (after, upTo]. An undefined `after` is unbounded. */
export function rangeBetween(after: Uint8Array | undefined, upTo: Uint8Array): EngineRange {
  const { text, isWhole } = decode(upTo)
  return { start: after === undefined ? '' : decode(after).text, end: isWhole ? `${text}\0` : afterAll(text) }
}

/** The lowest key above all keys with `prefix`. */
function afterAll(prefix: EngineKey): EngineKey {
  for (let length = prefix.length; length > 0; length--) {
    const last = prefix.charCodeAt(length - 1)
    if (last < 0xff) return prefix.slice(0, length - 1) + String.fromCharCode(last + 1)
  }
  // Beyond every engine key.
  return '\u0100'
}

/** Decodes the longest valid prefix. */
function decode(bytes: Uint8Array): { readonly text: EngineKey; readonly isWhole: boolean } {
  let text = ''
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at] as number
    if (byte < 0x80) {
      text += String.fromCharCode(byte)
      continue
    }
    const next = bytes[at + 1] ?? 0
    if ((byte !== 0xc2 && byte !== 0xc3) || next >> 6 !== 2) return { text, isWhole: false }
    text += String.fromCharCode(((byte & 3) << 6) | (next & 0x3f))
    at++
  }
  return { text, isWhole: true }
}
