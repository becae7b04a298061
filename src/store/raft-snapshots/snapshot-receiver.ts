import type { Shard, StoreId } from '../../../shard-map/index.ts'
import { assert, type Clock, type EventSink, hull } from '../../base/index.ts'
import { type StateMachine, UnreadableStateError } from '../../machine/index.ts'
import { encodeSnapshotItem, type SnapshotItem } from '../../protocol/index.ts'
import type { Message } from '../../raft/index.ts'
import { type BulkTransfer, DataStoreError, type KeyRange, type SnapshotImport } from '../../storage/index.ts'
import type { Transport } from '../../transport/index.ts'
import { dataRange } from '../replica/initial-state.ts'
import type { Replica } from '../replica/replica.ts'
import type { ReplicaTable } from '../replica/replica-table.ts'
import { decodeStateRecord, encodeDescriptor, encodeStateRecord, type StateRecord } from '../replica/state-record.ts'
import type { ByteBudget } from './byte-budget.ts'
import { FailureStreak } from './failure-streak.ts'
import { DELAY_MS_MIN, progressTimeoutMs, TRANSFERS_MAX } from './snapshot-sender.ts'

/**
 * Receives Raft snapshots. Chunks are written to a staging area. The complete, verified snapshot is offered to the Raft
 * core, and replaces the replica's state only if the core accepts it. An interrupted transfer leaves nothing behind.
 * A snapshot that rebuilds a diverged replica goes to `ReplicaRebuild` instead of the core.
 *
 * Flow control is credit-based: a chunk is acknowledged once it is stored and the bandwidth limit allows another.
 * Transfers beyond the concurrency limit are rejected and retried by the sender. Installations count towards that
 * limit, which therefore bounds the staging files.
 */

/** Keepalives end this long after the store's last installed batch, so that a hung disk releases the sender's log. */
const INSTALL_STALL_MS_MAX = 90_000

interface Installation {
  readonly store: StoreId
  /** Repeats the acknowledgement of the last chunk, which the sender takes for progress. */
  readonly keepalive: SnapshotItem
  untilMs: number
}

interface Incoming {
  readonly store: StoreId
  readonly transfer: number
  readonly replica: Replica
  readonly from: number
  readonly term: number
  readonly sink: SnapshotImport
  readonly isRebuild: boolean
  expected: number
  /** Extended with each acknowledgement, like the sender's deadline. */
  deadlineMs: number
  /** Serialises chunk writes. */
  work: Promise<void>
}

/** A complete snapshot that waits for the core's decision. */
export interface ReceivedSnapshot {
  readonly record: StateRecord
  readonly from: number
  readonly term: number
  /** Replaces the replica's data; resolves when that is durable. */
  install(): Promise<void>
  /** Acknowledges the installation to the sender. */
  confirm(): void
  discard(reason?: string): void
}

export interface SnapshotReceiverOptions {
  readonly data: BulkTransfer
  readonly transport: Transport
  readonly clock: Clock
  readonly events: EventSink
  readonly createMachine: (shard: Shard, saved: Uint8Array) => StateMachine
  readonly table: ReplicaTable
  readonly budget: ByteBudget
  /** Called with a complete snapshot whose key range has been claimed. */
  readonly received: (replica: Replica, snapshot: ReceivedSnapshot) => void
  /** Replaces `received` for the snapshot of a rebuild. */
  readonly rebuild: (replica: Replica, snapshot: ReceivedSnapshot, source: StoreId) => void
  readonly receive: (replica: Replica, message: Message) => void
  /** Stops other replicas that overlap `covered`. Resolves with a function that deletes them after the installation. */
  readonly displace: (replica: Replica, covered: KeyRange) => Promise<() => void>
}

