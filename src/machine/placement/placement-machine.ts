/**
 * The state machine of group 1: the shard map, id allocation, cluster settings, operators and a checkpoint of cluster
 * time. It only records decisions that the leader proposes. All of its data is in the saved state, not in the data
 * store.
 */
import {
  type Applied,
  applyChange,
  EMPTY_MAP,
  isUnreadable,
  type MapChange,
  mapFromPlain,
  mapToPlain,
  type RejectedReport,
  type ShardMap,
  shown,
  updateShards,
} from '../../../shard-map/index.ts'
import { assert, isCount, unreachable } from '../../base/index.ts'
import type { StateMachine } from '../machine.ts'
import { pack, packedArray, unpack } from '../msgpack.ts'
import { decodePlacementCommand, foreignPlacementCommand, readSettings } from './command.ts'
import { ConfigState, configHistoryFromPlain, configHistoryToPlain } from './config-state.ts'
import { foreignSavedOperator, savedOperatorsFromPlain, savedOperatorsToPlain } from './operator-codec.ts'
import { OperatorTable } from './operator-table.ts'
import type { OperatorCommand } from './operator-types.ts'
import type { ClusterConfig, ConfigChange, PlacementResult } from './types.ts'

/**
 * The saved state is MessagePack: [format, map, next id, config version, [[name, value], ...], operators, settings
 * history, time]. The time is omitted while it is 0.
 */
const STATE_FORMAT = 1

/**
 * The jump in ids and versions after recovery. It far exceeds the number that lost entries could plausibly have used.
 */
const NUMBERS_SKIPPED = 2 ** 24

/** Id 1 is the placement shard. */
const FIRST_ID = 2

export class PlacementMachine implements StateMachine<PlacementResult> {
  #map: ShardMap = EMPTY_MAP
  #nextId = FIRST_ID
  readonly #config = new ConfigState()
  readonly #operators = new OperatorTable()
  #timeMs = 0
  /** The encoded state, cached until the next change. */
  #saved: Uint8Array | undefined
  /** The encoded map. It is the largest component, and most operator steps leave it unchanged. */
  #packedMap: { readonly map: ShardMap; readonly bytes: Uint8Array } | undefined

  /** Restores a machine from the output of `save`, or returns the reason why the bytes are invalid. */
  static restore(saved: Uint8Array): PlacementMachine | { readonly kind: 'malformed'; readonly reason: string } {
    const unpacked = unpack(saved)
    if (!unpacked.ok) return { kind: 'malformed', reason: unpacked.reason }
    const fields: readonly unknown[] = Array.isArray(unpacked.value) ? unpacked.value : []
    const [format, mapPlain, nextId, configVersion, settingsPlain, operatorsPlain, historyPlain, timeMs = 0] = fields
    if (format !== STATE_FORMAT) return { kind: 'malformed', reason: `unknown format ${shown(format)}` }
    const map = mapFromPlain(mapPlain)
    if (isUnreadable(map)) return { kind: 'malformed', reason: map.unreadable }
    const settings = Array.isArray(settingsPlain) ? readSettings(settingsPlain) : undefined
    const history = configHistoryFromPlain(historyPlain)
    if (!isCount(nextId) || nextId < idsAbove(map) || !isCount(configVersion)) {
      return { kind: 'malformed', reason: 'the counters are corrupt' }
    }
    if (!isCount(timeMs)) return { kind: 'malformed', reason: 'the time is corrupt' }
    if (settings === undefined || history === undefined) {
      return { kind: 'malformed', reason: 'the settings are corrupt' }
    }
    const operators = savedOperatorsFromPlain(operatorsPlain)
    if (operators === undefined) {
      const foreign = foreignSavedOperator(operatorsPlain)
      const reason = foreign === undefined ? 'the operators are corrupt' : `${foreign} is unknown to this release`
      return { kind: 'malformed', reason }
    }
    const machine = new PlacementMachine()
    machine.#map = map
    machine.#nextId = nextId
    machine.#config.restore(configVersion, settings, history)
    machine.#operators.restore(operators)
    machine.#timeMs = timeMs
    return machine
  }

  /**
   * Rebuilds the machine from a cached map and settings after all replicas of group 1 are lost. Operators are dropped.
   */
  static revive(map: ShardMap, { version, settings }: ClusterConfig): PlacementMachine {
    const machine = new PlacementMachine()
    machine.#map = map
    machine.#nextId = idsAbove(map)
    machine.#config.restore(version, settings, [])
    machine.skipAhead()
    return machine
  }

  /** The current map, which is immutable. */
  get map(): ShardMap {
    return this.#map
  }

