/** The subset of HPACK (RFC 7541) that unary gRPC needs: encoding request headers and decoding `grpc-status`. */
import { assert } from '../../src/base/index.ts'

const FIRST_DYNAMIC_INDEX = 62
const TABLE_BYTES = 4096
const ENTRY_OVERHEAD_BYTES = 32
const INDEXED = 0x80
const ADD_TO_TABLE = 0x40
const TABLE_SIZE_UPDATE = 0x20
const METHOD_POST = INDEXED | 3
const SCHEME_HTTP = INDEXED | 6
/** The name `grpc-status`, plain and Huffman-coded. Status values are too short for encoders to compress them. */
const STATUS_NAMES = ['grpc-status', '\x9a\xca\xc8\xb2\x12\x34\xda\x8f']

/** Uses the dynamic table, as other gRPC clients do, so that the server parses each header only once. */
export class RequestHeaderEncoder {
  readonly #authority: string
  /** Header values, newest first. No two headers have the same value. */
  readonly #table: string[] = []
  readonly #blocks = new Map<string, Buffer>()
  #tableBytes = 0

  constructor(authority: string) {
    this.#authority = authority
  }

  /** Blocks must be sent in the order in which they were encoded. */
  encode(path: string): Buffer {
    const cached = this.#blocks.get(path)
    if (cached !== undefined) return cached
    const isIndexed = this.#table.includes(path)
    const headers = { ':path': path, ':authority': this.#authority, 'content-type': 'application/grpc', te: 'trailers' }
    const fields = Object.entries(headers).flatMap(([name, value]) => this.#field(name, value))
    const block = Buffer.from([METHOD_POST, SCHEME_HTTP, ...fields])
    if (isIndexed) this.#blocks.set(path, block)
    // A new entry shifts all indexes.
    else this.#blocks.clear()
    return block
  }

  #field(name: string, value: string): number[] {
    const position = this.#table.indexOf(value)
    if (position !== -1) return [INDEXED | (FIRST_DYNAMIC_INDEX + position)]
    this.#table.unshift(value)
    this.#tableBytes += name.length + value.length + ENTRY_OVERHEAD_BYTES
    assert(value.length < 127, `the header ${name} must be shorter than 127 bytes`)
    assert(this.#tableBytes <= TABLE_BYTES && this.#table.length <= 64, 'too many gRPC methods on one connection')
    return [ADD_TO_TABLE, name.length, ...Buffer.from(name), value.length, ...Buffer.from(value)]
  }
}

export class StatusDecoder {
  /**
   * The dynamic table, newest first, with undefined for other headers. Entry sizes need no tracking, because the server
   * never refers to an entry that it has evicted.
   */
  readonly #table: (string | undefined)[] = []
  #offset = 0

  /** Must receive every header block of the connection. Throws a RangeError if the block is malformed. */
  decode(block: Buffer): string | undefined {
    let status: string | undefined
    this.#offset = 0
    while (this.#offset < block.length) status = this.#field(block) ?? status
    return status
  }

  #field(block: Buffer): string | undefined {
    const first = block.readUInt8(this.#offset)
    if (first >= INDEXED) return this.#entry(this.#integer(block, 0x7f))
    const isAdded = first >= ADD_TO_TABLE
    if (!isAdded && first >= TABLE_SIZE_UPDATE) {
      this.#integer(block, 0x1f)
      return undefined
    }
    const name = this.#integer(block, isAdded ? 0x3f : 0x0f)
    const isStatus = name === 0 ? STATUS_NAMES.includes(this.#string(block)) : this.#entry(name) !== undefined
    const value = this.#string(block)
    const status = isStatus ? value : undefined
    if (isAdded && this.#table.unshift(status) > TABLE_BYTES / ENTRY_OVERHEAD_BYTES) this.#table.pop()
    return status
  }

  #entry(index: number): string | undefined {
    return index < FIRST_DYNAMIC_INDEX ? undefined : this.#table[index - FIRST_DYNAMIC_INDEX]
  }

  #string(block: Buffer): string {
    const length = this.#integer(block, 0x7f)
    this.#offset += length
    if (!(this.#offset <= block.length)) throw new RangeError('truncated HPACK string')
    return block.toString('latin1', this.#offset - length, this.#offset)
  }

  #integer(block: Buffer, mask: number): number {
    let value = block.readUInt8(this.#offset++) & mask
    if (value < mask) return value
    for (let scale = 1; ; scale *= 128) {
      const byte = block.readUInt8(this.#offset++)
      value += (byte & 127) * scale
      if (byte < 128) return value
    }
  }
}
