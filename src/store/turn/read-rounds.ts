/**
 * Chooses the recipients of ReadIndex rounds. A round needs only a quorum, and each further response wakes a follower,
 * the broker and the leader for nothing. For a lone reader, those wake-ups cost more than the round trip.
 *
 * 1. A *narrow* round goes only to the fastest stores that complete a quorum. All groups rank the stores alike, so the
 *    rounds of one turn share a frame, and a quiescent follower responds without waking (`RaftNode.quiescentReply`).
 * 2. A narrow round that is unconfirmed after 10 ms is *widened* to all voters, and its recipients count as slow.
 * 3. A round goes to all voters from the start if the fastest quorum is slow, or if the latency of a store is due to be
 *    measured. That is every 200 ms, and only while there are reads.
 *
 * Safety does not depend on any of this: to Raft, a heartbeat that is not sent is merely lost.
 */
import type { StoreId } from '../../../shard-map/index.ts'
import type { Clock, Timer } from '../../base/index.ts'
import { isJoint, type Message, type ReadIndexResult, type ReplicaId } from '../../raft/index.ts'
import type { Replica } from '../replica/replica.ts'

const SLOW_MS = 10
const CHECK_EVERY_MS = SLOW_MS / 2
const MEASURE_EVERY_MS = 200

interface Peer {
  /** Infinite if the store has missed a round since its last measurement. */
  latencyMs: number
  measuredMs: number
  /** The round that measures the latency, until the store responds. */
  probe: { readonly group: number; readonly readId: number } | undefined
}

interface Voter {
  readonly id: ReplicaId
  readonly peer: Peer
}

interface NarrowRound {
  readonly readId: number
  readonly startedMs: number
  readonly recipients: readonly Voter[]
}

export class ReadRounds {
  readonly #clock: Clock
  readonly #schedule: () => void
  readonly #wake: (replica: Replica) => void
  readonly #peers = new Map<StoreId | undefined, Peer>()
  /** The latest round of each replica, if it was narrow. It may have been confirmed. */
  readonly #narrow = new Map<Replica, NarrowRound>()
  #timer: Timer | undefined
  #isCheckDue = false

  /** `schedule` requests a turn. */
  constructor(clock: Clock, schedule: () => void, wake: (replica: Replica) => void) {
    this.#clock = clock
    this.#schedule = schedule
    this.#wake = wake
  }

  start(replica: Replica, nowMs: number): ReadIndexResult {
    const { raft, group } = replica
    if (!raft.isLeader) return raft.readIndex()
    const voters = this.#otherVoters(replica)
    const unmeasured = voters.filter(({ peer }) => nowMs - peer.measuredMs >= MEASURE_EVERY_MS)
    const recipients = unmeasured.length > 0 ? undefined : fastestQuorum(replica, voters)
    const round = raft.readIndex(recipients?.map(({ id }) => id))
    if (!round.ok) return round
    const { readId } = round
    for (const { peer } of unmeasured) {
      if (peer.probe !== undefined) peer.latencyMs = Number.POSITIVE_INFINITY
      peer.measuredMs = nowMs
      peer.probe = { group, readId }
    }
    if (recipients === undefined) this.#narrow.delete(replica)
    else this.#narrow.set(replica, { readId, startedMs: nowMs, recipients })
    this.#armCheck()
    return round
  }

  onReply(replica: Replica, { from, readId }: Extract<Message, { type: 'HeartbeatReply' }>, nowMs: number): void {
    const peer = this.#peers.get(replica.storeOf(from))
    if (peer?.probe?.group !== replica.group || readId < peer.probe.readId) return
    peer.latencyMs = nowMs - peer.measuredMs
    peer.probe = undefined
  }

  /** Runs after the turn has delivered its messages, so that a busy process does not take its peers for slow. */
  widenOverdue(nowMs: number): void {
    if (!this.#isCheckDue) return
    this.#isCheckDue = false
    for (const [replica, { readId, startedMs, recipients }] of this.#narrow) {
      if (nowMs - startedMs < SLOW_MS) continue
      this.#narrow.delete(replica)
      if (replica.isRetired || !replica.raft.widenReadRound(readId)) continue
      for (const { peer } of recipients) peer.latencyMs = Number.POSITIVE_INFINITY
      this.#wake(replica)
    }
    this.#armCheck()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #armCheck(): void {
    if (this.#narrow.size > 0) this.#timer ??= this.#clock.after(CHECK_EVERY_MS, this.#onTimer)
  }

  readonly #onTimer = (): void => {
    this.#timer = undefined
    this.#isCheckDue = true
    this.#schedule()
  }

  #otherVoters(replica: Replica): Voter[] {
    const voters: Voter[] = []
    for (const id of replica.raft.membership.voters)
      if (id !== replica.id) voters.push({ id, peer: this.#peers.getOrInsertComputed(replica.storeOf(id), newPeer) })
    return voters
  }
}

function newPeer(): Peer {
  return { latencyMs: Number.POSITIVE_INFINITY, measuredMs: Number.NEGATIVE_INFINITY, probe: undefined }
}

/** Returns the fewest of the other voters that form a quorum with the leader, or undefined if all must be asked. */
function fastestQuorum({ raft: { membership } }: Replica, others: readonly Voter[]): Voter[] | undefined {
  const needed = membership.voters.length >> 1
  const isLeaderVoter = others.length < membership.voters.length
  if (isJoint(membership) || !isLeaderVoter || needed === others.length) return undefined
  const prompt = others.filter(({ peer }) => peer.latencyMs < SLOW_MS)
  if (prompt.length < needed) return undefined
  return prompt.sort((left, right) => left.peer.latencyMs - right.peer.latencyMs).slice(0, needed)
}
