/** Acquires a client's locks, and renews them and its job leases. A lock is a key with a TTL; its revision is the token. */

import { SuspendAwareClock, type Timer } from '../../base/index.ts'
import { invalidArgument, toKey } from '../arguments.ts'
import { toCallOptions } from '../options.ts'
import type { Bytes, Client, Lock, LockOptions } from '../types.ts'
import type { CleanUpTimers } from './clean-up.ts'
import { HeldLock } from './held-lock.ts'
import { LeaderOperations, type SendOperation } from './leader-operations.ts'

export interface LocksOptions extends CleanUpTimers {
  /** A unique name for this client. */
  readonly name: string
}

/** Bounds the delay until a lost lock's signal aborts. */
const POLL_MS = 100
const WAIT_MS_DEFAULT = 10_000

export class Locks {
  readonly leader: LeaderOperations
  readonly #client: Client
  readonly #world: LocksOptions
  readonly #suspendAwareClock: SuspendAwareClock
  readonly #held = new Set<HeldLock>()
  #timer: Timer | undefined
  /** Counts the clusters that have been replaced. */
  #replacements = 0

  constructor(client: Client, world: LocksOptions, send: SendOperation) {
    this.#client = client
    this.#world = world
    this.#suspendAwareClock = new SuspendAwareClock(world.clock)
    this.leader = new LeaderOperations(send, world, this.nowMs)
  }

  /** Includes time spent suspended. */
  readonly nowMs = (): number => this.#suspendAwareClock.nowMs()

  /** Changes when the client follows another cluster. A grant from before the change must not be held. */
  get replacements(): number {
    return this.#replacements
  }

  /** See `Client.lock`. */
  async take(key: Bytes, options: LockOptions): Promise<Lock> {
    toCallOptions('lock', options)
    const { ttl, holder, wait = WAIT_MS_DEFAULT, ...request } = options
    if (ttl === undefined)
      throw invalidArgument('a lock must have a ttl: the seconds after which it expires if its holder dies')
    const target = toKey(key)
    const { leader } = this
    const grant = await leader.wait('locks/acquire', target, { ttl, holder: holder?.toWellFormed(), wait }, request)
    const { token } = grant.result
    const handOver = (timeout: number) => leader.call('locks/release', target, { token }, { timeout })
    return this.hold(key, ttl, token, grant.leaseStartMs, handOver)
  }

  /** Starts renewing a lease. */
  hold(
    key: Bytes,
    ttlSeconds: number,
    token: number,
    sentMs: number,
    handOver?: (timeout: number) => Promise<unknown>,
  ): HeldLock {
    const replacements = this.#replacements
    const lock = new HeldLock({
      client: this.#client,
      timers: this.#world,
      // The caller may reuse its buffer.
      key: typeof key === 'string' ? key : new Uint8Array(key),
      ttlSeconds,
      token,
      sentMs,
      handOver,
      nowMs: this.nowMs,
      pollMs: POLL_MS,
      isClusterReplaced: () => replacements !== this.#replacements,
      ended: (ended) => this.#held.delete(ended),
    })
    this.#held.add(lock)
    this.#arm()
    return lock
  }

  clusterReplaced(): void {
    this.#replacements++
    for (const lock of [...this.#held]) lock.end('its cluster has been replaced')
  }

  /** Marks all locks as lost. If callers were waiting, returns a promise for their withdrawal. */
  close(): Promise<unknown> | undefined {
    for (const lock of [...this.#held]) lock.end('the client is closed')
    return this.leader.close()
  }

  #arm(): void {
    this.#timer ??= this.#world.clock.after(POLL_MS, () => {
      this.#timer = undefined
      for (const lock of [...this.#held]) lock.poll()
      if (this.#held.size > 0) this.#arm()
    })
  }
}
