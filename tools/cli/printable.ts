/** Makes untrusted text safe to print on a terminal. */
import { utf8Decode } from '../../src/base/index.ts'

/** Escapes control characters and bytes that are not valid UTF-8. */
export function printable(text: string, encoding: 'utf8' | 'base64' = 'utf8'): string {
  if (encoding === 'utf8') return text.replace(UNPRINTABLE, escapeCharacter)
  const bytes = Buffer.from(text, 'base64')
  const decoded = utf8Decode(bytes)
  if (decoded !== undefined) return printable(decoded)
  return bytes.toString('latin1').replace(/[^ -~]/g, escapeCharacter)
}

/** Escapes JSON or CSV for a terminal, in the notation of JSON. Files and pipes receive the exact text. */
export function forStream({ isTTY }: { readonly isTTY?: boolean }, text: string): string {
  if (isTTY !== true) return text
  const escapeUnit = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  return text.replace(UNPRINTABLE, (each) => (each === '\n' ? each : each.split('').map(escapeUnit).join('')))
}

export const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Co}\p{Cs}\p{Zl}\p{Zp}]/gu

function escapeCharacter(character: string): string {
  const code = character.codePointAt(0) ?? 0
  return code <= 0xff ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u{${code.toString(16)}}`
}
