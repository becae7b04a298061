/**
 * Evaluates the filter block of a LevelDB table, as a get does. Numbers are little-endian.
 *
 * | size     | meaning                                                                           |
 * |----------|-----------------------------------------------------------------------------------|
 * | variable | n Bloom filters: a bit array, and one byte with the number of probes              |
 * | 4 n      | the offset of each filter                                                         |
 * | 4        | the offset of that array                                                          |
 * | 1        | b: filter i covers the data blocks whose offset, shifted right by b bits, is i    |
 */
const SEED = 0xbc9f1d34
const MULTIPLIER = 0xc6a4a793
const PROBES_MAX = 30

/** LevelDB's variant of MurmurHash. */
export function filterHash(key: Buffer): number {
  let hash = SEED ^ Math.imul(key.length, MULTIPLIER)
  let at = 0
  for (; at + 4 <= key.length; at += 4) {
    hash = Math.imul(hash + key.readInt32LE(at), MULTIPLIER)
    hash ^= hash >>> 16
  }
  if (at === key.length) return hash >>> 0
  hash = Math.imul(hash + key.readUIntLE(at, key.length - at), MULTIPLIER)
  return (hash ^ (hash >>> 24)) >>> 0
}

/** Where the offsets of the data block's filter and of the next are stored. Undefined if it has no filter. */
function entryOf(filters: Buffer, blockOffset: number): number | undefined {
  const trailer = filters.length - 5
  if (trailer < 0) return undefined
  const entry = filters.readUInt32LE(trailer) + 4 * Math.floor(blockOffset / 2 ** filters.readUInt8(trailer + 4))
  return entry + 4 > trailer ? undefined : entry
}

/** The `[start, end)` of the bytes that a get reads for the data block: two offsets, and the filter between them. */
export function filterSpansOf(filters: Buffer, blockOffset: number): (readonly [number, number])[] {
  const entry = entryOf(filters, blockOffset)
  if (entry === undefined) return []
  return [
    [entry, entry + 8],
    [filters.readUInt32LE(entry), filters.readUInt32LE(entry + 4)],
  ]
}

/** Returns false only if the data block certainly lacks the key. A malformed filter matches every key. */
export function mayContain(filters: Buffer, blockOffset: number, keyHash: number): boolean {
  const entry = entryOf(filters, blockOffset)
  if (entry === undefined) return true
  const start = filters.readUInt32LE(entry)
  const end = filters.readUInt32LE(entry + 4)
  if (end - start < 2 || end > filters.readUInt32LE(filters.length - 5)) return true
  const probes = filters.readUInt8(end - 1)
  if (probes > PROBES_MAX) return true
  const bits = 8 * (end - start - 1)
  const step = (keyHash >>> 17) | (keyHash << 15)
  for (let probe = 0, hash = keyHash; probe < probes; probe++, hash = (hash + step) >>> 0) {
    const bit = hash % bits
    if (((filters[start + (bit >>> 3)] as number) & (1 << (bit & 7))) === 0) return false
  }
  return true
}
