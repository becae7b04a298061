/**
 * Keeps the messages of a group's first election that arrive before this store has created its replica. The members of a
 * new group start at slightly different times, and a dropped message would be repeated only after a timeout. To Raft,
 * a message that is kept here is merely delayed.
 */
import type { Clock } from '../../base/index.ts'
import type { Message } from '../../raft/index.ts'
import type { PeerAddress } from '../../transport/index.ts'
import { INITIAL_INDEX } from '../replica/initial-state.ts'

/** By then, the sender has repeated the message. */
const KEPT_MS_MAX = 500
const GROUPS_MAX = 512

interface EarlyMessage {
  readonly from: PeerAddress
  readonly incarnation: string
  readonly message: Message
}

export class EarlyMessages {
  readonly #clock: Pick<Clock, 'after'>
  /** Each step of an election supersedes the previous one, so a group needs only its latest message. */
  #latest: Map<number, EarlyMessage> | undefined

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock
  }

  keep(group: number, early: EarlyMessage): void {
    if (!isOfFirstElection(early.message)) return
    if (this.#latest === undefined) {
      this.#latest = new Map()
      this.#clock.after(KEPT_MS_MAX, () => {
        this.#latest = undefined
      })
    }
    if (this.#latest.size < GROUPS_MAX) this.#latest.set(group, early)
  }

  take(group: number): EarlyMessage | undefined {
    const early = this.#latest?.get(group)
    this.#latest?.delete(group)
    return early
  }
}

/** Whether it is a vote request of a new replica, or the winner's empty entry. */
function isOfFirstElection(message: Message): boolean {
  if (message.type === 'PreVote' || message.type === 'RequestVote') return message.lastLogIndex === INITIAL_INDEX
  if (message.type !== 'AppendEntries') return false
  return message.prevLogIndex === INITIAL_INDEX && message.entries.every(({ data }) => data.length === 0)
}
