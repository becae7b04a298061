/**
 * Drives shard changes like a placement driver that may stop at any step. It retries lost requests, and abandons a
 * change on timeout or at the end of the fault phase. Changes run concurrently, even on one shard.
 */
import { type Key, PLACEMENT_SHARD, type Shard } from '../../../shard-map/index.ts'
import type { SeededRandom } from '../../base/index.ts'
import type { MembershipStep, Reply, Request } from '../../protocol/index.ts'
import type { Replica } from '../../store/index.ts'
import type { SimulatedStore } from '../sim/simulated-store.ts'
import type { EventOwner } from '../sim/timeline.ts'
import type { FaultCounts } from './fault-counts.ts'

type ShardChange = Extract<Request, { readonly epoch: Shard['epoch'] }>

const REQUEST_TIMEOUT_MS = 1_500
/** After this, the sending process is considered dead or paused. */
const SENDER_TIMEOUT_MS = 3_000
const PAUSE_MS_MAX = 400
/** The retry period for one step. */
const STEP_MS_MAX = 15_000

/** The time allowed for cleaning up abandoned changes. */
const SETTLE_MS_MAX = 60_000

interface Leader {
  readonly store: SimulatedStore
  readonly replica: Replica
}

/** The part of `World` that it uses. */
interface ShardChangerHost {
  readonly stores: readonly SimulatedStore[]
  readonly random: SeededRandom
  readonly counts: FaultCounts
  readonly nowMs: number
  readonly isOver: boolean
  shardIds(): readonly number[]
  sleep(ms: number): Promise<void>
  later(ms: number, run: () => void): void
  log(actor: string, text: string, group?: number): void
  onError(owner: EventOwner | undefined, error: unknown): void
}

export class ShardChanger {
  readonly #world: ShardChangerHost
  #inProgress = 0
  /** Shards frozen for a merge by this class, as opposed to the placement driver. */
  readonly #stopped = new Set<number>()
  #isStopped = false

  constructor(world: ShardChangerHost) {
    this.#world = world
  }

  /** Stops starting and retrying steps. */
  stop(): void {
    this.#isStopped = true
  }

  /** Cleans up, so that no shard stays frozen for an abandoned merge. */
  async settle(): Promise<void> {
    this.#isStopped = false
    const deadlineMs = this.#world.nowMs + SETTLE_MS_MAX
    do {
      for (const { source, target } of this.prepared()) this.rollBack(source, target)
      do await this.#world.sleep(PAUSE_MS_MAX)
      while (!this.isIdle && !this.#world.isOver)
    } while (this.#hasStopped() && this.#world.nowMs < deadlineMs && !this.#world.isOver)
    this.#isStopped = true
  }

  /** Includes leaderless shards, which `prepared` misses. */
  #hasStopped(): boolean {
    return this.#world.stores.some(({ node }) =>
      [...(node?.store.replicas.values() ?? [])].some(({ group, merging }) => {
        const leader = this.leader(group)
        return merging !== undefined && (leader === undefined || leader.replica.merging !== undefined)
      }),
    )
  }

  get isIdle(): boolean {
    return this.#inProgress === 0
  }

