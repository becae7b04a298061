/** The size, limits and load of a simulation. The seed determines those that are not specified. */
import type { Key } from '../../../shard-map/index.ts'
import { SeededRandom } from '../../base/index.ts'
import { type LogLimits, logBytesFor } from '../../storage/index.ts'
import { RAFT_SETTINGS_DEFAULT } from '../../store/index.ts'
import type { FaultFamily } from '../nemesis/fault-families.ts'
import type { WorldOverrides } from '../simulation.ts'
import type { ClientSettings } from '../workloads/simulated-client.ts'
import type { StoreSettings } from './simulated-store.ts'

export interface WorldSettings {
  readonly brokers: number
  readonly seed: number
  readonly cluster: StoreSettings
  readonly clients: number
  /** Processes with a router and no store. */
  readonly clientProcesses: number
  /** Watches that last for the whole run. */
  readonly watchers: number
  readonly load: ClientSettings
}

const REPLICAS_MAX = 3
const CHARACTERS = '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz'

export function drawWorld(seed: number, overrides: WorldOverrides): WorldSettings {
  const random = new SeededRandom(seed, 'world')
  const drawnStores = random.chance(800) ? 3 : random.between(1, 5)
  const storeCount = overrides.stores ?? drawnStores
  const drawnShards = random.between(1, 4)
  const drawnClients = random.between(3, 8)
  const keyCount = random.between(4, 16)
  const keys = new Set<Key>()
  while (keys.size < keyCount) keys.add(`${random.pick([...CHARACTERS])}${random.pick([...CHARACTERS])}`)
  const timeoutMsMax = random.between(300, 4_000)
  return {
    seed,
    cluster: {
      bootstrap: {
        stores: Array.from({ length: storeCount }, (_, number) => `s${number + 1}`),
        replicas: Math.min(REPLICAS_MAX, storeCount),
        shards: overrides.shards ?? drawnShards,
      },
      raft: {
        ...RAFT_SETTINGS_DEFAULT,
        // Small, to force frequent log compaction and snapshots.
        compactEntries: random.between(4, 120),
        maxInflight: random.between(1, 32),
        maxMessageBytes: random.between(512, 64 * 1024),
      },
      logLimits: drawLogLimits(new SeededRandom(seed, 'log limits')),
      segmentBytes: random.between(4 * 1024, 64 * 1024),
      overlayBytes: random.between(2 * 1024, 256 * 1024),
    },
    brokers: overrides.brokers ?? 1,
    clients: overrides.clients ?? drawnClients,
    clientProcesses: random.between(0, 2),
    watchers: new SeededRandom(seed, 'watchers').between(0, 3),
    load: {
      keys: [...keys].sort(),
      thinkMsMax: random.between(20, 400),
      timeoutMsMin: Math.min(timeoutMsMax, 100),
      timeoutMsMax,
    },
  }
}

/** Three quarters of the worlds compare replicas continuously. In the others, groups can stay quiescent. */
export function withComparisons(settings: WorldSettings): WorldSettings {
  const random = new SeededRandom(settings.seed, 'comparisons')
  if (!random.chance(750)) return settings
  return { ...settings, cluster: { ...settings.cluster, consistencyIntervalMs: random.between(200, 3_000) } }
}

/** Half of the worlds that are short of log space leave `raft.compactEntries` unset, so that only bytes limit a log. */
export function withDefaultRetention(settings: WorldSettings): WorldSettings {
  const { seed, cluster } = settings
  if (cluster.logLimits?.idleMs === undefined || !new SeededRandom(seed, 'retention').chance(500)) return settings
  return { ...settings, cluster: { ...cluster, raft: { ...cluster.raft, compactEntries: undefined } } }
}

/** Half of the worlds keep only a few blocks of change history, so that it is evicted under their watches. */
export function withShortHistory(settings: WorldSettings): WorldSettings {
  const random = new SeededRandom(settings.seed, 'change history')
  if (!random.chance(500)) return settings
  return { ...settings, cluster: { ...settings.cluster, watchHistoryBytes: random.between(8 * 1024, 96 * 1024) } }
}

/** Half of the worlds without frozen clocks, which a lease does not tolerate, use lease reads. */
export function withLeaseReads(settings: WorldSettings, families: ReadonlySet<FaultFamily>): WorldSettings {
  const { seed, cluster } = settings
  if (families.has('freeze') || !new SeededRandom(seed, 'lease reads').chance(500)) return settings
  return { ...settings, cluster: { ...cluster, raft: { ...cluster.raft, reads: 'lease' } } }
}

/** A third of the worlds are short of log space, and treat a brief pause as idleness. */
function drawLogLimits(random: SeededRandom): LogLimits {
  if (!random.chance(333)) return { bytes: logBytesFor() }
  return { bytes: random.between(16 * 1024, 128 * 1024), idleMs: random.between(500, 5_000) }
}
