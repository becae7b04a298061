/**
 * Raises the cluster format to the driver's newest as soon as every store reads it. A store must never receive a log
 * entry in a format that it cannot read, not even after a downgrade:
 *
 * 1. If every store that may hold replicas is reachable and reads the format, all are told to mark their directories.
 * 2. Releases without the format now reject those directories, and a new store must mark its own before it registers.
 * 3. When all stores have confirmed their marks, the version is committed to group 1 and distributed like a setting.
 *
 * Until step 1 nothing is written, and a downgrade remains possible. The state here is reset on each leadership change.
 *
 * An initial member that has never registered is awaited only for a few seconds, so that a new cluster has the newest
 * format even if that member starts much later. It marks its directory before it founds the cluster or registers.
 */
import { isBootstrapped, type ShardMap, type StoreId, type StoreInfo, shardsOnStore } from '../../shard-map/index.ts'
import { FORMAT_FIRST } from '../base/index.ts'
import type { PlacementResult } from '../machine/index.ts'
import { formatInUse, type PlacementCommand, type PlacementMachine, raiseFormat } from '../machine/index.ts'
import type { FormatsResponse, StoreFormats, StoreHeartbeat } from '../protocol/index.ts'
import { SUSPECT_AFTER_MS } from './liveness.ts'
import type { PlacementOptions } from './options.ts'

interface FormatReport {
  readonly ms: number
  readonly info: StoreInfo
  readonly formats: StoreFormats
}

interface Blocker {
  readonly text: string
  /** A missing `mark` resolves itself once marking is requested. */
  readonly lacks: 'support' | 'report' | 'mark'
}

/** The state of the placement leader. */
interface Leader {
  /** The newest format that it reads. */
  readonly newest: number
  /** It has applied the entries of all earlier terms. */
  readonly isCaughtUp: boolean
  /** It has applied its whole log, and no registration is in progress. */
  readonly isSettled: boolean
}

const STORES_UNKNOWN: Blocker = { text: 'the placement driver is starting', lacks: 'report' }

type Propose = (command: PlacementCommand, done: (result: PlacementResult | undefined) => void) => void

export class FormatUpgrade {
  readonly #options: Pick<PlacementOptions, 'clock' | 'logger' | 'events'>
  readonly #propose: Propose
  readonly #reports = new Map<StoreId, FormatReport>()
  readonly #refused = new Set<StoreId>()
  /** Admitted stores whose registration may still commit, with the newest format that each can read. */
  readonly #joining = new Map<StoreId, number>()
  /** The format with which directories must currently be marked. */
  #markFormat = FORMAT_FIRST
  /** The highest format proposed. It may commit at any time, even if the proposal timed out. */
  #proposed = FORMAT_FIRST
  #isProposing = false
  /** The highest mark that `takeNewMark` has reported. */
  #announcedMark = FORMAT_FIRST
  #isWaitingForLog = false
  #sinceMs = 0

  constructor(options: Pick<PlacementOptions, 'clock' | 'logger' | 'events'>, propose: Propose) {
    this.#options = options
    this.#propose = propose
  }

  reset(): void {
    this.#reports.clear()
    this.#refused.clear()
    this.#joining.clear()
    this.#markFormat = FORMAT_FIRST
    this.#proposed = FORMAT_FIRST
    this.#isProposing = false
    this.#announcedMark = FORMAT_FIRST
    this.#isWaitingForLog = false
    this.#sinceMs = this.#options.clock.nowMs()
  }

