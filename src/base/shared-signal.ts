/**
 * Abort subscriptions with one listener per signal. Thousands of calls may share an application's signal, and Node adds
 * listeners in linear time and warns above ten.
 */
import { Cancellation, type CancelSignal } from './cancellation.ts'

/** Listens to its source only while it has listeners of its own. */
class SharedSignal implements CancelSignal {
  readonly #source: CancelSignal
  readonly #listeners = new Set<() => void>()

  constructor(source: CancelSignal) {
    this.#source = source
  }

  get aborted(): boolean {
    return this.#source.aborted
  }

  addEventListener(type: 'abort', listener: () => void): void {
    if (this.#listeners.size === 0) this.#source.addEventListener(type, this.#dispatch)
    this.#listeners.add(listener)
  }

  removeEventListener(type: 'abort', listener: () => void): void {
    if (this.#listeners.delete(listener) && this.#listeners.size === 0)
      this.#source.removeEventListener(type, this.#dispatch)
  }

  readonly #dispatch = (): void => {
    for (const listener of this.#listeners) {
      this.removeEventListener('abort', listener)
      listener()
    }
  }
}

const sharedSignals = new WeakMap<CancelSignal, SharedSignal>()

function sharedSignalOf(source: CancelSignal): SharedSignal {
  let shared = sharedSignals.get(source)
  if (shared === undefined) {
    shared = new SharedSignal(source)
    sharedSignals.set(source, shared)
  }
  return shared
}

/** Returns an equivalent signal that accepts any number of listeners. A `Cancellation` already does. */
export function withoutListenerLimit(signal: CancelSignal | undefined): CancelSignal | undefined {
  return signal === undefined || signal instanceof Cancellation ? signal : sharedSignalOf(signal)
}

/** Calls `run` when the signal aborts, or immediately if it has. Returns a function that unsubscribes. */
export function onAbort(signal: CancelSignal | undefined, run: () => void): () => void {
  if (signal?.aborted === true) run()
  if (signal === undefined || signal.aborted) return () => {}
  const shared = sharedSignalOf(signal)
  shared.addEventListener('abort', run)
  return () => shared.removeEventListener('abort', run)
}
