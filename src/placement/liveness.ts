import type { Shard, ShardId, StoreId } from '../../shard-map/index.ts'
import { type DiskFigures, LIMITS } from '../base/index.ts'
import type { Load, ShardDescription, ShardFigures, StoreHeartbeat } from '../protocol/index.ts'
import { LeaderNews } from './leader-news.ts'
import { SlowDisks } from './slow-disks.ts'

/**
 * What the placement driver's leader knows from heartbeats: which stores live, who leads what, how big and how busy shards are. All of it
 * can be rebuilt from the next heartbeats, so none of it is replicated; a new leader begins with an empty picture and asks for full ones.
 */
export const SUSPECT_AFTER_MS = 3_000
/** A replica that goes before it is replaced costs its shard a voter, so that needs more proof than a copy that may turn out to be needless. */
const LOST_AFTER_MS_MIN = 30_000
/** A shard serves nobody while it is stopped for a merge; an operator that ended a moment ago may have released it, and its leader not have said so yet. */
const STOPPED_MS_MAX = 10_000
/** A driver that looks after the stores twice a second and has not for so long stood still; one that is only slow must still see that others are gone. */
const MISSED_MS_MIN = 5_000

export interface StorePicture {
  readonly id: StoreId
  readonly heardMs: number
  /** Since when it has been heard without being suspect in between. */
  readonly sinceMs: number
  /** Until when what it said is known to hold: an answered heartbeat says that nothing else has changed, one after a gap says nothing. */
  readonly toldMs: number
  readonly sequence: number
  readonly replicas: number
  readonly bytes: number
  readonly uptimeSeconds: number
  readonly load: Load
  readonly snapshots: number
  /** Undefined where the store does not know. */
  readonly disk: DiskFigures | undefined
  /** Shards whose replica there cannot run. */
  readonly damaged: readonly ShardId[]
}

export interface LedPicture extends ShardFigures {
  readonly leader: StoreId
  readonly term: number
  /** When this was heard, on the driver's clock. */
  readonly heardMs: number
}

export class Liveness {
  readonly #disks = new SlowDisks()
  readonly #stores = new Map<StoreId, StorePicture>()
  readonly #led = new Map<ShardId, LedPicture>()
  #changed = new Set<ShardId>()
  readonly #troubled = new Set<ShardId>()
  readonly #stopped = new Map<ShardId, { readonly into: ShardId; readonly sinceMs: number }>()
  /** Grows with whatever is heard of a shard. */
  #ledRevision = 0
  readonly #news = new LeaderNews(this.#led)
  /** Nobody can have been silent for longer than somebody listened. */
  #sinceMs = 0
  #listenedMs = 0

