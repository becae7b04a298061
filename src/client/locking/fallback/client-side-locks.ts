/**
 * Acquires locks in clusters before release 0.4.0. The client creates the key with `ifAbsent`, and recognises its own
 * write after a lost response by the id in the value. `WaitLines` orders the callers that have to wait.
 */
import { decodeLock, encodeLock, lockHeld } from '../../../protocol/coordination/index.ts'
import { FlotillaError } from '../../../protocol/error-api/index.ts'
import { throwIfAborted } from '../../options.ts'
import type { Bytes, Client, Lock, LockOptions, RequestOptions } from '../../types.ts'
import { type LineWorld, WaitLines } from './wait-line.ts'

interface Leases {
  nowMs(): number
  hold(key: Bytes, ttlSeconds: number, token: number, sentMs: number): Lock
}

interface Acquisition {
  readonly key: Bytes
  readonly options: LockOptions
  readonly request: RequestOptions
  /** The unique id stored in the lock's value. */
  readonly id: string
  /** Whether a write with an unknown outcome may have created the key, or may still do so. */
  isPending: boolean
}

export class ClientSideLocks {
  readonly #client: Client
  readonly #leases: Leases
  readonly #lines: WaitLines
  readonly #name: string
  #count = 0

  constructor(client: Client, world: LineWorld, leases: Leases) {
    this.#client = client
    this.#leases = leases
    this.#lines = new WaitLines(client, world)
    this.#name = world.name
  }

  async acquire(key: Bytes, options: LockOptions & { readonly wait: number }): Promise<Lock> {
    const { ttl: _, wait, holder: __, ...request } = options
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
      if (decodeLock(entry.value)?.id !== id) return lockHeld(key, decodeLock(entry.value)?.holder, entry.revision)
      const found = await this.#extend(acquisition, entry.revision)
      if (found !== undefined) return found
    }
  }

  /** Tries to create the key. Returns undefined if it exists or the outcome is unknown. */
  async #write(acquisition: Acquisition): Promise<Lock | undefined> {
    const { key, options, request, id } = acquisition
    const sentMs = this.#leases.nowMs()
    const value = encodeLock({ holder: options.holder, id })
    try {
      const { revision } = await this.#client.put(key, value, { ...request, ttl: options.ttl, ifAbsent: true })
      return this.#leases.hold(key, options.ttl, revision, sentMs)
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
  async #extend(acquisition: Acquisition, revision: number): Promise<Lock | undefined> {
    const { key, options, request } = acquisition
    const sentMs = this.#leases.nowMs()
    try {
      const isThere = await this.#client.touch(key, { ...request, ttl: options.ttl, ifRevision: revision })
      return isThere ? this.#leases.hold(key, options.ttl, revision, sentMs) : undefined
    } catch (error) {
      // The key expired or changed owner after it was read.
      if (error instanceof FlotillaError && error.code === 'PRECONDITION_FAILED') return undefined
      throw error
    }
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