  /** The shard's current leader, if any. */
  leader(shard: number): Leader | undefined {
    const leaders = this.#world.stores.flatMap((store) => {
      const replica = store.node?.store.replicas.get(shard)
      return replica?.isLeader === true && replica.isInitialised ? [{ store, replica }] : []
    })
    return leaders.sort((a, b) => b.replica.raft.term - a.replica.raft.term)[0]
  }

  /** The data shards that have a leader. */
  shards(): Shard[] {
    return this.#world
      .shardIds()
      .filter((id) => id !== PLACEMENT_SHARD)
      .flatMap((id) => this.leader(id)?.replica.shard ?? [])
  }

  split(shard: Shard, keys: readonly Key[]): void {
    this.#begin(async () => {
      const cuts = []
      for (const key of keys) {
        const first = await this.#allocate(1 + shard.replicas.length)
        if (first === undefined) return
        cuts.push({ key, shard: first, replicas: shard.replicas.map((_, position) => first + 1 + position) })
      }
      const reply = await this.#retry({ kind: 'split', shard: shard.id, epoch: shard.epoch, cuts })
      if (reply?.kind === 'shards') this.#world.counts.add('shard-split')
    })
  }

  /** Replaces the replica on `from` with a new one on `to`. */
  move({ id }: Shard, from: string, to: string, votersMin: number): void {
    this.#begin(async () => {
      const replica = await this.#allocate(1)
      if (replica === undefined) return
      const steps: readonly MembershipStep[] = [
        { kind: 'add-learner', store: to, replica },
        { kind: 'enter-joint', promote: [to], demote: [from], lagEntriesMax: 20, votersMin },
        { kind: 'leave-joint' },
        { kind: 'remove-learner', store: from },
      ]
      for (const step of steps) if (!(await this.#step(id, step))) return
      this.#world.counts.add('replica-moved')
    })
  }

  /** With `aborts`, the merge is prepared but not committed. */
  merge(target: Shard, source: Shard, aborts: boolean): void {
    this.#begin(async () => {
      const { id: shard, epoch } = source
      this.#stopped.add(shard)
      const reply = await this.#retry({ kind: 'prepare-merge', shard, epoch, target })
      const [prepared] = reply?.kind === 'shards' ? reply.shards : []
      if (prepared === undefined || aborts) return
      const commit = await this.#retry({
        kind: 'commit-merge',
        shard: target.id,
        epoch: target.epoch,
        source: prepared,
      })
      if (commit?.kind === 'shards') this.#world.counts.add('shards-merged')
    })
  }

  /** Unfreezes a prepared shard, unless the merge has committed. */
  rollBack(source: Shard, target: Shard): void {
    this.#begin(async () => {
      const successor = this.shards().find(
        ({ start, end }) => start <= target.start && (end === undefined || end > target.start),
      )
      const { id: shard, epoch } = this.leader(target.id) === undefined ? (successor ?? target) : target
      const reply = await this.#retry({ kind: 'fence-merge', shard, epoch, source: source.id })
      const [fenced] = reply?.kind === 'shards' ? reply.shards : []
      if (fenced === undefined) return
      const back = await this.#retry({ kind: 'rollback-merge', shard: source.id, epoch: source.epoch, target: fenced })
      if (back?.kind === 'shards') this.#world.counts.add('merge-rolled-back')
    })
  }

  /** The shards prepared for a merge, with their targets. */
  prepared(): { readonly source: Shard; readonly target: Shard }[] {
    return this.shards().flatMap((source) => {
      const merging = this.leader(source.id)?.replica.merging
      return merging === undefined ? [] : [{ source, target: merging.target }]
    })
  }

  /** The shards that are frozen for a merge that this class did not start. */
  forgotten(): number[] {
    return this.prepared().flatMap(({ source }) => (this.#stopped.has(source.id) ? [] : [source.id]))
  }

  removeLearner({ id }: Shard, from: string): void {
    this.#begin(async () => {
      await this.#step(id, { kind: 'remove-learner', store: from })
    })
  }

  leaveJoint({ id }: Shard): void {
    this.#begin(async () => {
      await this.#step(id, { kind: 'leave-joint' })
    })
  }

  #begin(run: () => Promise<void>): void {
    this.#inProgress++
    run().then(
      () => this.#inProgress--,
      (error: unknown) => this.#world.onError(undefined, error),
    )
  }

  async #step(shard: number, step: MembershipStep): Promise<boolean> {
    const epoch = this.leader(shard)?.replica.shard.epoch
    if (epoch === undefined) return false
    return (await this.#retry({ kind: 'change-membership', shard, epoch, step }))?.kind === 'shards'
  }

  /** Retries at the current leader until it gets a final response. */
  async #retry(request: ShardChange): Promise<Reply | undefined> {
    const world = this.#world
    const deadlineMs = world.nowMs + STEP_MS_MAX
    while (!this.#isStopped && world.nowMs < deadlineMs) {
      const leader = this.leader(request.shard)
      const reply = leader === undefined ? undefined : await this.#request(leader.store, request)
      const isFinal = reply !== undefined && (reply.kind !== 'error' || !reply.error.retryable)
      if (reply !== undefined) world.log('changer', textOf(request, reply), request.shard)
      if (isFinal) return reply
      await world.sleep(world.random.between(1, PAUSE_MS_MAX))
    }
    return undefined
  }

  async #allocate(count: number): Promise<number | undefined> {
    const leader = this.leader(PLACEMENT_SHARD)
    const reply = leader === undefined ? undefined : await this.#request(leader.store, { kind: 'allocate-ids', count })
    return reply?.kind === 'allocate-ids' ? reply.first : undefined
  }

  /** Undefined if there is no response. */
  #request(store: SimulatedStore, request: Request): Promise<Reply | undefined> {
    const { process, node } = store
    if (process === undefined || node === undefined) return Promise.resolve(undefined)
    return new Promise((resolve) => {
      this.#world.later(SENDER_TIMEOUT_MS, () => resolve(undefined))
      process.arrival(0, () => node.store.request(request, REQUEST_TIMEOUT_MS, resolve))
    })
  }
}

function textOf(request: ShardChange, reply: Reply): string {
  const { epoch } = request
  const description = request.kind === 'change-membership' ? request.step.kind : request.kind
  const response = reply.kind === 'error' ? `${reply.error.code} ${reply.error.message}` : JSON.stringify(reply)
  return `${description} of shard ${request.shard} at ${epoch.membership}.${epoch.range}: ${response}`
}
