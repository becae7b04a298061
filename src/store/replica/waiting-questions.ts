import type { ChangesRequest, Positions } from '../../protocol/index.ts'
import type { Call } from './call.ts'

/** A long-poll request that waits at a replica for changes. `ChangePolls` re-evaluates it after entries are applied. */
export interface WaitingQuestion {
  readonly call: Call
  readonly request: ChangesRequest
  /** When to respond even if nothing has changed. */
  readonly dueMs: number
  /** The requested positions, advanced past changes that did not match. */
  after: Positions
}

export class WaitingQuestions {
  #waiting: WaitingQuestion[] = []
  /** The applied index at which the polls were last evaluated. */
  lookedIndex = -1

  get size(): number {
    return this.#waiting.length
  }

  add(question: WaitingQuestion): void {
    this.#waiting.push(question)
  }

  /** Removes every poll for which `take` returns true. */
  remove(take: (question: WaitingQuestion) => boolean): void {
    const looked = this.#waiting
    // A local caller may add its next poll from within `take`, and that poll must be kept.
    this.#waiting = []
    for (const question of looked) if (!take(question)) this.#waiting.push(question)
  }
}
