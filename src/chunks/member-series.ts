/**
 * Compresses consecutive gzip members, and chooses zlib's strategy from the data. Searching for matches takes most of
 * deflate's time, and finds little in random text such as tokens or the base64 of compressed values.
 */
import { encodeMember } from './gzip-member.ts'

/** Matching is skipped if it saves less than this share of what Huffman coding alone produces. */
const MATCHING_GAIN_MIN = 0.1
/** A member whose entropy differs by more than this, in bits per byte, holds another kind of data. */
const ENTROPY_CHANGE_MAX = 0.1
/** A prime, so that the samples do not follow the length of the lines. */
const SAMPLE_STRIDE = 17

export class MemberSeries {
  readonly members: Buffer[] = []
  /** The entropy of the last member that was matched, if that did not pay. */
  #unmatchedEntropy: number | undefined

  add(lines: Buffer, count: number): void {
    const entropy = entropyOf(lines)
    if (this.#unmatchedEntropy !== undefined && Math.abs(entropy - this.#unmatchedEntropy) <= ENTROPY_CHANGE_MAX) {
      this.members.push(encodeMember(lines, count, 'huffman-only'))
      return
    }
    const member = encodeMember(lines, count)
    const huffmanBytes = (lines.length * entropy) / 8
    this.#unmatchedEntropy = member.length > (1 - MATCHING_GAIN_MIN) * huffmanBytes ? entropy : undefined
    this.members.push(member)
  }
}

/** Estimates the Shannon entropy in bits per byte, which Huffman coding comes close to. */
function entropyOf(bytes: Buffer): number {
  const counts = new Uint32Array(256)
  for (let at = 0; at < bytes.length; at += SAMPLE_STRIDE) {
    const byte = bytes[at] as number
    counts[byte] = (counts[byte] as number) + 1
  }
  const samples = Math.ceil(bytes.length / SAMPLE_STRIDE)
  let bits = 0
  for (const count of counts) if (count > 0) bits += count * Math.log2(samples / count)
  return bits / samples
}
