/** Decides when the overlay is large enough to flush before the regular interval. */
import type { Overlay } from './overlay.ts'

/** Small flushes delay the loop and the log only briefly. */
const FLUSH_BYTES = 4 * 1024 * 1024
/** Overwritten values never reach the engine. If they amount to this share, a later and larger flush saves work. */
const REPLACED_SHARE_MIN = 1 / 8
const REWRITTEN_FLUSH_BYTES = 16 * 1024 * 1024
/** A share of `storage.overlayBytes`. The remainder holds the writes applied during the flush. */
const REWRITTEN_SHARE_MAX = 1 / 3

export function wantsEarlyFlush({ bytes, replacedBytes, hasManyRuns }: Overlay, overlayBytesMax: number): boolean {
  if (hasManyRuns) return true
  if (bytes <= FLUSH_BYTES) return false
  const isRewritten = replacedBytes >= bytes * REPLACED_SHARE_MIN
  return !isRewritten || bytes > Math.min(REWRITTEN_FLUSH_BYTES, overlayBytesMax * REWRITTEN_SHARE_MAX)
}
