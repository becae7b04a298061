/**
 * A byte-counting semaphore whose holders can grow their reservations, because a read learns its size only as it goes.
 *
 * Holders that all wait for more would deadlock. One reservation at a time may therefore overdraw the pool: it grows
 * without waiting, and so always completes. This also admits a request that is larger than the pool.
 *
 * A request within its token's share passes the waiters of other tokens. The shares divide a quarter more than the
 * limit, so that a single token can use the whole pool and still leaves room for the others.
 */
import type { Clock } from './clock.ts'
import { isBulk } from './flow-control.ts'
import { LIMITS } from './limits.ts'
import { SHARE_FRACTION, Shares } from './shares.ts'

/** Beyond this multiple of its limit, a pool also rejects memory that cannot wait. */
const EXHAUSTED_FACTOR = 1.5

/** The memory of one request. Only its pool changes the fields. */
export class Reservation {
  readonly pool: MemoryPool
  /** Notified when the request starts to wait. */
  readonly owner: { waitsForMemory(): void } | undefined
  tokenName: string | undefined
  bytes = 0
  isClosed = false

  constructor(pool: MemoryPool, owner?: Reservation['owner']) {
    this.pool = pool
    this.owner = owner
  }
}

interface Waiter {
  readonly bytes: number
  readonly settle: (isGranted: boolean) => void
}

export class MemoryPool {
  readonly limitBytes: number
  readonly #clock: Clock
  /** In arrival order. A request that reads several shards can wait several times at once. */
  readonly #waiting = new Map<Reservation, Set<Waiter>>()
  /** The waiting reservations that already hold memory. They go first, because completing them frees it. */
  readonly #partial = new Set<Reservation>()
  /** The waiting reservations of each token, in arrival order. */
  readonly #queues = new Map<string | undefined, Set<Reservation>>()
  readonly #queued = new Shares()
  readonly #used = new Shares()
  #overdrawn: Reservation | undefined
  /** The part of `usedBytes` that belongs to waiting reservations. */
  #blockedBytes = 0
  #waits = 0

  constructor(limitBytes: number, clock: Clock) {
    this.limitBytes = limitBytes
    this.#clock = clock
  }

  get usedBytes(): number {
    return this.#used.total
  }

  /** How often a request has had to wait. */
  get waits(): number {
    return this.#waits
  }

  get hasWaiters(): boolean {
    return this.#waiting.size > 0
  }

