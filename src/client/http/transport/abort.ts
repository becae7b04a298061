/**
 * Abort subscriptions with one DOM listener per signal. Thousands of requests may share a signal, and Node adds
 * listeners in linear time and warns above ten. `AbortSignal.any` is avoided because Node 20 can garbage-collect its
 * sources while they are still needed.
 */
const subscribers = new WeakMap<AbortSignal, Set<() => void>>()

/** Calls `run` when the signal aborts, or immediately if it has. Returns a function that unsubscribes. */
export function onAbort(signal: AbortSignal | undefined, run: () => void): () => void {
  if (signal?.aborted === true) run()
  if (signal === undefined || signal.aborted) return () => {}
  const all = subscribers.get(signal) ?? new Set()
  subscribers.set(signal, all)
  if (all.size === 0) signal.addEventListener('abort', dispatch)
  all.add(run)
  return () => {
    all.delete(run)
    if (all.size === 0) signal.removeEventListener('abort', dispatch)
  }
}

function dispatch(this: AbortSignal): void {
  for (const run of subscribers.get(this) ?? []) run()
}
