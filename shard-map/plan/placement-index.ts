/**
 * The schedulers' incrementally maintained view of the cluster, which lets a round avoid scanning all shards. It holds
 * per-store totals, including the effect of running operators, and sets of shards that may need attention. Updates take
 * time proportional to a shard's replica count, except that relabelling a store reclassifies all of its shards.
 */

import { type Key, PLACEMENT_SHARD, type Shard, type ShardId, type StoreId } from '../types.ts'
import { isLowOnDisk, writeWeight } from './eligibility.ts'
import {
  classesOf,
  type Hold,
  type IndexedShard,
  type IndexedStore,
  isAccepting,
  isDataShard,
  ShardEntry,
  StoreLoad,
} from './index-entries.ts'
import { IndexedSet } from './indexed-set.ts'
import { sharingOf } from './isolation.ts'
import type { PlannedOperator } from './operators/operator.ts'
import { countPeers } from './peers.ts'
import { opsPerSecond, type PlanSettings, type ShardStatistics, type StoreStatistics } from './statistics.ts'
import { votersOf } from './voters.ts'

const LIST_BYTES = 1
const ROLE_BYTES = 1

export class PlacementIndex {
  readonly settings: PlanSettings
  readonly #stores = new Map<StoreId, StoreLoad>()
  readonly #shards = new Map<ShardId, ShardEntry>()
  readonly #starts = new Map<Key, ShardEntry>()
  readonly #labelNumbers = new Map<string, number>()
  readonly #irregular = new IndexedSet<IndexedShard>()
  readonly #large = new IndexedSet<IndexedShard>()
  readonly #busy = new IndexedSet<IndexedShard>()
  readonly #small = new IndexedSet<IndexedShard>()
  readonly #sharing = new Map<number, IndexedSet<IndexedShard>>()
  /** Shards that a running merge will remove. */
  readonly #merging = new IndexedSet<IndexedShard>()
  /** The healthy stores in the preferred zone for leaders. */
  readonly #preferred = new Set<StoreId>()
  #mapBytes = 0
  /** The net growth of all shards through writes since the last `observeDisks`. */
  #writtenBytes = 0
  #urgentCopies = 0

  constructor(settings: PlanSettings) {
    this.settings = settings
  }

  /** Shards with too few, too many or failing replicas, learners, or unfinished membership changes. */
  get irregular(): IndexedSet<IndexedShard> {
    return this.#irregular
  }

  /** Whether a running or planned repair or decommission is copying a replica. */
  get hasUrgentCopies(): boolean {
    return this.#urgentCopies > 0
  }

  get large(): IndexedSet<IndexedShard> {
    return this.#large
  }

  get busy(): IndexedSet<IndexedShard> {
    return this.#busy
  }

  get small(): IndexedSet<IndexedShard> {
    return this.#small
  }

  get shardCount(): number {
    return this.#shards.size
  }

  /** The number of shards, excluding the placement shard. */
  get dataShardCount(): number {
    return this.#starts.size
  }

  /** The number of data shards that remain once all running merges have committed. */
  get dataShardCountAfterMerges(): number {
    return this.#starts.size - this.#merging.size
  }

  /** The encoded size of all shards, used to reject splits that would make the map too large to distribute. */
  get mapBytes(): number {
    return this.#mapBytes
  }

  stores(): Iterable<IndexedStore> {
    return this.#stores.values()
  }

  store(id: StoreId): IndexedStore | undefined {
    return this.#stores.get(id)
  }

  /** Like `planned.replicas`, but including the store's replica of the placement group. */
  allPlannedReplicas(store: IndexedStore): number {
    const isMember = this.#shards.get(PLACEMENT_SHARD)?.plannedStores.some((member) => member === store) === true
    return store.planned.replicas + (isMember ? 1 : 0)
  }

  shard(id: ShardId): IndexedShard | undefined {
    return this.#shards.get(id)
  }

  /** The first keys of the data shards, in no particular order. */
  shardStarts(): Iterable<Key> {
    return this.#starts.keys()
  }

  /** The shard whose first key is `key`. */
  shardFrom(key: Key): IndexedShard | undefined {
    return this.#starts.get(key)
  }

