/**
 * Builds the data directory of a new cluster of one store from sorted records, without running the store.
 *
 * The records go straight into the engine (`BulkLoader`), and a new shard begins whenever the current one is full. Every
 * group then gets the initial state and the empty log that a bootstrap or a split would give it, so a store loads the
 * directory like any other, and new replicas receive their data as Raft snapshots.
 *
 * - The placement group has a new cluster identity, the newest format and the shard map. The store is listed in the map,
 *   but registers at its first start, which records its address and labels.
 * - Each shard numbers its records from the revision floor. All shards continue above the highest of these revisions.
 * - Cluster time stands still while no store runs, so all TTLs count from the first start.
 *
 * `UnfinishedDirectory` keeps a store from opening the directory before it is complete.
 */
import { type Key, planBootstrap, type Shard, type StoreInfo } from '../../shard-map/index.ts'
import { assert, FORMAT_READ, present, shortestSeparator, silentLogger } from '../base/index.ts'
import { RecordCursor } from '../chunks/index.ts'
import { newIdentity } from '../identity/index.ts'
import {
  assignIdentity,
  encodeExpiringRecord,
  encodePlacementCommand,
  encodeRecord,
  KvMachine,
  type PlacementCommand,
  PlacementMachine,
  raiseFormat,
} from '../machine/index.ts'
import { BulkLoader, UnfinishedDirectory } from '../storage/index.ts'
import { encodeDescriptor, encodeStateRecord, initialRecord, type StateRecord } from '../store/index.ts'
import { systemClock, systemRandom, uniqueName } from '../system/index.ts'
import { Closers } from './closers.ts'
import { foundingSettings, NEW_CLUSTER_COMPRESSION } from './cluster-compression.ts'
import { STANDALONE_STORE_ID } from './node-options.ts'
import { type NodeStorage, openStorage } from './node-storage.ts'

/** The cluster time of the new cluster. 0 would mean that it has never been used. */
const START_MS = 1
/** Members create an empty replica of a shard whose range epoch is 1. */
const RANGE_EPOCH = 2

export interface BuildOptions {
  readonly dir: string
  readonly engine: 'classic-level' | 'rocksdb' | undefined
  /** Chunks of packed records in key order. Their own revisions are ignored. A rejection abandons the directory. */
  readonly records: AsyncIterable<Uint8Array>
  /** The size of the packed records at which a shard is full. */
  readonly shardBytes: number
  /** All revisions of the cluster will be higher. */
  readonly revisionFloor: number
  readonly warn: (message: string) => void
}

export interface BuiltDirectory {
  readonly store: string
  readonly shards: number
}

interface Loaded {
  /** The first key of each shard. */
  readonly starts: readonly Key[]
  /** The highest revision of a record, or the floor if there is none. */
  readonly revision: number
}

/** Rejects with LogStoreError or DataStoreError, or with the failure of `records`. */
export async function buildDirectory(options: BuildOptions): Promise<BuiltDirectory> {
  const directory = await UnfinishedDirectory.claim(options.dir, uniqueName())
  const closers = new Closers()
  try {
    const storage = await openStorage({
      id: STANDALONE_STORE_ID,
      dir: directory.path,
      builderLock: directory.lock,
      engine: options.engine,
      initialCompression: NEW_CLUSTER_COMPRESSION,
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
      warn: options.warn,
    })
    closers.add(() => storage.release())
    await storage.formatMark.raiseFormat(FORMAT_READ)
    const loader = await BulkLoader.open({ engine: storage.engine, clock: systemClock, ownership: storage.ownership })
    closers.add(() => loader.close())
    const loaded = await load(loader, options)
    const states = initialStates(loaded)
    await loader.finish(new Map(states.map((state) => [state.shard.id, encoded(state)])))
    await createLogs(storage, states)
    await closers.closeAll()
    await directory.publish()
    return { store: STANDALONE_STORE_ID, shards: loaded.starts.length }
  } catch (error) {
    // The cause takes precedence over an error during the cleanup.
    await closers.closeAll().catch(() => {})
    await directory.discard()
    throw error
  }
}

/** A key that is out of order merely costs a compaction, because it neither starts a shard nor escapes the counters. */
async function load(loader: BulkLoader, { records, shardBytes, revisionFloor }: BuildOptions): Promise<Loaded> {
  const starts: Key[] = ['']
  let highestKey = ''
  let highestRevision = revisionFloor
  let revision = revisionFloor
  let bytes = 0
  for await (const chunk of records) {
    let offset = 0
    for (const cursor = new RecordCursor(chunk); cursor.next(); offset = cursor.end) {
      const { key, value, ttlSeconds } = cursor
      if (key > highestKey) {
        if (bytes >= shardBytes) {
          starts.push(shortestSeparator(highestKey, key))
          revision = revisionFloor
          bytes = 0
        }
        highestKey = key
      }
      highestRevision = Math.max(highestRevision, ++revision)
      loader.put(
        key,
        ttlSeconds === undefined
          ? encodeRecord(revision, value)
          : encodeExpiringRecord(revision, value, START_MS + 1000 * ttlSeconds),
      )
      bytes += cursor.end - offset
    }
    await loader.drain()
  }
  return { starts, revision: highestRevision }
}

/** The states of the placement group and of the data shards. */
function initialStates({ starts, revision }: Loaded): StateRecord[] {
  const id = STANDALONE_STORE_ID
  const store: StoreInfo = { id, address: '', labels: {}, incarnation: '', version: '', state: 'registered' }
  const { change } = planBootstrap({ stores: [store], replicas: 1, shards: starts.length })
  const states = starts.map((start, index) => {
    const planned = present(change.shards[index], 'a planned shard')
    const shard = { ...planned, start, end: starts[index + 1], epoch: { ...planned.epoch, range: RANGE_EPOCH } }
    return { ...soleReplica(shard, new KvMachine(shard, revision, START_MS).save()), comparedMs: 0 }
  })
  const machine = new PlacementMachine()
  const apply = (command: PlacementCommand): void => {
    const result = machine.apply(encodePlacementCommand(command))
    assert(result.kind !== 'refused' && result.kind !== 'malformed', `a new cluster must accept ${command.kind}`)
  }
  apply(assignIdentity(machine, newIdentity(machine.map, systemRandom), foundingSettings()))
  apply(raiseFormat(machine.config, FORMAT_READ, Math.max(0, Math.floor(systemClock.wallMs()))))
  apply({ kind: 'note-time', ms: START_MS })
  apply({ kind: 'change', change: { ...change, shards: states.map(({ shard }) => shard) } })
  return [soleReplica(change.placement, machine.save()), ...states]
}

function soleReplica(shard: Shard, machine: Uint8Array): StateRecord {
  return initialRecord(shard, present(shard.replicas[0], 'a replica').id, machine)
}

function encoded(state: StateRecord): Uint8Array {
  return encodeStateRecord(state.appliedIndex, state.appliedTerm, encodeDescriptor(state), state.machine)
}

/** A store would create them itself. Without them, it would take a directory that has lost its engine for a new one. */
async function createLogs(storage: NodeStorage, states: readonly StateRecord[]): Promise<void> {
  const log = storage.openLog()
  try {
    for (const { shard, replica, appliedIndex, appliedTerm } of states)
      log.create(shard.id, replica, { index: appliedIndex, term: appliedTerm })
    await new Promise<void>((resolve, reject) => log.sync((error) => (error === undefined ? resolve() : reject(error))))
  } finally {
    await log.close()
  }
}
