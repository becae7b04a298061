import {
  isRegistered,
  PLACEMENT_SHARD,
  PLAN_SETTINGS_DEFAULT,
  type PlanSettings,
  type ShardMap,
  type StoreId,
  type StoreInfo,
  storeById,
} from '../../../shard-map/index.ts'
import { alignedDelayMs, type Logger, type Policy, type Timer } from '../../base/index.ts'
import type { ClusterConfig } from '../../machine/index.ts'
import { callStore, type Reply, type Request, type ShardStats, type StoreHeartbeat } from '../../protocol/index.ts'
import type { DiskMonitor } from '../disk/disk-monitor.ts'
import type { Readiness } from '../health/readiness.ts'
import type { IdFence } from '../lifecycle/id-fence.ts'
import type { Replica } from '../replica/replica.ts'
import type { StoreService } from '../service.ts'
import type { StoreContext } from '../store-context.ts'
import { isFullScanRound } from '../turn/recently-active.ts'
import type { ClusterClock } from './cluster-clock.ts'
import type { Formats } from './formats.ts'
import type { SettingsCache } from './settings-cache.ts'
import { isSignificant, isUnchanged, sampleBusiest, statisticsOf } from './shard-statistics.ts'

/**
 * Sends store heartbeats to the placement driver and applies the shard map in its responses. Heartbeats are
 * incremental: they list only shards whose leadership, term, epoch, size or load changed since the last acknowledged
 * one. An idle store sends a few dozen bytes.
 */
const INTERVAL_MS = 1_000
/** Used after a failure, and while the store is unregistered or has unreported changes. */
const EAGER_INTERVAL_MS = 100
const REQUEST_TIMEOUT_MS = 2_000

/** What this store's own placement service contributes to its heartbeats. */
export interface LocalPlacement {
  /** The placement settings of this store's configuration. */
  readonly startupSettings?: Policy
  /** The settings with which this store would plan as the placement driver. */
  planSettings?(config: ClusterConfig): PlanSettings
}

interface Host extends StoreContext {
  readonly disk: Pick<DiskMonitor, 'figures' | 'state' | 'isLogDisk'>
  readonly settings: SettingsCache
  readonly placement: LocalPlacement | undefined
  readonly formats: Formats
  readonly time: ClusterClock
  readonly fence: Pick<IdFence, 'requestIfNeeded'>
  readonly readiness: Pick<Readiness, 'recordResponse' | 'notify'>
}

interface Held {
  readonly replicas: number
  readonly bytes: number
}

export class HeartbeatSender implements StoreService {
  readonly #store: Host
  readonly #changed = new Set<number>()
  /** The shards that the driver believes this store leads, with their last reported statistics. */
  readonly #reported = new Map<number, ShardStats>()
  /** Undefined unless the next heartbeat waits for a delay. */
  #timer: Timer | undefined
  #stopped = false
  #isExpedited = false
  #hasCheckedLabels = false
  #sequence = 0
  /** Log sync totals at the last heartbeat. */
  #syncs = { sum: 0, count: 0 }
  #full = true
  /** Cached totals, recomputed only after replica activity or in a full scan. */
  #held: Held = { replicas: 0, bytes: 0 }
  /** The leader of group 1 according to the last response. */
  #target: string | undefined
  /** The leader named by the local replica of group 1, if it rejected or ignored a heartbeat. */
  #disproved: string | undefined
  /** The store that last acted as placement driver. Tried once if no other leader is known. */
  #announced: string | undefined
  #nextInitialMember = 0
  #lastResponseMs: number
  #wasAcknowledged = false

  constructor(store: Host) {
    this.#store = store
    this.#lastResponseMs = store.options.clock.nowMs()
  }

  /** Milliseconds since the last acknowledged heartbeat, or since construction if there was none. */
  get unansweredMs(): number {
    return this.#store.options.clock.nowMs() - this.#lastResponseMs
  }

  /** Whether a placement driver has acknowledged a recent heartbeat. */
  get hasDriver(): boolean {
    return this.#wasAcknowledged && this.unansweredMs < INTERVAL_MS + REQUEST_TIMEOUT_MS
  }