  /** An immutable view of the cluster settings. */
  get config(): ClusterConfig {
    return this.#config.config
  }

  /** The last checkpoint of cluster time, or 0 if it has never been used. */
  get timeMs(): number {
    return this.#timeMs
  }

  /** Recent settings changes, oldest first. */
  get configHistory(): readonly ConfigChange[] {
    return this.#config.history
  }

  /** A read-only view of the operators and scheduler pauses. */
  get operators(): Omit<OperatorTable, 'apply' | 'restore'> {
    return this.#operators
  }

  unknown(command: Uint8Array): string | undefined {
    const description = foreignPlacementCommand(command)
    return description === undefined
      ? undefined
      : `a placement command of ${description} is unknown to this release; upgrade this store`
  }

  skipAhead(): void {
    const { version, settings } = this.#config.config
    this.#map = { ...this.#map, version: this.#map.version + NUMBERS_SKIPPED }
    this.#nextId += NUMBERS_SKIPPED
    this.#config.restore(version + NUMBERS_SKIPPED, settings, this.#config.history)
    this.#saved = undefined
  }

  /** Placement commands do not read the data store. */
  needs(): void {}

  apply(command: Uint8Array): PlacementResult {
    const decoded = decodePlacementCommand(command)
    switch (decoded.kind) {
      case 'malformed':
        return decoded
      case 'change':
        return this.#change(decoded.change)
      case 'allocate-ids':
        return this.#allocateIds(decoded.count)
      case 'configure':
        this.#saved = undefined
        return this.#config.apply(decoded)
      case 'note-time':
        return this.#checkpointTime(decoded.ms)
      case 'start-operators':
      case 'advance-operator':
      case 'unwind-operator':
      case 'pause-scheduler':
        return this.#operate(decoded)
      default:
        return unreachable(decoded)
    }
  }

  save(): Uint8Array {
    const { version, settings } = this.#config.config
    this.#saved ??= packedArray([
      pack(STATE_FORMAT),
      this.#packMap(),
      ...[
        this.#nextId,
        version,
        [...settings].sort(([a], [b]) => (a < b ? -1 : 1)),
        savedOperatorsToPlain(this.#operators.save()),
        configHistoryToPlain(this.#config.history),
        ...(this.#timeMs === 0 ? [] : [this.#timeMs]),
      ].map(pack),
    ])
    return this.#saved
  }

  #packMap(): Uint8Array {
    if (this.#packedMap?.map !== this.#map) this.#packedMap = { map: this.#map, bytes: pack(mapToPlain(this.#map)) }
    return this.#packedMap.bytes
  }

  #change(change: MapChange): PlacementResult {
    let rejected: readonly RejectedReport[] = []
    let applied: Applied
    if (change.kind === 'update-shards') {
      const updated = updateShards(this.#map, change.shards)
      if (updated.ok) rejected = updated.rejected
      applied = updated
    } else applied = applyChange(this.#map, change)
    if (!applied.ok) return { kind: 'refused', reason: applied.reason, message: applied.message }
    if (applied.map !== this.#map) {
      this.#map = applied.map
      // Also reserve ids that were not allocated here, such as those of the bootstrap.
      this.#nextId = Math.max(this.#nextId, idsAbove(applied.map))
      this.#saved = undefined
    }
    return { kind: 'applied', version: this.#map.version, rejected }
  }

  #allocateIds(count: number): PlacementResult {
    this.#saved = undefined
    return { kind: 'ids', first: this.#takeIds(count), count }
  }

  /** The checkpoint never decreases, even if a leader proposes an earlier time. */
  #checkpointTime(ms: number): PlacementResult {
    if (ms > this.#timeMs) {
      this.#timeMs = ms
      this.#saved = undefined
    }
    return { kind: 'time-noted', ms: this.#timeMs }
  }

  #takeIds(count: number): number {
    const first = this.#nextId
    assert(first + count < 2 ** 48, `ids from ${first} on are too large for the wire`)
    this.#nextId = first + count
    return first
  }

  #operate(command: OperatorCommand): PlacementResult {
    this.#saved = undefined
    return this.#operators.apply(command, this.#map, (count) => this.#takeIds(count))
  }
}

/** The smallest id above all shard and replica ids in the map, including the placement shard's. */
function idsAbove(map: ShardMap): number {
  let highest = FIRST_ID - 1
  for (const shard of map.placement === undefined ? map.shards : [map.placement, ...map.shards]) {
    highest = Math.max(highest, shard.id)
    for (const replica of shard.replicas) highest = Math.max(highest, replica.id)
  }
  return highest + 1
}
