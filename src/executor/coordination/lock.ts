/** The rules of a lock: a key with a TTL, whose revision is the fencing token. */
import type { Key } from '../../../shard-map/index.ts'
import { assert, type Clock, LIMITS, utf8Encode } from '../../base/index.ts'
import { decodeLock, encodeLock, type Operation, TICKET_PREFIX } from '../../protocol/coordination/index.ts'
import type { Draft } from './draft.ts'
import type { Evaluation, Resource } from './resource.ts'

/** Clients of release 0.3.0 can only take a free lock, so handoffs alternate with pauses while any of them waits. */
const TURN_MS = 250

export class LockResource implements Resource {
  readonly range: Resource['range']
  readonly retentionMs = 0
  readonly #key: Key
  readonly #clock: Clock
  #turnEndsMs: number
  #isPaused = false

  constructor(key: Key, clock: Clock) {
    this.range = { start: key, end: `${key}\0` }
    this.#key = key
    this.#clock = clock
    this.#turnEndsMs = clock.nowMs() + TURN_MS
  }

  get isDue(): boolean {
    return this.#isPaused && this.#clock.nowMs() >= this.#turnEndsMs
  }

  begin(draft: Draft): Evaluation {
    const key = this.#key
    const wasDue = this.isDue
    return {
      isIncomplete: false,
      fetch: () => draft.fetch([key]),
      apply: async (operation) => apply(draft, key, operation),
      async *grants() {
        const id = storedLock(draft, key)?.id
        if (id !== undefined) yield { id, undo: async () => draft.delete(key) }
      },
      has: async (count, _, isExact) =>
        count === 1 && draft.get(key) === undefined && (isExact || !(await this.#yields(draft))),
      grant({ holder, grant: id, ttl }) {
        draft.put(key, utf8Encode(encodeLock({ holder, id, ttl })), ttl)
        return (revisions) => (revisions.has(key) ? { token: revisions.get(key) } : undefined)
      },
      unavailable: () => (revisions) => ({
        holder: storedLock(draft, key)?.holder?.slice(0, LIMITS.lockHolderCharsMax),
        revision: revisions.get(key) ?? Math.max(0, draft.peek(key)?.revision ?? 0),
      }),
      end: () => {
        if (wasDue && this.isDue) this.#beginTurn(false)
      },
    }
  }

  async #yields(draft: Draft): Promise<boolean> {
    const tickets = this.#key + TICKET_PREFIX
    if (this.#clock.nowMs() >= this.#turnEndsMs && tickets.length < LIMITS.keyBytesMax)
      this.#beginTurn(!this.#isPaused && (await draft.list(tickets, `${tickets}:`, 1)).items.length > 0)
    return this.#isPaused
  }

  #beginTurn(isPaused: boolean): void {
    this.#isPaused = isPaused
    this.#turnEndsMs = this.#clock.nowMs() + TURN_MS
  }
}

function apply(draft: Draft, key: Key, operation: Operation): object {
  assert(operation.name === 'locks/release' || operation.name === 'locks/renew', 'an operation of a lock holder')
  const lock = draft.get(key)?.revision === operation.token ? storedLock(draft, key) : undefined
  if (operation.name === 'locks/release') {
    if (lock !== undefined) draft.delete(key)
    return { released: lock !== undefined }
  }
  const ttl = lock && (operation.ttl ?? lock.ttl)
  if (ttl !== undefined) draft.touch(key, ttl)
  return { held: ttl !== undefined }
}

function storedLock(draft: Draft, key: Key): ReturnType<typeof decodeLock> {
  const found = draft.get(key)
  return found && decodeLock(found.value)
}
