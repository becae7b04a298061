/**
 * An IPC message from a store to the demo that started it. STORE_LOCKED covers both a locked data directory and a store
 * id that is in use on the broker, and the demo suggests a different fix for each.
 */
export const DUPLICATE_STORE = 'flotilla:duplicate-store'

/** Resolves once the message is sent, or immediately if the process has no IPC channel. */
export function reportDuplicateStore(): Promise<void> {
  return new Promise((resolve) => {
    if (process.send === undefined) resolve()
    else process.send(DUPLICATE_STORE, () => resolve())
  })
}
