/**
 * Clients that use a cluster and write down what they saw: several at once, each one operation at a time, over a fixed set of keys. Every put
 * writes a value of its own. The history goes to the linearizability checker. How an operation reaches the cluster is its target's affair
 * (`http-target.ts`, `client-target.ts`).
 */

import assert from 'node:assert/strict'
import { type Action, checkLinearizable, type Operation, type Outcome } from '../../src/testing/check/index.ts'
import { RegisterClient } from '../../src/testing/register-client/index.ts'
import { delay, Patience } from '../../tools/dev/cluster/poll.ts'

export interface Target {
  /** Undefined when the operation certainly reached nobody. `turn` tells one attempt of a client from the next. */
  perform(key: string, action: Action, turn: number): Promise<Outcome | undefined>
  /** Answers that were not allowed, or never came. */
  readonly complaints: readonly string[]
  /** Why outcomes are unknown, where the target can tell more than that. */
  readonly doubts?: readonly string[]
  close(): void
}

export interface WorkloadOptions {
  readonly keys: readonly string[]
  readonly clients: number
  /** Between two operations of one client, at random up to this. */
  readonly thinkMsMax?: number
}

/** A client that was refused does not ask again at once. */
const REFUSED_PAUSE_MS = 20
const RANDOM = { below: (bound: number) => Math.floor(Math.random() * bound) }
const LAST_READ_ATTEMPTS_MAX = 100

export class Workload {
  readonly history: Operation[] = []
  readonly counts = { ok: 0, none: 0, unknown: 0 }
  readonly #options: WorkloadOptions
  readonly #target: Target
  readonly #name: string
  #running: Promise<void>[] = []
  #stopped = false

  constructor(name: string, target: Target, options: WorkloadOptions) {
    this.#name = name
    this.#target = target
    this.#options = options
  }

  get doubts(): readonly string[] {
    return this.#target.doubts ?? []
  }

  start(): this {
    for (let client = 0; client < this.#options.clients; client++) this.#running.push(this.#client(client))
    return this
  }

  /** Ends the clients without waiting for their answers. */
  cancel(): void {
    this.#stopped = true
    this.#target.close()
  }

  /** Resolves when every client has its last answer. */
  async stop(): Promise<void> {
    this.#stopped = true
    await Promise.all(this.#running)
    this.#running = []
  }

  /** Waits until `count` more operations have succeeded. */
  async succeed(count: number, deadlineMs = 60_000): Promise<void> {
    const goal = this.counts.ok + count
    const patience = new Patience(deadlineMs)
    while (this.counts.ok < goal) {
      assert(!patience.isOver(), `only ${this.counts.ok} of ${goal} operations succeeded within ${deadlineMs} ms`)
      await delay(10)
    }
  }

  /**
   * Ends the load, reads every key once more through each of `readers`, so that a lost write shows, and checks the whole history.
   */
  async verify(readers: readonly Target[] = [this.#target]): Promise<void> {
    await this.stop()
    for (const [position, reader] of readers.entries()) {
      for (const key of this.#options.keys) await this.#readWithRetries(`last reader ${position}`, reader, key)
    }
    const complaints = [...new Set([this.#target, ...readers])].flatMap((target) => target.complaints)
    assert.equal(complaints.length, 0, `answers against the contract:\n${complaints.slice(0, 10).join('\n')}`)
    const startedMs = performance.now()
    const verdict = checkLinearizable(this.history)
    assert(verdict.ok, verdict.ok ? '' : verdict.reason)
    const { ok, none, unknown } = this.counts
    const checkMs = Math.round(performance.now() - startedMs)
    console.log(
      `${this.#name}: linearizable; ${ok} done, ${none} refused, ${unknown} unknown (checked in ${checkMs} ms)`,
    )
  }

  async #client(number: number): Promise<void> {
    const { thinkMsMax = 10, keys } = this.#options
    const client = registerClient(`${this.#name}-${number}`, this.#target, number)
    while (!this.#stopped) {
      const outcome = this.#record(await client.step(keys[RANDOM.below(keys.length)] ?? ''))
      if (outcome === undefined || outcome.kind === 'none') await delay(REFUSED_PAUSE_MS)
      if (thinkMsMax > 0) await delay(Math.random() * thinkMsMax)
    }
  }

  async #readWithRetries(name: string, reader: Target, key: string): Promise<void> {
    const client = registerClient(name, reader, 1)
    for (let attempt = 1; ; attempt++) {
      if (this.#record(await client.step(key, { kind: 'get' }))?.kind === 'read') return
      assert(attempt < LAST_READ_ATTEMPTS_MAX, `${name} cannot read ${key}`)
      await delay(100)
    }
  }

  #record(operation: Operation | undefined): Outcome | undefined {
    if (operation === undefined) return undefined
    const { kind } = operation.outcome
    this.counts[kind === 'none' || kind === 'unknown' ? kind : 'ok']++
    this.history.push(operation)
    return operation.outcome
  }
}

function registerClient(name: string, target: Target, firstTurn: number): RegisterClient {
  let turn = firstTurn
  const perform = (key: string, action: Action) => target.perform(key, action, turn++)
  return new RegisterClient({ name, random: RANDOM, nowMs: () => performance.now(), perform })
}
