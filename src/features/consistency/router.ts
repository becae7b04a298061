/**
 * The admin methods of replica consistency. Most of this file coordinates the rebuild of a diverged replica from the
 * one that an administrator keeps. That holds no state, so a request can be interrupted, repeated or sent twice at
 * once.
 *
 * 1. Raise the revision counters to the highest one.
 * 2. Give the kept replica a floor above all that the old leader can still issue, and transfer leadership to it. Its
 *    first proposal raises the counters to that floor, even if it has restarted or the gateway has died. From then
 *    on, its state decides the result of every write.
 * 3. Raise the counters again, and compact every change history up to there. Watches may have received changes that
 *    the kept replica never made, or missed some that it did, so they must not resume.
 * 4. Have the kept replica send its state (`store/rebuild-requests.ts`).
 */
import { compareEpochs, type Shard, type ShardId, type StoreId, storeById } from '../../../shard-map/index.ts'
import {
  type CompareResult,
  type CompareStep,
  errorValue,
  FlotillaError,
  REBUILD_REVISION_GAP,
  type RebuildProgress,
  type RebuildReply,
  type RebuildStep,
} from '../../protocol/index.ts'
import {
  type AdminHooks,
  type AdminRouter,
  type CallOptions,
  deadlineOf,
  type RoutingContext,
  raiseRevisions,
  requireAuthority,
  until,
} from '../../router/index.ts'

type Admin = Pick<AdminRouter, 'map' | 'transferLeader'>
type Query = AdminHooks['query']

export interface RebuildOrder {
  readonly shard: ShardId
  readonly keep: StoreId
  /** The store whose replica is overwritten. Without it, the kept replica only becomes the leader. */
  readonly target?: StoreId | undefined
  /** The epoch at which the replicas were compared. Also requires that `keep` has led since an earlier order. */
  readonly epoch?: Shard['epoch'] | undefined
  readonly dryRun?: boolean | undefined
}

export interface ConsistencyAdmin {
  /** Sends a step of a replica comparison to one store. */
  compare(store: StoreId, checkpoint: number, step: CompareStep, options?: CallOptions): Promise<CompareResult>
  /** Starts to rebuild a diverged replica, and resolves with the latest rebuild from the kept one. Idempotent. */
  rebuild(order: RebuildOrder, options?: CallOptions): Promise<RebuildProgress | undefined>
  rebuildProgress(shard: ShardId, keep: StoreId, options?: CallOptions): Promise<RebuildProgress | undefined>
}

export function consistencyAdmin({ context, admin, query }: AdminHooks): ConsistencyAdmin {
  const rebuilds = new RebuildCoordinator(context, admin, query)
  return {
    async compare(store, checkpoint, step, options = {}) {
      const reply = await query(store, { kind: 'compare', checkpoint, step }, options.timeoutMs)
      return reply.result
    },
    rebuild: (order, options = {}) => rebuilds.start(order, options),
    rebuildProgress: (shard, keep, options = {}) => rebuilds.progress(shard, keep, options),
  }
}

class RebuildCoordinator {
  readonly #context: RoutingContext
  readonly #admin: Admin
  readonly #query: Query

  constructor(context: RoutingContext, admin: Admin, query: Query) {
    this.#context = context
    this.#admin = admin
    this.#query = query
  }

