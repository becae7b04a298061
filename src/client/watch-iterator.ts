/**
 * Adapts a router watch to an async iterator. It behaves like an async generator, except that `return` does not wait
 * for the next event. A suspended generator retains a chain of promises, which V8 would copy repeatedly for thousands
 * of idle watches.
 */
import { latin1ToBytes } from '../base/index.ts'
import type { WatchEvent as RoutedEvent, Watch } from '../router/index.ts'
import { ownBytes } from './entries.ts'
import type { WatchEvent } from './types.ts'

type Result = IteratorResult<WatchEvent, undefined>

const NO_EVENTS: readonly RoutedEvent[] = []

export class WatchIterator implements AsyncIterableIterator<WatchEvent> {
  /** Starts the watch at the first call of `next`. */
  readonly #begin: () => Watch
  #watch: Watch | undefined
  #isOver = false
  #events: readonly RoutedEvent[] = NO_EVENTS
  #taken = 0
  /** The unresolved promise returned by `next`, if any. */
  #waiting: Promise<Result> | undefined
  #resolve: ((result: Result) => void) | undefined
  #reject: ((error: unknown) => void) | undefined

  constructor(begin: () => Watch) {
    this.#begin = begin
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  next(): Promise<Result> {
    if (this.#waiting !== undefined) {
      const next = (): Promise<Result> => this.next()
      return this.#waiting.then(next, next)
    }
    try {
      const result = this.#take()
      if (result !== undefined) return Promise.resolve(result)
    } catch (error) {
      return Promise.reject(error)
    }
    this.#waiting = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    return this.#waiting
  }

  return(): Promise<Result> {
    this.#end()
    if (this.#waiting !== undefined) this.#goOn()
    return Promise.resolve({ done: true, value: undefined })
  }

  async throw(error: unknown): Promise<Result> {
    await this.return()
    throw error
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return()
  }

  /** Returns undefined if no event is available. */
  #take(): Result | undefined {
    if (this.#isOver) return { done: true, value: undefined }
    try {
      if (this.#watch === undefined) {
        this.#watch = this.#begin()
        this.#watch.listen(() => {
          if (this.#waiting !== undefined) this.#goOn()
        })
      }
      if (this.#taken === this.#events.length) {
        const events = this.#watch.poll()
        if (events === undefined) {
          this.#end()
          return { done: true, value: undefined }
        }
        this.#events = events
      }
    } catch (error) {
      this.#end()
      throw error
    }
    const event = this.#events[this.#taken]
    if (event === undefined) return undefined
    this.#taken++
    if (this.#taken === this.#events.length) {
      this.#events = NO_EVENTS
      this.#taken = 0
    }
    return { done: false, value: eventOf(event) }
  }

  /** Settles the pending `next` if an event or error is available. */
  #goOn(): void {
    try {
      const result = this.#take()
      if (result === undefined) return
      this.#waiting = undefined
      this.#resolve?.(result)
    } catch (error) {
      this.#waiting = undefined
      this.#reject?.(error)
    }
  }

  #end(): void {
    this.#isOver = true
    this.#events = NO_EVENTS
    this.#watch?.close()
  }
}

function eventOf({ type, key, value, revision, previous, expired, token }: RoutedEvent): WatchEvent {
  if (key === undefined || revision === undefined) return { type, token } as WatchEvent
  const change = {
    key: ownBytes(latin1ToBytes(key)),
    revision,
    ...(previous === undefined ? {} : { previous: ownBytes(previous) }),
    token,
  }
  if (value !== undefined) return { type: 'put', value: ownBytes(value), ...change }
  return { type: 'delete', ...change, ...(expired === undefined ? {} : { expired }) }
}
