/**
 * Records the full history of a randomized run, across restarts. Checks that reads are linearizable and that the five
 * Raft properties hold (Figure 3): Election Safety, Leader Append-Only, Log Matching, Leader Completeness and State
 * Machine Safety.
 */
import { assert, bytesToLatin1 } from '../../../src/base/index.ts'
import type { Entry, Message, RaftNode, SnapshotMeta } from '../../../src/raft/index.ts'

export class GroupOracle {
  readonly #leaderOfTerm = new Map<number, number>()
  /** Voter and term -> candidate. */
  readonly #votes = new Map<string, number>()
  /** (index, term) -> data and previous term. If this mapping is unique, Log Matching holds by induction. */
  readonly #entries = new Map<string, string>()
  /** Term of each committed index. */
  readonly #committed = new Map<number, number>()
  #committedMax = 0
  readonly #applied = new Map<number, string>()
  readonly #readFloor = new Map<string, number>()
  /** Event counts, used to detect runs that exercise too little. */
  readsAnswered = 0
  readsVouched = 0

  get leadersSeen(): number {
    return this.#leaderOfTerm.size
  }

  get committedMax(): number {
    return this.#committedMax
  }

  bootstrapped(snapshot: SnapshotMeta): void {
    this.#committed.set(snapshot.index, snapshot.term)
    this.#committedMax = snapshot.index
  }

  /** Checks a replica after an event. `committedBefore` is its commit index at the previous check. */
  observe(raft: RaftNode, committedBefore: number): void {
    for (let index = Math.max(committedBefore, raft.commitIndex - 200) + 1; index <= raft.commitIndex; index++) {
      const term = raft.termOf(index)
      if (term === undefined) continue
      const known = this.#committed.get(index)
      assert(
        known === undefined || known === term,
        `entry ${index} was committed in term ${known}, now in term ${term}`,
      )
      this.#committed.set(index, term)
    }
    this.#committedMax = Math.max(this.#committedMax, raft.commitIndex)
    if (raft.isLeader) this.#observeLeader(raft)
  }

  #observeLeader(raft: RaftNode): void {
    const known = this.#leaderOfTerm.get(raft.term)
    if (known !== undefined) {
      assert(known === raft.id, `term ${raft.term} has two leaders: ${known} and ${raft.id}`)
      return
    }
    this.#leaderOfTerm.set(raft.term, raft.id)
    for (const [index, term] of this.#committed) {
      if (term > raft.term) continue
      const own = raft.termOf(index)
      if (own === undefined && index < raft.commitIndex) continue
      assert(
        own === term,
        `leader ${raft.id} of term ${raft.term} has ${own} where entry ${index} of term ${term} is committed`,
      )
    }
  }

  /** Checks an outgoing message. */
  sent(message: Message): void {
    if (message.type === 'RequestVoteReply' && message.granted) {
      const key = `${message.from}/${message.term}`
      const candidate = this.#votes.get(key) ?? message.to
      assert(
        candidate === message.to,
        `${message.from} voted for ${candidate} and ${message.to} in term ${message.term}`,
      )
      this.#votes.set(key, candidate)
    }
    if (message.type === 'AppendEntries') this.#entriesSeen(message.entries, message.prevLogTerm)
  }

  /** Checks entries that a replica has persisted. */
  stored(entries: readonly Entry[], termBefore: number): void {
    this.#entriesSeen(entries, termBefore)
  }

  #entriesSeen(entries: readonly Entry[], termBefore: number): void {
    let before = termBefore
    for (const entry of entries) {
      const key = `${entry.index}/${entry.term}`
      const contents = `after term ${before}: ${entry.type} ${bytesToLatin1(entry.data)}`
      const known = this.#entries.get(key) ?? contents
      assert(known === contents, `entry ${key} is both [${known}] and [${contents}]`)
      this.#entries.set(key, contents)
      before = entry.term
    }
  }

  applied(id: number, entry: Entry): void {
    const contents = `${entry.term} ${entry.type} ${bytesToLatin1(entry.data)}`
    const known = this.#applied.get(entry.index) ?? contents
    assert(known === contents, `${id} applied [${contents}] at ${entry.index} where [${known}] was applied`)
    this.#applied.set(entry.index, contents)
  }

  /** `instance` distinguishes the runs of a replica between restarts. */
  readAsked(id: number, instance: number, readId: number): void {
    const key = `${id}/${instance}/${readId}`
    assert(!this.#readFloor.has(key), `duplicate read id ${key}`)
    this.#readFloor.set(key, this.#committedMax)
  }

  /** Checks the read `index` granted by a voucher against `floor`, the commit index when the read started. */
  readVouched(index: number, floor: number): void {
    this.readsVouched += 1
    assert(index >= floor, `a vouched read has index ${index}, but ${floor} was committed before it started`)
  }

  readAnswered(id: number, instance: number, readId: number, index: number): void {
    const floor = this.#readFloor.get(`${id}/${instance}/${readId}`)
    // Ignore a delayed response to a read from before the restart.
    if (floor === undefined) return
    this.readsAnswered += 1
    assert(index >= floor, `read ${readId} of ${id} has index ${index}, but ${floor} was committed before it started`)
  }
}