  async start(order: RebuildOrder, options: CallOptions): Promise<RebuildProgress | undefined> {
    const { keep, target } = order
    const deadlineMs = deadlineOf(this.#context, options)
    const remaining = (): CallOptions => until(this.#context, options, deadlineMs)
    const shard = await this.#find(order.shard, options)
    validate(shard, order)
    if (storeById(await this.#admin.map(remaining()), keep)?.state === 'draining') {
      const message = `store ${keep} must lead the shard, but is draining; recommission it first`
      throw new FlotillaError(errorValue('OPERATOR_CONFLICT', message, { hint: `flotilla store recommission ${keep}` }))
    }
    const replicas = await this.#sendToAll(shard, { kind: 'inspect' })
    const rival = replicas.find(({ store, latest }) => store !== keep && latest?.state === 'running')
    if (rival !== undefined) throw conflict('OPERATOR_CONFLICT', shard, `is being rebuilt from store ${rival.store}`)
    if (order.dryRun === true) return undefined
    // The replies have brought any revocation that these stores know of.
    requireAuthority(options)
    if (!replicas.some(({ store, isKept }) => store === keep && isKept)) {
      // Another leader may have acknowledged writes that the caller's comparison does not include.
      if (order.epoch !== undefined) throw conflict('PRECONDITION_FAILED', shard, `was not led by ${keep} throughout`)
      await raiseRevisions(this.#context, highestRevision(replicas), remaining(), shard)
      const floor = highestRevision(replicas) + REBUILD_REVISION_GAP
      await this.#send(keep, shard, { kind: 'set-floor', revision: floor })
      await this.#admin.transferLeader(shard.id, keep, remaining())
      const revision =
        Math.max(floor, highestRevision(await this.#sendToAll(shard, { kind: 'inspect' }))) + REBUILD_REVISION_GAP
      await this.#sendToAll(shard, { kind: 'end-watches', revision })
      await raiseRevisions(this.#context, revision, remaining(), shard)
    }
    return (await this.#send(keep, shard, { kind: 'start', target })).latest
  }

  async progress(id: ShardId, keep: StoreId, options: CallOptions): Promise<RebuildProgress | undefined> {
    const shard = await this.#find(id, options)
    validate(shard, { keep })
    return (await this.#send(keep, shard, { kind: 'inspect' })).latest
  }

  async #find(id: ShardId, options: CallOptions): Promise<Shard> {
    const shard = (await this.#admin.map(options)).shards.find((each) => each.id === id)
    if (shard === undefined) throw new FlotillaError(errorValue('SHARD_NOT_FOUND', `there is no data shard ${id}`))
    return shard
  }

  /** Every replica must respond, because any of them may have issued the highest revision. */
  #sendToAll(shard: Shard, step: RebuildStep): Promise<(RebuildReply & { readonly store: StoreId })[]> {
    return Promise.all(shard.replicas.map(async ({ store }) => ({ ...(await this.#send(store, shard, step)), store })))
  }

  #send(store: StoreId, { id, epoch }: Shard, step: RebuildStep): Promise<RebuildReply> {
    return this.#query(store, { kind: 'rebuild', shard: id, epoch, step })
  }
}

function highestRevision(replicas: readonly RebuildReply[]): number {
  return Math.max(1, ...replicas.map(({ revision }) => revision))
}

function validate(shard: Shard, { keep, target, epoch }: Omit<RebuildOrder, 'shard'>): void {
  if (epoch !== undefined && compareEpochs(epoch, shard.epoch) !== 'same')
    throw conflict('PRECONDITION_FAILED', shard, 'has changed its range or members since it was compared')
  const stores = shard.replicas.map(({ store }) => store)
  const invalid = (message: string): FlotillaError =>
    new FlotillaError(errorValue('INVALID_ARGUMENT', message, { hint: `its replicas are on ${stores.join(', ')}` }))
  if (!shard.replicas.some(({ store, role }) => store === keep && role !== 'learner'))
    throw invalid(`the kept store must hold a voter of shard ${shard.id}`)
  if (target !== undefined && (target === keep || !stores.includes(target)))
    throw invalid(`the store to rebuild must hold another replica of shard ${shard.id}`)
}

function conflict(code: 'OPERATOR_CONFLICT' | 'PRECONDITION_FAILED', { id }: Shard, reason: string): FlotillaError {
  const hint = 'compare the replicas again: flotilla check consistency'
  return new FlotillaError(errorValue(code, `shard ${id} ${reason}`, { shard: id, hint }))
}
