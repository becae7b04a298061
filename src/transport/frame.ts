/**
 * The frame codec.
 *
 * A frame is one msgpack array that starts with a header of seven values:
 *
 * | index | value       | type | meaning                                                          |
 * |-------|-------------|------|------------------------------------------------------------------|
 * | 0     | version     | uint | 1; the reader rejects and reports any other                      |
 * | 1     | from        | str  | the sender's address, used for responses                         |
 * | 2     | incarnation | str  | identifies the sender's data                                     |
 * | 3     | session     | uint | identifies the sender's transport instance                       |
 * | 4     | toSession   | uint | the receiver's session; 0 if unknown                             |
 * | 5     | sent        | uint | cumulative bytes sent on this stream, including this frame       |
 * | 6     | grant       | uint | upper bound for `sent` in the opposite direction; 0 if unknown   |
 *
 * Entries follow without separators. Each is a kind and its values:
 *
 * | kind | values                        | meaning                                                         |
 * |------|-------------------------------|-----------------------------------------------------------------|
 * | 0    | body                          | one-way item                                                    |
 * | 1    | id, timeoutMs, body           | request                                                         |
 * | 2    | id, body                      | response to request `id` of `toSession`                         |
 * | 3    | of, id, timeoutMs, size, body | first fragment of an entry of kind `of` with `size` bytes       |
 * | 4    | of, id, offset, body          | next fragment                                                   |
 * | 5    |                               | probe: requests a grant                                         |
 * | 6    | complete                      | goodbye; 1 if every request from the receiver got a response    |
 *
 * No request has the id 0. A response with that id holds the sender's watermark in 8 bytes, and is the last entry of its
 * frame.
 *
 * A broker message carries one frame. If the peer has announced support, a message on the Raft subject may carry a Raft
 * frame followed by a request frame.
 *
 * Fragmented items are numbered per stream, so that fragments of two items are never joined. Numbers are integers below
 * 2^53, and bodies are msgpack bin. The msgpack library writes frames. The reader accepts only this grammar: it rejects
 * nested values, so malformed input costs neither memory nor stack, and it allocates no arrays.
 */
import { Encoder } from '@msgpack/msgpack'
import { EMPTY_BYTES, LIMITS } from '../base/index.ts'
import { TRANSPORT_LIMITS } from './limits.ts'
import { MsgpackReader } from './msgpack-reader.ts'

export const FRAME_VERSION = 1

export const ITEM = 0
export const REQUEST_ENTRY = 1
export const REPLY = 2
export const FRAGMENT_FIRST = 3
export const FRAGMENT_NEXT = 4
export const PROBE = 5
export const GOODBYE = 6
/** The kinds of unfragmented message. */
export type MessageKind = typeof ITEM | typeof REQUEST_ENTRY | typeof REPLY

/** The number of header values. */
export const HEADER_VALUES = 7
/** Upper bound on the encoded size of the array prefix and the header. */
export const HEADER_BYTES = TRANSPORT_LIMITS.addressCharsMax + TRANSPORT_LIMITS.incarnationCharsMax + 64
/** Upper bound on an entry's overhead. It is charged as credit, so that empty bodies are flow-controlled too. */
export const ENTRY_BYTES = 32

export const WATERMARK_ID = 0
const WATERMARK_BYTES = 8
/** The credit that a watermark consumes. Its encoding fits into the slack of `HEADER_BYTES`. */
export const WATERMARK_COST = ENTRY_BYTES + WATERMARK_BYTES

export function encodeWatermark(watermark: number): Uint8Array {
  const bytes = Buffer.alloc(WATERMARK_BYTES)
  bytes.writeBigUInt64BE(BigInt(watermark))
  return bytes
}

/** Returns 0 for a malformed one. */
function decodeWatermark(bytes: Uint8Array): number {
  let watermark = 0
  for (let i = 0; i < bytes.length; i++) watermark = watermark * 256 + (bytes[i] as number)
  return bytes.length === WATERMARK_BYTES && Number.isSafeInteger(watermark) ? watermark : 0
}

/** The number of values in an entry, including its kind; 0 for an unknown kind. */
export function entryValues(kind: number): number {
  return ENTRY_VALUES[kind] ?? 0
}

const ENTRY_VALUES: readonly number[] = [2, 4, 3, 6, 5, 1, 2]

/** Encodes frames into a reused buffer. A result is valid until the next call. */
export class FrameWriter {
  readonly #encoder = new Encoder({ initialBufferSize: 16 * 1024 })
  readonly #joined = new Uint8Array(TRANSPORT_LIMITS.joinedBytesMax)

  write(values: readonly unknown[]): Uint8Array {
    return this.#encoder.encodeSharedRef(values)
  }

  /** Encodes two frames of at most `joinedBytesMax` in total as one message. */
  writeBoth(first: readonly unknown[], second: readonly unknown[]): Uint8Array {
    const head = this.write(first)
    this.#joined.set(head)
    const tail = this.write(second)
    this.#joined.set(tail, head.length)
    return this.#joined.subarray(0, head.length + tail.length)
  }
}

/**
 * Decodes frames into reused arrays: entry `i < count` is `kinds[i]`, `ids[i]` and so on. The next `readAt` overwrites
 * them. Bodies are views of the input and remain valid.
 */
