/** Makes untrusted text safe to print on a terminal. */
import { utf8Decode } from '../../src/base/index.ts'

/** Escapes control characters and bytes that are not valid UTF-8. */
export function printable(text: string, encoding: 'utf8' | 'base64' = 'utf8'): string {
  if (encoding === 'utf8') return text.replace(UNPRINTABLE, escapeCharacter)
  const bytes = Buffer.from(text, 'base64')
  const decoded = utf8Decode(bytes)
  return decoded === undefined ? printableBytes(bytes) : printable(decoded)
}

/** Escapes whole lines in the notation of JSON, so that JSON stays valid. Tabs, line ends and joiners remain. */
export function forTerminal(data: string | Uint8Array): string {
  if (typeof data !== 'string') {
    const decoded = utf8Decode(data)
    return decoded === undefined
      ? Buffer.from(data)
          .toString('latin1')
          .replace(/[^ -~\t\n]/g, escapeCharacter)
      : forTerminal(decoded)
  }
  const escapeUnit = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  return data.replace(UNPRINTABLE, (each, at: number) =>
    '\t\n\u200c\u200d'.includes(each) || data.startsWith('\r\n', at) ? each : each.split('').map(escapeUnit).join(''),
  )
}

export const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Co}\p{Cs}\p{Zl}\p{Zp}]/gu

function printableBytes(bytes: Buffer): string {
  return bytes.toString('latin1').replace(/[^ -~]/g, escapeCharacter)
}

function escapeCharacter(character: string): string {
  const code = character.codePointAt(0) ?? 0
  return code <= 0xff ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u{${code.toString(16)}}`
}
