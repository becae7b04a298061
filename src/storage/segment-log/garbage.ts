import type { Segment, Segments } from './segments.ts'

/**
 * Decides when to copy live records out of the oldest segment.
 *
 * Segments are deleted oldest first, so one live record pins all later segments. The oldest is rewritten while the dead
 * bytes in full segments exceed both the live bytes and one segment. The log is thus at most about twice its live size
 * plus two segments, and on average at most one byte is copied per dead byte. The spare segment usually avoids copying,
 * because busy groups soon compact their old records.
 */
/** Limits one call to about ten milliseconds. */
const BYTES_PER_CALL = 1024 * 1024
/** The minimum cost charged per record, because most are small. */
export const MOVE_BYTES_MIN = 4096

export interface CollectionPlan {
  readonly segment: Segment
  readonly bytesMax: number
}

/** Segments from `end` onwards may have writes in flight and cannot be read. */
export function planCollection(segments: Segments, end: number, segmentBytes: number): CollectionPlan | undefined {
  let bytes = 0
  let liveBytes = 0
  for (let sequence = segments.oldest; sequence < end; sequence++) {
    const segment = segments.get(sequence)
    bytes += segment.bytes
    liveBytes += segment.liveBytes
  }
  if (bytes - liveBytes <= Math.max(liveBytes, segmentBytes)) return undefined
  for (let sequence = segments.oldest; sequence < end; sequence++) {
    const segment = segments.get(sequence)
    if (segment.liveBytes > 0) return { segment, bytesMax: BYTES_PER_CALL }
  }
  return undefined
}
