/**
 * The port for the newest format that a store's log and data may contain. A release that lacks it rejects the
 * directory before modifying it. It only increases, and must be raised before anything in a newer format is stored.
 */
import { FORMAT_FIRST } from '../../base/index.ts'

export interface FormatMark {
  readonly format: number
  /** Resolves when durable. Calls must not overlap. On DISK_FULL or IO_ERROR, the mark is unchanged. */
  raiseFormat(format: number): Promise<void>
}

export class MemoryFormatMark implements FormatMark {
  #format = FORMAT_FIRST

  get format(): number {
    return this.#format
  }

  async raiseFormat(format: number): Promise<void> {
    this.#format = Math.max(this.#format, format)
  }
}
