/**
 * The memory that client requests may hold in one process (`store.memoryBytes`); see docs/internals/flow-control.md.
 *
 * Each stage of a request has a fixed share. A request holds memory in a gateway while it waits for a store, so with a
 * single pool, the gateways of two stores could each block the reads that the other needs.
 */
import type { Clock } from './clock.ts'
import { MemoryPool } from './memory-pool.ts'

/** For clients and simulations, which have no setting. */
const BYTES_DEFAULT = 256 * 1024 * 1024

/** More concurrent reads or writes would not be faster, and would delay Raft in the thread pool and the event loop. */
const STORE_SHARE_BYTES_MAX = 64 * 1024 * 1024

/** A share whose user enforces the limit. */
export interface MemoryShare {
  readonly limitBytes: number
  usedBytes: number
}

export class MemoryBudget {
  readonly limitBytes: number
  /** Request bodies, partial results, watch queues and unread responses, in the gateway and the router. */
  readonly requests: MemoryPool
  /** The most that the running engine reads can return. */
  readonly reads: MemoryShare
  /** Requests that the store has accepted and not yet answered. */
  readonly calls: MemoryShare
  /** The limit for replies that wait for the transport. */
  readonly replyBytesMax: number
  /** How often the store has made a router retry a request. */
  deferrals = 0

  constructor(clock: Clock, limitBytes = BYTES_DEFAULT) {
    this.limitBytes = limitBytes
    this.requests = new MemoryPool(limitBytes / 2, clock)
    this.reads = { limitBytes: Math.min(limitBytes / 4, STORE_SHARE_BYTES_MAX), usedBytes: 0 }
    this.calls = { limitBytes: Math.min(limitBytes / 8, STORE_SHARE_BYTES_MAX), usedBytes: 0 }
    this.replyBytesMax = this.calls.limitBytes
  }

  /** How often a request has been delayed for lack of memory. */
  get delays(): number {
    return this.requests.waits + this.deferrals
  }
}