  /** Whether calls of `charge` have taken the pool far beyond its limit. */
  get isExhausted(): boolean {
    return this.usedBytes - (this.#overdrawn?.bytes ?? 0) > EXHAUSTED_FACTOR * this.limitBytes
  }

  isOverdrawnBy(reservation: Reservation): boolean {
    return this.#overdrawn === reservation
  }

  /** Counts the reservation towards a token's share. It must not be waiting. */
  assign(reservation: Reservation, tokenName: string): void {
    this.#used.add(reservation.tokenName, -reservation.bytes)
    this.#used.add(tokenName, reservation.bytes)
    reservation.tokenName = tokenName
  }

  /** Grows the reservation if it need not wait. One that stays small never waits. */
  tryGrow(reservation: Reservation, bytes: number): boolean {
    if (reservation.isClosed) return false
    const isExempt = bytes <= 0 || !isBulk(reservation.bytes + bytes)
    if (!isExempt && !this.isOverdrawnBy(reservation)) {
      const isAdmitted = this.hasWaiters
        ? isBulk(reservation.bytes) && this.#fits(bytes)
        : this.#admit(reservation, bytes)
      if (!isAdmitted && (this.#queues.has(reservation.tokenName) || !this.#fitsShare(reservation, bytes))) return false
    }
    this.charge(reservation, Math.max(0, bytes))
    return true
  }

  /** Waits until the reservation has grown. Resolves to false at the deadline, or once the reservation is closed. */
  grow(reservation: Reservation, bytes: number, deadlineMs?: number): Promise<boolean> {
    if (this.tryGrow(reservation, bytes)) return Promise.resolve(true)
    if (reservation.isClosed || !this.#queued.admits(reservation.tokenName, LIMITS.inflightRequestsMax))
      return Promise.resolve(false)
    this.#waits++
    reservation.owner?.waitsForMemory()
    const waiters = this.#waiting.get(reservation) ?? this.#enqueue(reservation)
    return new Promise((resolve) => {
      const expire = (): void => {
        waiters.delete(waiter)
        if (waiters.size === 0) this.#dequeue(reservation, false)
        resolve(false)
        this.#grant()
      }
      const timer =
        deadlineMs === undefined ? undefined : this.#clock.after(Math.max(0, deadlineMs - this.#clock.nowMs()), expire)
      const waiter: Waiter = {
        bytes,
        settle(isGranted) {
          timer?.cancel()
          resolve(isGranted)
        },
      }
      waiters.add(waiter)
      this.#grant()
    })
  }

  /** Accounts for memory that is already allocated, regardless of the limit. */
  charge(reservation: Reservation, bytes: number): void {
    if (reservation.isClosed) return
    reservation.bytes += bytes
    this.#used.add(reservation.tokenName, bytes)
    if (this.hasWaiters && this.#waiting.has(reservation)) this.#blockedBytes += bytes
  }

  shrinkTo(reservation: Reservation, bytes: number): void {
    this.charge(reservation, Math.min(0, bytes - reservation.bytes))
    if (this.isOverdrawnBy(reservation) && !isBulk(reservation.bytes)) this.#overdrawn = undefined
    this.#grant()
  }

  /** Releases everything and ends the waits. Work that completes afterwards cannot reserve again. */
  close(reservation: Reservation): void {
    if (this.hasWaiters) this.#dequeue(reservation, false)
    this.shrinkTo(reservation, 0)
    reservation.isClosed = true
  }

  #fits(bytes: number): boolean {
    return this.usedBytes + bytes <= this.limitBytes
  }

  #fitsShare({ tokenName }: Reservation, bytes: number): boolean {
    // The overdraft of another token can have any size, so it must not reduce the share.
    const overdraft = this.#overdrawn?.tokenName === tokenName ? 0 : (this.#overdrawn?.bytes ?? 0)
    return bytes <= this.#used.remaining(tokenName, this.limitBytes / SHARE_FRACTION + overdraft)
  }

  #admit(reservation: Reservation, bytes: number): boolean {
    if (this.#fits(bytes) || this.#fitsShare(reservation, bytes)) return true
    // Memory that is not blocked will be released without an overdraft, but other tokens may acquire theirs again.
    const activeBytes = Math.min(this.usedBytes - this.#blockedBytes, this.#used.heldBy(reservation.tokenName))
    if (this.#overdrawn !== undefined || activeBytes > this.limitBytes) return false
    this.#overdrawn = reservation
    return true
  }

  #grant(): void {
    while (this.hasWaiters) {
      const [next] = this.#partial.size > 0 ? this.#partial : this.#waiting.keys()
      if (next === undefined) return
      const bytes = this.#awaitedBytes(next)
      if (!this.#admit(next, bytes)) {
        for (const [tokenName, queue] of this.#queues) if (tokenName !== next.tokenName) this.#grantShare(queue)
        return
      }
      this.#dequeue(next, true)
      this.charge(next, bytes)
    }
  }

  #grantShare(queue: ReadonlySet<Reservation>): void {
    for (const next of queue) {
      const bytes = this.#awaitedBytes(next)
      if (!this.#fitsShare(next, bytes)) return
      this.#dequeue(next, true)
      this.charge(next, bytes)
    }
  }

  #awaitedBytes(reservation: Reservation): number {
    let bytes = 0
    for (const waiter of this.#waiting.get(reservation) ?? []) bytes += waiter.bytes
    return bytes
  }

  #enqueue(reservation: Reservation): Set<Waiter> {
    const waiters = new Set<Waiter>()
    const { tokenName } = reservation
    this.#waiting.set(reservation, waiters)
    this.#queues.set(tokenName, (this.#queues.get(tokenName) ?? new Set<Reservation>()).add(reservation))
    this.#queued.add(tokenName, 1)
    if (isBulk(reservation.bytes)) this.#partial.add(reservation)
    this.#blockedBytes += reservation.bytes
    return waiters
  }

  #dequeue(reservation: Reservation, isGranted: boolean): void {
    const waiters = this.#waiting.get(reservation)
    if (waiters === undefined) return
    const { tokenName } = reservation
    this.#waiting.delete(reservation)
    this.#queues.get(tokenName)?.delete(reservation)
    this.#queued.add(tokenName, -1)
    if (this.#queued.heldBy(tokenName) === 0) this.#queues.delete(tokenName)
    this.#partial.delete(reservation)
    this.#blockedBytes -= reservation.bytes
    for (const waiter of waiters) waiter.settle(isGranted)
  }
}
