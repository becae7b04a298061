/** The visible and the durable bytes of one in-memory file. */
export interface Span {
  readonly from: number
  readonly to: number
}

export class Contents {
  bytes = new Uint8Array(1024)
  length = 0
  syncedLength = 0
  /** Spans that the page cache considers clean although they never reached the disk. */
  missing: readonly Span[] = []

  append(bytes: Uint8Array): void {
    if (this.length + bytes.length > this.bytes.length) {
      const grown = new Uint8Array(Math.max(this.bytes.length * 2, this.length + bytes.length))
      grown.set(this.bytes.subarray(0, this.length))
      this.bytes = grown
    }
    this.bytes.set(bytes, this.length)
    this.length += bytes.length
  }

  cut(length: number): void {
    this.length = Math.min(this.length, length)
    this.syncedLength = this.length
    this.bytes.fill(0, this.length)
    this.missing = this.missing.flatMap(({ from, to }) => (from < length ? [{ from, to: Math.min(to, length) }] : []))
  }

  /** Models a failed writeback, after which the kernel marks the unsynced pages as clean. */
  failWriteback(): void {
    if (this.length > this.syncedLength) this.missing = [...this.missing, { from: this.syncedLength, to: this.length }]
    this.syncedLength = this.length
  }

  clone(): Contents {
    const copy = new Contents()
    copy.append(this.bytes.subarray(0, this.length))
    copy.syncedLength = this.length
    copy.missing = this.missing
    return copy
  }
}
