/**
 * A `ReplicaView` of a live replica, with change detection. It reads entries lazily, so it is cheap enough to poll
 * after every event.
 */
import { crc32 } from 'node:zlib'
import type { Replica } from '../../store/index.ts'
import type { EntryView, EpochView, HardStateView, RangeView, ReplicaView } from '../check/index.ts'
import type { StateMonitor } from './state-monitor.ts'

const ROLES = {
  follower: 'follower',
  'pre-candidate': 'preCandidate',
  candidate: 'candidate',
  leader: 'leader',
} as const

export class ReplicaMonitor implements ReplicaView {
  readonly replicaSeen: Replica
  readonly store: string
  /** Whether a log write is in flight, which makes the durable state unknown. */
  readonly #isWriting: () => boolean
  /** Undefined if the state machine is not instrumented. */
  readonly #state: StateMonitor | undefined
  #term = -1
  #role = ''
  #commitIndex = -1
  #appliedIndex = -1
  #lastIndex = -1
  #lastTerm = -1

  constructor(store: string, replica: Replica, isWriting: () => boolean, state?: StateMonitor) {
    this.store = store
    this.replicaSeen = replica
    this.#isWriting = isWriting
    this.#state = state
  }

  /** To be called after every event, before `hasChanged`. */
  observeState(): void {
    this.#state?.poll()
  }

  /** Whether the replica has changed since this last returned true. */
  hasChanged(): boolean {
    const { raft, appliedIndex, log } = this.replicaSeen
    const { term, role, commitIndex } = raft
    const lastIndex = log.lastIndex()
    // The view is inconsistent until the core's new entries reach the log.
    if (raft.lastIndex > lastIndex && commitIndex > lastIndex) return false
    const lastTerm = raft.termOf(lastIndex) ?? 0
    if (
      term === this.#term &&
      role === this.#role &&
      commitIndex === this.#commitIndex &&
      appliedIndex === this.#appliedIndex &&
      lastIndex === this.#lastIndex &&
      lastTerm === this.#lastTerm
    )
      return false
    this.#term = term
    this.#role = role
    this.#commitIndex = commitIndex
    this.#appliedIndex = appliedIndex
    this.#lastIndex = lastIndex
    this.#lastTerm = lastTerm
    return true
  }

  get group(): number {
    return this.replicaSeen.group
  }

  get replica(): number {
    return this.replicaSeen.id
  }

  get role(): ReplicaView['role'] {
    return ROLES[this.replicaSeen.raft.role]
  }

  get term(): number {
    return this.replicaSeen.raft.term
  }

  get votedFor(): number {
    return this.replicaSeen.raft.status().votedFor
  }

  get commitIndex(): number {
    return this.replicaSeen.raft.commitIndex
  }

  get appliedIndex(): number {
    return this.replicaSeen.appliedIndex
  }

  get firstIndex(): number {
    return this.replicaSeen.log.firstIndex()
  }

  get lastIndex(): number {
    return this.replicaSeen.log.lastIndex()
  }

  entry(index: number): EntryView | undefined {
    const { log } = this.replicaSeen
    if (index < log.firstIndex() || index > log.lastIndex()) return undefined
    try {
      const entries = log.entries(index, index + 1, 1)
      const entry = typeof entries === 'string' ? undefined : entries[0]
      if (entry === undefined) return undefined
      // zlib's CRC of an empty array depends on whether the array has a backing buffer.
      const hash = entry.data.length === 0 ? entry.type.length : crc32(entry.data, entry.type.length)
      return { term: entry.term, hash }
    } catch {
      // An injected disk fault makes this entry unreadable.
      return undefined
    }
  }

  get durable(): HardStateView | undefined {
    return this.#isWriting() ? undefined : this.replicaSeen.log.log.hardState
  }

  get epoch(): EpochView {
    return this.replicaSeen.shard.epoch
  }

  get range(): RangeView {
    return this.replicaSeen.shard
  }

  get voters(): readonly number[] {
    return this.replicaSeen.membership.voters
  }

  get stateHash(): number | undefined {
    return this.#state?.hash
  }
}