  /** Shards that are not fully isolated, bucketed by sharing score and replica count, worst first. */
  sharingClasses(): readonly {
    readonly sharing: number
    readonly replicas: number
    readonly shards: IndexedSet<IndexedShard>
  }[] {
    const classes = [...this.#sharing].map(([name, shards]) => ({
      sharing: Math.floor(name / REPLICAS_MAX),
      replicas: name % REPLICAS_MAX,
      shards,
    }))
    return classes.sort((a, b) => b.sharing - a.sharing || b.replicas - a.replicas)
  }

  setStore(statistics: StoreStatistics): void {
    const store = this.#storeOf(statistics.id)
    store.statistics = statistics
    this.#classZone(store)
    const labelValues = this.settings.isolationLabels.map((label) => this.#labelNumber(label, statistics.labels[label]))
    if (labelValues.every((value, i) => value === store.labelValues[i])) return
    store.labelValues = labelValues
    for (const set of [store.led, store.followed]) {
      for (const { shard } of set) this.#classSharing(this.#shards.get(shard.id) as ShardEntry)
    }
  }

  /**
   * Compares each store's free space with its replicas, to estimate the space that recent moves have yet to free or use.
   * Call it before each round, after all updates, with a monotonic time.
   */
  observeDisks(nowMs: number): void {
    const writtenBytes = this.#writtenBytes / Math.max(1, this.dataShardCount)
    this.#writtenBytes = 0
    for (const { disk, statistics, planned, leavingBytes, receivingBytes } of this.#stores.values()) {
      const shardBytes = Math.max(0, planned.bytes + leavingBytes - receivingBytes)
      disk.observe(statistics, planned.replicas, shardBytes, receivingBytes, writtenBytes, nowMs)
    }
  }

  /** Removes a store. If shards still refer to it, it is reset to a placeholder instead. */
  removeStore(id: StoreId): void {
    const store = this.#stores.get(id)
    if (store === undefined) return
    this.setStore(new StoreLoad(id).statistics)
    if (store.led.size + store.followed.size + this.allPlannedReplicas(store) === 0) this.#stores.delete(id)
  }

  /** Adds or updates a shard. */
  setShard(shard: Shard, statistics: ShardStatistics): void {
    const known = this.#shards.get(shard.id)
    const entry = known ?? new ShardEntry(shard, statistics)
    const hadShard = entry.shard
    const leader = this.#leaderOf(shard, statistics)
    const isMoved = known === undefined || hadShard.replicas !== shard.replicas || leader !== entry.leader
    this.#count(entry, -1)
    if (known !== undefined && isMoved) unlist(entry)
    if (known === undefined) this.#mapBytes += shardBytes(shard)
    else if (hadShard !== shard) this.#mapBytes += shardBytes(shard) - shardBytes(hadShard)
    this.#writtenBytes += growthOf(entry, shard, statistics)
    entry.shard = shard
    entry.statistics = statistics
    entry.ops = exact(opsPerSecond(statistics))
    entry.writes = exact(statistics.writesPerSecond)
    if (known === undefined) this.#shards.set(shard.id, entry)
    if (known === undefined || hadShard.start !== shard.start) this.#setStart(entry, hadShard.start)
    if (isMoved) {
      entry.stores = shard.replicas.map((replica) => this.#storeOf(replica.store))
      entry.leader = leader
      list(entry)
      this.#classSharing(entry)
    }
    this.#computePlanned(entry)
    this.#count(entry, 1)
    this.#class(entry)
  }

  removeShard(id: ShardId): void {
    const entry = this.#shards.get(id)
    if (entry === undefined) return
    this.#count(entry, -1)
    if (isDataShard(id)) countPeers(entry.plannedStores, -1)
    unlist(entry)
    this.#mapBytes -= shardBytes(entry.shard)
    if (this.#starts.get(entry.shard.start) === entry) this.#starts.delete(entry.shard.start)
    for (const set of [this.#irregular, this.#large, this.#busy, this.#small, this.#merging]) set.delete(entry)
    this.#leaveSharingClass(entry)
    this.#shards.delete(id)
  }

  /** Reserves the operator's shards and counts them at their resulting placement. */
  begin(operator: PlannedOperator): void {
    this.#engage(operator, 1)
    for (const { shard } of operator.influence) this.#setOperator(shard, operator)
  }

  /** Releases the shards of a finished, failed or cancelled operator and counts them at their actual placement. */
  end(operator: PlannedOperator): void {
    this.#engage(operator, -1)
    for (const { shard } of operator.influence) {
      if (this.#shards.get(shard)?.operator === operator) this.#setOperator(shard, undefined)
    }
  }

  /** Sets or clears a cooldown during which schedulers skip the shard, for example after a failed operator. */
  hold(id: ShardId, hold: Hold | undefined): void {
    const entry = this.#shards.get(id)
    if (entry !== undefined) entry.hold = hold
  }

  #setOperator(id: ShardId, operator: PlannedOperator | undefined): void {
    const entry = this.#shards.get(id)
    if (entry === undefined) return
    this.#count(entry, -1)
    entry.operator = operator
    this.#computePlanned(entry)
    this.#count(entry, 1)
  }

  /** Computes the stores and amounts charged for the shard. */
  #computePlanned(entry: ShardEntry): void {
    const influence = entry.operator?.influence.find(({ shard }) => shard === entry.shard.id)
    const stores = influence?.replicas.map((id) => this.#storeOf(id)) ?? entry.stores
    if (stores !== entry.plannedStores && isDataShard(entry.shard.id)) {
      countPeers(entry.plannedStores, -1)
      countPeers(stores, 1)
    }
    entry.plannedStores = stores
    put(this.#merging, entry, influence?.replicas.length === 0)
    const leader = influence?.leader
    entry.plannedLeader =
      influence === undefined ? entry.leader : leader === undefined ? undefined : this.#storeOf(leader)
    entry.plannedBytes = entry.statistics.bytes
    entry.plannedOps = entry.ops
    entry.plannedWrites = entry.writes
  }

  #count(entry: ShardEntry, sign: 1 | -1): void {
    const replicas = isDataShard(entry.shard.id) ? sign : 0
    for (const { planned } of entry.plannedStores) {
      planned.replicas += replicas
      planned.bytes += sign * entry.plannedBytes
      planned.writes += sign * entry.plannedWrites
    }
    if (entry.plannedLeader === undefined) return
    const { planned } = entry.plannedLeader
    planned.leaders += sign
    planned.ops += sign * entry.plannedOps
  }

  /** Adds the operator to the per-store concurrency counters, or subtracts it. */
  #engage(operator: PlannedOperator, sign: 1 | -1): void {
    const bytes = sign * operator.bytesToSend
    for (const step of operator.steps) {
      switch (step.what) {
        case 'add-learner': {
          const store = this.#storeOf(step.store)
          store.replicaOperators += sign
          store.receiving += sign
          if (operator.scheduler === 'repair' || operator.scheduler === 'drain') this.#urgentCopies += sign
          store.receivingBytes += bytes
          break
        }
        case 'remove-learner': {
          const store = this.#storeOf(step.store)
          store.replicaOperators += sign
          store.leavingBytes += bytes
          break
        }
        case 'transfer-leader':
          if (operator.kind !== 'transfer-leader') break
          this.#storeOf(step.to).transfers += sign
          break
        default:
          break
      }
    }
  }

  #leaderOf(shard: Shard, { leader }: ShardStatistics): StoreLoad | undefined {
    if (leader === undefined || !shard.replicas.some(({ store }) => store === leader)) return undefined
    return this.#storeOf(leader)
  }

  #storeOf(id: StoreId): StoreLoad {
    let store = this.#stores.get(id)
    if (store === undefined) {
      store = new StoreLoad(id)
      store.labelValues = this.settings.isolationLabels.map(() => 0)
      this.#stores.set(id, store)
    }
    return store
  }

  #labelNumber(label: string, value: string | undefined): number {
    if (value === undefined) return 0
    const name = `${label}=${value}`
    let number = this.#labelNumbers.get(name)
    if (number === undefined) {
      number = this.#labelNumbers.size + 1
      this.#labelNumbers.set(name, number)
    }
    return number
  }

  #setStart(entry: ShardEntry, before: Key): void {
    if (!isDataShard(entry.shard.id)) return
    // A neighbour may already own the old start key.
    if (this.#starts.get(before) === entry) this.#starts.delete(before)
    this.#starts.set(entry.shard.start, entry)
  }

  #classZone(store: StoreLoad): void {
    const { leaderZone } = this.settings
    if (leaderZone === undefined) return
    const canLead = isAccepting(store) && writeWeight(store) > 0 && !isLowOnDisk(store, this.settings)
    const wasAvailable = this.#preferred.size > 0
    if (store.statistics.labels.zone === leaderZone && canLead) this.#preferred.add(store.id)
    else this.#preferred.delete(store.id)
    const isAvailable = this.#preferred.size > 0
    for (const each of isAvailable === wasAvailable ? [store] : this.#stores.values())
      each.isOutsideLeaderZone = isAvailable && each.statistics.labels.zone !== leaderZone
  }

  #class(entry: ShardEntry): void {
    const classes = classesOf(entry, this.settings)
    put(this.#irregular, entry, classes.irregular)
    put(this.#large, entry, classes.large)
    put(this.#busy, entry, classes.busy)
    put(this.#small, entry, classes.small)
  }

  #classSharing(entry: ShardEntry): void {
    const voters = votersOf(entry)
    const sharing = sharingOf(voters)
    const name = sharing === 0 ? undefined : sharing * REPLICAS_MAX + Math.min(REPLICAS_MAX - 1, voters.length)
    if (name === entry.sharingClass) return
    this.#leaveSharingClass(entry)
    entry.sharingClass = name
    if (name === undefined) return
    let shards = this.#sharing.get(name)
    if (shards === undefined) {
      shards = new IndexedSet()
      this.#sharing.set(name, shards)
    }
    shards.add(entry)
  }

  #leaveSharingClass(entry: ShardEntry): void {
    if (entry.sharingClass === undefined) return
    const shards = this.#sharing.get(entry.sharingClass)
    shards?.delete(entry)
    if (shards?.size === 0) this.#sharing.delete(entry.sharingClass)
    entry.sharingClass = undefined
  }
}

/** The radix that combines a sharing score and a replica count into a bucket key. */
const REPLICAS_MAX = 32

/** Rounds to a multiple of 1/1024, so that floating-point sums are exact and independent of order. */
function exact(rate: number): number {
  return Math.round(rate * 1024) / 1024
}

function put<T>(set: IndexedSet<T>, member: T, isIn: boolean): void {
  if (isIn) set.add(member)
  else set.delete(member)
}

function list(entry: ShardEntry): void {
  for (const store of entry.stores) (store === entry.leader ? store.led : store.followed).add(entry)
}

function unlist(entry: ShardEntry): void {
  for (const store of entry.stores) {
    store.led.delete(entry)
    store.followed.delete(entry)
  }
}

/** A minute at one write per second, each of which stands for up to 4 KiB. Sizes are reported in steps. */
const GROWTH_BYTES_PER_WRITE_RATE = 60 * 4096

/** The change in size, as far as the shard's writes can explain it. Splits, merges and new estimates also change it. */
function growthOf(before: IndexedShard, shard: Shard, { bytes, writesPerSecond }: ShardStatistics): number {
  const isComparable = before.shard.epoch.range === shard.epoch.range && before.statistics.bytes > 0
  const most = writesPerSecond * GROWTH_BYTES_PER_WRITE_RATE
  return isComparable ? Math.max(-most, Math.min(most, bytes - before.statistics.bytes)) : 0
}

/**
 * Computes the MessagePack size of a shard and its leader entry in a distributed map (see `codec.ts`), so that the map
 * size limit can be checked without encoding the map.
 *
 * Exact if the leader's store id is as long as that of the first replica.
 */
function shardBytes({ id, start, end, epoch, replicas }: Shard): number {
  let bytes = 2 * LIST_BYTES + (replicas.length * 3 < 16 ? 0 : 2)
  bytes += countBytes(id) + textBytes(start) + (end === undefined ? 1 : textBytes(end))
  bytes += countBytes(epoch.membership) + countBytes(epoch.range)
  for (const replica of replicas) bytes += countBytes(replica.id) + textBytes(replica.store) + ROLE_BYTES
  const [first] = replicas
  return bytes + (first === undefined ? 0 : countBytes(id) + textBytes(first.store))
}

function countBytes(count: number): number {
  if (count < 0x80) return 1
  if (count < 0x100) return 2
  if (count < 0x1_0000) return 3
  return count < 0x1_0000_0000 ? 5 : 9
}

/** In UTF-8, Latin-1 characters from 0x80 take two bytes. */
function textBytes(text: string): number {
  let bytes = text.length
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) >= 0x80) bytes++
  if (bytes < 32) return bytes + 1
  if (bytes < 0x100) return bytes + 2
  return bytes < 0x1_0000 ? bytes + 3 : bytes + 5
}
