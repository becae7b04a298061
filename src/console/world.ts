/** The console's port for time, timers and browser storage, which tests can replace. */

interface Memory {
  getItem(name: string): string | null
  setItem(name: string, value: string): void
  removeItem(name: string): void
}

export interface World {
  nowMs(): number
  /** Calls `run` once. Returns a function that cancels the timer. */
  after(delayMs: number, run: () => void): () => void
  /** Calls `run` before the next frame is painted. */
  beforePaint(run: () => void): void
  /** Storage that lasts until the tab closes. */
  readonly session: Memory
  /** Persistent storage. */
  readonly memory: Memory
}
