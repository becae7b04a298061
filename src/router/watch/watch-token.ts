/**
 * Encodes a watch's positions as a resume token, in base64url.
 *
 *   0  1  format: 1
 *   1  4  checksum of the watched range, because a token of another range would skip changes
 *   5     positions, each: [length of the prefix shared with the previous start, suffix length, suffix], revision + 1
 *
 * The first position starts with the range and omits the bracketed fields. Numbers are unsigned LEB128.
 */
import { type Key, keyFromBytes, keyToBytes } from '../../../shard-map/index.ts'
import { fnv1a, LIMITS } from '../../base/index.ts'
import type { KeySpan, Position, Positions } from '../../protocol/index.ts'

/**
 * Stands for a token that is too long for its consumer. No release decodes it, so resuming from it fails, or restarts
 * a watch with `initial`. An earlier token in its place would repeat changes, and shortened boundaries could skip some.
 */
export const OVERSIZED_TOKEN = 'too-many-shards'

const FORMAT = 1
const HEADER_BYTES = 5
/** The initial buffer size, enough for almost all tokens. */
const SHORT_BYTES = 256
/** Larger than any header that a gateway accepts. */
const TOKEN_CHARS_MAX = 1024 * 1024

export function encodeToken(range: KeySpan, positions: Positions): string {
  const writer = WRITER
  writer.byte(FORMAT)
  const checksum = checksumOf(range)
  for (let shift = 24; shift >= 0; shift -= 8) writer.byte((checksum >>> shift) & 0xff)
  let before = range.start
  for (let index = 0; index < positions.length; index++) {
    const { start, revision } = positions[index] as Position
    if (index > 0) {
      let common = 0
      while (common < before.length && common < start.length && before[common] === start[common]) common++
      writer.number(common)
      writer.number(start.length - common)
      for (const byte of keyToBytes(start.slice(common))) writer.byte(byte)
    }
    writer.number(revision + 1)
    before = start
  }
  return writer.take()
}

/** Returns undefined if the token is invalid or belongs to another range. */
export function decodeToken(range: KeySpan, token: string): Positions | undefined {
  if (token.length > TOKEN_CHARS_MAX || !/^[\w-]+$/.test(token)) return undefined
  const reader = new TokenReader(Buffer.from(token, 'base64url'))
  if (reader.byte() !== FORMAT) return undefined
  let checksum = 0
  for (let i = 1; i < HEADER_BYTES; i++) checksum = checksum * 256 + reader.byte()
  if (checksum !== checksumOf(range)) return undefined
  const positions: Position[] = [{ start: range.start, revision: reader.number() - 1 }]
  let before = range.start
  while (!reader.isAtEnd) {
    const start = reader.key(before)
    if (start <= before || (range.end !== undefined && start >= range.end)) return undefined
    positions.push({ start, revision: reader.number() - 1 })
    before = start
  }
  return reader.failed ? undefined : positions
}

function checksumOf({ start, end }: KeySpan): number {
  return fnv1a(end ?? '', fnv1a(`${start.length} ${end === undefined ? 0 : 1} ${start}`))
}

/** Reuses its buffer, because progress events can need thousands of tokens per second. */
class TokenWriter {
  #bytes = Buffer.allocUnsafeSlow(SHORT_BYTES)
  #at = 0

  byte(value: number): void {
    if (this.#at === this.#bytes.length) this.#bytes = Buffer.concat([this.#bytes], 2 * this.#at)
    this.#bytes[this.#at++] = value
  }

  number(value: number): void {
    let rest = value
    while (rest >= 0x80) {
      this.byte(0x80 | (rest % 0x80))
      rest = Math.floor(rest / 0x80)
    }
    this.byte(rest)
  }

  take(): string {
    const text = this.#bytes.toString('base64url', 0, this.#at)
    this.#at = 0
    if (this.#bytes.length > SHORT_BYTES) this.#bytes = Buffer.allocUnsafeSlow(SHORT_BYTES)
    return text
  }
}

const WRITER = new TokenWriter()

/** An invalid read sets the failure flag and moves to the end of the input. */
class TokenReader {
  readonly #bytes: Uint8Array
  #at = 0
  failed = false

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length
  }

  byte(): number {
    const byte = this.#bytes[this.#at++]
    if (byte === undefined) this.#fail()
    return byte ?? 0
  }

  number(): number {
    let value = 0
    for (let factor = 1; ; factor *= 0x80) {
      const byte = this.byte()
      value += (byte & 0x7f) * factor
      if (value > Number.MAX_SAFE_INTEGER) this.#fail()
      if (byte < 0x80 || this.failed) return this.failed ? 0 : value
    }
  }

  key(before: Key): Key {
    const common = this.number()
    const rest = this.number()
    if (common > before.length || common + rest > LIMITS.keyBytesMax + 1 || rest > this.#bytes.length - this.#at) {
      this.#fail()
      return ''
    }
    this.#at += rest
    return before.slice(0, common) + keyFromBytes(this.#bytes.subarray(this.#at - rest, this.#at))
  }

  #fail(): void {
    this.failed = true
    this.#at = this.#bytes.length
  }
}
