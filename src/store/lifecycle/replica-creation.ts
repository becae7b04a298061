import type { Shard, ShardMap, StoreId } from '../../../shard-map/index.ts'
import type { Clock, EventSink, Random } from '../../base/index.ts'
import type { StateMachine } from '../../machine/index.ts'
import type { Message } from '../../raft/index.ts'
import { type DataStore, type LogStore, UNKNOWN_GROUP } from '../../storage/index.ts'
import type { StoreLiveness } from '../liveness/store-liveness.ts'
import {
  dataRange,
  INITIAL_INDEX,
  initialRecord,
  isFoundingShard,
  uninitialisedRecord,
} from '../replica/initial-state.ts'
import { type RaftSettings, Replica } from '../replica/replica.ts'
import type { ReplicaTable } from '../replica/replica-table.ts'
import { decodeStateRecord, encodeDescriptor, encodeStateRecord, type StateRecord } from '../replica/state-record.ts'
import { decodeTombstone, hasState, isTombstone } from '../replica/tombstone.ts'
import type { ChangeKeeper } from '../turn/change-keeper.ts'
import type { IdFence } from './id-fence.ts'

/**
 * Creates replicas: those found on disk at the start, those of a new cluster, those of a split, and those that a first message asks for,
 * from a group that has added this store. The last kind begins without state ("uninitialised"): it has a log, so that it can vote and
 * remember its vote, and gets its shard by snapshot, or from its parent's split when that is applied here.
 *
 * Order on disk: a replica's state is durable before its log exists, so that a crash in between is told apart from a lost log. An
 * uninitialised one has a log that begins at 0, and no state.
 */
export interface CreationOptions {
  readonly storeId: StoreId
  readonly clock: Clock
  readonly random: Random
  readonly events: EventSink
  readonly log: LogStore
  readonly data: DataStore
  readonly raft: RaftSettings
  readonly createMachine: (shard: Shard, saved: Uint8Array) => StateMachine
  readonly table: ReplicaTable
  readonly fence: Pick<IdFence, 'lossOf'>
  readonly wake: (replica: Replica) => void
  /** Another object takes this replica's place: all that waits for it must end. */
  readonly gone: (replica: Replica, reason: string) => void
  readonly isStopping: () => boolean
  readonly liveness: Pick<StoreLiveness, 'mayHavePledged' | 'membershipChanged'>
  readonly keeper: Pick<ChangeKeeper, 'recall'>
}

const FIRST_CAMPAIGNS = 4
const FIRST_CAMPAIGN_INTERVAL_MS = 100
/** A store that founds more leaves their elections to `CampaignPace`: begun all at once, they take longer than their time-outs and begin again. */
const UNPACED_SHARDS_MAX = 256

export class ReplicaCreation {
  readonly #options: CreationOptions
  #founding: Promise<unknown> = Promise.resolve()

  constructor(options: CreationOptions) {
    this.#options = options
  }

  /** Resolves when no replica is being made. */
  settled(): Promise<unknown> {
    return this.#founding
  }

  /** Brings back what the disk holds. */
  recover(): void {
    const { data, log, table } = this.#options
    for (const group of [...data.groups()]) {
      const state = data.state(group)
      if (state !== undefined && isTombstone(state)) this.#recall(group, state)
      else if (!table.damaged.has(group)) this.#recoverInitialised(group, state)
    }
    for (const [group, groupLog] of [...log.groups()]) {
      if (group === UNKNOWN_GROUP || table.replicas.has(group)) continue
      if (table.damaged.has(group) || hasState(data, group)) continue
      const { replica } = groupLog
      if (table.whyNot({ group, replica })?.kind === 'tombstone') log.destroy(group)
      else if (groupLog.lastIndex() === 0) this.#add(group, uninitialisedRecord(group, replica))
      else table.markDamaged(group, 'its state is missing although it has a log')
    }
  }