export class SnapshotReceiver {
  readonly failures: FailureStreak
  readonly #options: SnapshotReceiverOptions
  readonly #incoming = new Map<number, Incoming>()
  readonly #installations = new Set<Installation>()
  #installedBatches = 0

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options
    this.failures = new FailureStreak(options.clock)
  }

  /** The number of incoming transfers, including installations. */
  get active(): number {
    return this.#incoming.size + this.#installations.size
  }

  /** Aborts the transfer to a replica that has left the store. */
  replicaRemoved(replica: Replica): void {
    const incoming = this.#incoming.get(replica.group)
    if (incoming?.replica === replica) this.#drop(incoming, 'the replica is gone')
  }

  handle(store: StoreId, item: Exclude<SnapshotItem, { kind: 'acknowledged' }>): void {
    if (item.kind === 'begin') {
      this.#begin(store, item)
      return
    }
    const incoming = [...this.#incoming.values()].find(
      (candidate) => candidate.store === store && candidate.transfer === item.transfer,
    )
    if (incoming === undefined) {
      if (item.kind !== 'aborted') this.#abort(store, item.transfer, 'unknown transfer')
      return
    }
    switch (item.kind) {
      case 'chunk':
        if (item.sequence !== incoming.expected) {
          this.#drop(incoming, `expected chunk ${incoming.expected}, but received ${item.sequence}`)
          return
        }
        incoming.expected++
        this.#then(incoming, async () => {
          await incoming.sink.write(item.bytes)
          this.#credit(incoming, item.sequence, item.bytes.length)
        })
        return
      case 'end':
        if (item.chunks !== incoming.expected) {
          this.#drop(incoming, `expected ${item.chunks} chunks, but received ${incoming.expected}`)
          return
        }
        this.#then(incoming, () => this.#finish(incoming, item.chunks))
        return
      case 'aborted':
        this.#drop(incoming, `aborted by the sender: ${item.reason}`, true)
    }
  }

  /** Keeps installations alive, and drops the transfers whose sender has failed or whose abort was lost. */
  sweep(nowMs: number): void {
    const batches = this.#installations.size === 0 ? this.#installedBatches : this.#options.data.bulk.installedBatches
    for (const installation of this.#installations) {
      this.#options.budget.recordInstallation()
      if (batches !== this.#installedBatches) installation.untilMs = nowMs + INSTALL_STALL_MS_MAX
      if (nowMs < installation.untilMs) this.#reply(installation.store, installation.keepalive)
    }
    this.#installedBatches = batches
    for (const incoming of this.#incoming.values()) if (nowMs > incoming.deadlineMs) this.#drop(incoming, 'no progress')
  }

  stop(): void {
    for (const incoming of this.#incoming.values()) this.#drop(incoming, 'the store is stopping')
  }

  #nextDeadlineMs(): number {
    return this.#options.clock.nowMs() + progressTimeoutMs(this.#options.budget)
  }

  #begin(store: StoreId, item: Extract<SnapshotItem, { kind: 'begin' }>): void {
    const replica = this.#options.table.replicas.get(item.group)
    if (replica === undefined || replica.id !== item.to) {
      this.#abort(store, item.transfer, `there is no replica ${item.to} of group ${item.group} here`)
      return
    }
    const isRebuild = item.isRebuild === true
    const promised = decodeStateRecord(item.state)
    if (replica.installing || item.term < replica.raft.term || (!isRebuild && item.index <= replica.raft.commitIndex)) {
      if (!replica.installing && typeof promised !== 'string') this.#reportPosition(replica, item, promised)
      this.#abort(store, item.transfer, 'the snapshot is not needed')
      return
    }
    const rejection = typeof promised === 'string' ? promised : this.#rejectionReason(replica, promised)
    if (rejection !== undefined) {
      this.#failed(item.group, store, rejection)
      this.#abort(store, item.transfer, rejection)
      return
    }
    const running = this.#incoming.get(item.group)
    if (running === undefined && this.active >= TRANSFERS_MAX) {
      const reason = `this store is already receiving ${TRANSFERS_MAX} snapshots`
      this.#reply(store, { kind: 'aborted', transfer: item.transfer, reason, isBusy: true })
      return
    }
    if (running !== undefined) this.#drop(running, 'replaced by a newer transfer')
    if (isRebuild) replica.rebuildIndex = item.index
    this.#incoming.set(item.group, {
      store,
      transfer: item.transfer,
      replica,
      from: item.from,
      term: item.term,
      sink: this.#options.data.importSnapshot(item.group),
      isRebuild,
      expected: 0,
      deadlineMs: this.#nextDeadlineMs(),
      work: Promise.resolve(),
    })
  }

  /** Returns why the snapshot cannot be installed now, or undefined if it can. */
  #rejectionReason(replica: Replica, { shard, machine, absorbed }: StateRecord): string | undefined {
    const { group, id } = replica
    const conflict = this.#options.table.findConflict({ group, replica: id, keys: dataRange(shard), absorbed })
    if (replica.isRetired || conflict?.kind === 'arrival') return 'the replica is already being initialised'
    if (replica.rebuildIndex !== undefined && !this.#incoming.has(group)) return 'the replica is being rebuilt'
    if (shard.id !== group) return `it holds shard ${shard.id}`
    return this.#unreadableReason(shard, machine) ?? conflict?.reason
  }

  /**
   * During a rolling upgrade, the leader's state may be unreadable here. The replica then waits for its own upgrade.
   */
  #unreadableReason(shard: Shard, machine: Uint8Array): string | undefined {
    try {
      this.#options.createMachine(shard, machine)
      return undefined
    } catch (error) {
      // This must be detected before the data is replaced.
      if (!(error instanceof UnreadableStateError)) throw error
      return error.message
    }
  }

  /**
   * Passes an obsolete snapshot's metadata to the core, which responds with its log position. Otherwise a leader with
   * outdated progress, for example from before this replica was bootstrapped, would offer the snapshot forever.
   */
  #reportPosition(replica: Replica, item: Extract<SnapshotItem, { kind: 'begin' }>, record: StateRecord): void {
    const { appliedTerm: term, membership } = record
    const snapshot = { index: item.index, term, membership }
    this.#options.receive(replica, {
      type: 'InstallSnapshot',
      from: item.from,
      to: replica.id,
      term: item.term,
      snapshot,
    })
  }

  #credit(incoming: Incoming, sequence: number, bytes: number): void {
    const { store, transfer, replica } = incoming
    const grantCredit = (): void => {
      if (this.#incoming.get(replica.group) !== incoming) return
      incoming.deadlineMs = this.#nextDeadlineMs()
      this.#reply(store, { kind: 'acknowledged', transfer, sequence })
    }
    const waitMs = this.#options.budget.reserve(bytes)
    if (waitMs < DELAY_MS_MIN) grantCredit()
    else this.#options.clock.after(waitMs, grantCredit)
  }

  /** Runs `step` after all earlier steps. The first failure aborts the transfer. */
  #then(incoming: Incoming, step: () => Promise<void>): void {
    incoming.work = incoming.work.then(async () => {
      if (this.#incoming.get(incoming.replica.group) !== incoming) return
      try {
        await step()
      } catch (error) {
        // A corrupt chunk or a full disk aborts the transfer, and the leader retries. Any other error is a bug.
        if (!(error instanceof DataStoreError)) throw error
        this.failures.fail(`receiving from ${incoming.store}: ${error.message}`)
        this.#drop(incoming, error.message)
      }
    })
  }

  async #finish(incoming: Incoming, chunks: number): Promise<void> {
    const { replica, sink } = incoming
    const record = decodeStateRecord(await sink.finish())
    if (this.#incoming.get(replica.group) !== incoming) return
    if (typeof record === 'string') {
      this.#drop(incoming, record)
      return
    }
    // Other replicas and claims may have changed since the transfer began.
    const rejection = this.#rejectionReason(replica, record)
    if (rejection !== undefined) {
      this.#drop(incoming, rejection)
      return
    }
    this.#incoming.delete(replica.group)
    const snapshot = this.#claim(incoming, record, chunks)
    if (incoming.isRebuild) this.#options.rebuild(replica, snapshot, incoming.store)
    else this.#options.received(replica, snapshot)
  }

  /** Claims the range of a complete snapshot until it is confirmed or discarded. */
  #claim(incoming: Incoming, record: StateRecord, chunks: number): ReceivedSnapshot {
    const { replica, sink } = incoming
    const { table } = this.#options
    const claim = table.claim('snapshot', replica.group, dataRange(record.shard))
    const descriptor = encodeDescriptor({ ...record, replica: replica.id, revisionFloor: replica.revisionFloor })
    const state = encodeStateRecord(record.appliedIndex, record.appliedTerm, descriptor, record.machine)
    return {
      record: { ...record, replica: replica.id },
      from: incoming.from,
      term: incoming.term,
      install: async () => {
        // Also clear the replica's old keys outside the snapshot's range, which have no other local owner.
        const covered = hull(dataRange(replica.shard), dataRange(record.shard))
        const installation: Installation = {
          store: incoming.store,
          keepalive: { kind: 'acknowledged', transfer: incoming.transfer, sequence: chunks - 1 },
          untilMs: this.#options.clock.nowMs() + INSTALL_STALL_MS_MAX,
        }
        this.#installations.add(installation)
        try {
          const tombstoneDisplaced = await this.#options.displace(replica, covered)
          await sink.install(covered, state)
          tombstoneDisplaced()
        } finally {
          this.#installations.delete(installation)
        }
      },
      confirm: () => {
        this.failures.succeed()
        table.release(claim)
        this.#options.events.emit({
          type: 'snapshot_installed',
          group: replica.group,
          index: record.appliedIndex,
          peer: incoming.store,
        })
        this.#reply(incoming.store, { kind: 'acknowledged', transfer: incoming.transfer, sequence: chunks })
      },
      discard: (reason = 'the snapshot is not needed any more') => {
        if (incoming.isRebuild) replica.rebuildIndex = undefined
        table.release(claim)
        this.#abort(incoming.store, incoming.transfer, reason)
        sink.cancel().catch(() => {
          // Leftover staging files are removed at the next start.
        })
      },
    }
  }

  #drop(incoming: Incoming, reason: string, silent = false): void {
    if (this.#incoming.get(incoming.replica.group) !== incoming) return
    this.#incoming.delete(incoming.replica.group)
    incoming.replica.rebuildIndex = undefined
    this.#failed(incoming.replica.group, incoming.store, reason)
    if (!silent) this.#abort(incoming.store, incoming.transfer, reason)
    incoming.work
      .then(() => incoming.sink.cancel())
      .catch(() => {
        // Leftover staging files are removed at the next start.
      })
  }

  #failed(group: number, peer: StoreId, reason: string): void {
    this.#options.events.emit({ type: 'snapshot_failed', group, peer, data: { reason } })
  }

  #abort(store: StoreId, transfer: number, reason: string): void {
    this.#reply(store, { kind: 'aborted', transfer, reason: reason.slice(0, 200) })
  }

  #reply(store: StoreId, item: SnapshotItem): void {
    assert(item.kind === 'acknowledged' || item.kind === 'aborted', `a receiver never sends ${item.kind}`)
    this.#options.transport.send(store, 'bulk', encodeSnapshotItem(item))
    this.#options.transport.flush()
  }
}
