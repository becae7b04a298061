/**
 * A non-cryptographic hash that detects reuse of an idempotency key for a different request. A deliberate collision
 * affects only the client that sends it. Hashes are stored and compared across releases, so the algorithm must not
 * change.
 */
const FIRST_FACTOR = 0x9e37_79b1
const SECOND_FACTOR = 0x85eb_ca77
const HIGH_BITS = 21
const U32 = 0x1_0000_0000

/** Returns a non-zero 53-bit integer. Takes about 1 ms per MiB. */
export function contentHash(bytes: Uint8Array): number {
  let first = bytes.length
  let second = ~bytes.length
  const whole = bytes.length - (bytes.length % 4)
  for (let i = 0; i < whole; i += 4) {
    const word =
      (bytes[i] as number) |
      ((bytes[i + 1] as number) << 8) |
      ((bytes[i + 2] as number) << 16) |
      ((bytes[i + 3] as number) << 24)
    first = mix(first, word, FIRST_FACTOR)
    second = mix(second, word, SECOND_FACTOR)
  }
  for (let i = whole; i < bytes.length; i++) {
    first = mix(first, bytes[i] as number, FIRST_FACTOR)
    second = mix(second, bytes[i] as number, SECOND_FACTOR)
  }
  // Final mixing spreads the last bytes over all output bits.
  const low = mix(mix(first, second, FIRST_FACTOR), 0, SECOND_FACTOR) >>> 0
  const high = mix(mix(second, first, SECOND_FACTOR), 0, FIRST_FACTOR) >>> (32 - HIGH_BITS)
  return high * U32 + low || 1
}

/** Bijective in `word`, so a difference in a single word always changes the state. */
function mix(state: number, word: number, factor: number): number {
  const product = Math.imul(state ^ word, factor)
  return product ^ (product >>> 15)
}
