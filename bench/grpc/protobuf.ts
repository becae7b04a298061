/** The two Protocol Buffers wire types that etcd's API uses: varints and length-delimited fields. */

/** A field number and its value. Numbers must be non-negative safe integers, and a list is a nested message. */
export type Field = readonly [number: number, value: number | string | Uint8Array | readonly Field[]]

const VARINT = 0
const LENGTH_DELIMITED = 2

export function encodeMessage(fields: readonly Field[]): Buffer {
  const buffer = Buffer.allocUnsafe(messageBytes(fields))
  writeFields(buffer, 0, fields)
  return buffer
}

function messageBytes(fields: readonly Field[]): number {
  let total = 0
  for (const [number, value] of fields) {
    const prefix = prefixOf(value)
    total += varintBytes(number * 8) + varintBytes(prefix) + (typeof value === 'number' ? 0 : prefix)
  }
  return total
}

/** The varint that follows a field's tag: its value, or the length of its content. */
function prefixOf(value: Field[1]): number {
  if (typeof value === 'number') return value
  if (typeof value === 'string') return Buffer.byteLength(value)
  return value instanceof Uint8Array ? value.length : messageBytes(value)
}

function writeFields(buffer: Buffer, start: number, fields: readonly Field[]): number {
  let offset = start
  for (const [number, value] of fields) {
    const prefix = prefixOf(value)
    offset = writeVarint(buffer, offset, number * 8 + (typeof value === 'number' ? VARINT : LENGTH_DELIMITED))
    offset = writeVarint(buffer, offset, prefix)
    if (typeof value === 'number') continue
    if (typeof value === 'string') buffer.write(value, offset)
    else if (value instanceof Uint8Array) buffer.set(value, offset)
    else writeFields(buffer, offset, value)
    offset += prefix
  }
  return offset
}

function varintBytes(value: number): number {
  return value < 128 ? 1 : 1 + varintBytes(value / 128)
}

function writeVarint(buffer: Buffer, start: number, value: number): number {
  let offset = start
  let rest = value
  for (; rest >= 128; rest = Math.floor(rest / 128)) buffer[offset++] = (rest % 128) | 128
  buffer[offset] = rest
  return offset + 1
}

/** Reads fields on demand, without copying. Methods throw a RangeError if the message is malformed. */
export class Message {
  readonly #buffer: Buffer
  readonly #start: number
  readonly #end: number
  #offset = 0

  constructor(buffer: Buffer, start = 0, end = buffer.length) {
    this.#buffer = buffer
    this.#start = start
    this.#end = end
  }

  /** Returns 0 for an absent field. Values above 2^53 are rounded. */
  integer(field: number): number {
    return this.#seek(this.#start, field, VARINT) ?? 0
  }

  /** Returns an empty buffer for an absent field. */
  bytes(field: number): Buffer {
    const length = this.#seek(this.#start, field, LENGTH_DELIMITED) ?? 0
    return this.#buffer.subarray(this.#offset - length, this.#offset)
  }

  message(field: number): Message | undefined {
    return this.#nested(this.#start, field)
  }

  messages(field: number): Message[] {
    const all: Message[] = []
    for (let next = this.message(field); next !== undefined; next = this.#nested(this.#offset, field)) all.push(next)
    return all
  }

  #nested(from: number, field: number): Message | undefined {
    const length = this.#seek(from, field, LENGTH_DELIMITED)
    return length === undefined ? undefined : new Message(this.#buffer, this.#offset - length, this.#offset)
  }

  /** Moves past the next occurrence of a field, and returns its value or length. */
  #seek(from: number, field: number, type: number): number | undefined {
    this.#offset = from
    while (this.#offset < this.#end) {
      const tag = this.#varint()
      const prefix = this.#varint()
      if ((tag & 7) === LENGTH_DELIMITED) this.#offset += prefix
      else if ((tag & 7) !== VARINT) throw new RangeError(`unsupported protobuf wire type ${tag & 7}`)
      if (!(this.#offset <= this.#end)) throw new RangeError('truncated protobuf field')
      if (tag === field * 8 + type) return prefix
    }
    return undefined
  }

  #varint(): number {
    for (let value = 0, scale = 1; this.#offset < this.#end; scale *= 128) {
      const byte = this.#buffer[this.#offset++] as number
      value += (byte & 127) * scale
      if (byte < 128) return value
    }
    throw new RangeError('truncated protobuf varint')
  }
}
