/**
 * Returns the shortest key above `lower` and at most `upper`, as a shard boundary between them. Boundaries are part of
 * the shard map and of resume tokens. Keys have one code unit per byte. The result never ends within a UTF-8 character,
 * so a boundary between text keys is text.
 */
export function shortestSeparator(lower: string, upper: string): string {
  if (lower >= upper) return upper
  let common = 0
  while (lower[common] === upper[common]) common++
  let length = common + 1
  // A character has at most three continuation bytes.
  if (upper.charCodeAt(common) >= 0x80)
    while (length <= common + 3 && (upper.charCodeAt(length) & 0xc0) === 0x80) length++
  return upper.slice(0, length)
}
