import { type Clock, SuspendAwareClock, type Timer, utf8Decode } from '../base/index.ts'
import { FlotillaError } from '../protocol/error-api/index.ts'
import { invalid, toKey } from './arguments.ts'
import { HeldLock } from './held-lock.ts'
import { decodeLock, encodeLock } from './lock-value.ts'
import { throwIfAborted, toCallOptions } from './options.ts'
import type { Bytes, Client, Lock, LockOptions, RequestOptions } from './types.ts'
import { WaitLines } from './waiting/wait-line.ts'

/**
 * Lease-based locks, built on the public client API. A lock is a key created with `ifAbsent` and a TTL that its holder
 * renews. The revision of that write is the fencing token. The value contains a unique id, by which the client
 * recognises its own write after a lost response. `WaitLines` orders the callers that have to wait.
 */
export interface LocksOptions {
  readonly clock: Clock
  /** Timers that keep the process alive while a caller waits. */
  readonly awaited: Pick<Clock, 'after'>
  /** A unique name for this client. */
  readonly name: string
}

/** Bounds the delay until a lost lock's signal aborts. */
const POLL_MS = 100
const WAIT_MS_DEFAULT = 10_000
const SHOWN_CHARS_MAX = 100

interface Acquisition {
  readonly key: Bytes
  readonly options: LockOptions
  readonly request: RequestOptions
  /** The unique id stored in the lock's value. */
  readonly id: string
  /** Whether a write with an unknown outcome may have created the key, or may still do so. */
  isPending: boolean
}

export class Locks {
  readonly #client: Client
  readonly #clock: Clock
  readonly #lines: WaitLines
  readonly #name: string
  readonly #passed: SuspendAwareClock
  readonly #held = new Set<HeldLock>()
  #count = 0
  #timer: Timer | undefined

  constructor(client: Client, { clock, awaited, name }: LocksOptions) {
    this.#client = client
    this.#clock = clock
    this.#lines = new WaitLines(client, { clock, awaited, name })
    this.#name = name
    this.#passed = new SuspendAwareClock(clock)
  }

  /** See `Client.lock`. */
  async take(key: Bytes, options: LockOptions): Promise<Lock> {
    toCallOptions('lock', options)
    if (options.ttl === undefined)
      throw invalid('INVALID_ARGUMENT', 'a lock must have a ttl: the seconds after which it expires if its holder dies')
    toKey(key)
    const { ttl: _, wait = WAIT_MS_DEFAULT, holder: __, ...request } = options
    const acquisition: Acquisition = {
      key,
      options,
      request,
      id: `${this.#name}/${++this.#count}`,
      isPending: false,
    }
    try {
      const lock = wait === 0 ? undefined : await this.#wait(acquisition, wait)
      if (lock !== undefined) return lock
      // The last attempt ignores the line, so that a dead waiter cannot make a free lock appear to be held.
      const last = await this.#attempt(acquisition, true)
      if (last instanceof FlotillaError) throw last
      return last
    } catch (error) {
      if (acquisition.isPending) void this.#abandon(acquisition)
      throw error
    }
  }

  /** Stops renewing all locks and marks them as lost. */
  close(): void {
    for (const lock of [...this.#held]) lock.end('the client is closed')
  }

  #wait(acquisition: Acquisition, waitMs: number): Promise<Lock | undefined> {
    const { key, request } = acquisition
    return this.#lines.wait(
      { base: key, end: '\x01', wakes: (_, { type }) => type === 'delete' },
      {
        request,
        waitMs,
        attempt: async (isLikelyFree) => {
          const lock = await this.#attempt(acquisition, isLikelyFree)
          return lock instanceof FlotillaError ? undefined : lock
        },
      },
    )
  }

  /** Returns the lock, or an error that names its holder. A poll reads first, which is cheaper than a failed write. */
  async #attempt(acquisition: Acquisition, isLikelyFree: boolean): Promise<Lock | FlotillaError> {
    const { key, request, id } = acquisition
    for (let writes = isLikelyFree; ; writes = true) {
      const made = writes ? await this.#write(acquisition) : undefined
      if (made !== undefined) return made
      const entry = await this.#client.getEntry(key, request)
      if (entry === undefined) continue
      if (decodeLock(entry.value)?.id !== id) return heldError(key, entry.value, entry.revision)
      const found = await this.#extend(acquisition, entry.revision)
      if (found !== undefined) return found
    }
  }

  /** Tries to create the key. Returns undefined if it exists or the outcome is unknown. */
  async #write(acquisition: Acquisition): Promise<HeldLock | undefined> {
    const { key, options, request, id } = acquisition
    const sentMs = this.#passed.nowMs()
    const value = encodeLock({ holder: options.holder, id })
    try {
      const { revision } = await this.#client.put(key, value, { ...request, ttl: options.ttl, ifAbsent: true })
      return this.#hold(acquisition, revision, sentMs)
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error
      if (error.code === 'PRECONDITION_FAILED') return undefined
      if (error.outcome !== 'unknown') throw error
      acquisition.isPending = true
      throwIfAborted(options.signal)
      return undefined
    }
  }

  /** Adopts a key that an earlier write of this call created. A renewal establishes when its lease started. */
  async #extend(acquisition: Acquisition, revision: number): Promise<HeldLock | undefined> {
    const { key, options, request } = acquisition
    const sentMs = this.#passed.nowMs()
    try {
      const isThere = await this.#client.touch(key, { ...request, ttl: options.ttl, ifRevision: revision })
      return isThere ? this.#hold(acquisition, revision, sentMs) : undefined
    } catch (error) {
      // The key expired or changed owner after it was read.
      if (error instanceof FlotillaError && error.code === 'PRECONDITION_FAILED') return undefined
      throw error
    }
  }

  #hold({ key, options }: Acquisition, token: number, sentMs: number): HeldLock {
    const lock = new HeldLock({
      client: this.#client,
      key,
      name: shown(key),
      ttlSeconds: options.ttl,
      token,
      sentMs,
      nowMs: () => this.#passed.nowMs(),
      pollMs: POLL_MS,
      ended: (ended) => this.#held.delete(ended),
    })
    this.#held.add(lock)
    this.#arm()
    return lock
  }

  #arm(): void {
    this.#timer ??= this.#clock.after(POLL_MS, () => {
      this.#timer = undefined
      for (const lock of [...this.#held]) lock.poll()
      if (this.#held.size > 0) this.#arm()
    })
  }

  /**
   * Deletes the key if an abandoned call created it, so that other clients need not wait for its TTL. Never rejects.
   */
  async #abandon({ key, id }: Acquisition): Promise<void> {
    try {
      const entry = await this.#client.getEntry(key)
      if (entry !== undefined && decodeLock(entry.value)?.id === id)
        await this.#client.del(key, { ifRevision: entry.revision })
    } catch {
      // The key will expire.
    }
  }
}

function heldError(key: Bytes, value: Uint8Array, revision: number): FlotillaError {
  const who = decodeLock(value)?.holder?.slice(0, SHOWN_CHARS_MAX) ?? 'another client'
  const message = `the lock ${shown(key)} is held by ${who}`
  return new FlotillaError({ code: 'PRECONDITION_FAILED', message, outcome: 'none', retryable: true, revision })
}

function shown(key: Bytes): string {
  const text = typeof key === 'string' ? key : (utf8Decode(key) ?? '(binary key)')
  return JSON.stringify(text.slice(0, SHOWN_CHARS_MAX))
}
