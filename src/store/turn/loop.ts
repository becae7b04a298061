/**
 * The store loop, which performs the effects of all Raft groups of a store. A store hosts thousands of groups, and the
 * Raft cores and state machines only return their effects as data. With a loop per group, each would need its own
 * timer, fsync and messages. Here, all groups share one tick timer, one log write (group commit), one engine read and
 * one frame per peer.
 *
 * Frames, requests and completed I/O queue their work and schedule a *turn*, one synchronous iteration of the loop:
 *
 * 1. Deliver the queued Raft messages.
 * 2. Tick the active replicas, if a tick is due. Messages come first, so that after a process stall a queued heartbeat
 *    still prevents an election. Quiescent replicas get no ticks (`StoreLiveness`).
 * 3. For each dirty replica: propose its queued writes unless a log write is running, and confirm its reads
 *    (`submission.ts`, `read-rounds.ts`); handle its `Ready`; apply committed entries (`applier.ts`); and serve the
 *    requests that waited for them (`read-server.ts`).
 * 4. Start one log write for all groups, unless one is running.
 * 5. Admit waiting writes (`admission.ts`). The next turn proposes them.
 * 6. Start one batched engine read for the keys that are not in memory.
 * 7. Flush the transport.
 *
 * When the log write completes, the loop releases the votes and acknowledgements that waited for it, and wakes their
 * replicas. The writes that arrived meanwhile share the next one.
 *
 * Invariants, beside the duties that `src/raft/raft-node.ts` gives its host:
 *
 * - Term and vote are durable before a vote is sent, and entries before they are acknowledged. A leader sends entries
 *   before its own sync, but counts itself towards the quorum only afterwards.
 * - Entries are applied in order, without gaps, and once. Their writes are visible before they are flushed, because the
 *   log can replay them.
 * - While a replica installs a Raft snapshot, the loop takes no `Ready` from it, applies nothing and serves no reads.
 *
 * Failures:
 *
 * - A failed log write stops the store and acknowledges nothing. An fsync is never retried, because Linux may report
 *   the unwritten pages as clean.
 * - If a log write takes a second, the leaders stop sending heartbeats and the store stops requesting support, so that
 *   other replicas take over. `StallGuard` handles a disk that hangs for longer.
 * - Corruption stops only the affected replica (`isolateFault`). Any other exception is a bug, and ends the process.
 *
 * An object that survives two young-generation collections costs far more than one that dies at once. The loop
 * therefore releases memory early, and creates no promise or timer for an ordinary entry. Request deadlines are swept
 * every 100 ms (`RequestHandler.sweep`) instead of being timed individually.
 */
import { PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import {
  assert,
  type Clock,
  present,
  type RpcRecorder,
  SuspendAwareClock,
  silentTracer,
  type Timer,
} from '../../base/index.ts'
import { type AppendAck, type AppendWork, LogRollbackError, type Message, type Ready } from '../../raft/index.ts'
import type { LogStore } from '../../storage/index.ts'
import type { Transport } from '../../transport/index.ts'
import { ContentionManager } from '../contention/contention-manager.ts'
import { StoreLiveness } from '../liveness/store-liveness.ts'
import { adoptSnapshot, beginInstall } from '../raft-snapshots/install-snapshot.ts'
import { OfferedSnapshots } from '../raft-snapshots/offered-snapshots.ts'
import type { ReceivedSnapshot } from '../raft-snapshots/snapshot-receiver.ts'
import type { SnapshotSender } from '../raft-snapshots/snapshot-sender.ts'
import type { Call, LogWrite } from '../replica/call.ts'
import { corruptionIn, rethrow } from '../replica/corruption.ts'
import { INITIAL_INDEX } from '../replica/initial-state.ts'
import type { Replica } from '../replica/replica.ts'
import { Admission } from './admission.ts'
import { Applier } from './applier.ts'
import { ApplyReads } from './apply-reads.ts'
import { ChangePolls } from './change-polls.ts'
import { ChangeRetention } from './change-retention.ts'
import { ElectionLimiter } from './election-limiter.ts'
import { Fetcher } from './fetcher.ts'
import type { LoopHooks, LoopOptions } from './loop-hooks.ts'
import { type LoopStats, newLoopStats } from './loop-stats.ts'
import { Outgoing } from './outgoing.ts'
import { ReadRounds } from './read-rounds.ts'
import { ReadScheduler } from './read-scheduler.ts'
import { ReadServer } from './read-server.ts'
import { RecentlyActive } from './recently-active.ts'
import { recordReceived } from './rpc-recording.ts'
import { SlowWrites } from './slow-writes.ts'
import { StaleReads } from './stale-reads.ts'
import { beginReads, confirmSequel, confirmVouched, proposeWrites, rejectReads } from './submission.ts'
import { TickScheduler } from './tick-scheduler.ts'
import { TracedWrites } from './traced-writes.ts'
import { emitLogEvents, recordLeadership, recordSync } from './turn-events.ts'

/** Raft responses that must not be delivered before the log write is durable. */
interface PendingAppend {
  readonly replica: Replica
  readonly responses: readonly Message[]
  readonly ack: AppendAck | undefined
}

/** Maximum time for which append messages wait for a running log write. */
const LATE_TURN_MS = 1
/** A log write that takes this long indicates a stalled disk. */
const LOG_STALLED_MS = 1_000

export class Loop {
  readonly stats: LoopStats = newLoopStats()
  readonly traces: TracedWrites
  readonly stale: StaleReads
  readonly recentlyActive = new RecentlyActive()
  /** Tracks store-level liveness, which lets idle groups quiesce. */
  readonly liveness: StoreLiveness
  /** Retains the change history of watched shards. */
  readonly retention: ChangeRetention
  readonly polls: ChangePolls
  readonly slow = new SlowWrites()
  readonly contention: ContentionManager
  readonly #options: LoopOptions
  readonly #clock: Clock
  readonly #log: LogStore
  readonly #transport: Transport
  readonly #rpc: RpcRecorder | undefined
  readonly #hooks: LoopHooks
  readonly reads: ReadScheduler
  readonly admission: Admission
  readonly #fetcher: Fetcher
  readonly #applyReads: ApplyReads
  readonly #applier: Applier
  readonly #reader: ReadServer
  readonly #rounds: ReadRounds
  readonly #replicas: ReadonlyMap<number, Replica>
  readonly #snapshots = new OfferedSnapshots()
  readonly #outgoing: Outgoing
  #messages: { readonly replica: Replica; readonly message: Message }[] = []
  #dirty: Replica[] = []
  /** Replicas that receive Raft ticks. */
  readonly #ticking = new Set<Replica>()
  readonly #heartbeatTicks: number
  #ticks = 0
  readonly #elections = new ElectionLimiter<Replica>()
  #unsynced: PendingAppend[] = []
  #unwritten: (() => void)[] = []
  /** Replicas whose queued writes wait for the running log write to complete. */
  readonly #held: Replica[] = []
  #syncing = false
  /** Timing record of the next log write. */
  #logWrite: LogWrite = { startedMs: undefined, durableMs: undefined }
  #syncStartedMs = 0
  #scheduled = false
  readonly #ticker: TickScheduler
  #lateTimer: Timer | undefined
  #stopped = false
  #nowMs = 0

  constructor(options: LoopOptions) {
    this.#options = options
    this.#clock = options.clock
    this.#log = options.log
    this.#transport = options.transport
    this.#rpc = options.rpc
    this.traces = new TracedWrites(options.tracer ?? silentTracer, options.clock)
    this.#outgoing = new Outgoing(options.transport, options.rpc, this.stats, this.traces)
    this.#hooks = options.hooks
    this.#replicas = options.replicas
    const wake = (replica: Replica): void => this.wake(replica)
    const damaged = (replica: Replica, reason: string): void => this.#hooks.replicaDamaged(replica, reason)
    this.#fetcher = new Fetcher(options.data, rethrow)
    this.#applyReads = new ApplyReads(options.data, this.#fetcher, () => this.#schedule())
    this.admission = new Admission(options, this.#applyReads)
    const suspendAwareClock = new SuspendAwareClock(options.clock)
    this.retention = new ChangeRetention(options.clock, options.watchHistoryBytes)
    this.polls = new ChangePolls({
      clock: options.clock,
      retention: this.retention,
      leasedReadIndex: (replica) => this.liveness.leasedReadIndex(replica),
      submitRead: (replica, call) => this.submitRead(replica, call),
      submitWrite: (replica, call) => this.submitWrite(replica, call),
    })
    this.contention = new ContentionManager({
      ...options,
      wake,
      resubmit: (call) => this.#hooks.resume(call),
      resolve: (lock) => this.#hooks.resolveLock(lock),
      proposeSoon: (replica) => this.#proposeSoon(replica),
    })
    this.#applier = new Applier(
      options.data,
      options.clock,
      this.#applyReads,
      wake,
      options.hooks,
      damaged,
      this.traces,
      this.retention,
      this.slow,
      this.contention,
    )
    this.reads = new ReadScheduler(options.memory, options.clock, () => this.#fetcher.flush())
    this.#reader = new ReadServer(
      options,
      suspendAwareClock,
      this.#fetcher,
      damaged,
      this.traces,
      this.polls,
      this.contention,
      this.reads,
    )
    this.#rounds = new ReadRounds(options.clock, () => this.#schedule(), wake)
    this.stale = new StaleReads(options.clock, suspendAwareClock, this.#serveStale.bind(this), wake)
    this.#heartbeatTicks = options.raft.heartbeatTicks
    this.liveness = new StoreLiveness({
      ...options,
      suspendAwareClock,
      electionMs: options.raft.electionTicks * options.raft.tickMs,
      tickMs: options.raft.tickMs,
      isLeasing: options.raft.reads === 'lease',
      wake,
      isolateFault: (replica, error) => this.isolateFault(replica, error),
      isLogStalled: () => this.#isLogStalled,
    })
    this.#ticker = this.#newTicker()
  }

  #serveStale(replica: Replica, calls: readonly Call[]): void {
    this.recentlyActive.add(replica)
    this.#reader.serve(replica, calls)
    this.#schedule()
  }

  #newTicker(): TickScheduler {
    return new TickScheduler({
      clock: this.#clock,
      isAwake: () => this.#ticking.size > 0 || this.#elections.hasWaiting || !this.traces.isIdle,
      idleMs: (nowMs) => this.liveness.idleMs(nowMs),
      due: () => this.#schedule(),
    })
  }

  /** Replicas with Raft activity or pending requests. All others are quiescent. */
  get active(): ReadonlySet<Replica> {
    return this.#ticking
  }

  /** `tickMs` is the length of one Raft tick. */
  start(tickMs: number, sender: SnapshotSender): void {
    this.#outgoing.snapshots = sender
    this.#ticker.start(tickMs)
  }

  /** When the running log write started, if there is one. */
  get syncStartedMs(): number | undefined {
    return this.#syncing ? this.#syncStartedMs : undefined
  }

  get #isLogStalled(): boolean {
    return this.#syncing && this.#clock.nowMs() - this.#syncStartedMs >= LOG_STALLED_MS
  }

  stop(): void {
    this.#stopped = true
    this.#ticker.stop()
    this.#lateTimer?.cancel()
    this.#rounds.stop()
    this.contention.stop()
    this.stale.close()
    this.retention.stop()
  }

  /** Marks the replica as dirty and schedules a turn. */
  wake(replica: Replica): void {
    if (!replica.dirty) {
      replica.dirty = true
      this.#dirty.push(replica)
      this.#keepTicking(replica)
    }
    this.#schedule()
  }

  /** Takes the replica out of quiescence. Request deadlines are enforced only for ticking replicas. */
  #keepTicking(replica: Replica): void {
    if (replica.isTicking) return
    replica.isTicking = true
    this.#ticking.add(replica)
    this.recentlyActive.add(replica)
    this.#ticker.resume()
    if (this.#ticking.size === 1) this.#hooks.becameActive()
  }

  /** Queues an incoming Raft message. */
  receive(replica: Replica, message: Message): void {
    this.stats.messagesReceived++
    recordReceived(this.#rpc, replica, message)
    this.traces.acknowledged(replica, message)
    this.#messages.push({ replica, message })
    // During a log write, appends and their replies wait for the turn that follows it, which batches the resulting
    // messages into one frame per store. The wait is bounded, so that a slow local disk cannot delay a quorum of other
    // stores.
    if (this.#syncing && (message.type === 'AppendEntries' || message.type === 'AppendEntriesReply'))
      this.#scheduleLate()
    else this.#schedule()
  }

  submitWrite(replica: Replica, call: Call): void {
    if (this.contention.tryDefer(replica, call)) return
    replica.writes.enqueue(call)
    this.#proposeSoon(replica)
  }

  #proposeSoon(replica: Replica): void {
    if (!this.#syncing) this.wake(replica)
    else if (!replica.held) this.#postponeWrites(replica)
  }

  submitRead(replica: Replica, call: Call): void {
    if (!confirmSequel(replica, call, this.#options.storeId) && !confirmVouched(replica, call))
      replica.reads.enqueue(call)
    this.wake(replica)
  }

  /**
   * Schedules a log write that no replica waits for, such as records moved by log garbage collection. Calls `written`
   * once everything appended so far is durable.
   */
  writeSoon(written?: () => void): void {
    if (written !== undefined) this.#unwritten.push(written)
    if (this.#log.dirty || written !== undefined) this.#schedule()
  }

  /** Releases all loop state of a replica that has left the store. */
  forget(replica: Replica): void {
    this.liveness.replicaRemoved(replica)
    this.#ticker.resume()
    this.polls.replicaRemoved(replica)
    this.contention.leadershipLost(replica)
    this.#snapshots.drop(replica)
  }

  /** Offers a completely received Raft snapshot to the core, which may ignore it. */
  offerSnapshot(replica: Replica, snapshot: ReceivedSnapshot): void {
    this.receive(replica, this.#snapshots.offer(replica, snapshot))
  }

  #schedule(): void {
    if (this.#scheduled || this.#stopped) return
    this.#scheduled = true
    this.#clock.soon(() => this.#turn())
  }

  #scheduleLate(): void {
    this.#lateTimer ??= this.#clock.after(LATE_TURN_MS, () => {
      this.#lateTimer = undefined
      this.#schedule()
    })
  }

  #turn(): void {
    this.#scheduled = false
    this.#lateTimer?.cancel()
    this.#lateTimer = undefined
    if (this.#stopped) return
    this.stats.turns++
    this.#rpc?.assignTimestamps()
    this.#nowMs = this.#clock.nowMs()
    this.#drain()
    if (this.#ticker.isDue) this.#tick()
    this.#rounds.widenOverdue(this.#nowMs)
    const dirty = this.#dirty
    this.#dirty = []
    for (const replica of dirty) {
      if (!replica.dirty) assert(false, `group ${replica.group} is listed twice for one turn`)
      replica.dirty = false
      try {
        this.#process(replica)
      } catch (error) {
        this.isolateFault(replica, error)
      }
    }
    this.#sync()
    this.admission.dispatch(this.#nowMs)
    this.#applyReads.dispatch()
    this.#fetcher.flush()
    this.#transport.flush()
    // Completion of the log write triggers another turn, which flushes the transport.
    if (this.#syncing) this.#transport.holdUntilFlush()
    this.#rpc?.assignTimestamps()
    this.stats.busyMs += this.#clock.nowMs() - this.#nowMs
  }

  #drain(): void {
    const messages = this.#messages
    if (messages.length === 0) return
    this.#messages = []
    for (const { replica, message } of messages) {
      if (replica.isRetired) continue
      const reply = replica.isTicking || replica.installing ? undefined : replica.raft.quiescentReply(message)
      if (reply !== undefined) {
        this.#outgoing.send(replica, reply)
        continue
      }
      if (message.type === 'HeartbeatReply') this.#rounds.onReply(replica, message, this.#nowMs)
      this.#step(replica, message)
      this.wake(replica)
    }
  }

  #step(replica: Replica, message: Message): void {
    if (message.type === 'PreVote' || message.type === 'RequestVote')
      this.liveness.beforeVoteRequest(replica, message.from)
    try {
      const { raft } = replica
      const committed = raft.commitIndex
      raft.step(message)
      const isUpToDate =
        message.type === 'AppendEntries'
          ? message.term === raft.term && raft.commitIndex >= message.leaderCommit
          : raft.commitIndex > committed && raft.role === 'leader'
      if (isUpToDate) replica.upToDateMs = this.#nowMs
    } catch (error) {
      this.isolateFault(replica, error)
    }
  }

  #tick(): void {
    this.#ticks++
    this.#elections.begin(this.#ticker.take(this.#nowMs), (replica) => this.#keepTicking(replica))
    this.traces.sweep(this.#nowMs)
    this.liveness.tick(this.#nowMs)
    const isLogStalled = this.#isLogStalled
    for (const replica of this.#ticking) {
      // A leader with a stalled disk must stop sending heartbeats, so that another replica can take over.
      if (isLogStalled && replica.raft.isLeader) continue
      if (replica.isRetired || !this.#tickReplica(replica)) {
        replica.isTicking = false
        this.#ticking.delete(replica)
      }
    }
    this.liveness.flush()
    this.#ticker.handled()
  }

  /** Returns false if the replica needs no more ticks until it is woken. */
  #tickReplica(replica: Replica): boolean {
    const { raft } = replica
    if (raft.isAboutToCampaign && replica.group !== PLACEMENT_SHARD) {
      // Repeated campaigns go last: their group may lack a quorum, and must not delay groups that have one.
      const rank = raft.role === 'follower' ? replica.rank : Number.POSITIVE_INFINITY
      if (!this.#elections.take(replica, rank)) return hasWork(replica)
    }
    try {
      // A tick can encounter corruption, because a replica reads its unapplied entries before it campaigns.
      raft.tick()
    } catch (error) {
      this.isolateFault(replica, error)
    }
    if (raft.hasReady()) this.wake(replica)
    const isQuiescent = this.liveness.tryQuiesce(replica, (this.#ticks + replica.group) % this.#heartbeatTicks === 0)
    return !isQuiescent || hasWork(replica)
  }

  #process(replica: Replica): void {
    this.contention.beforePropose(replica)
    if (replica.installing || this.#replicas.get(replica.group) !== replica) return
    // Proposals accumulate during a log write. They could not be persisted any earlier, and will share one frame.
    if (!this.#syncing)
      this.stats.writesProposed += proposeWrites(
        replica,
        this.traces,
        this.#options.time,
        this.#logWrite,
        this.contention,
        this.#nowMs,
      )
    const readsWait = !beginReads(replica, this.liveness, this.#rounds, this.#nowMs)
    if (replica.raft.hasReady()) this.#handleReady(replica, replica.raft.ready())
    // The Ready may have started a snapshot installation. Reads must wait for it.
    if (replica.installing) return
    this.#apply(replica)
    this.#serveWaiters(replica)
    if (replica.raft.hasReady() || (!readsWait && replica.reads.wantsRound)) this.wake(replica)
    if (replica.writes.hasQueued && !replica.held) this.#postponeWrites(replica)
  }

  #apply(replica: Replica): void {
    const appliedBefore = replica.appliedIndex
    if (!this.#applier.run(replica)) return
    this.stats.entriesApplied += replica.appliedIndex - appliedBefore
    this.contention.afterApply(replica)
    // Queued writes may have waited for these entries.
    if (replica.writes.hasQueued && !this.#syncing) this.wake(replica)
  }

  /** Resumes everything that waits for the applied index, which a completed fetch also advances between turns. */
  #serveWaiters(replica: Replica): void {
    // The initial state has the same term as the first leader, but is not one of its entries.
    if (replica.seenAppliedTerm !== replica.appliedTerm && replica.appliedIndex > INITIAL_INDEX) {
      replica.seenAppliedTerm = replica.appliedTerm
      this.#hooks.termApplied(replica)
    }
    if (replica.freshness.settle(replica.appliedIndex)) {
      this.stale.settled(replica)
      this.#hooks.refreshed(replica)
    }
    if (replica.polls !== undefined) this.polls.wakeWaiters(replica, replica.polls)
    this.contention.wakeWaiters(replica)
    replica.barrier?.afterTurn(replica.group)
    const servable = replica.reads.takeServable(replica.appliedIndex)
    if (servable === undefined) return
    this.stats.readsServed += servable.length
    this.#reader.serve(replica, servable)
  }

  /** Confines corruption to the affected replica, and reports a rolled-back log. Rethrows any other error as a bug. */
  isolateFault(replica: Replica, error: unknown): void {
    if (error instanceof LogRollbackError) this.#hooks.logRolledBack(error.message)
    else this.#hooks.replicaDamaged(replica, corruptionIn(error) ?? rethrow(error))
  }

  /** Postpones the replica's queued writes until the running log write completes. */
  #postponeWrites(replica: Replica): void {
    this.#keepTicking(replica)
    replica.held = true
    this.#held.push(replica)
  }

  #handleReady(replica: Replica, ready: Ready): void {
    if (ready.mode !== 'async') assert(false, `group ${replica.group}: the Raft core must use asynchronous storage`)
    if (ready.softState !== undefined) this.#leadershipChanged(replica)
    emitLogEvents(this.#options.events, replica, ready)
    for (const message of ready.messages) this.#outgoing.send(replica, message)
    const append = ready.append
    if (append !== undefined) {
      if (append.snapshot !== undefined) {
        this.#install(replica, append)
      } else {
        this.#append(replica, append)
      }
    }
    this.#snapshots.discardUnwanted(replica)
    if (ready.apply !== undefined) replica.queue.push(ready.apply.entries, this.#nowMs)
    for (const { readId, index } of ready.readStates) replica.roundConfirmed(readId, index)
  }

  #append(replica: Replica, append: AppendWork): void {
    if (append.mustSync || append.snapshot !== undefined) {
      replica.log.log.append(append.entries, append.hardState ?? replica.unwrittenState)
      replica.unwrittenState = undefined
    } else if (append.hardState !== undefined) {
      // Only the commit index changed. It needs no write of its own, because it is learned again after a restart.
      replica.unwrittenState = append.hardState
    }
    // A response that adds nothing to the log must still wait for earlier appends.
    this.#unsynced.push({ replica, responses: append.responses, ack: append.ack })
  }

  #leadershipChanged(replica: Replica): void {
    const change = recordLeadership(replica, this.#nowMs, this.#options.events)
    if (change.won) this.stats.elections++
    if (change.lost) {
      this.liveness.leadershipLost(replica, replica.raft.term)
      rejectReads(replica)
      this.polls.leadershipLost(replica)
      this.#outgoing.snapshots?.cancel(replica)
      this.contention.leadershipLost(replica)
      // The next turn redirects the queued writes to the new leader.
      if (replica.writes.hasQueued) this.wake(replica)
    }
    if (change.hasChanged) replica.reads.restartRound()
    if (change.hasChanged) this.stats.leadershipChanges++
    if (change.hasChanged) this.#hooks.leadershipChanged(replica)
  }

  #sync(): void {
    if (this.#syncing || (this.#unsynced.length === 0 && this.#unwritten.length === 0 && !this.#log.dirty)) return
    const pending = this.#unsynced
    const unwritten = this.#unwritten
    this.#unsynced = []
    this.#unwritten = []
    if (!this.#log.dirty) {
      // Everything these responses depend on is already durable.
      for (const written of unwritten) written()
      this.#durable(pending)
      return
    }
    const startedMs = this.#clock.nowMs()
    const logWrite = this.#logWrite
    logWrite.startedMs = startedMs
    this.#logWrite = { startedMs: undefined, durableMs: undefined }
    this.#syncing = true
    this.#syncStartedMs = startedMs
    this.#log.sync((error) => {
      this.#syncing = false
      if (this.#stopped) return
      logWrite.durableMs = this.#clock.nowMs()
      recordSync(this.#options.events, this.stats, logWrite.durableMs - startedMs)
      if (error !== undefined) {
        // Drop the responses in `pending`: nothing may be acknowledged after a failed write.
        this.#stopped = true
        this.#ticker.stop()
        this.#hooks.logFailed(error)
        return
      }
      for (const written of unwritten) written()
      this.#durable(pending)
      for (const replica of this.#held) {
        replica.held = false
        this.wake(replica)
      }
      this.#held.length = 0
      this.#schedule()
    })
  }

  #durable(pending: readonly PendingAppend[]): void {
    for (const { replica, responses, ack } of pending) {
      for (const message of responses) {
        if (message.to === replica.id) this.#step(replica, message)
        else this.#outgoing.send(replica, message)
      }
      this.traces.durable(replica, ack)
      if (ack !== undefined) replica.raft.appended(ack)
      this.wake(replica)
    }
  }

  /** Installs a snapshot that the core has accepted. The data is replaced before the log is reset. */
  #install(replica: Replica, append: AppendWork): void {
    const meta = present(append.snapshot, 'the snapshot of the Ready')
    assert(!replica.installing, `group ${replica.group} is already installing a Raft snapshot`)
    const snapshot = this.#snapshots.take(replica, meta)
    beginInstall(replica)
    snapshot.install().then(
      () => {
        if (this.#stopped) return
        const { record } = snapshot
        adoptSnapshot(replica, record, meta, this.#hooks.createMachine(record.shard, record.machine))
        this.retention.resume(replica)
        this.#append(replica, append)
        replica.installing = false
        snapshot.confirm()
        this.#hooks.membershipChanged(replica)
        this.wake(replica)
      },
      (error: unknown) => {
        // A partially replaced replica must not continue. The data store repeats the installation at the next start.
        this.#options.logger.log('error', `installing a snapshot of group ${replica.group} failed`, {
          error: String(error),
        })
        throw error
      },
    )
  }
}

function hasWork({ dirty, writes, reads }: Replica): boolean {
  return dirty || writes.size > 0 || reads.size > 0
}
