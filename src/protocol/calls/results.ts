/** Encodes and decodes the results of `POST /calls`; `index.ts` has the layout. */
import { EMPTY_BYTES, utf8Decode, utf8Encode } from '../../base/index.ts'

const HEAD_BYTES = 20
/** Far above what a gateway sends in one result. */
const RESULT_BYTES_MAX = 64 * 1024 * 1024

export interface WireResult {
  readonly position: number
  readonly status: number
  readonly revision: number | undefined
  readonly headers: Readonly<Record<string, string | undefined>> | undefined
  readonly body: Uint8Array
}

export function encodeResults(results: readonly WireResult[]): Uint8Array {
  const headers = results.map((result) => (result.headers ? utf8Encode(JSON.stringify(result.headers)) : EMPTY_BYTES))
  const size = results.reduce((sum, { body }, i) => sum + HEAD_BYTES + (headers[i]?.length ?? 0) + body.length, 0)
  const bytes = Buffer.allocUnsafe(size)
  let at = 0
  for (const [i, { position, status, revision, body }] of results.entries()) {
    const json = headers[i] ?? EMPTY_BYTES
    at = bytes.writeUInt16BE(position, at)
    at = bytes.writeUInt16BE(status, at)
    at = bytes.writeDoubleBE(revision ?? Number.NaN, at)
    at = bytes.writeUInt32BE(json.length, at)
    at = bytes.writeUInt32BE(body.length, at)
    bytes.set(json, at)
    bytes.set(body, at + json.length)
    at += json.length + body.length
  }
  return bytes
}

export class ResultReader {
  #chunks: Uint8Array[] = []
  #bytes = 0
  #neededBytes = HEAD_BYTES

  /** Returns the results that the chunk completes, with copies of their bodies, or undefined for malformed input. */
  feed(chunk: Uint8Array): WireResult[] | undefined {
    this.#chunks.push(chunk)
    this.#bytes += chunk.length
    const results: WireResult[] = []
    if (this.#bytes < this.#neededBytes) return results
    const { buffer, byteOffset, length } = this.#chunks.length === 1 ? chunk : joinChunks(this.#chunks)
    // Unlike that of a Buffer, this array's `slice` copies.
    const bytes = new Uint8Array(buffer, byteOffset, length)
    const view = new DataView(buffer, byteOffset, length)
    let at = 0
    for (this.#neededBytes = HEAD_BYTES; at + HEAD_BYTES <= length; this.#neededBytes = HEAD_BYTES) {
      const bodyAt = at + HEAD_BYTES + view.getUint32(at + 12)
      const end = bodyAt + view.getUint32(at + 16)
      this.#neededBytes = end - at
      if (end > length) break
      const revision = view.getFloat64(at + 4)
      const headers = bodyAt === at + HEAD_BYTES ? undefined : headersOf(bytes.subarray(at + HEAD_BYTES, bodyAt))
      if (headers === null) return undefined
      results.push({
        position: view.getUint16(at),
        status: view.getUint16(at + 2),
        revision: Number.isNaN(revision) ? undefined : revision,
        headers,
        body: bytes.slice(bodyAt, end),
      })
      at = end
    }
    this.#chunks = at === length ? [] : [bytes.subarray(at)]
    this.#bytes = length - at
    return this.#neededBytes > RESULT_BYTES_MAX ? undefined : results
  }
}

function headersOf(json: Uint8Array): Record<string, string> | null {
  try {
    return Object(JSON.parse(utf8Decode(json) ?? ''))
  } catch {
    // The caller reports the malformed response.
    return null
  }
}

export function joinChunks(chunks: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0))
  let offset = 0
  for (const chunk of chunks) {
    bytes.set(chunk, offset)
    offset += chunk.length
  }
  return bytes
}