  start(): void {
    this.#arm(0)
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  /** Includes the group in the next heartbeat. */
  changed(group: number): void {
    if (group !== PLACEMENT_SHARD) this.#changed.add(group)
  }

  /** Sends the next heartbeat as soon as possible. */
  expedite(): void {
    this.#isExpedited = true
    if (this.#timer === undefined) return
    this.#timer.cancel()
    this.#arm(0)
  }

  /** A placement driver pushes its settings when it has news. Its store is a hint that may be stale, and is used once. */
  onDriverPush(store: StoreId): void {
    this.#announced = store
    this.expedite()
  }

  #arm(delayMs: number): void {
    if (this.#stopped) return
    const { clock } = this.#store.options
    this.#timer = undefined
    if (delayMs === 0) clock.soon(() => this.#send())
    else this.#timer = clock.after(delayMs, () => this.#send())
  }

  #send(): void {
    if (this.#stopped) return
    const { transport, clock } = this.#store.options
    this.#timer = undefined
    this.#isExpedited = false
    const heartbeat = this.#compose()
    const request: Request = { kind: 'store-heartbeat', heartbeat }
    const { requestedMs } = this.#store.time
    const sentChanges = [...this.#changed]
    this.#changed.clear()
    const target = this.#chooseTarget()
    const done = (reply: Reply | undefined): void => {
      if (this.#stopped) return
      if (reply !== undefined && target !== this.#store.id) this.#store.readiness.recordResponse()
      if (reply?.kind === 'store-heartbeat') {
        this.#lastResponseMs = clock.nowMs()
        this.#wasAcknowledged = true
        this.#announced = undefined
        if (this.#presumedDriver === undefined) this.#target = target
        if (target === this.#disproved) this.#disproved = undefined
        if (target !== undefined) {
          this.#store.map.learnLeader(PLACEMENT_SHARD, target)
          this.#store.fence.requestIfNeeded(target)
        }
        this.#full = reply.answer.resend
        for (const led of heartbeat.led) this.#reported.set(led.shard.id, led)
        for (const shard of heartbeat.noLongerLed) this.#reported.delete(shard)
        const { map, leaders, config, snapshotBytesPerSecond, repairBytesPerSecond = 0, formats, timeMs } = reply.answer
        if (config !== undefined) this.#store.settings.learn(config)
        if (snapshotBytesPerSecond !== undefined)
          this.#store.budgets.limit(snapshotBytesPerSecond, repairBytesPerSecond)
        if (formats !== undefined) this.#store.formats.onResponse(formats)
        this.#store.time.observe(timeMs, requestedMs)
        if (map !== undefined) this.#store.learnMap(map, leaders)
        else this.#store.map.learnLeaders(leaders)
        this.#checkLabels()
        this.#store.readiness.notify()
      } else {
        for (const group of sentChanges) this.#changed.add(group)
        const error = reply?.kind === 'error' ? reply.error : undefined
        const missedDriver = error === undefined || error.code === 'NOT_LEADER'
        if (missedDriver && target === this.#presumedDriver) this.#disproved = target
        // Ignore the local replica if it names the disproved leader again.
        const isNewHint = target !== this.#store.id || error?.leader !== this.#disproved
        this.#target = isNewHint ? error?.leader : undefined
      }
      const isKnown = isRegistered(this.#store.map.map, this.#store.options.info)
      const eager = reply?.kind !== 'store-heartbeat' || this.#full || this.#changed.size > 0 || !isKnown
      this.#arm(this.#isExpedited ? 0 : eager ? EAGER_INTERVAL_MS : alignedDelayMs(clock, INTERVAL_MS))
    }
    if (target === this.#store.id) {
      this.#store.request(request, REQUEST_TIMEOUT_MS, done)
    } else if (target === undefined) {
      clock.soon(() => done(undefined))
    } else {
      callStore(transport, target, request, REQUEST_TIMEOUT_MS, (reply) => done(reply))
      transport.flush()
    }
  }

  /** Runs once, after a response of the driver, because the map of a local replica may be out of date at startup. */
  #checkLabels(): void {
    const { map, options } = this.#store
    if (this.#hasCheckedLabels || !isRegistered(map.map, options.info)) return
    this.#hasCheckedLabels = true
    const { logger, info, configuredLabels = info.labels } = options
    warnOfUnappliedLabels(logger, { ...info, labels: configuredLabels }, map.map)
  }

  #compose(): StoreHeartbeat {
    const store = this.#store
    const { replicas } = store
    const led: StoreHeartbeat['led'][number][] = []
    const noLongerLed: number[] = []
    const isFullScan = this.#full || isFullScanRound(this.#sequence, replicas.size)
    const candidates = (isFullScan ? [...replicas.values()] : this.#possiblyChanged()).filter(
      ({ group }) => group !== PLACEMENT_SHARD,
    )
    const settings = store.placement?.planSettings?.(store.settings.config) ?? PLAN_SETTINGS_DEFAULT
    const sampled = sampleBusiest(
      candidates.filter(({ isLeader }) => isLeader),
      settings,
    )
    for (const replica of candidates) {
      if (replica.isLeader) {
        const { shard } = replica
        const reported = this.#reported.get(replica.group)
        const isDue = this.#full || this.#changed.has(replica.group) || reported === undefined
        if (!isDue && isUnchanged(replica, reported)) continue
        const figures = sampled.get(replica.group) ?? statisticsOf(replica)
        if (isDue || isSignificant(figures, reported)) led.push({ shard, term: replica.raft.term, ...figures })
      } else if (this.#reported.has(replica.group)) {
        noLongerLed.push(replica.group)
      }
    }
    // Also report shards that were merged or moved off this store.
    for (const group of isFullScan ? this.#reported.keys() : this.#changed)
      if (!replicas.has(group) && this.#reported.has(group)) noLongerLed.push(group)
    if (isFullScan || candidates.length > 0 || replicas.size !== this.#held.replicas) this.#held = heldBy(replicas)
    const disk = store.disk.figures
    return {
      info: store.options.info,
      sequence: ++this.#sequence,
      full: this.#full,
      mapVersion: store.map.map.version,
      replicas: this.#held.replicas,
      bytes: this.#held.bytes,
      uptimeSeconds: store.uptimeSeconds,
      led,
      noLongerLed,
      snapshots: store.snapshots.exporting + store.snapshots.receiving,
      capacityBytes: disk?.capacityBytes ?? 0,
      availableBytes: disk?.availableBytes ?? 0,
      damaged: [...store.damaged.keys()],
      configVersion: store.settings.config.version,
      reserveBytes: disk?.reserveBytes ?? 0,
      isLogDisk: store.disk.isLogDisk,
      storedBytes: store.options.data.storedBytes,
      diskState: store.disk.state,
      formats: store.formats.report,
      time: store.time.report,
      syncMs: this.#takeSyncMs(),
      startupSettings: this.#full ? store.placement?.startupSettings : undefined,
    }
  }

  #possiblyChanged(): Replica[] {
    const { replicas, loop } = this.#store
    const groups = new Set(this.#changed)
    for (const { group } of loop.recentlyActive.all) groups.add(group)
    // A changed group may no longer have a replica here.
    return [...groups].flatMap((group) => replicas.get(group) ?? [])
  }

  #takeSyncMs(): number | undefined {
    const { sum, count } = this.#store.loop.stats.syncSeconds
    const before = this.#syncs
    this.#syncs = { sum, count }
    return count === before.count ? undefined : ((sum - before.sum) * 1000) / (count - before.count)
  }

  get #presumedDriver(): string | undefined {
    return this.#store.replicas.get(PLACEMENT_SHARD)?.leaderStore
  }

  /**
   * Prefers the leader named by the local replica of group 1, unless it was disproved: a replica that was removed
   * without noticing names its last leader forever. Falls back to a leader hint, and then rotates through the group's
   * members. Without a map, it tries the stores found through the broker, and then the initial members.
   */
  #chooseTarget(): string | undefined {
    const presumedDriver = this.#presumedDriver
    if (presumedDriver !== undefined && presumedDriver !== this.#disproved) return presumedDriver
    if (this.#target !== undefined) return this.#target
    const announced = this.#announced
    this.#announced = undefined
    if (announced !== undefined) return announced
    const { placement } = this.#store.map.map
    const { placementShard, discovered } = this.#store.options
    const listed = (placement ?? placementShard).replicas.map((replica) => replica.store)
    const members = placement === undefined ? [...new Set([...(discovered?.() ?? []), ...listed])] : listed
    return members[this.#nextInitialMember++ % Math.max(1, members.length)]
  }
}

function heldBy(replicas: ReadonlyMap<number, Replica>): Held {
  let bytes = 0
  for (const replica of replicas.values()) bytes += replica.bytes
  return { replicas: replicas.size, bytes }
}

/**
 * Configured labels apply only when a store registers, so a later change of the setting deserves a warning.
 * Labels that are only registered are ignored, because `flotilla store label` is the usual way to add one.
 */
function warnOfUnappliedLabels(logger: Logger, { id, labels }: StoreInfo, map: ShardMap): void {
  const registered = storeById(map, id)?.labels ?? {}
  const changes = Object.entries(labels)
    .filter(([name, value]) => (registered[name] ?? '') !== value)
    .map(([name, value]) => `${name}=${/^[\w.,:/-]*$/.test(value) ? value : `'${value.replaceAll("'", "'\\''")}'`}`)
  if (changes.length === 0) return
  logger.log(
    'warn',
    `store.labels differs from the registered labels ${JSON.stringify(registered)}, which stay in effect: ` +
      `update the setting, or apply it with \`flotilla store label ${id} ${changes.join(' ')}\``,
  )
}
