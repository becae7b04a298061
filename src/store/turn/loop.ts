import { PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import {
  assert,
  type Clock,
  type ClusterTime,
  type EventSink,
  type Logger,
  PassedTime,
  present,
  type RpcRecorder,
  shorten,
  silentTracer,
  type Timer,
} from '../../base/index.ts'
import { type AppendAck, type AppendWork, ForgottenEntriesError, type Message, type Ready } from '../../raft/index.ts'
import type { LogStore } from '../../storage/index.ts'
import type { Transport } from '../../transport/index.ts'
import { StoreLiveness } from '../liveness/store-liveness.ts'
import type { Call, LogWrite } from '../replica/call.ts'
import type { Contention } from '../replica/contention.ts'
import { damageIn, rethrow } from '../replica/damage.ts'
import type { Replica } from '../replica/replica.ts'
import { adoptSnapshot, beginInstall } from '../snapshots/install-snapshot.ts'
import { OfferedSnapshots } from '../snapshots/offered-snapshots.ts'
import type { ReceivedSnapshot } from '../snapshots/snapshot-receiver.ts'
import type { SnapshotSender } from '../snapshots/snapshot-sender.ts'
import { Applier } from './applier.ts'
import { CampaignPace } from './campaign-pace.ts'
import { ChangeKeeper } from './change-keeper.ts'
import { ChangeQuestions } from './change-questions.ts'
import { ConflictPacing } from './conflict-pacing.ts'
import { DeferredWrites } from './deferred-writes.ts'
import { Fetcher } from './fetcher.ts'
import { LivelyReplicas } from './lively-replicas.ts'
import { LockWaits } from './lock-waits.ts'
import type { LoopHooks, LoopOptions } from './loop-hooks.ts'
import { type LoopStats, newLoopStats } from './loop-stats.ts'
import { Outgoing } from './outgoing.ts'
import { PrecedenceKeeper } from './precedence.ts'
import { Pulse } from './pulse.ts'
import { ReadServer } from './read-server.ts'
import { recordReceived } from './rpc-recording.ts'
import { SlowWrites } from './slow-writes.ts'
import { StaleReads } from './stale-reads.ts'
import { beginReads, confirmVouched, proposeWrites, refuseOvertaken, refuseReads } from './submission.ts'
import { TracedWrites } from './traced-writes.ts'
import { noteLeadership, noteLogWork, noteSync } from './turn-events.ts'

/**
 * The one loop that performs the effects of all groups of a store. A turn drains what arrived, lets time pass, proposes, takes
 * every dirty group's Ready, sends, starts one log write for all of them, applies and answers. It holds no promise, timer or closure
 * per entry. The source of something new (a frame, a request, a finished write) queues it and calls `wake`.
 *
 * Why the order matters: a turn that comes late (a long pause of the process) first hands all queued messages to the cores and only
 * then ticks them, so that a heartbeat which was waiting in the queue still prevents an election.
 */

/** What must wait until a log write is durable. */
interface PendingAppend {
  readonly replica: Replica
  readonly responses: readonly Message[]
  readonly ack: AppendAck | undefined
}

/** How long acknowledgements may wait for the end of a log write. */
const LATE_TURN_MS = 1
/** A log write that takes longer: the disk may stand still. */
const STUCK_MS = 1_000

export class Loop {
  readonly stats: LoopStats = newLoopStats()
  readonly traces: TracedWrites
  /** Serves reads from whatever a replica has applied. */
  readonly stale: StaleReads
  readonly lively = new LivelyReplicas()
  /** Watches other stores, so that groups where nothing happens need no time. */
  readonly liveness: StoreLiveness
  /** Keeps what changes in watched shards, and tells those who ask. */
  readonly keeper: ChangeKeeper
  readonly questions: ChangeQuestions
  /** Knows why writes took long. */
  readonly slow = new SlowWrites()
  /** Requests that wait until a transaction is finished. */
  readonly locks: LockWaits
  readonly precedence: PrecedenceKeeper
  readonly conflicts: ConflictPacing
  readonly #deferred: DeferredWrites
  readonly #clock: Clock
  readonly #log: LogStore
  readonly #transport: Transport
  readonly #events: EventSink
  readonly #logger: Logger
  readonly #rpc: RpcRecorder | undefined
  readonly #hooks: LoopHooks
  readonly #time: ClusterTime
  readonly #fetcher: Fetcher
  readonly #applier: Applier
  readonly #reader: ReadServer
  readonly #replicas: ReadonlyMap<number, Replica>
  readonly #snapshots = new OfferedSnapshots()
  readonly #outgoing: Outgoing
  #messages: { readonly replica: Replica; readonly message: Message }[] = []
  #dirty: Replica[] = []
  /** Those that time passes for. */
  readonly #ticking = new Set<Replica>()
  readonly #heartbeatTicks: number
  #ticks = 0
  readonly #campaigns = new CampaignPace<Replica>()
  #unsynced: PendingAppend[] = []
  #unwritten: (() => void)[] = []
  /** Replicas whose writes wait until the running log write has ended. */
  readonly #held: Replica[] = []
  #syncing = false
  /** The next one. */
  #logWrite: LogWrite = { startedMs: undefined, durableMs: undefined }
  #syncStartedMs = 0
  #scheduled = false
  readonly #pulse: Pulse
  #lateTimer: Timer | undefined
  #stopped = false
  #nowMs = 0

  constructor(options: LoopOptions) {
    this.#clock = options.clock
    this.#log = options.log
    this.#transport = options.transport
    this.#events = options.events
    this.#logger = options.logger
    this.#rpc = options.rpc
    this.traces = new TracedWrites(options.tracer ?? silentTracer, options.clock)
    this.#outgoing = new Outgoing(options.transport, options.rpc, this.stats, this.traces)
    this.#hooks = options.hooks
    this.#time = options.time
    this.#replicas = options.replicas
    const wake = (replica: Replica): void => this.wake(replica)
    const damaged = (replica: Replica, reason: string): void => this.#hooks.replicaDamaged(replica, reason)
    this.#fetcher = new Fetcher(options.data, crash)
    const passed = new PassedTime(options.clock)
    this.keeper = new ChangeKeeper(options.clock, options.watchHistoryBytes)
    this.questions = new ChangeQuestions({
      clock: options.clock,
      keeper: this.keeper,
      formats: options.formats,
      leasedReadIndex: (replica) => this.liveness.leasedReadIndex(replica),
      submitRead: (replica, call) => this.submitRead(replica, call),
      submitWrite: (replica, call) => this.submitWrite(replica, call),
    })
    const again = (replica: Replica, call: Call): void => this.#resubmit(replica, call)
    this.#deferred = new DeferredWrites(options.clock, (replica) => this.#proposeSoon(replica))
    this.locks = new LockWaits(options.clock, options.storeId, again, () => this.#deferred.release())
    this.precedence = new PrecedenceKeeper(options.clock, options.data, again)
    this.conflicts = new ConflictPacing(options.clock, options.data)
    this.#applier = new Applier(
      options.data,
      options.clock,
      this.#fetcher,
      wake,
      (replica, before) => this.#hooks.membershipChanged(replica, before),
      (replica, entry) => this.#hooks.changeShard(replica, entry),
      damaged,
      this.traces,
      this.keeper,
      this.slow,
      this.locks,
    )
    this.#reader = new ReadServer(
      options.data,
      options.clock,
      passed,
      this.#fetcher,
      damaged,
      crash,
      this.traces,
      options.time,
      this.questions,
      this.locks,
      this.precedence,
    )
    const serve = (replica: Replica, calls: readonly Call[]): void => {
      this.lively.add(replica)
      this.#reader.serve(replica, calls)
      this.#schedule()
    }
    this.stale = new StaleReads(options.clock, passed, serve, wake)
    this.#heartbeatTicks = options.raft.heartbeatTicks
    this.liveness = new StoreLiveness({
      ...options,
      passed,
      electionMs: options.raft.electionTicks * options.raft.tickMs,
      tickMs: options.raft.tickMs,
      isLeasing: options.raft.reads !== 'readIndex',
      wake,
      contain: (replica, error) => this.contain(replica, error),
      isStuck: () => this.#isStuck,
    })
    this.#pulse = this.#newPulse()
  }

  /** It has waited for somebody else, and comes as if it came now. */
  #resubmit(replica: Replica, call: Call): void {
    if (call.request.kind === 'write') this.submitWrite(replica, call)
    else this.submitRead(replica, call)
  }

  #newPulse(): Pulse {
    return new Pulse({
      clock: this.#clock,
      isAwake: () => this.#ticking.size > 0 || this.#campaigns.hasWaiting || !this.traces.isIdle,
      restMs: (nowMs) => this.liveness.restMs(nowMs),
      due: () => this.#schedule(),
    })
  }

  /** Replicas where something happens, or somebody waits. All others rest. */
  get active(): ReadonlySet<Replica> {
    return this.#ticking
  }

  /** `tickMs` is the length of one Raft tick. */
  start(tickMs: number, sender: SnapshotSender): void {
    this.#outgoing.snapshots = sender
    this.#pulse.start(tickMs)
  }

  /** The log has been writing for so long that the disk may stand still. */
  get #isStuck(): boolean {
    return this.#syncing && this.#clock.nowMs() - this.#syncStartedMs >= STUCK_MS
  }

  stop(): void {
    this.#stopped = true
    this.#pulse.stop()
    this.#lateTimer?.cancel()
    this.#deferred.stop()
    this.stale.close()
    this.keeper.stop()
  }

  /** Something changed for this replica: it gets its turn soon. */
  wake(replica: Replica): void {
    if (!replica.dirty) {
      replica.dirty = true
      this.#dirty.push(replica)
      this.#keepTicking(replica)
    }
    this.#schedule()
  }

  /** Time passes for it, and requests that wait at it are looked after. */
  #keepTicking(replica: Replica): void {
    if (replica.isTicking) return
    replica.isTicking = true
    this.#ticking.add(replica)
    this.lively.add(replica)
    this.#pulse.rouse()
    if (this.#ticking.size === 1) this.#hooks.roused()
  }

  /** A message for one of our replicas has come in. */
  receive(replica: Replica, message: Message): void {
    this.stats.messagesReceived++
    recordReceived(this.#rpc, replica, message)
    this.traces.acknowledged(replica, message)
    this.#messages.push({ replica, message })
    // While a log write is under way, new entries and acknowledgements wait for the turn that its end brings: all of them together
    // then make one frame per store instead of many. Not for long, though: a slow disk must not slow down a quorum without it.
    if (this.#syncing && (message.type === 'AppendEntries' || message.type === 'AppendEntriesReply'))
      this.#scheduleLate()
    else this.#schedule()
  }

  submitWrite(replica: Replica, call: Call): void {
    const { request } = call
    // Requests and snapshots may wait for the locks that it ends.
    const isAwaited = !this.locks.isEmpty || replica.rest !== undefined
    if (request.kind === 'write' && request.isDeferrable === true && !isAwaited && !replica.writes.hasQueued) {
      this.#deferred.add(replica, call)
      return
    }
    this.#deferred.release()
    replica.writes.enqueue(call)
    this.#proposeSoon(replica)
  }

  #proposeSoon(replica: Replica): void {
    if (!this.#syncing) this.wake(replica)
    else if (!replica.held) this.#hold(replica)
  }

  submitRead(replica: Replica, call: Call): void {
    if (!confirmVouched(replica, call)) replica.reads.enqueue(call)
    this.wake(replica)
  }

  /** The log has something to write that no replica waits for, such as what garbage collection moved. `written` is called when all that it was given so far is durable. */
  writeSoon(written?: () => void): void {
    if (written !== undefined) this.#unwritten.push(written)
    if (this.#log.dirty || written !== undefined) this.#schedule()
  }

  /** The replica goes: what was kept for it here goes too. */
  forget(replica: Replica): void {
    this.liveness.gone(replica)
    this.#pulse.rouse()
    this.questions.gone(replica)
    this.locks.gone(replica)
    this.precedence.gone(replica)
    this.#snapshots.drop(replica)
  }

  /** A whole snapshot is here; the core decides whether it is wanted. */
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
    this.#rpc?.stamp()
    this.#nowMs = this.#clock.nowMs()
    this.#drain()
    if (this.#pulse.isDue) this.#tick()
    const dirty = this.#dirty
    this.#dirty = []
    for (const replica of dirty) {
      replica.dirty = false
      try {
        this.#process(replica)
      } catch (error) {
        this.contain(replica, error)
      }
    }
    this.conflicts.look()
    this.#sync()
    this.#fetcher.flush()
    this.#transport.flush()
    // The end of the log write will bring a turn, and that a flush.
    if (this.#syncing) this.#transport.holdUntilFlush()
    this.#rpc?.stamp()
    this.stats.busyMs += this.#clock.nowMs() - this.#nowMs
  }

  #drain(): void {
    const messages = this.#messages
    if (messages.length === 0) return
    this.#messages = []
    for (const { replica, message } of messages) {
      if (replica.isRetired) continue
      this.#step(replica, message)
      this.wake(replica)
    }
  }

  #step(replica: Replica, message: Message): void {
    if (message.type === 'PreVote' || message.type === 'RequestVote') this.liveness.askedToVote(replica, message.from)
    try {
      replica.raft.step(message)
    } catch (error) {
      this.contain(replica, error)
    }
  }

  #tick(): void {
    this.#ticks++
    this.#campaigns.begin(this.#pulse.take(this.#nowMs), (replica) => this.#keepTicking(replica))
    this.traces.sweep(this.#nowMs)
    this.liveness.tick(this.#nowMs)
    const isStuck = this.#isStuck
    for (const replica of this.#ticking) {
      // Its heartbeats would keep others from leading what nobody can write to here.
      if (isStuck && replica.raft.isLeader) continue
      if (replica.isRetired || !this.#tickReplica(replica)) {
        replica.isTicking = false
        this.#ticking.delete(replica)
      }
    }
    this.liveness.flush()
    this.#pulse.handled()
  }

  /** False when time need not pass for it any more, until something happens. */
  #tickReplica(replica: Replica): boolean {
    const { raft } = replica
    if (raft.isAboutToCampaign && replica.group !== PLACEMENT_SHARD) {
      // One that has tried in vain goes last: its group may have no quorum, and must not hold up those that have.
      const rank = raft.role === 'follower' ? replica.rank : Number.POSITIVE_INFINITY
      if (!this.#campaigns.take(replica, rank)) return hasWork(replica)
    }
    try {
      // A replica that is about to campaign reads what it has not applied.
      raft.tick()
    } catch (error) {
      this.contain(replica, error)
    }
    if (raft.hasReady()) this.wake(replica)
    const rests = this.liveness.rests(replica, (this.#ticks + replica.group) % this.#heartbeatTicks === 0)
    return !rests || hasWork(replica)
  }

  #process(replica: Replica): void {
    if (replica.rest !== undefined) this.#deferred.release()
    if (replica.installing || this.#replicas.get(replica.group) !== replica) return
    // While a log write is under way new proposals gather for the next one: it could not begin earlier anyway, and one frame then
    // carries what would have been many.
    if (!this.#syncing)
      this.stats.writesProposed += proposeWrites(replica, this.traces, this.#time, this.#logWrite, this.conflicts)
    const readsWait = !beginReads(replica, this.liveness)
    if (replica.raft.hasReady()) this.#perform(replica, replica.raft.ready())
    // A snapshot takes the place of its data: whoever reads them waits until it is there.
    if (replica.installing) return
    const appliedBefore = replica.appliedIndex
    if (this.#applier.run(replica)) {
      this.stats.entriesApplied += replica.appliedIndex - appliedBefore
      if (replica.contention !== undefined && replica.writes.hasQueued) this.#compete(replica, replica.contention)
    }
    if (replica.freshness.settle(replica.appliedIndex)) this.stale.settled(replica)
    if (replica.questions !== undefined) this.questions.look(replica, replica.questions)
    if (!this.locks.isEmpty) this.locks.look(replica)
    if (!this.precedence.isEmpty) this.precedence.look(replica)
    if (replica.rest !== undefined) replica.rest.look(replica.group)
    const servable = replica.reads.takeServable(replica.appliedIndex)
    if (servable !== undefined) {
      this.stats.readsServed += servable.length
      this.#reader.serve(replica, servable)
    }
    if (replica.raft.hasReady() || (!readsWait && replica.reads.wantsRound)) this.wake(replica)
    if (replica.writes.hasQueued && !replica.held) this.#hold(replica)
  }

  /** Of the transactions that waited for others, those that can still succeed go on. */
  #compete(replica: Replica, contention: Contention): void {
    refuseOvertaken(replica, contention, this.conflicts)
    if (replica.writes.hasQueued && !this.#syncing) this.wake(replica)
  }

  /** Damage found while reading one group's log or data ends that replica, not the store. Everything else is a bug and ends the process. */
  contain(replica: Replica, error: unknown): void {
    if (error instanceof ForgottenEntriesError) this.#hooks.setBack(error.message)
    else this.#hooks.replicaDamaged(replica, damageIn(error) ?? rethrow(error))
  }

  /** Its writes are taken up when the running log write has ended. */
  #hold(replica: Replica): void {
    this.#keepTicking(replica)
    replica.held = true
    this.#held.push(replica)
  }

  #perform(replica: Replica, ready: Ready): void {
    if (ready.mode !== 'async') assert(false, `group ${replica.group}: the core runs in another storage mode`)
    if (ready.softState !== undefined) this.#leadershipChanged(replica)
    noteLogWork(this.#events, replica, ready)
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
      // Only the commit index moved. It is worth no write of its own: a restart learns it again.
      replica.unwrittenState = append.hardState
    }
    // Even an answer without anything of its own to store waits for what was stored before it.
    this.#unsynced.push({ replica, responses: append.responses, ack: append.ack })
  }

  #leadershipChanged(replica: Replica): void {
    const change = noteLeadership(replica, this.#nowMs, this.#events)
    if (change.won) this.stats.elections++
    if (change.lost) {
      this.liveness.leadershipLost(replica, replica.raft.term)
      refuseReads(replica)
      this.questions.leadershipLost(replica)
      this.#outgoing.snapshots?.stop(replica)
      // Transactions that waited for others are sent on to the next leader.
      replica.contention = undefined
      if (replica.writes.hasQueued) this.wake(replica)
    }
    if (change.isNews) replica.reads.askAgain()
    if (change.isNews) this.stats.leadershipChanges++
    if (change.isNews) this.#hooks.leadershipChanged(replica)
  }

  #sync(): void {
    if (this.#syncing || (this.#unsynced.length === 0 && this.#unwritten.length === 0 && !this.#log.dirty)) return
    const pending = this.#unsynced
    const unwritten = this.#unwritten
    this.#unsynced = []
    this.#unwritten = []
    if (!this.#log.dirty) {
      // Nothing to write: whatever these answers depend on is durable already.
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
      noteSync(this.#events, this.stats, logWrite.durableMs - startedMs)
      if (error !== undefined) {
        // Nothing that was waiting is ever acknowledged: the answers in `pending` die here.
        this.#stopped = true
        this.#pulse.stop()
        this.#hooks.logFailed(error)
        return
      }
      for (const written of unwritten) written()
      this.#durable(pending)
      for (const replica of this.#held) {
        replica.held = false
        this.wake(replica)
      }
      shorten(this.#held, 0)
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

  /** The core accepted the snapshot that was offered: replace the data, then the log, then go on. */
  #install(replica: Replica, append: AppendWork): void {
    const meta = present(append.snapshot, 'the snapshot of the Ready')
    const snapshot = this.#snapshots.take(replica, meta)
    beginInstall(replica)
    snapshot.install().then(
      () => {
        if (this.#stopped) return
        const { record } = snapshot
        adoptSnapshot(replica, record, meta, this.#hooks.createMachine(record.shard, record.machine))
        this.keeper.recall(replica)
        this.#append(replica, append)
        replica.installing = false
        snapshot.confirm()
        this.#hooks.membershipChanged(replica)
        this.wake(replica)
      },
      (error: unknown) => {
        // A half-replaced replica must not go on: the data store redoes the installation at the next start.
        this.#logger.log('error', `installing a snapshot of group ${replica.group} failed`, { error: String(error) })
        throw error
      },
    )
  }
}

function hasWork({ dirty, writes, reads }: Replica): boolean {
  return dirty || writes.size > 0 || reads.size > 0
}

function crash(error: unknown): void {
  throw error
}
