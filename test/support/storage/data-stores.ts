import path from 'node:path'
import type { DataStoreOptions } from '../../../src/storage/data-store/open-data-store.ts'
import { LevelKvStore } from '../../../src/storage/engines/level/index.ts'
import { MemoryKvStore } from '../../../src/storage/engines/memory/index.ts'
import { openRocksKvStore } from '../../../src/storage/engines/rocks/index.ts'
import {
  type DataEngine,
  type DataStore,
  DataStoreError,
  MemoryDisk,
  openDataStore,
  type SortedRun,
} from '../../../src/storage/index.ts'
import type { KvStore } from '../../../src/storage/kv-store.ts'
import { bytes } from '../bytes.ts'
import { testClock } from '../clocks/real-clock.ts'
import { temporaryDirectory } from '../temporary-directory.ts'

/** A directory outside the repository in which only the legacy `rocksdb` package is installed. */
export const legacyRocksDirectory = process.env.FLOTILLA_ROCKSDB_DIR

/** One engine as the suites see it: places to put data, and how to open them. */
export interface EngineUnderTest {
  readonly name: string
  /** Why this engine cannot be tested here; printed. */
  readonly missing: string | undefined
  /** A new, empty place. */
  place(): DataEngine
}

export function legacyRocksEngine(directory: string): DataEngine {
  return { kind: 'rocksdb', directory, moduleDirectory: legacyRocksDirectory ?? directory }
}

export const whyNoLegacyRocks =
  legacyRocksDirectory === undefined ? 'requires the rocksdb package in FLOTILLA_ROCKSDB_DIR' : undefined

export const engines: readonly EngineUnderTest[] = [
  { name: 'memory', missing: undefined, place: () => ({ kind: 'memory', disk: new MemoryDisk() }) },
  {
    name: 'classic-level',
    missing: undefined,
    // Small buffers, so that tests meet table files and compactions.
    place: () => ({ kind: 'classic-level', directory: temporaryDirectory(), writeBufferBytes: 256 * 1024 }),
  },
  { name: 'rocksdb', missing: undefined, place: () => ({ kind: 'rocksdb', directory: temporaryDirectory() }) },
  { name: 'legacy rocksdb', missing: whyNoLegacyRocks, place: () => legacyRocksEngine(temporaryDirectory()) },
]

export async function openKv(engine: DataEngine): Promise<KvStore> {
  switch (engine.kind) {
    case 'memory':
      return new MemoryKvStore(engine.disk)
    case 'classic-level': {
      const directory = path.join(engine.directory, 'level')
      return await LevelKvStore.open({ directory, cacheBytes: 1 << 20, writeBufferBytes: 1 << 18 })
    }
    case 'rocksdb':
      return await openRocksKvStore(path.join(engine.directory, 'rocks'), engine.moduleDirectory)
  }
}

export async function openStore(
  engine: DataEngine,
  overlayBytes = 32 << 20,
  options: Partial<DataStoreOptions> = {},
): Promise<DataStore> {
  return await openDataStore({
    engine,
    overlayBytes,
    clock: testClock,
    onFatal: (error) => {
      throw error
    },
    ...options,
  })
}

/** A run without expiry times. A null value is a deletion. */
export function runOf(keys: readonly string[], values: readonly (string | null)[]): SortedRun {
  const valueAt = (index: number): Uint8Array | null => {
    const value = values[index]
    return typeof value === 'string' ? bytes(value) : null
  }
  return { keys, bytes: keys.join('').length + values.join('').length, mayExpire: false, valueAt }
}

/** A predicate for `assert.rejects`. */
export function withCode(code: string): (error: unknown) => boolean {
  return (error) => error instanceof DataStoreError && error.code === code
}
