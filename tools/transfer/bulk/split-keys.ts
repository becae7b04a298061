/** The split keys of `flotilla shard presplit`: generated for a prefix, or read from a file. */
import { createReadStream } from 'node:fs'
import { type Key, planBoundaries } from '../../../shard-map/index.ts'
import { bytesToLatin1, LIMITS } from '../../../src/base/index.ts'
import { asFileError, type Context, keyArgument, UsageError } from '../../cli/index.ts'
import { beginStream, InvalidLineError, linesOf } from '../import/line-file.ts'
import { spanOf } from '../keys.ts'

export const SPLIT_KEYS_MAX = 1024

/** Each returns `count - 1` ascending suffixes. */
export const ALPHABETS = {
  text: planBoundaries,
  hex: (count: number) => evenlySpaced('0123456789abcdef', count),
  decimal: (count: number) => evenlySpaced('0123456789', count),
  bytes: (count: number) => evenlySpaced(String.fromCharCode(...Array(256).keys()), count),
} as const

/** Includes both ends of the prefix, so that its `count` shards hold no other keys. */
export function keysOfPrefix(prefix: Uint8Array, count: number, alphabet: keyof typeof ALPHABETS): Key[] {
  const { start, end = '' } = spanOf(prefix)
  return [start, ...ALPHABETS[alphabet](count).map((suffix) => start + suffix), end].filter((key) => key !== '')
}

/** Writes each fraction `i / count` in the given digits, to within a sixteenth of a range. */
function evenlySpaced(digits: string, count: number): Key[] {
  return Array.from({ length: count - 1 }, (_, i) => {
    let key = ''
    for (let rest = i + 1, steps = 1; rest > 0 && steps < 16 * count; steps *= digits.length) {
      key += digits.charAt(Math.floor((rest * digits.length) / count))
      rest = (rest * digits.length) % count
    }
    return key
  })
}

/** Reads one key per line, in UTF-8 or UTF-16 and with any line ending. `-` is standard input. */
export async function keysOfFile({ stdin }: Context, file: string, isBase64: boolean): Promise<Key[]> {
  const name = file === '-' ? 'standard input' : file
  const stream = file === '-' ? stdin : createReadStream(file)
  const keys = new Set<Key>()
  try {
    const { form, chunks } = await beginStream(stream as AsyncIterable<Buffer>)
    let number = 0
    for await (const { text } of linesOf(chunks, { form, offset: form.markBytes, number: 1 })) {
      for (const line of text.trimEnd().split('\r')) {
        const key = keyOfLine(line, ++number, isBase64)
        if (key !== undefined && keys.add(key).size > SPLIT_KEYS_MAX)
          throw new UsageError(`${name} must contain at most ${SPLIT_KEYS_MAX} keys`)
      }
    }
  } catch (error) {
    if (error instanceof InvalidLineError) throw new UsageError(`line ${error.number} of ${name} ${error.message}`)
    throw asFileError(error, name) ?? error
  }
  if (keys.size === 0) throw new UsageError(`${name} must contain at least one key`)
  return [...keys]
}

/** Ignores surrounding white space, the end-of-file mark of DOS, and the quotes that a spreadsheet puts around a cell. */
function keyOfLine(line: string, number: number, isBase64: boolean): Key | undefined {
  const trimmed = line.trim()
  const isQuoted = trimmed.length > 1 && trimmed.startsWith('"') && trimmed.endsWith('"')
  const text = isQuoted ? trimmed.slice(1, -1).replaceAll('""', '"') : trimmed
  if (text === '' || text === '\x1a') return undefined
  if (/[\p{Cc}\u200b]/u.test(text) || /^[[{]\s*(?:["{]|$)|^"[^"]*"[,;]/.test(trimmed)) {
    const why = 'must be one key, but has JSON, columns or an invisible character; use --key-base64 for such a key'
    throw new InvalidLineError(number, why)
  }
  let key: Uint8Array
  try {
    key = keyArgument(text, isBase64)
  } catch {
    throw new InvalidLineError(number, 'must be a key in base64')
  }
  if (key.length > LIMITS.keyBytesMax)
    throw new InvalidLineError(number, `must be a key of at most ${LIMITS.keyBytesMax} bytes`)
  return bytesToLatin1(key)
}
