/**
 * The SHA-256 hash of a sequence of rows, for replica comparisons. It does not depend on how they are divided into pages.
 *
 *   row  4 length of the name, 4 length of the value, the name in UTF-8, the value
 */
import { createHash } from 'node:crypto'
import type { ScanPage } from '../data-store.ts'

const HEADER_BYTES = 8

export class RowHash {
  readonly #hash = createHash('sha256')

  /** Copies the rows into one buffer, because a call of `update` costs more than a small row. */
  add(rows: ScanPage['items']): this {
    const bytesMax = rows.reduce((sum, { key, value }) => sum + HEADER_BYTES + 2 * key.length + value.length, 0)
    const buffer = Buffer.allocUnsafe(bytesMax)
    let offset = 0
    for (const { key, value } of rows) {
      const nameBytes = buffer.write(key, offset + HEADER_BYTES)
      buffer.writeUInt32BE(nameBytes, offset)
      buffer.writeUInt32BE(value.length, offset + 4)
      buffer.set(value, offset + HEADER_BYTES + nameBytes)
      offset += HEADER_BYTES + nameBytes + value.length
    }
    this.#hash.update(buffer.subarray(0, offset))
    return this
  }

  digest(): string {
    return this.#hash.digest('hex')
  }
}
