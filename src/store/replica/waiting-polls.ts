import type { ChangesRequest, KeySpan } from '../../protocol/index.ts'
import type { Call } from './call.ts'

/** A long-poll request that waits at a replica for changes. `ChangePolls` re-evaluates it after entries are applied. */
export interface WaitingPoll {
  readonly call: Call
  readonly request: ChangesRequest
  /** When to respond even if nothing has changed. */
  readonly dueMs: number
  /** The turnover of the store's change history when the poll arrived. */
  readonly turnover: number
  /** The shard's range, and a revision beyond the requested positions through which no change has matched. */
  passed: (KeySpan & { readonly revision: number }) | undefined
}

export class WaitingPolls {
  #waiting: WaitingPoll[] = []
  /** The applied index at which the polls were last evaluated. */
  checkedIndex = -1

  get size(): number {
    return this.#waiting.length
  }

  add(poll: WaitingPoll): void {
    this.#waiting.push(poll)
  }

  /** Removes every poll for which `take` returns true. */
  remove(take: (poll: WaitingPoll) => boolean): void {
    const polls = this.#waiting
    // A local caller may add its next poll from within `take`, and that poll must be kept.
    this.#waiting = []
    for (const poll of polls) if (!take(poll)) this.#waiting.push(poll)
  }
}
