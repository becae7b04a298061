/**
 * One round of a replica comparison: announces a checkpoint to the replicas, appends it to the shard's log, and
 * collects the hashes that they compute at its index.
 */
import type { Shard, StoreId } from '../../../../shard-map/index.ts'
import type { Clock } from '../../../base/index.ts'
import { sleep } from '../../../base/index.ts'
import type { DriverTaskContext } from '../../../placement/index.ts'
import {
  type CompareResult,
  type CompareStep,
  checkpointCommand,
  type NoHashReason,
  type ReplicaHash,
  type Reply,
} from '../../../protocol/index.ts'

const CALL_TIMEOUT_MS = 3_000
const APPEND_ATTEMPTS_MAX = 5
const POLL_FAILURES_MAX = 3
const RETRY_MS = 200

export interface RoundOptions {
  readonly calls: DriverTaskContext['calls']
  readonly clock: Clock
  readonly shard: Shard
  readonly checkpoint: number
  readonly isPaced: boolean
  /** Nothing is hashed unless this many replicas are available. */
  readonly replicasMin: number
}

export class Round {
  /** After `run`, these are all of the same applied index. */
  readonly hashes = new Map<StoreId, ReplicaHash>()
  readonly #options: RoundOptions
  readonly #reasons = new Map<StoreId, NoHashReason>()
  #isClosed = false

  constructor(options: RoundOptions) {
    this.#options = options
  }

  get checkpoint(): number {
    return this.#options.checkpoint
  }

  /** The descriptor at the checkpoint, if it is known. The map's can be older. */
  get shard(): Shard {
    const [first] = this.hashes.values()
    return (first ?? this.#options).shard
  }

  /** The members without a hash. */
  get skipped(): { store: StoreId; reason: NoHashReason }[] {
    const stores = storesOf(this.shard).filter((store) => !this.hashes.has(store))
    return stores.map((store) => ({ store, reason: this.#reasons.get(store) ?? 'late' }))
  }

  /** The stores, grouped by equal hash, largest group first. */
  get groups(): StoreId[][] {
    const groups = new Map<string, StoreId[]>()
    for (const [store, { hash }] of this.hashes) groups.set(hash, [...(groups.get(hash) ?? []), store].sort())
    return [...groups.values()].sort((a, b) => b.length - a.length || (a.join() < b.join() ? -1 : 1))
  }

  async run(): Promise<void> {
    const { shard, isPaced, replicasMin } = this.#options
    const open = async (store: StoreId): Promise<void> =>
      this.#record(store, await this.#call(store, { what: 'open', shard: shard.id, isPaced }))
    await Promise.all(storesOf(shard).map(open))
    const ready = storesOf(shard).filter((store) => !this.#reasons.has(store))
    if (ready.length < replicasMin || !(await this.#appendCheckpoint())) return
    await Promise.all(ready.map((store) => this.#collect(store)))
    // A retry can append the checkpoint twice, and a replica can skip the first through a Raft snapshot.
    const first = Math.min(...[...this.hashes.values()].map(({ index }) => index))
    for (const [store, { index }] of this.hashes) if (index !== first) this.hashes.delete(store)
  }

  /** Ends the round. A store that misses the request releases its view after a timeout. */
  close(comparedMs?: number, holdsView = false): void {
    for (const store of storesOf(this.#options.shard)) void this.#call(store, { what: 'close', comparedMs, holdsView })
    this.#isClosed ||= !holdsView
  }

  async #appendCheckpoint(): Promise<boolean> {
    const { calls, shard, checkpoint } = this.#options
    const command = checkpointCommand(checkpoint)
    const request = { kind: 'write', shard: shard.id, rangeEpoch: shard.epoch.range, command } as const
    for (let attempt = 0; attempt < APPEND_ATTEMPTS_MAX && !this.#isClosed; attempt++) {
      const reply = await new Promise<Reply | undefined>((done) =>
        calls.callLeader(shard.id, storesOf(shard), request, CALL_TIMEOUT_MS, done),
      )
      if (reply?.kind === 'write') return true
      if (reply?.kind === 'error' && reply.error.code === 'STALE_EPOCH') break
      await this.#pause()
    }
    return false
  }

  async #collect(store: StoreId): Promise<void> {
    for (let failures = 0; ;) {
      const result = await this.#call(store, { what: 'poll' })
      if (result.what === 'pending') failures = 0
      else if (result.what === 'none' && result.reason === 'unreachable' && ++failures < POLL_FAILURES_MAX)
        await this.#pause()
      else return this.#record(store, result)
    }
  }

  #record(store: StoreId, result: CompareResult): void {
    if (result.what === 'hash') this.hashes.set(store, result)
    else if (result.what === 'none') this.#reasons.set(store, result.reason)
  }

  async #call(store: StoreId, step: CompareStep): Promise<CompareResult> {
    const { calls, checkpoint } = this.#options
    if (this.#isClosed) return { what: 'none', reason: 'interrupted' }
    if (calls.isAbsent(store)) return { what: 'none', reason: 'unreachable' }
    const reply = await new Promise<Reply | undefined>((done) =>
      calls.callStore(store, { kind: 'compare', checkpoint, step }, CALL_TIMEOUT_MS, done),
    )
    return reply?.kind === 'compare' ? reply.result : { what: 'none', reason: 'unreachable' }
  }

  #pause(): Promise<void> {
    return sleep(this.#options.clock, RETRY_MS)
  }
}

export function storesOf({ replicas }: Shard): StoreId[] {
  return replicas.map(({ store }) => store)
}
