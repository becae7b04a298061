/**
 * The reads of one group, with a clock that stops while any of them is pending. Commands are timed by this clock, so an
 * election or a slow disk does not cause a rejection.
 */
import type { Clock } from '../base/index.ts'
import type { Client } from '../client/index.ts'
import type { GroupReads } from './machine-host.ts'

type Reads = Pick<Client, 'batch' | 'scan'>

export class TimedReader implements Reads {
  readonly #reads: GroupReads
  readonly #clock: Clock
  #pending = 0
  #stoppedAtMs = 0
  #waitedMs = 0

  constructor(reads: GroupReads, clock: Clock) {
    this.#reads = reads
    this.#clock = clock
  }

  get activeMs(): number {
    return (this.#pending > 0 ? this.#stoppedAtMs : this.#clock.nowMs()) - this.#waitedMs
  }

  batch(gets: Parameters<Reads['batch']>[0]): ReturnType<Reads['batch']> {
    return this.#wait(this.#reads.get(gets.map(({ key }) => key)))
  }

  async *scan(options: Parameters<Reads['scan']>[0] = {}): ReturnType<Reads['scan']> {
    for (let range = options; range.limit !== 0; ) {
      const { entries, isLast } = await this.#wait(this.#reads.page(range))
      yield* entries
      const last = entries.at(-1)?.key
      if (isLast || last === undefined) return
      const rest = range.reverse === true ? { end: last } : { start: Uint8Array.of(...last, 0) }
      range = { ...range, ...rest, ...(range.limit === undefined ? {} : { limit: range.limit - entries.length }) }
    }
  }

  async #wait<T>(read: Promise<T>): Promise<T> {
    if (this.#pending++ === 0) this.#stoppedAtMs = this.#clock.nowMs()
    try {
      return await read
    } finally {
      if (--this.#pending === 0) this.#waitedMs += this.#clock.nowMs() - this.#stoppedAtMs
    }
  }
}
