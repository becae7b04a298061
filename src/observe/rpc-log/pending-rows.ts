/** The write buffer of the RPC log. Completed calls are encoded into it immediately, so no objects are retained. */
import type { CompletedCall } from './call.ts'
import { ROW_BYTES, writeRow } from './row.ts'

const ROWS_MIN = 256
/** Bounds the buffer while the disk is busy. */
const ROWS_MAX = 65_536

export class PendingRows {
  #bytes = allocateRows(ROWS_MIN)
  #view = viewOf(this.#bytes)
  #rows = 0
  #sequence: number

  /** `sequence` is the number of the first row to be added. */
  constructor(sequence: number) {
    this.#sequence = sequence
  }

  get isEmpty(): boolean {
    return this.#rows === 0
  }

  /** Returns false if the buffer is full. `from` and `to` are interned store ids. */
  add(call: CompletedCall, wallMs: number, from: number, to: number): boolean {
    if (this.#rows * ROW_BYTES === this.#bytes.length) {
      if (this.#rows >= ROWS_MAX) return false
      const bytes = allocateRows(Math.min(ROWS_MAX, this.#rows * 2))
      this.#bytes.copy(bytes)
      this.#use(bytes)
    }
    writeRow(this.#view, this.#rows++ * ROW_BYTES, call, this.#sequence++, wallMs, from, to)
    return true
  }

  /** Returns the buffered rows and transfers their ownership to the caller. */
  take(): Buffer {
    const rows = this.#bytes.subarray(0, this.#rows * ROW_BYTES)
    // Expect the next batch to have a similar size.
    this.#use(allocateRows(Math.max(ROWS_MIN, this.#rows)))
    this.#rows = 0
    return rows
  }

  #use(bytes: Buffer): void {
    this.#bytes = bytes
    this.#view = viewOf(bytes)
  }
}

/** Uninitialised memory is safe, because every byte of a row is written. */
function allocateRows(rows: number): Buffer {
  return Buffer.allocUnsafeSlow(rows * ROW_BYTES)
}

function viewOf(bytes: Buffer): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
