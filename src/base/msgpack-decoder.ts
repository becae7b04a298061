/**
 * Decodes one MessagePack document from untrusted bytes (MessagePack specification, section "Formats"). Depth and the
 * number of containers are bounded, and no declared length is allocated in advance. Extension types are rejected.
 *
 * `@msgpack/msgpack` only encodes, because its decoder alters text and has no option against that: it drops a leading
 * U+FEFF from a string of more than 200 bytes, and replaces invalid UTF-8, which makes different keys equal. It also
 * rejects the map keys `constructor` and `prototype`, which are valid names of labels.
 */
import { latin1Slice } from './bytes.ts'

export interface MsgpackRules {
  readonly depthMax: number
  /** The limit on arrays and maps, each of which takes far more memory than its one byte. */
  readonly containersMax: number
  /** Decodes a `str`, or returns undefined to reject it. It is not called for short ASCII text. */
  readonly decodeText: (bytes: Uint8Array) => string | undefined
}

export type MsgpackFailure = 'malformed' | 'trailing-bytes' | 'too-complex' | 'invalid-text' | 'invalid-key'

/** Never throws. Binary values are views of the input, and integers beyond 2^53 are rounded, as in JSON. */
export function decodeMsgpack(
  bytes: Uint8Array,
  rules: MsgpackRules,
): { readonly ok: true; readonly value: unknown } | { readonly ok: false; readonly failure: MsgpackFailure } {
  const decoder = new Decoder(bytes, rules)
  const value = decoder.value(0)
  const failure = decoder.failure ?? (decoder.isAtEnd ? undefined : 'trailing-bytes')
  return failure === undefined ? { ok: true, value } : { ok: false, failure }
}

/** Longer text is decoded faster by `decodeText` than it is scanned for ASCII. */
const SCANNED_BYTES_MAX = 128
/** Map keys and names of operations repeat, and reusing their strings saves a third of the time for a batch. */
const CACHED_BYTES_MAX = 16
const CACHE_SLOTS = 32

class Decoder {
  /** The first failure. All later values are meaningless. */
  failure: MsgpackFailure | undefined
  readonly #bytes: Uint8Array
  readonly #rules: MsgpackRules
  readonly #cache = new Array<string | undefined>(CACHE_SLOTS)
  #view: DataView | undefined
  #position = 0
  #containers = 0

  constructor(bytes: Uint8Array, rules: MsgpackRules) {
    this.#bytes = bytes
    this.#rules = rules
  }

  get isAtEnd(): boolean {
    return this.#position === this.#bytes.length
  }

  /** `depth` is the number of enclosing containers. */
  value(depth: number): unknown {
    const head = this.#unsigned(1)
    if (head < 0x80) return head
    if (head < 0x90) return this.#map(head & 0x0f, depth)
    if (head < 0xa0) return this.#array(head & 0x0f, depth)
    if (head < 0xc0) return this.#text(head & 0x1f)
    if (head >= 0xe0) return head - 0x100
    switch (head) {
      case 0xc0:
        return null
      case 0xc2:
        return false
      case 0xc3:
        return true
      case 0xc4:
      case 0xc5:
      case 0xc6:
        return this.#binary(this.#unsigned(1 << (head - 0xc4)))
      case 0xca:
      case 0xcb:
        return this.#float(4 << (head - 0xca))
      case 0xcc:
      case 0xcd:
      case 0xce:
        return this.#unsigned(1 << (head - 0xcc))
      case 0xcf:
        return this.#unsigned(4) * 2 ** 32 + this.#unsigned(4)
      case 0xd0:
      case 0xd1:
      case 0xd2:
        return this.#signed(1 << (head - 0xd0))
      case 0xd3:
        return this.#signed(4) * 2 ** 32 + this.#unsigned(4)
      case 0xd9:
      case 0xda:
      case 0xdb:
        return this.#text(this.#unsigned(1 << (head - 0xd9)))
      case 0xdc:
      case 0xdd:
        return this.#array(this.#unsigned(2 << (head - 0xdc)), depth)
      case 0xde:
      case 0xdf:
        return this.#map(this.#unsigned(2 << (head - 0xde)), depth)
      default:
        return this.#fail('malformed')
    }
  }

  #array(length: number, depth: number): unknown[] {
    const array: unknown[] = []
    this.#enter(depth)
    while (array.length < length && this.failure === undefined) array.push(this.value(depth + 1))
    return array
  }

  #map(size: number, depth: number): Record<string, unknown> {
    const map: Record<string, unknown> = {}
    this.#enter(depth)
    for (let i = 0; i < size && this.failure === undefined; i++) {
      const key = this.value(depth + 1)
      if ((typeof key !== 'string' && typeof key !== 'number') || key === '__proto__') this.#fail('invalid-key')
      else map[key] = this.value(depth + 1)
    }
    return map
  }

  #enter(depth: number): void {
    if (depth >= this.#rules.depthMax || ++this.#containers > this.#rules.containersMax) this.#fail('too-complex')
  }

  #text(length: number): string | undefined {
    const bytes = this.#bytes
    const start = this.#skip(length)
    const end = this.#position
    if (length <= SCANNED_BYTES_MAX) {
      let bits = 0
      for (let i = start; i < end; i++) bits |= bytes[i] as number
      if (bits < 0x80) return this.#ascii(start, end)
    }
    return this.#rules.decodeText(bytes.subarray(start, end)) ?? this.#fail('invalid-text')
  }

  #ascii(start: number, end: number): string {
    const bytes = this.#bytes as Buffer
    const length = end - start
    if (length === 0 || length > CACHED_BYTES_MAX) return latin1Slice.call(bytes, start, end)
    const slot = ((bytes[start] as number) + 7 * length) % CACHE_SLOTS
    const cached = this.#cache[slot]
    if (cached?.length === length) {
      let equal = 0
      while (equal < length && cached.charCodeAt(equal) === bytes[start + equal]) equal++
      if (equal === length) return cached
    }
    const text = latin1Slice.call(bytes, start, end)
    this.#cache[slot] = text
    return text
  }

  #binary(length: number): Uint8Array {
    const start = this.#skip(length)
    return this.#bytes.subarray(start, this.#position)
  }

  #float(length: number): number {
    const start = this.#skip(length)
    if (this.failure !== undefined) return 0
    this.#view ??= new DataView(this.#bytes.buffer, this.#bytes.byteOffset, this.#bytes.length)
    return length === 4 ? this.#view.getFloat32(start) : this.#view.getFloat64(start)
  }

  /** Reads a big-endian integer of at most four bytes. */
  #unsigned(length: number): number {
    let value = 0
    for (let i = this.#skip(length); i < this.#position; i++) value = value * 256 + (this.#bytes[i] as number)
    return value
  }

  #signed(length: number): number {
    const unusedBits = 32 - 8 * length
    return (this.#unsigned(length) << unusedBits) >> unusedBits
  }

  /** Returns the position before the skipped bytes. Fails, and skips nothing, if too few remain. */
  #skip(length: number): number {
    const start = this.#position
    if (length > this.#bytes.length - start) this.#fail('malformed')
    else this.#position += length
    return start
  }

  #fail(failure: MsgpackFailure): undefined {
    this.failure ??= failure
  }
}