  /**
   * To be called twice a second. A driver that stood still, for instance because its machine did, finds that everybody was silent for as long; that was
   * its own silence and nobody else's, and is taken out of all that it measures.
   */
  listen(nowMs: number): void {
    const missedMs = nowMs - this.#listenedMs
    this.#listenedMs = nowMs
    if (missedMs < MISSED_MS_MIN) return
    const later = (ms: number): number => Math.min(nowMs, ms + missedMs)
    this.#sinceMs = later(this.#sinceMs)
    for (const [id, store] of this.#stores) {
      const { heardMs, sinceMs, toldMs } = store
      this.#stores.set(id, { ...store, heardMs: later(heardMs), sinceMs: later(sinceMs), toldMs: later(toldMs) })
    }
    for (const [shard, led] of this.#led) this.#put(shard, { ...led, heardMs: later(led.heardMs) })
  }

  /**
   * Takes a heartbeat in. False when an earlier one is missing, so that the sender must send everything again. Nobody leads what `isMergedAway`: a store that
   * says so and dies would keep that leadership for ever, and could never be drained.
   */
  heard(heartbeat: StoreHeartbeat, nowMs: number, isMergedAway: (shard: Shard) => boolean = () => false): boolean {
    const { id } = heartbeat.info
    const before = this.#stores.get(id)
    const sinceMs = before === undefined || nowMs - before.heardMs >= SUSPECT_AFTER_MS ? nowMs : before.sinceMs
    if (!heartbeat.full && (before === undefined || before.sequence + 1 !== heartbeat.sequence)) {
      // The store lives, whatever was missed.
      if (before !== undefined) {
        this.#stores.set(id, { ...before, heardMs: nowMs, sinceMs, sequence: heartbeat.sequence })
      }
      return false
    }
    for (const shard of heartbeat.noLongerLed) {
      if (this.#led.get(shard)?.leader === id) this.#forget(shard)
    }
    if (heartbeat.full) {
      for (const [shard, led] of this.#led) if (led.leader === id) this.#forget(shard)
    }
    for (const { shard, ...figures } of heartbeat.led) {
      const { term } = figures
      if (isMergedAway(shard)) continue
      const known = this.#led.get(shard.id)
      // Two stores may both report a shard around an election: the newer term is right.
      if (known !== undefined && known.term > term) continue
      this.#put(shard.id, { leader: id, heardMs: nowMs, ...figures })
      this.#changed.add(shard.id)
      this.#heardStopped(shard.id, figures.mergingInto, nowMs)
      if (figures.silent.length > 0 || figures.mergingInto !== undefined) this.#troubled.add(shard.id)
      else this.#troubled.delete(shard.id)
    }
    const { snapshots, damaged, syncMs } = heartbeat
    if (syncMs !== undefined) this.#disks.heard(id, syncMs, nowMs)
    for (const shard of [...(before?.damaged ?? []), ...damaged]) this.#changed.add(shard)
    this.#stores.set(id, {
      id,
      heardMs: nowMs,
      sinceMs,
      toldMs: nowMs,
      sequence: heartbeat.sequence,
      snapshots,
      disk: diskOf(heartbeat),
      damaged,
      replicas: heartbeat.replicas,
      bytes: heartbeat.bytes,
      uptimeSeconds: heartbeat.uptimeSeconds,
      load: this.#loadOf(heartbeat, before),
    })
    return true
  }

  /** Added up only when the store has told of its shards: there may be thousands. */
  #loadOf({ info, full, led, noLongerLed }: StoreHeartbeat, before: StorePicture | undefined): Load {
    if (before !== undefined && !full && led.length + noLongerLed.length === 0) return before.load
    return sumLoads([...this.#led.values()].filter(({ leader }) => leader === info.id).map(({ load }) => load))
  }

  #heardStopped(shard: ShardId, into: ShardId | undefined, nowMs: number): void {
    if (into === undefined) this.#stopped.delete(shard)
    else if (this.#stopped.get(shard)?.into !== into) this.#stopped.set(shard, { into, sinceMs: nowMs })
  }

  /** The shard that this one was stopped to go into, when that is so long ago that it is left over unless an operator is about it. */
  stoppedFor(shard: ShardId, nowMs: number): ShardId | undefined {
    const stopped = this.#stopped.get(shard)
    return stopped === undefined || nowMs - stopped.sinceMs < STOPPED_MS_MAX ? undefined : stopped.into
  }

  /** A shard's own leader has just said so, which heartbeats will tell later. */
  described(leader: StoreId, description: ShardDescription, nowMs: number): void {
    const { shard, term, bytes, keys, load } = description
    const known = this.#led.get(shard.id)
    if (known !== undefined && known.term > term) return
    const { samples = [], hotKeys = [] } = known ?? {}
    // Leaders look only every few seconds who has caught up.
    const behind = (known?.behind ?? []).filter((store) => isBehind(description, store))
    this.#changed.add(shard.id)
    if (known?.term === term && known.leader === leader) {
      this.#put(shard.id, { ...known, behind })
      return
    }
    const figures = { bytes, keys, load, silent: [], behind, samples, hotKeys, isTentative: true }
    this.#put(shard.id, { leader, term, heardMs: nowMs, ...figures })
    this.#troubled.delete(shard.id)
  }

  /** The store has taken over the leadership of the shard: its term is a later one, which it has yet to tell. */
  tookOver(shard: ShardId, leader: StoreId, nowMs: number): void {
    const known = this.#led.get(shard)
    if (known === undefined || known.leader === leader) return
    this.#put(shard, { ...known, leader, term: known.term + 1, heardMs: nowMs, silent: [] })
    this.#troubled.delete(shard)
    this.#changed.add(shard)
  }

  forgetAll(nowMs: number): void {
    this.#stores.clear()
    this.#led.clear()
    this.#news.forgetAll()
    this.#changed = new Set()
    this.#troubled.clear()
    this.#stopped.clear()
    this.#disks.forgetAll()
    this.#sinceMs = nowMs
    this.#listenedMs = nowMs
  }

  /** Shards about which something was heard since this was asked last. */
  takeChanged(): Set<ShardId> {
    const changed = this.#changed
    this.#changed = new Set()
    return changed
  }

  /** Shards with silent members, or stopped for a merge: of these time alone makes news. */
  get troubled(): ReadonlySet<ShardId> {
    return this.#troubled
  }

  /** Whether the store has said that its replica of the shard cannot run. */
  isDamaged(store: StoreId, shard: ShardId): boolean {
    return this.#stores.get(store)?.damaged.includes(shard) === true
  }

  /** Stores whose replica of the shard should be replaced: it cannot run, or its leader has not heard it for `downAfterMs` although the store lives. */
  downReplicas(shard: Shard, nowMs: number, downAfterMs: number): readonly StoreId[] {
    const isDown = (store: StoreId): boolean =>
      this.isDamaged(store, shard.id) || this.#silentAliveMs(shard.id, store, nowMs) >= downAfterMs
    return shard.replicas.filter(({ store }) => isDown(store)).map(({ store }) => store)
  }

  /** Those of `downReplicas` of which this is so certain that they may go before they are replaced. */
  lostReplicas(shard: Shard, nowMs: number, downAfterMs: number): readonly StoreId[] {
    return this.downReplicas(shard, nowMs, Math.max(downAfterMs, LOST_AFTER_MS_MIN))
  }

  /**
   * For how long the shard's leader has not heard the replica while the driver heard its store. What the leader said grows older only as long as it says
   * nothing else; and the silence of a store that is itself away, or has just come back, says nothing about its replica.
   */
  #silentAliveMs(shard: ShardId, store: StoreId, nowMs: number): number {
    const led = this.#led.get(shard)
    const silent = led?.silent.find((member) => member.store === store)
    if (led === undefined || silent === undefined) return 0
    const leader = this.#stores.get(led.leader)
    const picture = this.#stores.get(store)
    if (leader === undefined || picture === undefined) return 0
    if (this.#isSuspect(led.leader, nowMs) || this.#isSuspect(store, nowMs)) return 0
    return Math.min(leader.toldMs, picture.heardMs) - Math.max(led.heardMs - silent.silentMs, picture.sinceMs)
  }

  #isSuspect(id: StoreId, nowMs: number): boolean {
    return this.silentMs(id, nowMs) >= SUSPECT_AFTER_MS
  }

  /** Shards that a store leads, as far as heard. */
  leadersOn(id: StoreId): number {
    let count = 0
    for (const { leader } of this.#led.values()) if (leader === id) count++
    return count
  }

  #put(shard: ShardId, led: LedPicture): void {
    if (this.#led.get(shard)?.leader !== led.leader) this.#news.changed(shard)
    this.#ledRevision++
    this.#led.set(shard, led)
  }

  #forget(shard: ShardId): void {
    this.#led.delete(shard)
    this.#troubled.delete(shard)
    this.#changed.add(shard)
  }

  /** The shard is on no map any more; a leader that died with it will never say so. */
  ended(shard: ShardId): void {
    this.#led.delete(shard)
    this.#troubled.delete(shard)
    this.#stopped.delete(shard)
  }

  store(id: StoreId): StorePicture | undefined {
    return this.#stores.get(id)
  }

  /** What a write of its log takes, where others should lead for that reason. */
  slowSyncMs(id: StoreId): number | undefined {
    return this.#disks.slowSyncMs(id)
  }

  get led(): ReadonlyMap<ShardId, LedPicture> {
    return this.#led
  }

  /** The same number as before says that nothing was heard of any shard since. */
  get ledRevision(): number {
    return this.#ledRevision
  }

  /** `led` without the shards of leaders that have fallen silent: what those said last does not go on. */
  ledNow(nowMs: number): ReadonlyMap<ShardId, LedPicture> {
    const silent = new Set([...this.#stores.keys()].filter((id) => this.#isSuspect(id, nowMs)))
    return silent.size === 0 ? this.#led : new Map([...this.#led].filter(([, { leader }]) => !silent.has(leader)))
  }

  /** For how long nothing has been heard of the store. */
  silentMs(id: StoreId, nowMs: number): number {
    return nowMs - (this.#stores.get(id)?.heardMs ?? this.#sinceMs)
  }

  /** `down` after `downAfterMs` of silence. */
  state(id: StoreId, nowMs: number, downAfterMs: number): 'up' | 'suspect' | 'down' {
    const silentMs = this.silentMs(id, nowMs)
    if (silentMs >= downAfterMs) return 'down'
    return silentMs >= SUSPECT_AFTER_MS ? 'suspect' : 'up'
  }

  /** What a store is told of leaders with the answer to its heartbeat. */
  leadersFor({ info, full }: StoreHeartbeat, nowMs: number): Record<ShardId, StoreId> {
    return this.#news.take(info.id, full, nowMs)
  }

  leaders(): Record<ShardId, StoreId> {
    const leaders: Record<ShardId, StoreId> = {}
    for (const [shard, led] of this.#led) leaders[shard] = led.leader
    return leaders
  }
}

function diskOf(heartbeat: StoreHeartbeat): DiskFigures | undefined {
  const { capacityBytes, availableBytes, reserveBytes = 0, diskState: state = 'ample' } = heartbeat
  return capacityBytes === 0 ? undefined : { capacityBytes, availableBytes, reserveBytes, state }
}

/** Whether the replica there could not lead at once. */
function isBehind({ replicas, commitIndex }: ShardDescription, store: StoreId): boolean {
  const replica = replicas.find((each) => each.store === store)
  if (replica === undefined) return false
  return replica.state === 'snapshot' || commitIndex - (replica.matchIndex ?? 0) > LIMITS.transferLagEntriesMax
}

function sumLoads(loads: readonly Load[]): Load {
  let readsPerSecond = 0
  let writesPerSecond = 0
  for (const load of loads) {
    readsPerSecond += load.readsPerSecond
    writesPerSecond += load.writesPerSecond
  }
  return { readsPerSecond, writesPerSecond }
}
