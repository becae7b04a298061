/** The changes since the last restore point. They are uploaded in segments of bounded size as they arrive. */
import type { StoredFile } from '../record-file.ts'
import { requestAll } from '../storage/read-ahead.ts'
import { type Change, ChangePacker, sizeOfChange } from './changes.ts'
import type { Log } from './log.ts'

const SEGMENT_BYTES = 8 * 1024 * 1024

export class PendingChanges {
  /** The sequence number of the point that will contain these changes. */
  readonly sequence: number
  readonly #log: Log
  readonly #packer = new ChangePacker()
  readonly #segments: StoredFile[] = []
  #blocks: Buffer[] = []
  #uploadedRawBytes = 0
  rawBytes = 0
  count = 0
  /** Set before a point is written. Even if that fails, the point may exist. */
  mayBePublished = false

  constructor(log: Log, sequence: number) {
    this.#log = log
    this.sequence = sequence
  }

  /** If an upload fails, all the changes stay buffered, and the next call retries it. */
  async append(changes: Iterable<Change>): Promise<void> {
    for (const change of changes) {
      this.count++
      this.rawBytes += sizeOfChange(change)
      const block = this.#packer.add(change)
      if (block !== undefined) this.#blocks.push(block)
    }
    if (this.rawBytes - this.#uploadedRawBytes >= SEGMENT_BYTES) await this.upload()
  }

  /** Stores the buffered changes, and returns all segments. */
  async upload(): Promise<readonly StoredFile[]> {
    const block = this.#packer.flush()
    if (block !== undefined) this.#blocks.push(block)
    if (this.#blocks.length > 0)
      this.#segments.push(await this.#log.writeSegment(this.sequence, Buffer.concat(this.#blocks)))
    this.#blocks = []
    this.#uploadedRawBytes = this.rawBytes
    return this.#segments
  }

  /** Deletes the segments unless a point may refer to them. The next writer reads these changes from the stream again. */
  async discard(): Promise<void> {
    if (!this.mayBePublished) await requestAll(this.#segments.splice(0), ({ name }) => this.#log.segments.remove(name))
  }
}
