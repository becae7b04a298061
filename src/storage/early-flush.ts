/** Decides when the overlay is large enough to be flushed before its time. The data store asks, and the store's maintenance flushes. */
import type { Overlay } from './overlay.ts'

/** Small flushes hold up neither the loop nor the log's writes for long. */
const FLUSH_BYTES = 4 * 1024 * 1024
/** The engine never sees a write that is replaced before its flush. Where that saves this share of a flush, waiting saves more, and is worth a larger one. */
const REPLACED_SHARE_MIN = 1 / 8
const REWRITTEN_FLUSH_BYTES = 16 * 1024 * 1024
/** Of `storage.overlayBytes`. The rest is room for what is applied during the flush. */
const REWRITTEN_SHARE_MAX = 1 / 3

export function wantsEarlyFlush({ bytes, replacedBytes }: Overlay, overlayBytesMax: number): boolean {
  if (bytes <= FLUSH_BYTES) return false
  const isRewritten = replacedBytes >= bytes * REPLACED_SHARE_MIN
  return !isRewritten || bytes > Math.min(REWRITTEN_FLUSH_BYTES, overlayBytesMax * REWRITTEN_SHARE_MAX)
}
