/**
 * Backpressure for nearly full disks. Even deletes need space for the log, flushes and compaction, so each store keeps
 * a reserve. A store that reaches it notifies its peers, and leaders apply three rules:
 *
 * 1. Writes that add data are accepted only while the voters with free space form a quorum and the leader has half its
 *    reserve left. Otherwise they are rejected without effect. Reads, deletes and queue workers continue.
 * 2. A member that has used half its reserve receives no entries if the others form a quorum. It still receives
 *    heartbeats and votes, and lags instead of crashing. If the quorum needs it, it receives everything and rule 1
 *    applies.
 * 3. If a shard has shrunk since, catching such a member up frees space. This is done for one shard at a time.
 *
 * The same rules apply above the reserve while the engine's pending compaction lacks room (see `diskThresholds`).
 * The restrictions lift automatically when space returns. The placement driver also moves replicas and leaders away.
 */

import type { StoreId } from '../../../shard-map/index.ts'
import { type DiskState, isBelowReserve } from '../../base/index.ts'
import { type ErrorValue, encodeRequest, type Request } from '../../protocol/index.ts'
import type { ReplicaId } from '../../raft/index.ts'
import type { Call } from '../replica/call.ts'
import { compactionLacksRoom, diskFull } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import type { StoreService } from '../service.ts'
import type { StoreContext } from '../store-context.ts'
import type { DiskMonitor } from './disk-monitor.ts'

/** A store low on space repeats its notification, for leaders that are new or missed it. */
const REPEAT_MS = 3_000
/** A notification that is not repeated expires after this long. */
const FORGET_MS = 15_000
const REQUEST_TIMEOUT_MS = 1_000
/** Catching up needs temporary space, so it must shrink the replica by at least this much and by at least 10%. */
const GAIN_BYTES_MIN = 1024 * 1024

interface PeerDisk {
  readonly state: DiskState
  readonly receivedMs: number
  /** Sizes of the peer's replicas of the groups led by this store. */
  readonly bytes: ReadonlyMap<number, number>
}

type Host = StoreContext & { readonly disk: Pick<DiskMonitor, 'state' | 'awaitsCompaction'> }

export class DiskReserve implements StoreService {
  readonly #store: Host
  /** Contains only peers that are low on space. */
  readonly #peers = new Map<StoreId, PeerDisk>()
  #announcedMs = Number.NEGATIVE_INFINITY
  #announced: DiskState = 'ample'

  constructor(store: Host) {
    this.#store = store
  }

