/**
 * Provides the placement settings in force, and keeps the policy record up to date while this store leads group 1.
 * Stores report their startup settings in full heartbeats, which every new leader requests.
 */
import type { ShardMap, StoreId, StoreInfo } from '../../../shard-map/index.ts'
import { POLICY_SETTING, type Policy, recordedPolicy } from '../../base/index.ts'
import type { PlacementCommand, PlacementMachine } from '../../machine/index.ts'
import type { SettingDifference, StoreHeartbeat } from '../../protocol/index.ts'
import { mayHoldReplicas } from '../format-upgrade.ts'
import { type Liveness, SUSPECT_AFTER_MS } from '../liveness.ts'
import type { PlacementOptions } from '../options.ts'
import {
  BOOTSTRAP_REPLICAS,
  BOOTSTRAP_SHARDS,
  type DriverSettings,
  driverSettings,
  POLICY_NAMES,
  REPLICAS,
  startupSettings,
} from '../settings/driver-settings.ts'

type Propose = (command: PlacementCommand, done: () => void) => void

export class ClusterPolicy {
  /** This store's startup settings. */
  readonly own: Policy
  readonly #options: PlacementOptions
  readonly #liveness: Liveness
  readonly #propose: Propose
  readonly #reports = new Map<StoreId, { readonly incarnation: string; readonly settings: Policy | undefined }>()
  /** `map` is set if the value depends on it, because no replication factor is recorded yet. */
  #cached: { readonly version: number; readonly map: ShardMap | undefined; readonly value: DriverSettings } | undefined
  #livenessKnownAtMs = 0
  #isProposing = false

  constructor(options: PlacementOptions, liveness: Liveness, propose: Propose) {
    this.#options = options
    this.#liveness = liveness
    this.#propose = propose
    this.own = startupSettings(options.defaults, options.reportedBootstrap ?? options.bootstrap)
  }

  /**
   * True while the record is changing, and briefly after the replication factor was lowered. A store that failed just
   * before would still count as up, and working voters could be removed instead of its own.
   */
  get delaysPlanning(): boolean {
    return this.#isProposing || this.#options.clock.nowMs() < this.#livenessKnownAtMs
  }

  reset(): void {
    this.#reports.clear()
    this.#isProposing = false
  }

  onHeartbeat({ full, info, startupSettings: settings }: StoreHeartbeat): void {
    if (full) this.#reports.set(info.id, { incarnation: info.incarnation, settings })
  }

  settings(machine: PlacementMachine): DriverSettings {
    const { config, map } = machine
    const cached = this.#cached
    if (cached?.version === config.version && (cached.map ?? map) === map) return cached.value
    const recorded = recordedPolicy(config.settings)
    const policy = recorded?.has(REPLICAS) === true ? recorded : reconcile(this.#input(machine))
    const value = driverSettings(config, policy)
    if (value.plan.replicas < (cached?.value.plan.replicas ?? 0))
      this.#livenessKnownAtMs = this.#options.clock.nowMs() + SUSPECT_AFTER_MS
    this.#cached = { version: config.version, map: policy === recorded ? undefined : map, value }
    return value
  }

  /** Proposes a new record if one is due. The map must be bootstrapped and current, or it could omit a store. */
  record(machine: PlacementMachine): void {
    if (this.#isProposing) return
    const input = this.#input(machine)
    const { recorded } = input
    const next = reconcile(input)
    if (recorded !== undefined && POLICY_NAMES.every((name) => next.get(name) === recorded.get(name))) return
    this.#isProposing = true
    const settings = [[POLICY_SETTING, Object.fromEntries(next)]] as const
    this.#propose({ kind: 'configure', settings, expectedVersion: machine.config.version }, () => {
      this.#isProposing = false
    })
  }

