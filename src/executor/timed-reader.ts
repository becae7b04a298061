/**
 * The reads of one group, with a clock that stops while any of them is pending. Commands are timed by this clock, so an
 * election or a slow disk does not cause a rejection.
 */
import type { Clock } from '../base/index.ts'
import type { Client } from '../client/index.ts'

type Reads = Pick<Client, 'batch' | 'scan'>

export class TimedReader implements Reads {
  readonly #client: Reads
  readonly #clock: Clock
  #pending = 0
  #stoppedAtMs = 0
  #waitedMs = 0

  constructor(client: Reads, clock: Clock) {
    this.#client = client
    this.#clock = clock
  }

  get activeMs(): number {
    return (this.#pending > 0 ? this.#stoppedAtMs : this.#clock.nowMs()) - this.#waitedMs
  }

  batch(...call: Parameters<Reads['batch']>): ReturnType<Reads['batch']> {
    return this.#wait(this.#client.batch(...call))
  }

  async *scan(...call: Parameters<Reads['scan']>): ReturnType<Reads['scan']> {
    const entries = this.#client.scan(...call)
    for (;;) {
      const next = await this.#wait(entries.next())
      if (next.done === true) return
      yield next.value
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
