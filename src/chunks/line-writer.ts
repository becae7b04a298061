/**
 * Formats packed records as NDJSON, directly in bytes. A line must equal that of `flotilla export` exactly, because
 * incremental backups compare lines.
 */
import { isUtf8 } from 'node:buffer'
import type { RecordCursor } from './records.ts'

const KEY = Buffer.from('{"key":"')
const AFTER_TEXT_KEY = Buffer.from('","value":"')
const AFTER_BINARY_KEY = Buffer.from('","keyEncoding":"base64","value":"')
const AFTER_TEXT_VALUE = Buffer.from('","encoding":"utf8","revision":')
const AFTER_BINARY_VALUE = Buffer.from('","encoding":"base64","revision":')
const EXPIRES_IN = Buffer.from(',"expiresIn":')
const END = Buffer.from('}\n')
/** Exceeds the field names and numbers of a line. */
const FIXED_BYTES_MAX = 160
/** A control character becomes `\u0000`. */
const ESCAPE_BYTES_MAX = 6
/** By ASCII code, the escape sequence that `JSON.stringify` uses, if any. */
const ESCAPES = Array.from({ length: 0x80 }, (_, code) => {
  const text = JSON.stringify(String.fromCharCode(code)).slice(1, -1)
  return text.length > 1 ? Buffer.from(text) : undefined
})
const ZERO = 0x30

export class LineWriter {
  readonly #records: Buffer
  readonly #recordWords: DataView
  #lines = Buffer.allocUnsafeSlow(0)
  #lineWords = viewOf(this.#lines)
  bytes = 0
  count = 0

  constructor(records: Uint8Array) {
    this.#records = Buffer.from(records.buffer, records.byteOffset, records.length)
    this.#recordWords = viewOf(records)
  }

  /** Appends the line of the cursor's record. The cursor must read this writer's records. */
  add({ keyAt, valueAt, end, revision, expiresIn }: RecordCursor): void {
    this.#reserve(FIXED_BYTES_MAX + ESCAPE_BYTES_MAX * (end - keyAt))
    this.#append(KEY)
    this.#append(this.#appendField(keyAt, valueAt) ? AFTER_TEXT_KEY : AFTER_BINARY_KEY)
    this.#append(this.#appendField(valueAt, end) ? AFTER_TEXT_VALUE : AFTER_BINARY_VALUE)
    this.#appendInteger(revision)
    if (expiresIn !== undefined) {
      this.#append(EXPIRES_IN)
      this.#appendInteger(expiresIn)
    }
    this.#append(END)
    this.count++
  }

  /** Removes and returns the lines. The next `add` overwrites them. */
  take(): Buffer {
    const lines = this.#lines.subarray(0, this.bytes)
    this.bytes = 0
    this.count = 0
    return lines
  }

  #reserve(bytes: number): void {
    if (this.bytes + bytes <= this.#lines.length) return
    const larger = Buffer.allocUnsafeSlow(Math.max(this.bytes + bytes, 4 * this.#lines.length))
    this.#lines.copy(larger, 0, 0, this.bytes)
    this.#lines = larger
    this.#lineWords = viewOf(larger)
  }

  /** For a few bytes, a loop is faster than a native copy. */
  #append(text: Buffer): void {
    const lines = this.#lines
    const at = this.bytes
    for (let i = 0; i < text.length; i++) lines[at + i] = text[i] as number
    this.bytes = at + text.length
  }

  #appendInteger(value: number): void {
    let digits = 1
    for (let limit = 10; value >= limit; limit *= 10) digits++
    let rest = value
    for (let at = this.bytes + digits - 1; at >= this.bytes; at--) {
      const digit = rest % 10
      this.#lines[at] = ZERO + digit
      rest = (rest - digit) / 10
    }
    this.bytes += digits
  }

  /** Appends bytes of the records as the contents of a JSON string. Returns false if they needed base64. */
  #appendField(start: number, end: number): boolean {
    if (this.#appendText(start, end)) return true
    this.bytes += this.#lines.write(this.#records.toString('base64', start, end), this.bytes, 'latin1')
    return false
  }

  /** Appends nothing, and returns false, unless the bytes are valid UTF-8. */
  #appendText(start: number, end: number): boolean {
    const records = this.#records
    const recordWords = this.#recordWords
    const lines = this.#lines
    const lineWords = this.#lineWords
    let isValidated = false
    let to = this.bytes
    for (let from = start; from < end;) {
      for (; from + 4 <= end; from += 4, to += 4) {
        const word = recordWords.getInt32(from, true)
        if (!isPlainAscii(word)) break
        lineWords.setInt32(to, word, true)
      }
      for (const stop = Math.min(end, from + 4); from < stop; from++) {
        const byte = records[from] as number
        if (byte >= 0x80 && !isValidated) {
          if (!isUtf8(records.subarray(from, end))) return false
          isValidated = true
        }
        const sequence = byte < 0x80 ? ESCAPES[byte] : undefined
        if (sequence === undefined) lines[to++] = byte
        else for (let i = 0; i < sequence.length; i++) lines[to++] = sequence[i] as number
      }
    }
    this.bytes = to
    return true
  }
}

/**
 * Whether four bytes are ASCII without a control character, quote or backslash. Each subtraction sets the top bit of a
 * byte that is below its subtrahend, and the XORs turn quotes and backslashes into zeros.
 */
function isPlainAscii(word: number): boolean {
  const special = word | (word - 0x20202020) | ((word ^ 0x22222222) - 0x01010101) | ((word ^ 0x5c5c5c5c) - 0x01010101)
  return (special & 0x80808080) === 0
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}
