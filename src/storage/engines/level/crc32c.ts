/** CRC-32C with LevelDB's mask. Node's zlib provides only CRC-32, which has a different polynomial. */
const POLYNOMIAL = 0x82f63b78
const MASK = 0xa282ead8

/** Slicing-by-8. Entry `256 * n + byte` is the CRC of `byte` followed by n zero bytes. */
const TABLE = new Int32Array(8 * 256)

for (let byte = 0; byte < 256; byte++) {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1
  TABLE[byte] = crc
}
for (let entry = 256; entry < TABLE.length; entry++) {
  const crc = TABLE[entry - 256] as number
  TABLE[entry] = (TABLE[crc & 0xff] as number) ^ (crc >>> 8)
}

/** The CRC of `bytes[from, to)`, continuing from `before`. */
export function crc32c(bytes: Uint8Array, from = 0, to: number = bytes.length, before = 0): number {
  const table = TABLE
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  let crc = ~before
  let at = from
  for (const end = Math.min(to, bytes.length) - 7; at < end; at += 8) {
    const low = crc ^ view.getInt32(at, true)
    const high = view.getInt32(at + 4, true)
    crc =
      (table[0x700 | (low & 0xff)] as number) ^
      (table[0x600 | ((low >>> 8) & 0xff)] as number) ^
      (table[0x500 | ((low >>> 16) & 0xff)] as number) ^
      (table[0x400 | (low >>> 24)] as number) ^
      (table[0x300 | (high & 0xff)] as number) ^
      (table[0x200 | ((high >>> 8) & 0xff)] as number) ^
      (table[0x100 | ((high >>> 16) & 0xff)] as number) ^
      (table[high >>> 24] as number)
  }
  for (; at < to; at++) crc = (table[(crc ^ (bytes[at] as number)) & 0xff] as number) ^ (crc >>> 8)
  return ~crc >>> 0
}

/** LevelDB masks stored CRCs, because a CRC over data that embeds CRCs is weak. */
export function masked(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + MASK) >>> 0
}
