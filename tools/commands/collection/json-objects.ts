/**
 * Streams the objects of a JSON file with their text and line. They may follow each other, on one line each or
 * indented, or be the elements of an array. An array can be a single line of any length, so this does not read by line.
 */
import { TextDecoder } from 'node:util'
import { JsonScanner } from '../../../src/base/index.ts'
import { beginStream, InvalidLineError, LINE_BYTES_MAX } from '../../transfer/import/line-file.ts'

export interface Place {
  /** The line on which the object starts. */
  readonly line: number
  /** Counts the objects from 1, because many can share a line. */
  readonly number: number
}

/** Its brackets are balanced, but it has not been parsed. */
export interface JsonObject extends Place {
  readonly text: string
}

/** Ends the lines of Unix, Windows and the classic Mac OS. */
const LINE_END = /\r\n?|\n/g
const NEWLINE = 0x0a
/** `\s` includes the byte order marks of concatenated files. */
const SEPARATORS = /[\s,]*/y

const MISTAKES: readonly (readonly [form: RegExp, why: string])[] = [
  [/^[`~]/, 'is a Markdown code fence; remove it'],
  [/^[#/]/, 'has a comment, which JSON does not allow'],
]

/** `why` must complete a sentence about the record. */
export function invalidRecord({ line, number }: Place, why: string): InvalidLineError {
  return new InvalidLineError(line, `(record ${number}) ${why}`)
}

/** Throws InvalidLineError, after it has yielded all earlier objects. */
export async function* objectsOf(stream: AsyncIterable<Buffer>): AsyncGenerator<JsonObject> {
  const { form, chunks } = await beginStream(stream)
  const decoder = new TextDecoder(form.encoding, { fatal: true, ignoreBOM: true })
  const splitter = new Splitter()
  const decode = (bytes?: Buffer): string => {
    try {
      return decoder.decode(bytes, { stream: bytes !== undefined })
    } catch {
      // The only error of a fatal decoder is malformed input.
      throw new InvalidLineError(splitter.line, `is not valid ${form.encoding.toUpperCase()}; save the file as UTF-8`)
    }
  }
  for await (const chunk of chunks) {
    // Decoding up to each newline attributes a malformed byte to its line.
    for (let start = 0, end = 0; start < chunk.length; start = end) {
      end = chunk.indexOf(NEWLINE, start) + 1 || chunk.length
      for (const object of splitter.push(decode(chunk.subarray(start, end)))) yield object
    }
  }
  decode()
  splitter.end()
}

class Splitter {
  line = 1
  readonly #scanner = new JsonScanner()
  #count = 0
  #isInArray = false
  #isAfterReturn = false
  /** The object whose end has not been read. */
  #open: (Place & { text: string }) | undefined;

  *push(text: string): Generator<JsonObject> {
    for (let at = 0; at < text.length;) {
      const open = this.#open
      const end = open && this.#scanner.endIn(text, at)
      const piece = open ? text.slice(at, end) : this.#between(text, at)
      this.#countLines(piece)
      at += piece.length
      if (open === undefined) continue
      open.text += piece
      if (open.text.length > LINE_BYTES_MAX)
        throw invalidRecord(open, 'is too large, or lacks a closing quote or bracket')
      if (end === undefined) return
      this.#open = undefined
      yield open
    }
  }

  end(): void {
    if (this.#open !== undefined) throw invalidRecord(this.#open, 'is truncated, or lacks a closing quote or bracket')
    if (this.#isInArray) throw new InvalidLineError(this.line, 'ends before the array does; the file is truncated')
  }

  /** Returns the separators or the bracket of the array at this position, or opens an object. */
  #between(text: string, at: number): string {
    SEPARATORS.lastIndex = at
    const separators = SEPARATORS.exec(text)?.[0]
    if (separators) return separators
    const char = text.charAt(at)
    if (char === (this.#isInArray ? ']' : '[')) {
      this.#isInArray = !this.#isInArray
      return char
    }
    if (char === '{') {
      this.#open = { line: this.line, number: ++this.#count, text: '' }
      return ''
    }
    const mistake = MISTAKES.find(([form]) => form.test(char))?.[1]
    const position = this.#count === 0 ? '' : ` after record ${this.#count}`
    throw new InvalidLineError(
      this.line,
      mistake ?? `must have a JSON object${position}; use NDJSON or an array of objects`,
    )
  }

  #countLines(piece: string): void {
    if (piece === '') return
    this.line += (piece.match(LINE_END)?.length ?? 0) - Number(this.#isAfterReturn && piece.startsWith('\n'))
    this.#isAfterReturn = piece.endsWith('\r')
  }
}