  differences(machine: PlacementMachine): SettingDifference[] {
    return differences(this.#input(machine))
  }

  #input({ map, config: { settings } }: PlacementMachine): PolicyInput {
    const stores = map.stores.filter((store) => mayHoldReplicas(store, map))
    const reports = new Map(stores.map((store) => [store.id, this.#reportOf(store)]))
    return { recorded: recordedPolicy(settings), own: this.own, reports, map, overrides: settings }
  }

  /** The configuration of a store that has stopped may have changed since its report. */
  #reportOf({ id, incarnation }: StoreInfo): Policy | undefined {
    const report = this.#reports.get(id)
    const isLive = this.#liveness.isLive(id, this.#options.clock.nowMs())
    return isLive && report?.incarnation === incarnation ? report.settings : undefined
  }
}

/** The startup settings of every store. They are undefined if it is absent. */
type Reports = ReadonlyMap<StoreId, Policy | undefined>

export interface PolicyInput {
  readonly recorded: Policy | undefined
  /** The leader's startup settings, which are in force until there is a record. */
  readonly own: Policy
  readonly reports: Reports
  readonly map: ShardMap
  /** The dynamic cluster settings. */
  readonly overrides: ReadonlyMap<string, unknown>
}

/**
 * Derives the policy record from the stores' startup settings. Once a record exists, the result does not depend on
 * which store leads.
 *
 * - The replication factor rises to the highest that any store has. Lowering it deletes data, so that requires the same
 *   explicit `placement.replicas` on every store.
 * - Another setting takes a value that a majority of the stores has, and returns to its default when no store sets it.
 */
export function reconcile(input: PolicyInput): Policy {
  const { recorded, own, reports } = input
  // The copy keeps the settings of newer releases.
  const next = new Map(recorded)
  for (const name of POLICY_NAMES) {
    const value = name === REPLICAS ? nextFactor(input) : nextValue(name, (recorded ?? own).get(name), reports)
    if (value === undefined) next.delete(name)
    else next.set(name, value)
  }
  return next
}

function nextFactor({ recorded, reports, map, overrides }: PolicyInput): number | undefined {
  const all = [...reports.values()]
  const explicit = all[0]?.get(REPLICAS)
  if (typeof explicit === 'number' && all.every((each) => each?.get(REPLICAS) === explicit)) return explicit
  const factors = all.flatMap((each) => factorOf(each) ?? [])
  const current = factorOf(recorded)
  if (current !== undefined) return Math.max(current, ...factors)
  // The store that configured an upgraded cluster's factor may be absent, but the map shows its effect.
  if (!overrides.has(REPLICAS)) return Math.max(medianVoters(map), ...factors)
  // Here the map shows only the override.
  return all.includes(undefined) || factors.length === 0 ? undefined : Math.max(...factors)
}

function factorOf(settings: Policy | undefined): number | undefined {
  const factor = settings?.get(REPLICAS) ?? settings?.get(BOOTSTRAP_REPLICAS)
  return typeof factor === 'number' ? factor : undefined
}

/** The median disregards the few groups that have a voter more or less during a repair. */
function medianVoters({ placement, shards }: ShardMap): number {
  const counts = (placement === undefined ? shards : [placement, ...shards])
    .map(({ replicas }) => replicas.filter(({ role }) => role === 'voter' || role === 'incoming').length)
    .sort((a, b) => a - b)
  return counts[Math.floor(counts.length / 2)] ?? 1
}

function nextValue(name: string, current: number | string | undefined, reports: Reports): number | string | undefined {
  const counts = new Map<number | string | undefined, number>()
  for (const settings of reports.values())
    if (settings !== undefined) counts.set(settings.get(name), (counts.get(settings.get(name)) ?? 0) + 1)
  for (const [value, count] of counts) if (value !== undefined && count * 2 > reports.size) return value
  // The initial shard count outlives the bootstrap sections, which `cluster.join` replaces.
  return counts.get(undefined) === reports.size && name !== BOOTSTRAP_SHARDS ? undefined : current
}

/** Lists the startup settings that are not in force, unless a dynamic setting overrides them anyway. */
export function differences({ recorded, reports, overrides }: PolicyInput): SettingDifference[] {
  if (recorded === undefined) return []
  return POLICY_NAMES.filter((name) => !overrides.has(name)).flatMap((name) => {
    const differs = (settings: Policy): boolean => {
      const value = name === REPLICAS ? factorOf(settings) : settings.get(name)
      // Without a bootstrap section, these two have no default.
      if (value === undefined && (name === REPLICAS || name === BOOTSTRAP_SHARDS)) return false
      return value !== recorded.get(name)
    }
    const stores = [...reports].flatMap(([id, settings]) => (settings !== undefined && differs(settings) ? [id] : []))
    return stores.length === 0 ? [] : [{ name, stores }]
  })
}
