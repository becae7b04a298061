/** A workload target that uses HTTP keep-alive connections and records responses that violate the API contract. */
import type { Agent } from 'node:http'
import type { Action, Outcome } from '../../src/testing/index.ts'
import { http, keptConnections, NoResponse } from '../../tools/dev/cluster/http.ts'
import { conditionHeaders, methodOf, OutcomeClassifier } from '../../tools/dev/cluster/outcome-classifier.ts'
import { delay } from '../../tools/dev/cluster/poll.ts'
import type { Target } from './workload.ts'

/** A request counts as hung this long after its deadline. */
const HANG_GRACE_MS = 4_000

export class HttpTarget implements Target {
  readonly complaints: string[] = []
  /** Why an outcome is unknown, in order. */
  readonly doubts: string[] = []
  readonly #judge = new OutcomeClassifier((what) => this.complaints.push(what), ['UNAVAILABLE'])
  readonly #addresses: () => readonly string[]
  readonly #timeoutMs: number
  readonly #agent: Agent

  /** Attempts rotate over the current `addresses`. `timeoutMs` is sent as the request deadline. */
  constructor(addresses: () => readonly string[], connections: number, timeoutMs = 9_500) {
    this.#addresses = addresses
    this.#timeoutMs = timeoutMs
    this.#agent = keptConnections(connections)
  }

  async perform(key: string, action: Action, turn: number): Promise<Outcome | undefined> {
    const addresses = this.#addresses()
    const address = addresses[turn % addresses.length]
    if (address === undefined) {
      await delay(20)
      return undefined
    }
    try {
      const answer = await http(address, {
        method: methodOf(action),
        path: `/kv/${key}`,
        headers: { 'Flotilla-Timeout-Ms': String(this.#timeoutMs), ...conditionHeaders(action) },
        hangMs: this.#timeoutMs + HANG_GRACE_MS,
        agent: this.#agent,
        ...(action.kind === 'put' ? { body: action.value } : {}),
      })
      const outcome = this.#judge.answered(answer, key, action)
      if (outcome.kind === 'unknown') this.doubts.push(`${action.kind} ${key} at ${address}: ${answer.body.toString()}`)
      return outcome
    } catch (error) {
      if (!(error instanceof NoResponse)) throw error
      if (error.kind === 'hang') this.complaints.push(error.message)
      if (error.kind === 'refused') return undefined
      this.doubts.push(`${error.message} (${address})`)
      return { kind: 'unknown' }
    }
  }

  close(): void {
    this.#agent.destroy()
  }
}