export class FrameReader {
  from = ''
  incarnation = ''
  session = 0
  toSession = 0
  sent = 0
  grant = 0
  /** See `Transport.setWatermark`; 0 if the frame has none. */
  watermark = 0
  /** Whether the sender requests a grant. */
  probe = false
  /** Whether the sender is closing, and if so whether it responded to every request. */
  goodbye: 'none' | 'complete' | 'incomplete' = 'none'
  /** The credit consumed by the entries. */
  cost = 0
  /** The version of a frame that was rejected for its version; otherwise 0. */
  otherVersion = 0
  /** The number of entries. The arrays are never truncated, because resizing costs more than decoding. */
  count = 0
  /** Kinds 0 to 4. */
  readonly kinds: number[] = []
  /** For a fragment, the kind of the whole message. */
  readonly messageKinds: number[] = []
  readonly ids: number[] = []
  readonly timeouts: number[] = []
  /** The total size for a first fragment, and the offset for later ones. */
  readonly sizesOrOffsets: number[] = []
  readonly bodies: Uint8Array[] = []
  readonly #reader = new MsgpackReader()

  /**
   * Decodes the frame at `from` and returns its end offset. Returns 0 for malformed input, leaving the fields
   * undefined.
   */
  readAt(bytes: Uint8Array, from: number): number {
    const before = this.count
    const isFrame = this.#read(bytes, from)
    // Release views that would retain the buffer of an earlier, longer frame.
    for (let i = this.count; i < before; i++) this.bodies[i] = EMPTY_BYTES
    return isFrame ? this.#reader.position : 0
  }

  #read(bytes: Uint8Array, from: number): boolean {
    if (bytes.length > LIMITS.frameBytesMax) return false
    this.count = 0
    this.watermark = 0
    this.probe = false
    this.goodbye = 'none'
    this.cost = 0
    const reader = this.#reader
    reader.open(bytes, from)
    const valueCount = reader.array()
    this.otherVersion = 0
    if (valueCount < 1) return false
    const version = reader.uint()
    if (version !== FRAME_VERSION) {
      if (!reader.failed) this.otherVersion = version
      return false
    }
    if (valueCount < HEADER_VALUES) return false
    this.from = reader.text(TRANSPORT_LIMITS.addressCharsMax)
    this.incarnation = reader.text(TRANSPORT_LIMITS.incarnationCharsMax)
    this.session = reader.uint()
    this.toSession = reader.uint()
    this.sent = reader.uint()
    this.grant = reader.uint()
    let left = valueCount - HEADER_VALUES
    while (left > 0 && !reader.failed) {
      const kind = reader.uint()
      left -= entryValues(kind)
      if (left < 0 || !this.#readEntry(kind, reader)) return false
    }
    return !reader.failed && this.session > 0
  }

  #readEntry(kind: number, reader: MsgpackReader): boolean {
    switch (kind) {
      case ITEM:
        return this.#add(kind, kind, 0, 0, 0, reader.bin())
      case REQUEST_ENTRY:
        return this.#add(kind, kind, reader.uint(), reader.uint(), 0, reader.bin())
      case REPLY: {
        const id = reader.uint()
        const body = reader.bin()
        if (id !== WATERMARK_ID) return this.#add(kind, kind, id, 0, 0, body)
        this.watermark = decodeWatermark(body)
        this.cost += ENTRY_BYTES + body.length
        return true
      }
      case FRAGMENT_FIRST:
        return this.#add(kind, reader.uint(), reader.uint(), reader.uint(), reader.uint(), reader.bin())
      case FRAGMENT_NEXT: {
        const whole = reader.uint()
        return this.#add(kind, whole, reader.uint(), 0, reader.uint(), reader.bin())
      }
      case PROBE:
        this.probe = true
        return true
      case GOODBYE:
        this.goodbye = reader.uint() === 1 ? 'complete' : 'incomplete'
        return true
      default:
        return false
    }
  }

  #add(kind: number, whole: number, id: number, timeout: number, sizeOrOffset: number, body: Uint8Array): boolean {
    const i = this.count++
    this.kinds[i] = kind
    this.messageKinds[i] = whole
    this.ids[i] = id
    this.timeouts[i] = timeout
    this.sizesOrOffsets[i] = sizeOrOffset
    this.bodies[i] = body
    this.cost += ENTRY_BYTES + body.length
    return whole <= REPLY
  }
}

/** A decoded entry, for traces and tests. */
export interface FrameEntry {
  readonly kind: 'item' | 'request' | 'reply' | 'fragment'
  readonly body: Uint8Array
}

/**
 * Decodes a message of one or two frames; undefined if it is malformed. For traces only: the hot path reuses a
 * `FrameReader`.
 */
export function readFrame(bytes: Uint8Array): FrameEntry[] | undefined {
  const reader = new FrameReader()
  const entries: FrameEntry[] = []
  let end = 0
  for (let frame = 0; frame === 0 || (frame === 1 && end < bytes.length); frame++) {
    end = reader.readAt(bytes, end)
    if (end === 0) return undefined
    for (let i = 0; i < reader.count; i++) {
      const kind = ENTRY_NAMES[reader.kinds[i] as number] ?? 'fragment'
      entries.push({ kind, body: reader.bodies[i] as Uint8Array })
    }
  }
  return end === bytes.length ? entries : undefined
}

const ENTRY_NAMES: readonly FrameEntry['kind'][] = ['item', 'request', 'reply']
