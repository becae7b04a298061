/** Splits UTF-8 or UTF-16 input into lines without parsing them. Tracks byte offsets so that an import can resume. */
import { isUtf8 } from 'node:buffer'
import { type FileHandle, open } from 'node:fs/promises'
import { TextDecoder } from 'node:util'
import { JsonScanner, LIMITS, type TextForm, textFormOf } from '../../../src/base/index.ts'

export interface Line {
  readonly text: string
  /** One-based line number. */
  readonly number: number
  /** The byte offset of the next line. */
  readonly endOffset: number
}

export class InvalidLineError extends Error {
  override readonly name = 'InvalidLineError'
  readonly number: number

  /** `why` must complete a sentence that starts with "line N". */
  constructor(number: number, why: string) {
    super(why)
    this.number = number
  }
}

/** Ends the message about input that looks like plain JSON records instead of keys and values. */
export const RECORDS_HINT =
  '; for JSON records, use flotilla collection import NAME FILE --id FIELD, or without --id for its own export'

/** The position and encoding with which to start reading. */
export interface ReadPosition {
  readonly form: TextForm
  /** Byte offset. */
  readonly offset: number
  /** The line number at `offset`. */
  readonly number: number
}

/** Enough to detect the encoding and the format, also of an export of etcd that is indented and in UTF-16. */
const HEAD_BYTES = 1024
const NEWLINE = 0x0a
const BLOCK_BYTES = 64 * 1024
/** A maximum-size value takes 12 MiB when fully escaped and encoded as UTF-16. */
export const LINE_BYTES_MAX = 16 * 1024 * 1024

/** Whether the JSON has more parts than the largest value. Parsing those can take twenty times the size of the text. */
export function hasTooManyParts(text: string): boolean {
  if (text.length <= LIMITS.valueBytesMax) return false
  const scanner = new JsonScanner()
  scanner.endIn(text.trimStart(), 0)
  // The line of an export adds a few fields.
  return scanner.syntaxChars > LIMITS.valueBytesMax + 100
}

export const TOO_LARGE = `is too large; a value must have at most ${LIMITS.valueBytesMax} bytes`

/** Returns the first bytes of a file. Rejects with a system error. */
export async function headOfFile(path: string): Promise<Buffer> {
  const file = await open(path)
  try {
    const { bytesRead, buffer } = await file.read(Buffer.alloc(HEAD_BYTES), 0, HEAD_BYTES, 0)
    return buffer.subarray(0, bytesRead)
  } finally {
    await file.close()
  }
}

/** Detects a stream's encoding, and returns its content without the byte order mark. */
export async function beginStream(
  stream: AsyncIterable<Buffer>,
): Promise<{ readonly form: TextForm; readonly head: Buffer; readonly chunks: AsyncIterable<Buffer> }> {
  const iterator = stream[Symbol.asyncIterator]()
  let head = Buffer.alloc(0)
  while (head.length < HEAD_BYTES) {
    const next = await iterator.next()
    if (next.done === true) break
    head = Buffer.concat([head, next.value])
  }
  const form = textFormOf(head)
  async function* all(): AsyncGenerator<Buffer> {
    yield head.subarray(form.markBytes)
    yield* { [Symbol.asyncIterator]: () => iterator }
  }
  return { form, head, chunks: all() }
}

/** Yields all lines, including an unterminated last one. `chunks` must start at `offset`. Throws InvalidLineError. */
export function linesOf(chunks: AsyncIterable<Buffer>, { form, offset, number }: ReadPosition): AsyncGenerator<Line> {
  return form.encoding === 'utf-8'
    ? linesOfUtf8(chunks, offset, number)
    : linesOfUtf16(chunks, offset, number, new TextDecoder(form.encoding, { fatal: true, ignoreBOM: true }))
}

async function* linesOfUtf8(chunks: AsyncIterable<Buffer>, offset: number, number: number): AsyncGenerator<Line> {
  let begun: Buffer[] = []
  let begunBytes = 0
  let at = offset
  let count = number
  for await (const chunk of chunks) {
    let from = 0
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, from)) {
      const bytes = Buffer.concat([...begun, chunk.subarray(from, end)])
      begun = []
      begunBytes = 0
      at += bytes.length + 1
      from = end + 1
      yield { text: utf8Text(bytes, count), number: count++, endOffset: at }
    }
    if (from === chunk.length) continue
    begun.push(chunk.subarray(from))
    begunBytes += chunk.length - from
    if (begunBytes > LINE_BYTES_MAX) throw tooLong(count)
  }
  const rest = Buffer.concat(begun)
  if (rest.length > 0) yield { text: utf8Text(rest, count), number: count, endOffset: at + rest.length }
}

function utf8Text(bytes: Buffer, number: number): string {
  if (!isUtf8(bytes)) throw new InvalidLineError(number, 'is not UTF-8')
  return bytes.toString('utf8')
}

async function* linesOfUtf16(
  chunks: AsyncIterable<Buffer>,
  offset: number,
  number: number,
  decoder: TextDecoder,
): AsyncGenerator<Line> {
  let begun = ''
  let at = offset
  let count = number
  for await (const chunk of chunks) {
    const lines = (begun + utf16Text(decoder, chunk, count)).split('\n')
    begun = lines.pop() ?? ''
    for (const text of lines) {
      at += 2 * (text.length + 1)
      yield { text, number: count++, endOffset: at }
    }
    if (2 * begun.length > LINE_BYTES_MAX) throw tooLong(count)
  }
  const rest = begun + utf16Text(decoder, undefined, count)
  if (rest !== '') yield { text: rest, number: count, endOffset: at + 2 * rest.length }
}

/** Decodes a chunk, or flushes the decoder if `bytes` is undefined. An error may be some lines after `number`. */
function utf16Text(decoder: TextDecoder, bytes: Buffer | undefined, number: number): string {
  try {
    return bytes === undefined ? decoder.decode() : decoder.decode(bytes, { stream: true })
  } catch {
    // The only error of a fatal decoder is malformed input.
    throw new InvalidLineError(number, 'or a later line is not valid UTF-16, although the file starts as UTF-16')
  }
}

function tooLong(number: number): InvalidLineError {
  return new InvalidLineError(number, `exceeds the limit of ${LINE_BYTES_MAX / 1024 / 1024} MiB`)
}

/** Returns the last newline-terminated line and its end offset. Any bytes after it are a partially written line. */
export async function lastWholeLine(file: FileHandle): Promise<{ text: string | undefined; endOffset: number }> {
  const { size } = await file.stat()
  let tail = Buffer.alloc(0)
  let begin = size
  for (;;) {
    const end = tail.lastIndexOf(NEWLINE)
    const start = end < 0 ? -1 : tail.lastIndexOf(NEWLINE, end - 1)
    // If the only newline is the first byte of the tail, its line starts in an earlier block.
    if (end > 0 && (start >= 0 || begin === 0)) {
      return { text: tail.subarray(start + 1, end).toString('utf8'), endOffset: begin + end + 1 }
    }
    if (begin === 0) return { text: undefined, endOffset: 0 }
    const length = Math.min(BLOCK_BYTES, begin)
    begin -= length
    const block = Buffer.alloc(length)
    await file.read(block, 0, length, begin)
    tail = Buffer.concat([block, tail])
  }
}
