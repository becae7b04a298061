/** The checksum of LevelDB's blocks and log records. */
import zlib from 'node:zlib'

const MASK = 0xa282ead8

/** `@types/node` lacks it. A named import would also keep a client from loading on a runtime without it. */
const native = zlib as unknown as { crc32c: typeof zlib.crc32 }

/** The CRC-32C of `bytes[from, to)`, continuing from `before`. */
export function crc32c(bytes: Uint8Array, from = 0, to: number = bytes.length, before = 0): number {
  return native.crc32c(bytes.subarray(from, to), before)
}

/** LevelDB masks stored CRCs, because a CRC over data that embeds CRCs is weak. */
export function masked(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + MASK) >>> 0
}
