import { hostname } from 'node:os'
import path from 'node:path'
import { LIMITS } from '../base/index.ts'
import type { Config, SettingSource } from '../config/index.ts'
import { configuredPlacement } from '../placement/index.ts'
import type { ProcessInfo } from '../protocol/index.ts'
import type { NodeSettings } from './node-options.ts'

/** Maps the configuration to node options. */

export function nodeSettings(
  { store, cluster, gateway, storage, watch, placement, raft }: Config,
  sources: ReadonlyMap<string, SettingSource>,
): Omit<NodeSettings, 'openTransport'> {
  const isSet = (name: string): boolean => (sources.get(name) ?? 'default') !== 'default'
  return {
    id: store.id,
    clusterId: cluster.id,
    address: advertisedAddress(gateway),
    labels: store.labels,
    // Otherwise the stores of one machine could hold a shard's majority.
    defaultLabels: { host: hostname() },
    dir: store.dir,
    engine: storage.engine,
    compression: storage.compression,
    logDir: storage.logDir,
    logBytes: storage.logBytes,
    segmentBytes: storage.segmentBytes,
    overlayBytes: storage.overlayBytes,
    cacheBytes: storage.cacheBytes,
    diskLimits: storage.disk,
    watchHistoryBytes: watch.historyBytes,
    bootstrap: cluster.bootstrap,
    join: cluster.join,
    explicitBootstrap: Object.fromEntries(
      Object.entries(cluster.bootstrap).filter(([name]) => isSet(`cluster.bootstrap.${name}`)),
    ),
    raft: {
      ...raft,
      compactEntries: isSet('raft.compactEntries') ? raft.compactEntries : undefined,
      maxUncommittedBytes: LIMITS.uncommittedBytesMax,
    },
    placement: configuredPlacement(placement, isSet),
  }
}

export function advertisedAddress({ advertise, listen }: Config['gateway']): string {
  return (advertise ?? listen).text
}

/** Describes this process for identity conflict messages. */
export function processInfo({ storage, store }: Config): ProcessInfo {
  return {
    host: hostname(),
    directory: storage.engine === 'memory' ? '' : path.resolve(store.dir),
    pid: process.pid,
    sinceMs: Math.round(performance.timeOrigin),
  }
}
