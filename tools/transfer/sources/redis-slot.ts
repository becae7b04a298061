/** The hash slot of a key in a Redis Cluster: the CRC-16/XMODEM of its hash tag, or of the whole key if it has none. */
export const SLOTS = 16_384
const POLYNOMIAL = 0x1021

export function slotOf(key: Buffer): number {
  const open = key.indexOf('{')
  const close = open < 0 ? -1 : key.indexOf('}', open)
  let crc = 0
  for (const byte of close > open + 1 ? key.subarray(open + 1, close) : key) {
    crc ^= byte << 8
    for (let bit = 0; bit < 8; bit++) crc = ((crc << 1) ^ (crc & 0x8000 ? POLYNOMIAL : 0)) & 0xffff
  }
  return crc % SLOTS
}
