/**
 * A register workload for tests: concurrent clients operate on a fixed set of keys through a `Target`, and the history
 * is checked for linearizability.
 */

import assert from 'node:assert/strict'
import { type Action, checkLinearizable, type Operation, type Outcome } from '../../src/testing/check/index.ts'
import { RegisterClient } from '../../src/testing/register-client/index.ts'
import { Deadline, delay } from '../../tools/dev/cluster/poll.ts'

export interface Target {
  /** Undefined if the request certainly reached no server. `turn` counts the client's attempts. */
  perform(key: string, action: Action, turn: number): Promise<Outcome | undefined>
  /** Contract violations and hung requests. */
  readonly complaints: readonly string[]
  /** The reasons for unknown outcomes, if available. */
  readonly doubts?: readonly string[]
  close(): void
}

export interface WorkloadOptions {
  readonly keys: readonly string[]
  readonly clients: number
  /** The maximum random pause between a client's operations. */
  readonly thinkMsMax?: number
}

/** Backoff after a rejected request. */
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

  /** Stops the clients without waiting for responses. */
  cancel(): void {
    this.#stopped = true
    this.#target.close()
  }

  /** Stops the clients and waits for their last responses. */
  async stop(): Promise<void> {
    this.#stopped = true
    await Promise.all(this.#running)
    this.#running = []
  }

  /** Waits until `count` more operations have succeeded. */
  async succeed(count: number, deadlineMs = 60_000): Promise<void> {
    const goal = this.counts.ok + count
    const patience = new Deadline(deadlineMs)
    while (this.counts.ok < goal) {
      assert(!patience.isOver(), `only ${this.counts.ok} of ${goal} operations succeeded within ${deadlineMs} ms`)
      await delay(10)
    }
  }

  /** Stops the clients, reads every key through each reader to expose lost writes, and checks the history. */
  async verify(readers: readonly Target[] = [this.#target]): Promise<void> {
    await this.stop()
    for (const [position, reader] of readers.entries()) {
      for (const key of this.#options.keys) await this.#readWithRetries(`last reader ${position}`, reader, key)
    }
    const complaints = [...new Set([this.#target, ...readers])].flatMap((target) => target.complaints)
    assert.equal(complaints.length, 0, `contract violations:\n${complaints.slice(0, 10).join('\n')}`)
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
