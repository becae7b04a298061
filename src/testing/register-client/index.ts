/**
 * One client of a register workload: it generates reads, writes and compare-and-set operations, and returns them as
 * history entries for the linearizability checker. Every put writes a unique value. Shared by `flotilla check`, the
 * chaos runner, the demonstrations and the cluster tests, which supply the keys, the pacing and the transport.
 */
import type { Random } from '../../base/index.ts'
import type { Action, Condition, Operation, Outcome } from '../check/index.ts'

/** Relative frequencies, as integers. */
export type OperationMix = Readonly<Partial<Record<keyof typeof DEFAULT_MIX, number>>>

const DEFAULT_MIX = { get: 40, delete: 8, deleteIfRevision: 4, putIfAbsent: 6, putIfRevision: 14, put: 28 }

export interface RegisterClientOptions {
  /** Must be unique within the history. */
  readonly name: string
  readonly random: Random
  readonly nowMs: () => number
  /** Resolves with undefined if the request certainly reached no server. */
  readonly perform: (key: string, action: Action) => Promise<Outcome | undefined>
  readonly mix?: OperationMix
}

export class RegisterClient {
  readonly #options: RegisterClientOptions
  /** Each kind of operation, repeated by its frequency. */
  readonly #choices: readonly (keyof OperationMix)[]
  /** The last revision that this client observed, by key. */
  readonly #revisions = new Map<string, number>()
  #sequence = 0

  constructor(options: RegisterClientOptions) {
    this.#options = options
    this.#choices = Object.entries(options.mix ?? DEFAULT_MIX).flatMap(([kind, count]) => Array(count).fill(kind))
  }

  /** Performs `action`, or a random one. Resolves with undefined if it reached no server. */
  async step(key: string, action = this.#choose(key)): Promise<(Operation & { readonly action: Action }) | undefined> {
    const { name, nowMs, perform } = this.#options
    const calledMs = nowMs()
    const outcome = await perform(key, action)
    if (outcome === undefined) return undefined
    if (outcome.kind === 'written') this.#revisions.set(key, outcome.revision)
    if (outcome.kind === 'read' && outcome.found !== undefined) this.#revisions.set(key, outcome.found.revision)
    return { client: name, key, action, calledMs, returnedMs: nowMs(), outcome }
  }

  uniqueValue(): string {
    return `${this.#options.name}.${++this.#sequence}`
  }

  #choose(key: string): Action {
    const choice = this.#choices[this.#options.random.below(this.#choices.length)] ?? 'get'
    if (choice === 'get') return { kind: 'get' }
    const revision = choice.endsWith('IfRevision') ? this.#revisions.get(key) : undefined
    const condition: Condition =
      revision === undefined ? { kind: choice === 'putIfAbsent' ? 'absent' : 'none' } : { kind: 'revision', revision }
    if (choice.startsWith('delete')) return { kind: 'delete', condition }
    return { kind: 'put', value: this.uniqueValue(), condition }
  }
}
