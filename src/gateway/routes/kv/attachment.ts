/**
 * Sends the keys and values of a response as bytes after its JSON, which spares both sides their conversion to text and
 * back. For a page of the shop benchmark, that saves a sixth or more of the CPU time of the client and the stores.
 * `protocol/calls/index.ts` has the layout.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { ATTACHED_HEAD_BYTES, type AttachedRange } from '../../../protocol/calls/index.ts'
import { byteChunks, STREAMED_FROM_BYTES } from '../../encoding/pieces.ts'
import type { Exchange } from '../../http/exchange.ts'
import { sendChunks } from '../../http/large-response.ts'

/** A result of `POST /calls` does not carry its type. */
export const ATTACHED_TYPE = 'application/octet-stream'

export class Attachment {
  readonly #parts: (Key | Uint8Array)[] = []
  #bytes = 0

  add(part: Key | Uint8Array): AttachedRange {
    this.#parts.push(part)
    const start = this.#bytes
    this.#bytes += part.length
    return [start, this.#bytes]
  }

  /** `document` must contain the ranges that `add` has returned. */
  send(exchange: Exchange, document: object): Promise<void> | undefined {
    const json = JSON.stringify(document)
    const jsonBytes = Buffer.byteLength(json)
    const isLarge = this.#bytes > STREAMED_FROM_BYTES
    const start = ATTACHED_HEAD_BYTES + jsonBytes
    const body = Buffer.allocUnsafe(isLarge ? start : start + this.#bytes)
    body[0] = 0
    body.write(json, body.writeUInt32BE(jsonBytes, 1))
    if (isLarge) return sendChunks(exchange, ATTACHED_TYPE, this.#chunks(body))
    exchange.sendBytes(200, ATTACHED_TYPE, copyInto(body, start, this.#parts))
    return undefined
  }

  /** A request can name one value a thousand times, so only a few parts are copied at a time. */
  *#chunks(head: Uint8Array): Generator<Uint8Array> {
    yield* byteChunks(head)
    let from = 0
    let bytes = 0
    for (const [index, part] of this.#parts.entries()) {
      bytes += part.length
      if (bytes < STREAMED_FROM_BYTES && index < this.#parts.length - 1) continue
      yield* byteChunks(copyInto(Buffer.allocUnsafe(bytes), 0, this.#parts.slice(from, index + 1)))
      from = index + 1
      bytes = 0
    }
  }
}

function copyInto(target: Buffer, start: number, parts: readonly (Key | Uint8Array)[]): Buffer {
  let at = start
  for (const part of parts) {
    if (typeof part === 'string') target.write(part, at, 'latin1')
    else target.set(part, at)
    at += part.length
  }
  return target
}
