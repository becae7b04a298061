/**
 * Drops messages to selected subjects from a client's NATS stream, to partition two stores that share a broker.
 * Everything else passes unchanged. It parses only `PUB <subject> [reply] <size>` and `HPUB`, whose last field is the
 * payload size.
 */
const NEWLINE = 0x0a
const END_BYTES = 2

export class PublishFilter {
  readonly #isLost: (subject: string) => boolean
  /** An incomplete protocol line. */
  #line: Buffer = Buffer.alloc(0)
  /** Bytes of the payload that are still to come. */
  #payloadBytes = 0
  #isLosing = false
  lost = 0

  constructor(isLost: (subject: string) => boolean) {
    this.#isLost = isLost
  }

  /** Returns the bytes to forward, in as few chunks as possible. */
  pass(bytes: Buffer): Buffer[] {
    const passed: Buffer[] = []
    let at = 0
    /** The start of the current run of forwarded bytes. */
    let keptFrom = 0
    const leaveOut = (until: number): void => {
      if (keptFrom < at) passed.push(bytes.subarray(keptFrom, at))
      keptFrom = until
    }
    while (at < bytes.length) {
      if (this.#payloadBytes > 0) {
        const until = Math.min(bytes.length, at + this.#payloadBytes)
        this.#payloadBytes -= until - at
        if (this.#isLosing) leaveOut(until)
        at = until
        continue
      }
      const end = bytes.indexOf(NEWLINE, at)
      if (end < 0) {
        // Buffer the line until it is complete.
        this.#line = Buffer.concat([this.#line, bytes.subarray(at)])
        leaveOut(bytes.length)
        break
      }
      const until = end + 1
      if (this.#line.length > 0) {
        const line = Buffer.concat([this.#line, bytes.subarray(at, until)])
        this.#line = Buffer.alloc(0)
        leaveOut(until)
        if (this.#reads(line)) passed.push(line)
      } else if (!this.#reads(bytes.subarray(at, until))) {
        leaveOut(until)
      }
      at = until
    }
    if (keptFrom < at) passed.push(bytes.subarray(keptFrom, at))
    return passed
  }

  /** Returns whether to forward the line. */
  #reads(line: Buffer): boolean {
    // P or H: only publications have a payload.
    if (line[0] !== 0x50 && line[0] !== 0x48) return true
    const [verb, subject = '', ...sizes] = line.toString('latin1').trim().split(' ')
    if (verb !== 'PUB' && verb !== 'HPUB') return true
    this.#payloadBytes = Number(sizes.at(-1)) + END_BYTES
    this.#isLosing = this.#isLost(subject)
    if (this.#isLosing) this.lost++
    return !this.#isLosing
  }
}
