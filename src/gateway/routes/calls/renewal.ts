/** Verifies the renewal flag of a call, which gives access to reserved admission slots and a separate rate. */
import { LIMITS } from '../../../base/index.ts'
import { FlotillaError, isRenewal } from '../../../protocol/index.ts'
import { decodeDocument, documentTypeOf } from '../../encoding/document.ts'
import { JSON_BYTES_PER_BYTE } from '../../limits.ts'
import { parseBatch } from '../kv/batch.ts'

/** Fits the longest key, and bounds the parsing that precedes admission. */
const BODY_BYTES_MAX = JSON_BYTES_PER_BYTE * LIMITS.keyBytesMax + 1024

/** Whether the call is a batch of one conditional `touch`. The renew and release routes need no flag. */
export function isRenewalBatch(path: string, contentType: string | undefined, body: Uint8Array): boolean {
  if (path !== '/batch' || body.length > BODY_BYTES_MAX) return false
  try {
    const { operations } = parseBatch(decodeDocument(body, documentTypeOf(contentType)), LIMITS.valueBytesMax)
    return isRenewal(operations)
  } catch (error) {
    // The handler reports a malformed batch.
    if (error instanceof FlotillaError) return false
    throw error
  }
}