  /** Returns an error if rule 1 rejects the write. Returns immediately while no store is low on space. */
  rejection(replica: Replica, command: Uint8Array): ErrorValue | undefined {
    const { disk } = this.#store
    if (this.#peers.size === 0 && !isBelowReserve(disk.state)) return undefined
    if (replica.machine.grows?.(command) === false) return undefined
    const isShort = (store: StoreId): boolean => isBelowReserve(this.#stateOf(store))
    const short = replica.shard.replicas.filter(({ store }) => isShort(store)).map(({ store }) => store)
    if (short.length === 0) return undefined
    // Only prolonged silence counts, because a new leader has had no responses yet.
    const { silent } = replica.members
    const isUseful = (store: StoreId): boolean => !isShort(store) && !silent.some((member) => member.store === store)
    const isServed = disk.state !== 'exhausted' && isQuorum(replica, isUseful)
    if (isServed) return undefined
    // Peers do not report why they are short of space.
    const isTransient = disk.awaitsCompaction && short.every((store) => store === this.#store.id)
    return isTransient ? compactionLacksRoom(replica.group, this.#store.id) : diskFull(replica.group, short)
  }

  /** Notifies peers, if necessary, after each measurement of the local disk. */
  onMeasured(): void {
    const { disk, options } = this.#store
    const { state } = disk
    const nowMs = options.clock.nowMs()
    const hasChanged = isBelowReserve(state) ? state !== this.#announced : isBelowReserve(this.#announced)
    if (!hasChanged && (!isBelowReserve(state) || nowMs - this.#announcedMs < REPEAT_MS)) return
    this.#announced = state
    this.#announcedMs = nowMs
    this.#notifyPeers(state)
  }

  /** Handles a peer's disk notification. */
  onPeerState(call: Call, { store, state, bytes }: Request & { readonly kind: 'store-room' }): void {
    if (isBelowReserve(state)) {
      this.#peers.set(store, { state, receivedMs: this.#store.options.clock.nowMs(), bytes: new Map(bytes) })
    } else this.#peers.delete(store)
    this.#updateReplication(store)
    call.respond({ kind: 'done' })
  }

  /** Expires old notifications. Called several times per second. */
  sweep(nowMs: number): void {
    for (const [store, { receivedMs }] of this.#peers) {
      if (nowMs - receivedMs < FORGET_MS) continue
      this.#peers.delete(store)
      this.#updateReplication(store)
    }
  }

  #stateOf(store: StoreId): DiskState {
    return store === this.#store.id ? this.#store.disk.state : (this.#peers.get(store)?.state ?? 'ample')
  }

  #notifyPeers(state: DiskState): void {
    const { options, id, replicas } = this.#store
    const { transport } = options
    const ledBy = new Map<StoreId, [number, number][]>()
    for (const replica of replicas.values()) {
      for (const { store } of replica.shard.replicas) if (store !== id && !ledBy.has(store)) ledBy.set(store, [])
      if (replica.leaderStore !== undefined) ledBy.get(replica.leaderStore)?.push([replica.group, replica.bytes])
    }
    for (const [peer, bytes] of ledBy) {
      // The response is ignored, because the request is repeated soon.
      transport.request(
        peer,
        encodeRequest({ kind: 'store-room', store: id, state, bytes }),
        REQUEST_TIMEOUT_MS,
        () => {},
      )
    }
    transport.flush()
  }

  /** Applies rules 2 and 3 to the peer's replicas of all groups led here. */
  #updateReplication(store: StoreId): void {
    const peerDisk = this.#peers.get(store)
    const shrinking = peerDisk?.state === 'exhausted' ? this.#mostReclaimable(peerDisk) : undefined
    for (const replica of this.#store.replicas.values()) {
      const member = replica.isLeader ? replica.replicaOn(store) : undefined
      if (member === undefined) continue
      const isHeld =
        peerDisk?.state === 'exhausted' && replica.group !== shrinking && this.#hasQuorumWithout(replica, member)
      replica.raft.withhold(member, isHeld)
      if (!isHeld) this.#store.loop.wake(replica)
    }
  }

  /** Returns the group whose catch-up would free the most space on the peer. */
  #mostReclaimable({ bytes }: PeerDisk): number | undefined {
    let best: number | undefined
    let mostFreed = 0
    for (const [group, peerState] of bytes) {
      const replica = this.#store.replicas.get(group)
      const freed = peerState - (replica?.bytes ?? peerState)
      if (replica?.isLeader !== true || freed < Math.max(GAIN_BYTES_MIN, peerState / 10) || freed <= mostFreed) continue
      best = group
      mostFreed = freed
    }
    return best
  }

  /** Whether the other responsive voters with unexhausted disks form a quorum. */
  #hasQuorumWithout(replica: Replica, member: ReplicaId): boolean {
    const { progress } = replica.raft.status()
    return isQuorum(replica, (store, id) => {
      const responses = id === replica.id || progress.get(id)?.heardLately === true
      return id !== member && responses && this.#stateOf(store) !== 'exhausted'
    })
  }
}

/** Whether the voters that satisfy `counts` form a quorum, in both halves of a joint configuration. */
function isQuorum(replica: Replica, counts: (store: StoreId, id: ReplicaId) => boolean): boolean {
  const { voters, votersOutgoing } = replica.membership
  const isMajority = (half: readonly ReplicaId[]): boolean =>
    half.filter((id) => counts(replica.storeOf(id) ?? '', id)).length > half.length / 2
  return isMajority(voters) && (votersOutgoing.length === 0 || isMajority(votersOutgoing))
}
