/** Encodes request bodies as MessagePack. */
import { Encoder } from '@msgpack/msgpack'

/** An encoder keeps its largest buffer, so it is replaced after a larger body. */
const RETAINED_BYTES_MAX = 512 * 1024

let encoder = new Encoder()

export function encodeBody(value: object): Uint8Array {
  const body = encoder.encode(value)
  if (body.length > RETAINED_BYTES_MAX) encoder = new Encoder()
  return body
}
