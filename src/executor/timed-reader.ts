/**
 * The reads of one group, with a clock that stops while any of them is pending. Commands are timed by this clock, so an
 * election or a slow disk does not cause a rejection.
 *
 * One read runs at a time, and concurrent gets share it. The size limit of a batch then bounds their memory.
 */
import { type Clock, present, SerialQueue } from '../base/index.ts'
import { type Bytes, type Client, toKey } from '../client/index.ts'
import type { GroupReads, PointRead } from './machine-host.ts'

type Reads = Pick<Client, 'batch' | 'scan'>

export class TimedReader implements Reads {
  readonly #reads: GroupReads
  readonly #clock: Clock
  /** The gets that have not started, with the position of each key. */
  #next:
    | { readonly keys: Bytes[]; readonly positions: Map<string, number>; readonly results: Promise<PointRead[]> }
    | undefined
  readonly #queue = new SerialQueue()
  #stoppedAtMs: number | undefined
  #waitedMs = 0

  constructor(reads: GroupReads, clock: Clock) {
    this.#reads = reads
    this.#clock = clock
  }

  get activeMs(): number {
    return (this.#stoppedAtMs ?? this.#clock.nowMs()) - this.#waitedMs
  }

  batch(gets: Parameters<Reads['batch']>[0]): ReturnType<Reads['batch']> {
    if (this.#next === undefined) {
      const keys: Bytes[] = []
      const results = this.#enqueue(() => {
        this.#next = undefined
        return this.#reads.get(keys)
      })
      this.#next = { keys, positions: new Map(), results }
    }
    const { keys, positions, results } = this.#next
    const own = gets.map(({ key }) => {
      const name = toKey(key)
      const position = positions.get(name) ?? keys.push(key) - 1
      positions.set(name, position)
      return position
    })
    return results.then((all) => own.map((position) => present(all[position], 'the result of a get')))
  }

  async *scan(options: Parameters<Reads['scan']>[0] = {}): ReturnType<Reads['scan']> {
    for (let range = options; range.limit !== 0;) {
      const { entries, isLast } = await this.#enqueue(() => this.#reads.page(range))
      yield* entries
      const last = entries.at(-1)?.key
      if (isLast || last === undefined) return
      const rest = range.reverse === true ? { end: last } : { start: Uint8Array.of(...last, 0) }
      range = { ...range, ...rest, ...(range.limit === undefined ? {} : { limit: range.limit - entries.length }) }
    }
  }

  #enqueue<T>(read: () => Promise<T>): Promise<T> {
    return this.#queue.run(() => this.#run(read))
  }

  async #run<T>(read: () => Promise<T>): Promise<T> {
    const startedMs = this.#clock.nowMs()
    this.#stoppedAtMs = startedMs
    try {
      return await read()
    } finally {
      this.#stoppedAtMs = undefined
      this.#waitedMs += this.#clock.nowMs() - startedMs
    }
  }
}
