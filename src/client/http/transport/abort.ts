/**
 * Abort subscriptions with one DOM listener per signal. Thousands of requests may share a signal, and Node adds
 * listeners in linear time and warns above ten. `AbortSignal.any` is avoided because Node 20 can garbage-collect its
 * sources while they are still needed.
 */
import type { CancelSignal } from '../../../base/index.ts'

const subscribers = new WeakMap<CancelSignal, { readonly all: Set<() => void>; readonly dispatch: () => void }>()

/** Calls `run` when the signal aborts, or immediately if it has. Returns a function that unsubscribes. */
export function onAbort(signal: CancelSignal | undefined, run: () => void): () => void {
  if (signal?.aborted === true) run()
  if (signal === undefined || signal.aborted) return () => {}
  const { all, dispatch } = subscribers.get(signal) ?? subscribe(signal)
  if (all.size === 0) signal.addEventListener('abort', dispatch)
  all.add(run)
  return () => {
    all.delete(run)
    if (all.size === 0) signal.removeEventListener('abort', dispatch)
  }
}

function subscribe(signal: CancelSignal) {
  const all = new Set<() => void>()
  const dispatch = (): void => {
    for (const run of all) run()
  }
  subscribers.set(signal, { all, dispatch })
  return { all, dispatch }
}
