/** CRC-32C with LevelDB's mask. Node's zlib provides only CRC-32, which has a different polynomial. */
const POLYNOMIAL = 0x82f63b78
const MASK = 0xa282ead8

/** Slicing-by-4 tables, measured at three times the speed of a bytewise loop. */
const LAST = new Int32Array(256)
const THIRD = new Int32Array(256)
const SECOND = new Int32Array(256)
const FIRST = new Int32Array(256)

for (let byte = 0; byte < 256; byte++) {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1
  LAST[byte] = crc
}
for (const [table, next] of [
  [THIRD, LAST],
  [SECOND, THIRD],
  [FIRST, SECOND],
] as const) {
  for (let byte = 0; byte < 256; byte++) {
    const crc = next[byte] as number
    table[byte] = (LAST[crc & 0xff] as number) ^ (crc >>> 8)
  }
}

/** The CRC of `bytes[from, to)`, continuing from `before`. */
export function crc32c(bytes: Uint8Array, from = 0, to: number = bytes.length, before = 0): number {
  let crc = ~before
  let at = from
  for (const end = to - 3; at < end; at += 4) {
    crc ^=
      (bytes[at] as number) |
      ((bytes[at + 1] as number) << 8) |
      ((bytes[at + 2] as number) << 16) |
      ((bytes[at + 3] as number) << 24)
    crc =
      (FIRST[crc & 0xff] as number) ^
      (SECOND[(crc >>> 8) & 0xff] as number) ^
      (THIRD[(crc >>> 16) & 0xff] as number) ^
      (LAST[crc >>> 24] as number)
  }
  for (; at < to; at++) crc = (LAST[(crc ^ (bytes[at] as number)) & 0xff] as number) ^ (crc >>> 8)
  return ~crc >>> 0
}

/** LevelDB masks stored CRCs, because a CRC over data that embeds CRCs is weak. */
export function masked(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + MASK) >>> 0
}
