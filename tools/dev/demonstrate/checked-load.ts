/**
 * The background workload of a demonstration. It records a history, latencies, and the operations that failed despite
 * the client's retries.
 */

import { randomInt } from 'node:crypto'
import { FlotillaError } from '../../../src/protocol/index.ts'
import type { connect } from '../../../src/server/index.ts'
import { type Action, checkLinearizable, type Operation, type Outcome } from '../../../src/testing/check/index.ts'
import { RegisterClient } from '../../../src/testing/register-client/index.ts'
import { delay } from '../cluster/poll.ts'
import { Latencies } from './latencies.ts'

type Client = Awaited<ReturnType<typeof connect>>

export interface LoadOptions {
  readonly clients: number
  /** The pause between a client's operations. */
  readonly thinkMs: number
  /** The percentage of writes. */
  readonly writes: number
}

const TIMEOUT_MS = 8_000

export class CheckedLoad {
  readonly latencies = new Latencies()
  readonly failures: string[] = []
  readonly #client: Client
  readonly #options: LoadOptions
  readonly #history: Operation[] = []
  readonly #running: Promise<void>[] = []
  #keys: readonly string[]
  #thinkMs: number
  #stopped = false

  constructor(client: Client, keys: readonly string[], options: LoadOptions) {
    this.#client = client
    this.#keys = keys
    this.#options = options
    this.#thinkMs = options.thinkMs
  }

  start(): this {
    for (let i = 0; i < this.#options.clients; i++) this.#running.push(this.#run(`client-${i}`))
    return this
  }

  /** Replaces the key set. */
  aim(keys: readonly string[]): void {
    this.#keys = keys
  }

  /** Sets the pause between operations; by default, back to its initial value. */
  pace(thinkMs = this.#options.thinkMs): void {
    this.#thinkMs = thinkMs
  }

  /** Stops the clients and checks the history. */
  async judge(): Promise<{ readonly ok: boolean; readonly text: string }> {
    this.#stopped = true
    await Promise.all(this.#running)
    const verdict = checkLinearizable(this.#history)
    return {
      ok: verdict.ok,
      text: verdict.ok ? `linearizable, ${this.#history.length} operations` : `NOT LINEARIZABLE: ${verdict.reason}`,
    }
  }

  async #run(name: string): Promise<void> {
    const { writes } = this.#options
    const register = new RegisterClient({
      name,
      mix: { put: writes, get: 100 - writes },
      random: { below: (bound) => randomInt(bound) },
      nowMs: () => performance.now(),
      perform: (key, action) => this.#perform(key, action),
    })
    while (!this.#stopped) {
      const operation = await register.step(this.#keys[randomInt(this.#keys.length)] ?? '')
      if (operation !== undefined) {
        this.latencies.note(operation.returnedMs - operation.calledMs)
        if (operation.outcome.kind !== 'none') this.#history.push(operation)
      }
      await delay(this.#thinkMs)
    }
  }

  async #perform(key: string, action: Action): Promise<Outcome> {
    try {
      if (action.kind === 'put') {
        const { revision } = await this.#client.put(key, action.value, { timeout: TIMEOUT_MS })
        return { kind: 'written', revision }
      }
      const entry = await this.#client.getEntry(key, { timeout: TIMEOUT_MS })
      if (entry === undefined) return { kind: 'read', found: undefined }
      return { kind: 'read', found: { value: Buffer.from(entry.value).toString('utf8'), revision: entry.revision } }
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error
      this.failures.push(`${action.kind} ${key}: ${error.code} ${error.message}`)
      return { kind: error.outcome === 'none' ? 'none' : 'unknown' }
    }
  }
}
