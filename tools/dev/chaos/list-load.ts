/**
 * The list-append workload for `checkTransactions`. Each transaction reads lists in any shards and appends to some of
 * them if none has changed. After an unknown outcome, it retries with the same idempotency key.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/base/index.ts'
import type { ListStep, ListTransaction } from '../../../src/testing/check/index.ts'
import type { Recorder } from './recorder.ts'
import type { CommitOutcome, ListCommit, Target } from './target.ts'

const LISTS_MAX = 3
const ATTEMPTS_MAX = 6
const PAUSE_MS = 200

export interface FoundElements {
  readonly elements: readonly string[]
  readonly revision: number
}

/** Reads a list and records a read-only transaction. Undefined if the read failed. */
export async function readList(
  client: string,
  target: Target,
  recorder: Recorder,
  key: string,
): Promise<FoundElements | undefined> {
  const calledMs = recorder.nowMs()
  const outcome = await target.perform(key, { kind: 'get' })
  if (outcome?.kind !== 'read') return undefined
  const elements = outcome.found?.value.split(' ') ?? []
  const steps = [{ kind: 'read', key, elements } as const]
  recorder.transaction({ client, steps, calledMs, returnedMs: recorder.nowMs(), outcome: 'committed' })
  return { elements, revision: outcome.found?.revision ?? 0 }
}

interface ListKeys {
  list(random: SeededRandom): string
}

export class ListLoad {
  readonly #client: string
  readonly #target: Target
  readonly #keys: ListKeys
  readonly #random: SeededRandom
  readonly #recorder: Recorder
  #sequence = 0

  constructor(client: string, target: Target, keys: ListKeys, random: SeededRandom, recorder: Recorder) {
    this.#client = client
    this.#target = target
    this.#keys = keys
    this.#random = random
    this.#recorder = recorder
  }

  /** Runs one transaction and returns whether its outcome is known. */
  async step(): Promise<boolean> {
    const keys = new Set<string>()
    for (let count = this.#random.between(1, LISTS_MAX); count > 0; count--) keys.add(this.#keys.list(this.#random))
    const steps: ListStep[] = []
    const commit: { checks: ListCommit['checks'][number][]; puts: ListCommit['puts'][number][] } = {
      checks: [],
      puts: [],
    }
    for (const key of keys) {
      const found = await readList(this.#client, this.#target, this.#recorder, key)
      if (found === undefined) return false
      const { elements, revision } = found
      steps.push({ kind: 'read', key, elements })
      commit.checks.push({ key, revision })
      if (this.#random.chance(300)) continue
      const element = `${this.#client}.${++this.#sequence}`
      steps.push({ kind: 'append', key, element })
      commit.puts.push({ key, value: [...elements, element].join(' ') })
    }
    const calledMs = this.#recorder.nowMs()
    const name = commit.puts.length === 0 ? undefined : `${this.#client}-${++this.#sequence}`
    const outcome = await this.#commitWithRetries(commit, name)
    this.#recorder.count('transaction', outcome)
    this.#recorder.transaction({ client: this.#client, steps, calledMs, returnedMs: this.#recorder.nowMs(), outcome })
    return outcome !== 'unknown'
  }

  /** Retries while the outcome is unknown. A rejection of a retry says nothing about earlier attempts. */
  async #commitWithRetries(commit: ListCommit, name: string | undefined): Promise<ListTransaction['outcome']> {
    let isOpen = false
    for (let attempts = 1; attempts <= ATTEMPTS_MAX; attempts++) {
      const outcome: CommitOutcome | undefined = await this.#target.commit(commit, name)
      if (outcome === 'committed') return outcome
      if (outcome === 'aborted') return isOpen ? 'unknown' : outcome
      if (outcome === 'unknown') isOpen = true
      else if (!isOpen) return 'aborted'
      await delay(PAUSE_MS)
    }
    return 'unknown'
  }
}
