/**
 * 32-bit FNV-1a. Results are stored in value checksums, cursors and resume tokens, so the algorithm must not change.
 */
const OFFSET_BASIS = 0x811c9dc5 | 0
const PRIME = 0x01000193

/** Hashes the UTF-16 code units from `start` onwards. Pass an earlier result as `seed` to continue it. */
export function fnv1a(text: string, seed = OFFSET_BASIS, start = 0): number {
  let hash = seed | 0
  for (let i = start; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), PRIME)
  return hash >>> 0
}
