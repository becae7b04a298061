/**
 * Dispatches every request that reaches the store: queues it at a replica, responds immediately, or rejects it. Never
 * blocks. Pending requests are held by their replica, except for leadership transfers.
 */

import { PLACEMENT_SHARD, type Shard } from '../../../shard-map/index.ts'
import { DEFAULTS, present } from '../../base/index.ts'
import { isRangeDelete } from '../../machine/index.ts'
import {
  ANY_STORE,
  type ErrorValue,
  type ExecuteRequest,
  type KindFor,
  kindsFor,
  type Request,
  type RequestOf,
  type ShardRequest,
  tokenListOutdated,
  type ViewRequest,
} from '../../protocol/index.ts'
import { DataStoreError } from '../../storage/index.ts'
import type { Maintenance } from '../maintenance/maintenance.ts'
import { type Call, LocalCall, respondWithError } from '../replica/call.ts'
import {
  deadlinePassed,
  draining,
  frozenForMerge,
  notLeader,
  notReady,
  outcomeUnknown,
  quorumLost,
  replicaDamaged,
  shardNotHere,
  staleEpoch,
  unknownCommand,
} from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import type { Services, StoreService } from '../service.ts'
import { describeAll, describeReplica } from './describe.ts'
import { serveDiagnostics } from './diagnostics-requests.ts'
import { LeadershipTransfers } from './leadership-transfers.ts'
import type { RequestContext } from './request-context.ts'
import { ShardRequests } from './shard-requests.ts'
import { SplitKeyRequests } from './split-key-requests.ts'

/** A group without a leader for this long is reported as having lost its quorum. Elections are much shorter. */
export const QUORUM_LOST_AFTER_MS = 3_000
const REVOCATION_UNSAVED = 'the store has not saved the revocation of a token yet'

/** The requests that a store handles itself, apart from reads and writes. */
type Handlers = { readonly [Kind in KindFor<'store'>]: (call: Call, request: RequestOf<Kind>) => void }
type Handler = (call: Call, request: Request) => void

export class RequestHandler implements StoreService {
  readonly #store: RequestContext
  readonly #maintenance: Pick<Maintenance, 'flushAndCompact'>
  readonly #shardRequests: ShardRequests
  readonly #transfers: LeadershipTransfers
  readonly #splitKeys: SplitKeyRequests
  readonly #handlers: ReadonlyMap<string, Handler>
  #closed = false

