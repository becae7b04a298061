/**
 * The default of `storage.compression`, which a cluster records when it is bootstrapped. A cluster without the record
 * does not compress. An empty store learns the record only after it has joined.
 */
import { COMPRESSION_SETTING } from '../base/index.ts'
import type { Compression } from '../storage/index.ts'
import type { SettingsCache } from '../store/index.ts'
import type { Closers } from './closers.ts'
import type { NodeOptions } from './node-options.ts'
import type { NodeStorage } from './node-storage.ts'

export const NEW_CLUSTER_COMPRESSION: Compression = 'snappy'
const RETRY_MS = 10_000

/** The cluster settings that a store with this `storage.compression` proposes for a new cluster. */
export function foundingSettings(compression: Compression = NEW_CLUSTER_COMPRESSION): [string, string][] {
  return compression === 'none' ? [] : [[COMPRESSION_SETTING, compression]]
}

/** Enables compression once the cluster settings show that it is the default. */
export function followClusterCompression(
  options: NodeOptions,
  storage: NodeStorage,
  settings: SettingsCache,
  closers: Closers,
  fail: (error: Error) => void,
): void {
  if (storage.engine.kind !== 'classic-level' || storage.engine.compression === undefined) return
  const { compression, writeBufferBytes = 0, flushBytes = 0 } = storage.engine
  // Reopening writes both memtables as tables, and a flush can take each above its size. A failure stops the store.
  const reopeningBytes = 2 * (writeBufferBytes + Math.min(flushBytes, options.overlayBytes))
  let enabling: Promise<void> | undefined
  const enable = async (): Promise<void> => {
    const disk = await storage.space?.().catch(() => undefined)
    const hasRoom = disk === undefined || (disk.dataDisk ?? disk).availableBytes >= reopeningBytes
    if (closers.isClosing || (await compression.enableByDefault(hasRoom))) return
    options.logger.log('warn', 'compression cannot be enabled yet, because the disk is full or rejects writes')
    options.clock.after(RETRY_MS, () => {
      enabling = enable().catch(fail)
    })
  }
  settings.follow((config) => {
    if (config.settings.get(COMPRESSION_SETTING) === 'snappy') enabling ??= enable().catch(fail)
  })
  closers.add(async () => await enabling)
}
