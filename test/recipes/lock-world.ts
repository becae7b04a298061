/**
 * A virtual-time model for locks. Machines have drifting clocks and can be paused or suspended. The cluster delays and
 * drops responses, and expires keys as early as allowed.
 */
import { type Clock, type SeededRandom, utf8Encode } from '../../src/base/index.ts'
import type { Bytes, Client } from '../../src/client/index.ts'
import type { SendOperation } from '../../src/client/locking/leader-operations.ts'
import { type Arguments, decodeLock, encodeLock, lockHeld } from '../../src/protocol/coordination/index.ts'
import { FlotillaError } from '../../src/protocol/index.ts'

interface Planned {
  readonly atMs: number
  readonly order: number
  readonly run: () => void
}

interface Stored {
  readonly value: Uint8Array
  readonly revision: number
  readonly dueMs: number
}

/** The fastest allowed rate of the cluster's clock. */
const CLUSTER_RATE = 1.05

const textOf = (key: Bytes): string => Buffer.from(key).toString()

export class LockWorld {
  readonly random: SeededRandom
  readonly keys = new Map<string, Stored>()
  nowMs = 0
  /** Lost responses per thousand requests. */
  lossPerMille = 0
  #planned: Planned[] = []
  #order = 0
  #revision = 0

  constructor(random: SeededRandom) {
    this.random = random
  }

  plan(delayMs: number, run: () => void): Planned {
    const planned = { atMs: this.nowMs + delayMs, order: this.#order++, run }
    this.#planned.push(planned)
    return planned
  }

  cancel(planned: Planned): void {
    this.#planned = this.#planned.filter((each) => each !== planned)
  }

  /** Runs all due events, calling `after` after each. */
  async advance(ms: number, after: () => void = () => {}): Promise<void> {
    const untilMs = this.nowMs + ms
    for (;;) {
      // Run promise callbacks first.
      await new Promise((resolve) => setImmediate(resolve))
      const [next] = this.#planned.sort((a, b) => a.atMs - b.atMs || a.order - b.order)
      if (next === undefined || next.atMs > untilMs) break
      this.#planned.shift()
      this.nowMs = next.atMs
      next.run()
      await new Promise((resolve) => setImmediate(resolve))
      after()
    }
    this.nowMs = untilMs
  }

  find(bytes: Bytes): Stored | undefined {
    const key = textOf(bytes)
    const stored = this.keys.get(key)
    if (stored === undefined || this.nowMs < stored.dueMs) return stored
    this.keys.delete(key)
    return undefined
  }

  /** The leader of a lock, without a wait list. As on a real one, a poll renounces the earlier grants of its request. */
  operate(name: string, key: string, fields: object): object {
    const { request, holder, ttl, wait, token } = fields as Arguments['locks/acquire'] & Arguments['locks/release']
    const found = this.find(key)
    const isOwn =
      name === 'locks/release' ? found?.revision === token : found && decodeLock(found.value)?.id === request
    if (isOwn) this.keys.delete(key)
    if (name !== 'locks/acquire') return {}
    if (found === undefined || isOwn)
      return { token: this.#store(key, utf8Encode(encodeLock({ holder, id: String(request) })), ttl), waited: 0 }
    if (wait === 0) throw lockHeld(key, decodeLock(found.value)?.holder, found.revision)
    return { retry: true }
  }

  #store(key: Bytes, value: Uint8Array, ttl: number): number {
    const revision = ++this.#revision
    this.keys.set(textOf(key), { value, revision, dueMs: this.nowMs + (ttl * 1000) / CLUSTER_RATE })
    return revision
  }
}

/** A machine with one process, and its client. */
export class LockMachine {
  readonly #world: LockWorld
  readonly #rate: number
  /** Suspended time, which the monotonic clock does not count. */
  #sleptMs = 0
  #awakeMs = 0

  constructor(world: LockWorld, rate: number) {
    this.#world = world
    this.#rate = rate
  }

  get isAwake(): boolean {
    return this.#world.nowMs >= this.#awakeMs
  }

  /** The time since it resumed. */
  get awakeForMs(): number {
    return this.#world.nowMs - this.#awakeMs
  }

  /** Pauses the process like SIGSTOP. Its clocks keep running. */
  stop(ms: number): void {
    this.#awakeMs = this.#world.nowMs + ms
  }

  /** Suspends the machine. Only the wall clock keeps running. */
  sleep(ms: number): void {
    this.stop(ms)
    this.#sleptMs += ms
  }

  readonly clock: Clock = {
    nowMs: () => (this.#world.nowMs - this.#sleptMs) * this.#rate,
    wallMs: () => 1_700_000_000_000 + this.#world.nowMs,
    after: (delayMs, run) => {
      const sleptMs = this.#sleptMs
      let planned = this.#world.plan(delayMs / this.#rate, () => {
        const moreMs = this.#sleptMs - sleptMs
        if (moreMs > 0) planned = this.#world.plan(moreMs, () => this.#whenAwake(run))
        else this.#whenAwake(run)
      })
      return { cancel: () => this.#world.cancel(planned) }
    },
    soon: (run) => void this.#world.plan(0, run),
  }

  readonly send: SendOperation = (name, key, fields) => this.#ask(() => this.#world.operate(name, key, fields))

  readonly client = {
    touch: (key: Bytes, { ttl, ifRevision }: { ttl: number; ifRevision?: number }) =>
      this.#ask(() => {
        const there = this.#world.find(key)
        if (there === undefined) return false
        if (ifRevision !== undefined && there.revision !== ifRevision) throw refused(there.revision)
        this.#world.keys.set(textOf(key), { ...there, dueMs: this.#world.nowMs + (ttl * 1000) / CLUSTER_RATE })
        return true
      }),
    del: (key: Bytes, { ifRevision }: { ifRevision?: number }) =>
      this.#ask(() => {
        const there = this.#world.find(key)
        if (ifRevision !== undefined && there?.revision !== ifRevision) throw refused(there?.revision ?? null)
        return this.#world.keys.delete(textOf(key))
      }),
  } as unknown as Client

  #whenAwake(run: () => void): void {
    if (this.isAwake) run()
    else this.#world.plan(this.#awakeMs - this.#world.nowMs, () => this.#whenAwake(run))
  }

  /** `apply` throws to reject the request. */
  #ask<T>(apply: () => T): Promise<T> {
    const { random, lossPerMille } = this.#world
    const isLost = random.chance(lossPerMille)
    return new Promise((resolve, reject) => {
      this.#world.plan(random.between(1, 300), () => {
        let end = (): void => reject(silence())
        try {
          const result = apply()
          if (!isLost) end = () => resolve(result)
        } catch (error) {
          if (!isLost) end = () => reject(error)
        }
        this.#world.plan(isLost ? 1_000 : random.between(1, 300), () => this.#whenAwake(end))
      })
    })
  }
}

function refused(revision: number | null): FlotillaError {
  return new FlotillaError({
    code: 'PRECONDITION_FAILED',
    message: 'the condition does not hold',
    outcome: 'none',
    retryable: false,
    revision,
  })
}

function silence(): FlotillaError {
  return new FlotillaError({
    code: 'TIMEOUT',
    message: 'no answer',
    outcome: 'unknown',
    retryable: false,
  })
}
