/**
 * Verifies the records in one table's blocks. A valid block can hold corrupt records, because compaction copies data
 * unverified and computes new block checksums. Findings are only suspects, because the record may have been overwritten
 * or deleted since.
 */
import { verifyChecksum } from '../../integrity/envelope.ts'
import type { EngineKey, EngineRange } from '../../kv-store.ts'
import { FORMAT_KEY } from '../../layout.ts'
import { DELETION, INTERNAL_BYTES, visitEntries } from './block.ts'

export class RecordCheck {
  /** The suspect keys. Few are needed, because one is enough to quarantine a replica. */
  readonly suspects: EngineRange[] = []
  readonly #allowsUnchecksummed: boolean
  #last: EngineKey = ''

  constructor(allowsUnchecksummed: boolean) {
    this.#allowsUnchecksummed = allowsUnchecksummed
  }

  /** Returns false if LevelDB could not search the block correctly. */
  readonly visit = (block: Buffer): boolean => {
    let isUsable = true
    const isWellFormed = visitEntries(block, (key, keyBytes, value) => {
      const textBytes = keyBytes - INTERNAL_BYTES
      // Invalid UTF-8 decodes to a character above all key characters, which fails the order check.
      const text = key.toString('utf8', 0, Math.max(0, textBytes))
      if (textBytes < 0 || text < this.#last) isUsable = false
      this.#last = text
      if (key[textBytes] === DELETION) {
        // A deletion with a value is a corrupted put.
        if (value.length > 0) isUsable = false
        return
      }
      if (text === FORMAT_KEY) return
      if (verifyChecksum(text, value, this.#allowsUnchecksummed) !== undefined) return
      // Versions of one key are adjacent.
      if (this.suspects.at(-1)?.start !== text) this.suspects.push({ start: text, end: `${text}\0` })
    })
    return isWellFormed && isUsable
  }
}
