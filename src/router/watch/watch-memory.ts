/**
 * Charges the events of a gateway's watch to the memory budget until they are written. Events that do not fit are
 * refused like those that overflow the queue, and are read again from the change history once there is room.
 */
import { LIMITS, type Reservation } from '../../base/index.ts'

export class WatchMemory {
  readonly #memory: Reservation
  readonly #resume: (isGranted: boolean) => void
  /** The size of the refused events, or 0. */
  #refusedBytes = 0
  /** Reserved for the events that are being read again. */
  #reservedBytes = 0
  #isWaiting = false

  /** `resume` is called asynchronously when the wait after a refusal ends. */
  constructor(memory: Reservation, resume: (isGranted: boolean) => void) {
    this.#memory = memory
    this.#resume = resume
  }

  get isBlocked(): boolean {
    return this.#refusedBytes > 0
  }

  tryReserve(bytes: number): boolean {
    if (this.isBlocked) return false
    const memory = this.#memory
    const { pool } = memory
    const reservedBytes = this.#reservedBytes
    if (bytes === 0) return true
    this.#reservedBytes = 0
    if (bytes <= reservedBytes) return true
    // A watch never completes, so it must drain before it grows further on an overdraft.
    if (!pool.isOverdrawnBy(memory) && pool.tryGrow(memory, bytes - reservedBytes)) return true
    this.#refusedBytes = bytes
    this.retain(memory.bytes - reservedBytes)
    return false
  }

  /** Releases the events that the consumer has finished with. `bytes` remain in use. */
  retain(bytes: number): void {
    if (this.#isWaiting) return
    const memory = this.#memory
    memory.pool.shrinkTo(memory, bytes + this.#reservedBytes)
    if (bytes > 0 || !this.isBlocked) return
    this.#isWaiting = true
    // More changes may arrive during the wait.
    const wanted = Math.max(this.#refusedBytes, LIMITS.changesBytesMax)
    void memory.pool.grow(memory, wanted).then((isGranted) => {
      this.#isWaiting = false
      this.#refusedBytes = 0
      this.#reservedBytes = wanted
      this.#resume(isGranted)
    })
  }

  /** Gives up the room for refused events, which may never arrive: their keys can be deleted before they are read. */
  dropReserve(): void {
    this.#reservedBytes = 0
  }
}
