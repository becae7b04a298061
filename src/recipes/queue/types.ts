/** The public types of `Queue`. */
import type { Lock, OwnedBytes } from '../../client/index.ts'

/** The retry policy. Workers apply it, so they should all use the same one. */
export interface QueueOptions {
  /** Deliveries after which an unfinished item becomes a dead letter. Unlimited by default. */
  readonly maxAttempts?: number
  /** Milliseconds until a returned item is available again, doubled for each further attempt. Defaults to 0. */
  readonly backoff?: number
  /** The longest backoff in milliseconds. Defaults to one hour. */
  readonly maxBackoff?: number
}

export interface DelayOptions {
  /** Milliseconds until the item is available, up to 10^12. It is measured on the clients' wall clocks. */
  readonly delay?: number
}

/** An item that a worker has taken from a `Queue`. The worker holds a lock on it. */
export interface Item {
  readonly value: OwnedBytes
  /** The number of deliveries, including this one and those to workers that died. */
  readonly attempts: number
  /** Aborts when the worker loses its lock on the item. */
  readonly signal: Lock['signal']
  /**
   * Removes the item. Returns false if it has already been removed or given back. If this rejects, the item may be
   * delivered again.
   */
  done(): Promise<boolean>
  /**
   * Moves the item to the end of the queue after `delay`, which defaults to the backoff, or to the dead letters after
   * its last attempt. If the cluster is unreachable, the item keeps its position instead.
   */
  giveBack(options?: DelayOptions): Promise<void>
}

/** An item that has used all its attempts. Both methods return false if it is no longer a dead letter. */
export interface DeadLetter {
  readonly value: OwnedBytes
  readonly attempts: number
  /** Moves the item to the end of the queue and resets its attempts. */
  retry(): Promise<boolean>
  remove(): Promise<boolean>
}

export interface QueueCounts {
  readonly waiting: number
  /** Taken by a worker. */
  readonly active: number
  readonly delayed: number
  readonly dead: number
}
