/**
 * Collects a request body. A single chunk is passed on without copying. Multiple chunks go into one growing buffer,
 * because a list of millions of tiny chunks would use far more memory than the body.
 */
import { EMPTY_BYTES, isBulk } from '../../base/index.ts'
import type { FlotillaError } from '../../protocol/index.ts'
import { rejection } from '../failures.ts'

export const NO_BODY = Buffer.from(EMPTY_BYTES)

const GROWTH_BYTES_MIN = 16 * 1024

/** The copies of a body: as received, as decoded, and as a command. */
const COPIES = 3
/** The objects of a parsed batch take about this much per byte of short operations, and at most this much in total. */
const OBJECT_BYTES_PER_BYTE = 12
const OBJECT_BYTES_MAX = 32 * 1024 * 1024

/** The memory that a request needs for a body of this size. */
export function bodyCost(bytes: number, isBatch: boolean): number {
  if (!isBulk(bytes)) return bytes
  return COPIES * bytes + (isBatch ? Math.min(OBJECT_BYTES_PER_BYTE * bytes, OBJECT_BYTES_MAX) : 0)
}

export type BodyTooLargeCode = 'VALUE_TOO_LARGE' | 'BATCH_TOO_LARGE' | 'INVALID_ARGUMENT'

/** A pending `readBody` call. */
export interface WantedBody {
  readonly bytesMax: number
  readonly tooLargeCode: BodyTooLargeCode
  readonly resolve: (body: Buffer | Promise<Buffer>) => void
  readonly reject: (error: FlotillaError) => void
}

export function bodyTooLarge(code: BodyTooLargeCode, bytesMax: number): FlotillaError {
  return rejection(code, `the request body must be at most ${bytesMax} bytes`)
}

export interface BodySink {
  /** Accounts for received bytes. Returning false stops collection. */
  takeBytes(bytes: number): boolean
  /** Called with the complete body. */
  endBody(body: Buffer): void
  failBody(error: FlotillaError): void
}

export class BodyBuffer {
  bytes: Buffer = NO_BODY
  #buffer: Buffer = NO_BODY
  readonly #declaredBytes: number

  constructor(declaredBytes = 0) {
    this.#declaredBytes = declaredBytes
  }

  append(chunk: Buffer): void {
    const used = this.bytes.length
    if (used === 0) {
      // The chunk belongs to Node, so it never serves as the buffer.
      this.bytes = chunk
      return
    }
    const needed = used + chunk.length
    if (this.#buffer.length < needed) {
      const capacity = this.#declaredBytes >= needed ? this.#declaredBytes : Math.max(GROWTH_BYTES_MIN, 2 * needed)
      this.#buffer = Buffer.allocUnsafe(capacity)
      this.bytes.copy(this.#buffer)
    }
    chunk.copy(this.#buffer, used)
    this.bytes = this.#buffer.subarray(0, needed)
  }
}
