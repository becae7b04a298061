/**
 * The write rate that a store's snapshot installations share. The main thread sets it, and the workers read it and count
 * their batches.
 */

/** Limits the batch time that counts towards a pause, because a slow batch has mostly waited for the disk. */
export const BATCH_MS_MAX = 50
/** A replica applies nothing during its installation, so pauses are limited to this multiple of the work. */
const PAUSE_RATIO_MAX = 3
const KIB = 1024
/** The positions in shared memory. A rate of 0 means unlimited. */
const KIB_PER_SECOND = 0
const INSTALLATIONS = 1
const BATCHES = 2

export class InstallRate {
  readonly memory: SharedArrayBuffer
  readonly #cells: Uint32Array

  constructor(memory = new SharedArrayBuffer(3 * Uint32Array.BYTES_PER_ELEMENT)) {
    this.memory = memory
    this.#cells = new Uint32Array(memory)
  }

  get isIdle(): boolean {
    return Atomics.load(this.#cells, KIB_PER_SECOND) === 0
  }

  get batches(): number {
    return Atomics.load(this.#cells, BATCHES)
  }

  countBatch(): void {
    Atomics.add(this.#cells, BATCHES, 1)
  }

  /** The rate must be positive and below 4 TiB per second, or infinite. */
  set(bytesPerSecond: number): void {
    Atomics.store(this.#cells, KIB_PER_SECOND, Number.isFinite(bytesPerSecond) ? Math.ceil(bytesPerSecond / KIB) : 0)
  }

  /** Gives `install` an equal share of the rate while it runs. */
  async share<T>(install: () => Promise<T>): Promise<T> {
    Atomics.add(this.#cells, INSTALLATIONS, 1)
    try {
      return await install()
    } finally {
      Atomics.sub(this.#cells, INSTALLATIONS, 1)
    }
  }

  /** The pause after a batch of `bytes` that took `workedMs`. It never slows an installation below its share. */
  pauseMs(workedMs: number, bytes: number): number {
    const bytesPerSecond = Atomics.load(this.#cells, KIB_PER_SECOND) * KIB
    if (bytesPerSecond === 0) return 0
    const dueMs = (Atomics.load(this.#cells, INSTALLATIONS) * bytes * 1000) / bytesPerSecond
    return Math.max(0, Math.min(dueMs - workedMs, PAUSE_RATIO_MAX * Math.min(BATCH_MS_MAX, workedMs)))
  }
}