  constructor(store: RequestContext, maintenance: Pick<Maintenance, 'flushAndCompact'>, toService: Services['handle']) {
    this.#store = store
    this.#maintenance = maintenance
    this.#splitKeys = new SplitKeyRequests(store)
    this.#transfers = new LeadershipTransfers(store)
    this.#shardRequests = new ShardRequests({
      storeId: store.id,
      compactEntries: store.options.raft.compactEntries ?? DEFAULTS.raft.compactEntries,
      replicas: store.replicas,
      data: store.options.data,
      drainBacklog: () => store.loop.admission.drainBacklog(),
      wake: (replica) => store.loop.wake(replica),
      isUnreachable: (peer) => store.loop.liveness.isUnreachable(peer),
    })
    // The compiler cannot relate a handler to the kind by which it is looked up.
    this.#handlers = new Map([
      ...Object.entries(this.#ownHandlers()),
      ...kindsFor('service').map((kind) => [kind, toService]),
      ...kindsFor('driver').map((kind) => [kind, (call: Call) => this.#forwardToDriver(call)]),
    ] as [string, Handler][])
  }

  handle(call: Call): void {
    const { request } = call
    if (this.#closed) respondWithError(call, draining('none'))
    else if (this.#store.revocations.supersedes(request.revocation))
      respondWithError(call, tokenListOutdated({ leader: this.#store.id }))
    else if (request.kind === 'write' && this.#store.revocationRecord.isPending)
      respondWithError(call, { ...notReady(request.shard, REVOCATION_UNSAVED), leader: this.#store.id })
    else if (request.kind === 'write' || request.kind === 'get' || request.kind === 'scan') this.#data(call, request)
    else present(this.#handlers.get(request.kind), 'the handler of a request')(call, request)
  }

  #ownHandlers(): Handlers {
    const store = this.#store
    const read = this.#data.bind(this)
    const snapshot = this.#snapshot.bind(this)
    const view = (call: Call, request: Extract<ViewRequest, { view: unknown }>): void =>
      store.views.handle(call, request)
    const change = (call: Call, request: ShardRequest): void => {
      const replica = this.#leading(call, request.shard)
      if (replica !== undefined) this.#shardRequests.handle(replica, call, request)
    }
    return {
      list: read,
      decision: read,
      locks: read,
      execute: (call, request) => this.#execute(call, request),
      changes: (call, request) => this.#changes(call, request),

      'admit-barrier': snapshot,
      drain: snapshot,
      pin: snapshot,
      revisions: snapshot,
      'await-barrier': (call, request) => this.#awaitTurn(call, request),
      'end-drain': (call, { round }) => store.views.abandonRound(call, round),
      view,
      'read-view': view,
      'scan-view': view,
      'export-view': view,
      'discard-view-range': view,
      'admit-ingest': (call, { shard, bytes }) => {
        if (shard !== undefined) store.replicas.get(shard)?.load.expectIngest()
        store.bulk.admit(call, bytes)
      },

      'change-membership': change,
      split: change,
      'prepare-merge': change,
      'commit-merge': change,
      'fence-merge': change,
      'rollback-merge': change,
      'transfer-leader': (call, request) => this.#transfer(call, request.shard, request.store),
      'read-shard': (call, { shard }) => this.#readShard(call, shard),
      'find-middle': (call, request) => this.#findMiddle(call, request),

      describe: (call, request) => call.respond(describeAll(store, request)),
      'describe-replica': (call, { shard }) => this.#describeReplica(call, shard),
      map: (call, { isConfirmed, since }) =>
        isConfirmed === true ? this.#forwardToDriver(call) : this.#sendMap(call, since),
      'learn-settings': (call, { config }) => {
        store.settings.acceptPush(config)
        store.revocationRecord.defer(0, () => {
          if (store.revocationRecord.isDurable) call.respond({ kind: 'done' })
          else respondWithError(call, notReady(PLACEMENT_SHARD, REVOCATION_UNSAVED))
        })
      },
      'cached-settings': (call) => call.respond({ kind: 'cached-settings', config: store.settings.config }),
      upkeep: (call, { compact }) => this.#runMaintenance(call, compact),
      'store-leaves': (call, request) => store.shutdown.onAnnouncement(call, request),
      'store-room': (call, request) => store.reserve.onPeerState(call, request),
      identify: (call, request) =>
        call.respond({ kind: 'identity', instance: store.options.identify?.(request.store) }),
      recall: (call, request) => serveDiagnostics(store, call, request),
    }
  }

  #changes(call: Call, request: RequestOf<'changes'>): void {
    const replica = this.#dataReplica(call, request.shard)
    if (replica !== undefined) this.#store.loop.polls.submit(replica, call, request)
  }

  #execute(call: Call, request: ExecuteRequest): void {
    if (request.shard !== ANY_STORE) {
      const replica = this.#dataReplica(call, request.shard)
      if (replica === undefined || !this.#serves(call, replica, request.rangeEpoch)) return
    }
    if (request.machine === 'queues/purge') this.#audit(call)
    const { executor } = this.#store
    if (executor === undefined) respondWithError(call, notReady(request.shard, 'the store is starting'))
    else executor.submit(request, call)
  }

  #describeReplica(call: Call, shard: number): void {
    const replica = this.#store.replicas.get(shard)
    if (replica === undefined) this.#rejectMissing(call, shard)
    else call.respond({ kind: 'describe-replica', replica: describeReplica(this.#store, replica) })
  }

  #sendMap(call: Call, since: number): void {
    const { map, leaders } = this.#store.map
    call.respond({ kind: 'map', map: map.version > since ? map : undefined, leaders })
  }

  #forwardToDriver(call: Call): void {
    const { placement } = this.#store
    if (placement !== undefined) placement.handle(call)
    else respondWithError(call, notLeader(PLACEMENT_SHARD, this.#store.map.leaders[PLACEMENT_SHARD]))
  }

  /** Completes the pending leadership transfers of a replica whose leader has changed. */
  leadershipChanged(replica: Replica): void {
    this.#transfers.leadershipChanged(replica)
  }

  /** Fails requests whose deadline has passed or whose group has lost its quorum. Called several times per second. */
  sweep(nowMs: number): void {
    this.#store.loop.polls.sweep(nowMs)
    this.#store.loop.reads.sweep(nowMs)
    this.#store.loop.admission.sweep(nowMs)
    for (const replica of this.#store.loop.active) {
      if (replica.writes.size === 0 && replica.reads.size === 0) continue
      const leaderlessMs = replica.leaderlessSinceMs === undefined ? 0 : nowMs - replica.leaderlessSinceMs
      const { group } = replica
      const isOverdue = (call: Call): boolean => call.deadlineMs <= nowMs
      if (leaderlessMs > QUORUM_LOST_AFTER_MS)
        failPending(replica, (outcome) => quorumLost(group, outcome, leaderlessMs))
      else failPending(replica, (outcome) => deadlinePassed(group, outcome), isOverdue)
      if (!replica.isLeader) this.#redirectOverdueReads(replica, nowMs)
    }
    this.#transfers.sweep(nowMs)
  }

  /** Redirects overdue follower reads to the leader. */
  #redirectOverdueReads(replica: Replica, nowMs: number): void {
    const { reads, followerReads } = replica
    for (const call of reads.remove(({ arrivedMs }) => followerReads.isOverdue(arrivedMs, nowMs)))
      this.#rejectNotLeader(call, replica)
    if (reads.wantsRound) this.#store.loop.wake(replica)
  }

  /** Fails all pending requests of a replica that was taken out of service. */
  replicaRemoved(replica: Replica, reason: string): void {
    const { group } = replica
    failPending(replica, (outcome) => (outcome === 'unknown' ? outcomeUnknown(group) : replicaDamaged(group, reason)))
    this.#transfers.replicaRemoved(replica, reason)
  }

  /** Fails all pending requests and rejects new ones. */
  stop(): void {
    this.#closed = true
    this.#store.loop.polls.close()
    this.#store.loop.reads.close()
    this.#store.loop.admission.close()
    this.#store.loop.contention.close()
    for (const replica of this.#store.replicas.values()) failPending(replica, draining)
    this.#transfers.close()
  }

  /** Returns the initialised replica of a data shard, or rejects the call and returns undefined. */
  #dataReplica(call: Call, shard: number): Replica | undefined {
    const replica = this.#store.replicas.get(shard)
    if (replica !== undefined && shard !== PLACEMENT_SHARD && replica.isInitialised) return replica
    this.#rejectMissing(call, shard)
    return undefined
  }

  #data(call: Call, request: RequestOf<'write' | 'get' | 'scan' | 'list' | 'decision' | 'locks'>): void {
    const replica = this.#dataReplica(call, request.shard)
    if (replica === undefined) return
    if ((request.kind === 'get' || request.kind === 'scan') && request.consistency === 'stale') {
      this.#store.loop.stale.submit(replica, call)
      return
    }
    if (!replica.isLeader && call instanceof LocalCall && replica.followerReads.accept(replica, request)) {
      this.#store.loop.submitRead(replica, call)
      return
    }
    if (!this.#serves(call, replica, request.rangeEpoch)) return
    if (request.kind === 'write') {
      if (isRangeDelete(request.command)) this.#audit(call)
      const rejection =
        this.#unreadable(replica, request.command) ??
        (request.usesReserve ? undefined : this.#store.reserve.rejection(replica, request.command))
      if (rejection !== undefined) respondWithError(call, rejection)
      else if (this.#store.loop.admission.admit(replica, call, request)) this.#store.loop.submitWrite(replica, call)
    } else this.#store.loop.submitRead(replica, call)
  }

  /** A call that has waited is handled again, but audited once. */
  #audit(call: Call): void {
    call.onReply ??= this.#store.options.auditDelete?.(call)
  }

  /** Whether the replica is an unfrozen leader at the caller's range epoch. Rejects the call otherwise. */
  #serves(call: Call, replica: Replica, rangeEpoch: number): boolean {
    if (!replica.isLeader) this.#rejectNotLeader(call, replica)
    else if (rangeEpoch !== replica.shard.epoch.range)
      respondWithError(call, staleEpoch(replica.group, replica.successors))
    else if (replica.merging !== undefined) respondWithError(call, frozenForMerge(replica.group, this.#store.id))
    else return true
    return false
  }

  /** A drain or pin starts on all requested shards or on none. */
  #snapshot(call: Call, request: Extract<ViewRequest, { shards: unknown }>): void {
    const replicas: Replica[] = []
    for (const { shard, rangeEpoch } of request.shards) {
      const replica = this.#dataReplica(call, shard)
      if (replica === undefined || !this.#serves(call, replica, rangeEpoch)) return
      replicas.push(replica)
    }
    if (request.kind === 'admit-barrier') this.#store.views.admit(call, replicas)
    else if (request.kind === 'drain') this.#store.views.drain(call, replicas, request.round)
    else if (request.kind === 'revisions') this.#store.views.revisions(call, replicas, request)
    else this.#store.views.pin(call, replicas, request)
  }

  #awaitTurn(call: Call, request: RequestOf<'await-barrier'>): void {
    const replica = this.#leading(call, request.shard)
    if (replica !== undefined) this.#store.loop.contention.awaitTurn(replica, call, request)
  }

  /** Rejects a command that this store cannot apply. In the log, it would stop its replica. */
  #unreadable({ group, machine }: Replica, command: Uint8Array): ErrorValue | undefined {
    const unknown = machine.unknown?.(command)
    return unknown === undefined ? undefined : unknownCommand(group, unknown)
  }

  #readShard(call: Call, shard: number): void {
    const into = this.#store.mergedInto(shard)
    if (into !== undefined) {
      call.respond({ kind: 'merged', into })
      return
    }
    const replica = this.#leading(call, shard)
    if (replica !== undefined) this.#store.loop.submitRead(replica, call)
  }

  /** Returns the replica if it is an unfrozen leader at `rangeEpoch`, or rejects the call and returns undefined. */
  servingLeader(call: Call, shard: number, rangeEpoch: number): Replica | undefined {
    const replica = this.#dataReplica(call, shard)
    return replica !== undefined && this.#serves(call, replica, rangeEpoch) ? replica : undefined
  }

  #findMiddle(call: Call, { shard, by }: RequestOf<'find-middle'>): void {
    const replica = this.#leading(call, shard)
    if (replica !== undefined) this.#splitKeys.handle(call, replica, by)
  }

  #runMaintenance(call: Call, compact: number | undefined): void {
    const refuse = (reason: string): void => respondWithError(call, notReady(compact ?? PLACEMENT_SHARD, reason))
    this.#maintenance.flushAndCompact(compact).then(
      (reason) => (reason === undefined ? call.respond({ kind: 'done' }) : refuse(reason)),
      (error: unknown) => {
        refuse(`applied writes could not be flushed: ${String(error)}`)
        // A disk failure already stops the store. Any other error is a bug and must crash the process.
        if (!(error instanceof DataStoreError)) throw error
      },
    )
  }

  /** Returns the local replica if it is the leader, or rejects the call and returns undefined. */
  #leading(call: Call, shard: number): Replica | undefined {
    const replica = this.#store.replicas.get(shard)
    if (replica?.isLeader === true) return replica
    if (replica === undefined) this.#rejectMissing(call, shard)
    else this.#rejectNotLeader(call, replica)
    return undefined
  }

  #rejectMissing(call: Call, shard: number): void {
    const damage = this.#store.damaged.get(shard)
    if (damage !== undefined) respondWithError(call, replicaDamaged(shard, damage))
    else respondWithError(call, shardNotHere(shard, this.#knownOf(shard)))
  }

  /** Returns the shards that hold this shard's keys, to this store's knowledge. */
  #knownOf(shard: number): readonly Shard[] {
    const into = this.#store.mergedInto(shard)
    const target = into === undefined ? undefined : this.#store.replicas.get(into)
    return target === undefined ? this.#store.map.map.shards.filter(({ id }) => id === shard) : [target.shard]
  }

  #rejectNotLeader(call: Call, replica: Replica): void {
    const leaderlessMs =
      replica.leaderlessSinceMs === undefined ? 0 : this.#store.options.clock.nowMs() - replica.leaderlessSinceMs
    if (leaderlessMs > QUORUM_LOST_AFTER_MS) respondWithError(call, quorumLost(replica.group, 'none', leaderlessMs))
    else respondWithError(call, notLeader(replica.group, replica.leaderStore))
  }

  #transfer(call: Call, shard: number, target: string): void {
    const replica = this.#leading(call, shard)
    if (replica !== undefined) this.#transfers.start(call, replica, target)
  }
}

/** Fails the matching requests of a replica. A write that has been proposed may still be applied. */
function failPending(
  { writes, reads }: Replica,
  errorFor: (outcome: 'none' | 'unknown') => ErrorValue,
  matches = (_: Call): boolean => true,
): void {
  for (const { call, proposed } of writes.remove(matches))
    respondWithError(call, errorFor(proposed ? 'unknown' : 'none'))
  for (const call of reads.remove(matches)) respondWithError(call, errorFor('none'))
}