  #recall(group: number, state: Uint8Array): void {
    const { table } = this.#options
    const tombstone = decodeTombstone(state)
    if (typeof tombstone === 'string') table.markDamaged(group, tombstone)
    else table.recallTombstone(group, tombstone)
  }

  #recoverInitialised(group: number, state: Uint8Array | undefined): void {
    const { log, table, fence } = this.#options
    const record = state === undefined ? 'its state record is missing' : decodeStateRecord(state)
    if (typeof record === 'string') {
      table.markDamaged(group, record)
      return
    }
    const groupLog = log.groups().get(group)
    if (groupLog === undefined) {
      if (record.appliedIndex === INITIAL_INDEX && fence.lossOf(record.replica) === undefined) {
        // The process died between giving the replica its first state and its first vote: nothing was promised yet.
        this.#add(group, record)
      } else {
        table.markDamaged(group, 'its log is missing although it has applied entries')
      }
      return
    }
    const { appliedIndex, appliedTerm } = record
    const termThere = groupLog.term(appliedIndex)
    if (termThere === 'unavailable' || (termThere !== 'compacted' && termThere !== appliedTerm)) {
      // It died between putting a snapshot in place and noting that in the log, which is shorter, or goes on with what a deposed leader wrote.
      // The snapshot is committed, so the log begins there.
      groupLog.reset(appliedIndex, appliedTerm)
    } else if (groupLog.firstIndex() > appliedIndex + 1) {
      table.markDamaged(
        group,
        `its log begins at ${groupLog.firstIndex()}, after what its data holds (${appliedIndex})`,
      )
      return
    }
    const replica = this.#add(group, record)
    // Nobody else can be elected, or was promised anything.
    if (isAlone(record) && groupLog.lastIndex() === appliedIndex) {
      replica.raft.settlePledge(0)
      replica.raft.campaign()
    }
  }

  /** Founds the placement driver's replica together with the cluster. */
  async foundPlacement(shard: Shard): Promise<void> {
    const own = shard.replicas.find((replica) => replica.store === this.#options.storeId)
    if (own === undefined || this.#options.table.damaged.has(shard.id)) return
    await this.#initialise([initialRecord(shard, own.id)])
  }

  /** Founds the replicas that a map expects here and that have never existed anywhere: those of the bootstrap. All others are called. */
  foundExpected(map: ShardMap): void {
    this.#founding = this.#founding.then(() => this.#foundExpected(map))
  }

  async #foundExpected(map: ShardMap): Promise<void> {
    const { storeId, table, fence, events } = this.#options
    const founded: Shard[] = []
    const records: StateRecord[] = []
    if (this.#options.isStopping()) return
    for (const shard of map.placement === undefined ? map.shards : [map.placement, ...map.shards]) {
      const own = shard.replicas.find((replica) => replica.store === storeId)
      if (own === undefined || !isFoundingShard(shard)) continue
      // It may have been here before; `DamagedReplicas` sees to it.
      if (fence.lossOf(own.id) !== undefined) continue
      const present = table.replicas.get(shard.id)
      if (present?.isInitialised === true || present?.installing === true) continue
      // The map may be older than what is here: then it has been here and is gone, or somebody has these keys already.
      if (table.whyNot({ group: shard.id, replica: own.id, keys: dataRange(shard) }) !== undefined) continue
      founded.push(shard)
      records.push(initialRecord(shard, own.id))
    }
    if (records.length === 0) return
    events.emit({ type: 'replicas_creating', data: { mapVersion: map.version } })
    const replicas = await this.#initialise(records)
    if (founded.length > UNPACED_SHARDS_MAX) return
    // The first named replica begins, so that leaders are spread from the start and nobody waits for a time-out.
    for (const shard of founded) {
      const replica = replicas.get(shard.id)
      if (replica !== undefined && shard.replicas[0]?.store === storeId) this.campaignUntilLed(replica)
    }
  }

  /**
   * The children of a split that was just applied here. All their states go to the data store together, in the same turn as their parent's, so that
   * a crash leaves all of them or none; they begin once that is durable. `lead`: they campaign at once. `begin` is called with each.
   */
  createChildren(records: readonly StateRecord[], lead: boolean, begin: (child: Replica) => void): void {
    if (records.length === 0) return
    const created = this.#initialise(records).then((replicas) => {
      for (const replica of replicas.values()) {
        begin(replica)
        if (lead) this.campaignUntilLed(replica)
      }
    })
    this.#founding = Promise.all([this.#founding, created])
  }

  /** A message for a group that has no replica here. Answers the uninitialised replica that it calls into being, if it may. */
  call(group: number, message: Message): Replica | undefined {
    switch (message.type) {
      case 'AppendEntries':
      case 'Heartbeat':
      case 'RequestVote':
      case 'PreVote':
        break
      default:
        return undefined
    }
    if (this.#options.table.whyNot({ group, replica: message.to }) !== undefined) return undefined
    this.#options.events.emit({ type: 'replica_called', group, data: { replica: message.to } })
    return this.#add(group, uninitialisedRecord(group, message.to))
  }

  /** Asks for leadership again for a while, because the other members may not exist yet. */
  campaignUntilLed(replica: Replica, attempts: number = FIRST_CAMPAIGNS): void {
    if (replica.leader !== 0 || replica.isRetired || attempts === 0 || this.#options.isStopping()) return
    replica.raft.campaign()
    this.#options.wake(replica)
    this.#options.clock.after(FIRST_CAMPAIGN_INTERVAL_MS, () => this.campaignUntilLed(replica, attempts - 1))
  }

  /** A group of which no replica is left anywhere begins here, without data. Rejects when the disk fails. */
  found(record: StateRecord): Promise<void> {
    const { data, table } = this.#options
    const { shard, replica } = record
    const found = async (): Promise<void> => {
      // What lies there is left over from replicas that went without it.
      const claim = table.claim('deletion', shard.id, dataRange(shard))
      await data.destroyGroup(shard.id, dataRange(shard))
      table.release(claim)
      const begun = (await this.#initialise([record])).get(shard.id)
      if (begun?.id === replica) this.campaignUntilLed(begun)
    }
    return this.#keepBusy(found())
  }

  /**
   * The group begins anew from what `replica` has: another object with the state of `record` takes its place, and its log goes on from there. `written` resolves when all that the log was given is
   * durable. Rejects when the disk fails.
   *
   * A crash, step by step: 1. the log says that the replica has voted for itself in the new term: until the state is durable it is still what it was; 2. with the new state, the next start
   * lets the log begin behind it (`#recoverInitialised`). The other way round it could lead in a term below that of its last entry.
   */
  renew(replica: Replica, record: StateRecord, written: () => Promise<void>): Promise<void> {
    const { data, table, gone, isStopping } = this.#options
    const { group, id, raft } = replica
    const { log } = replica.log
    const renewed = async (): Promise<void> => {
      const claim = table.claim('arrival', group, dataRange(record.shard))
      table.retire(replica)
      gone(replica, 'its group begins anew')
      log.append([], { term: record.appliedTerm, votedFor: id, commitIndex: raft.commitIndex })
      await written()
      const { appliedIndex, appliedTerm } = record
      data.setState(group, encodeStateRecord(appliedIndex, appliedTerm, encodeDescriptor(record), record.machine))
      await data.flush()
      table.release(claim)
      if (isStopping()) return
      log.reset(appliedIndex, appliedTerm)
      const successor = this.#add(group, record)
      successor.raft.settlePledge(0)
      this.campaignUntilLed(successor)
    }
    return this.#keepBusy(renewed())
  }

  #keepBusy(work: Promise<void>): Promise<void> {
    // The caller hears of a failure.
    this.#founding = Promise.all([this.#founding, work.catch(() => {})])
    return work
  }

  /** Gives groups their first state, makes it durable, and lets their replicas begin. */
  async #initialise(records: readonly StateRecord[]): Promise<ReadonlyMap<number, Replica>> {
    const { data, table, createMachine } = this.#options
    const arrivals = records.map((record) => {
      const { shard, appliedIndex, appliedTerm } = record
      const claim = table.claim('arrival', shard.id, dataRange(shard))
      const machine = createMachine(shard, record.machine)
      data.setState(shard.id, encodeStateRecord(appliedIndex, appliedTerm, encodeDescriptor(record), machine.save()))
      return { record, claim }
    })
    const begun = new Map<number, Replica>()
    try {
      await data.flush()
    } catch {
      // The data store has told its owner that durability is lost; the process ends.
      return begun
    }
    for (const { record, claim } of arrivals) {
      table.release(claim)
      const replica = this.#begin(record)
      if (replica !== undefined) begun.set(replica.group, replica)
    }
    return begun
  }

  /** The replica's first state is durable. Undefined where it must not begin any more: another one of its group has a state, or what it promised earlier was lost. */
  #begin(record: StateRecord): Replica | undefined {
    const { table, isStopping, gone } = this.#options
    const { id: group } = record.shard
    const uninitialised = table.replicas.get(group)
    if (table.damaged.has(group)) return undefined
    if (isStopping() || uninitialised?.isInitialised === true || uninitialised?.installing === true) return undefined
    if (uninitialised !== undefined) {
      // It was called by a message before its shard was split off here. What it promised by then is in its log's hard state, and stays.
      table.retire(uninitialised)
      gone(uninitialised, 'its shard was split off here')
      uninitialised.log.log.reset(record.appliedIndex, record.appliedTerm)
    }
    return this.#add(group, record)
  }

  #add(group: number, record: StateRecord): Replica {
    const { log, raft, random, clock, events, table, createMachine } = this.#options
    const groupLog =
      log.groups().get(group) ??
      log.create(group, record.replica, { index: record.appliedIndex, term: record.appliedTerm })
    const machine = createMachine(record.shard, record.machine)
    const mayHavePledged = this.#options.liveness.mayHavePledged(group)
    const replica = new Replica(group, record, groupLog, machine, raft, random, clock.nowMs(), events, mayHavePledged)
    table.add(replica)
    this.#options.liveness.membershipChanged()
    this.#options.keeper.recall(replica)
    events.emit({ type: 'replica_created', group, index: record.appliedIndex, data: { replica: replica.id } })
    // A restarted replica may have committed entries to apply before anything else happens.
    this.#options.wake(replica)
    return replica
  }
}

/** Whether the replica is its group's only member, as far as it has applied. */
function isAlone({ replica, membership }: StateRecord): boolean {
  const { voters, votersOutgoing, learners, learnersNext } = membership
  return (
    voters.length === 1 && voters[0] === replica && votersOutgoing.length + learners.length + learnersNext.length === 0
  )
}