  /** Processes a heartbeat and advances the upgrade. `raised` is called when a new version has committed. */
  onHeartbeat(
    { info, formats }: Pick<StoreHeartbeat, 'info' | 'formats'>,
    machine: PlacementMachine,
    { newest, isCaughtUp, isSettled }: Leader,
    raised: () => void,
  ): FormatsResponse {
    const ms = this.#options.clock.nowMs()
    if (formats !== undefined) this.#reports.set(info.id, { ms, info, formats })
    if (isSettled) this.#joining.clear()
    // A mark cannot be undone, and a stale map or the empty one before bootstrap may omit a store.
    const knowsStores = isCaughtUp && isBootstrapped(machine.map)
    const inUse = formatInUse(machine.config)
    this.#markFormat = inUse
    this.#announcedMark = Math.max(this.#announcedMark, inUse)
    this.#isWaitingForLog = false
    if (newest <= inUse) return { mark: this.#needed, blockedReason: undefined }
    const blocker = knowsStores ? this.#findBlocker(machine.map, newest, ms) : STORES_UNKNOWN
    if (blocker === undefined || blocker.lacks === 'mark') this.#markFormat = newest
    if (blocker === undefined && isSettled) this.#raise(machine, newest, raised)
    else this.#isWaitingForLog = blocker === undefined
    if (formats?.reads !== newest) return { mark: this.#needed, blockedReason: undefined }
    return { mark: this.#needed, blockedReason: blocker?.text, isSupported: blocker?.lacks !== 'support' }
  }

  /** Whether all marks are confirmed, so that the next heartbeat after the pending proposals completes the upgrade. */
  get isWaitingForLog(): boolean {
    return this.#isWaitingForLog
  }

  /** Returns true once for each higher format with which the stores must mark their directories. */
  takeNewMark(): boolean {
    if (this.#markFormat <= this.#announcedMark) return false
    this.#announcedMark = this.#markFormat
    return true
  }

  /** Whether the store may register: its directory must be marked with every format that it could receive. */
  admits(id: StoreId): boolean {
    const { formats, info } = this.#reports.get(id) ?? {}
    if (formats === undefined || info === undefined) return false
    if (formats.marked >= this.#needed) {
      this.#joining.set(id, formats.reads)
      return true
    }
    if (formats.reads < this.#needed && !this.#refused.has(id)) {
      this.#refused.add(id)
      const reason = `its release ${info.version} reads formats up to ${formats.reads}, and the cluster uses ${this.#needed}`
      this.#options.logger.log('warn', `store ${id} cannot join: ${reason}; upgrade it`, { store: id })
    }
    return false
  }

  get #needed(): number {
    return Math.max(this.#markFormat, this.#proposed)
  }

  /** Returns the most lasting reason why `format` cannot be adopted yet. Clients see it in their errors. */
  #findBlocker(map: ShardMap, format: number, nowMs: number): Blocker | undefined {
    // A new leader may not have received every store's first heartbeat yet.
    const isEarly = nowMs - this.#sinceMs < SUSPECT_AFTER_MS
    let absent: Blocker | undefined
    let unmarked: Blocker | undefined
    for (const store of map.stores) {
      if (!mayHoldReplicas(store, map)) continue
      const { id } = store
      const isRegistered = store.incarnation !== ''
      const report = this.#reports.get(id)
      const isFresh = report !== undefined && nowMs - report.ms < SUSPECT_AFTER_MS
      if (!isFresh || (isRegistered && report.info.incarnation !== store.incarnation)) {
        const text = isEarly ? 'has not sent a heartbeat yet' : 'is unreachable; start or decommission it'
        if (isRegistered || isEarly) absent ??= { text: `store ${id} ${text}`, lacks: 'report' }
      } else if (report.formats.reads < format) {
        const text = `store ${id} runs release ${report.info.version}, which does not support this format; upgrade that store`
        return { text, lacks: 'support' }
      } else if (report.formats.marked < format) {
        unmarked ??= { text: `store ${id} is preparing the upgrade`, lacks: 'mark' }
      }
    }
    for (const [id, reads] of this.#joining) {
      if (reads < format)
        return {
          text: `store ${id} is joining, and does not support this format; upgrade that store`,
          lacks: 'support',
        }
    }
    return absent ?? unmarked
  }

  #raise(machine: PlacementMachine, format: number, raised: () => void): void {
    if (this.#isProposing) return
    this.#isProposing = true
    this.#proposed = Math.max(this.#proposed, format)
    const { clock, events } = this.#options
    this.#propose(raiseFormat(machine.config, format, Math.max(0, Math.floor(clock.wallMs()))), (result) => {
      this.#isProposing = false
      // After a concurrent settings change, the next heartbeat retries.
      if (result?.kind !== 'configured') return
      events.emit({ type: 'formats_raised', data: { format } })
      raised()
    })
  }
}

/** A bootstrap store holds replicas before it has registered. */
export function mayHoldReplicas({ id, state, incarnation }: StoreInfo, map: ShardMap): boolean {
  return state !== 'gone' && (incarnation !== '' || shardsOnStore(map, id).length > 0)
}
