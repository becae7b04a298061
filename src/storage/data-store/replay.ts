/**
 * Replays an opened engine: checks the format, completes interrupted installations and deletions, loads state records
 * and removes unused staging files. A group with corrupt or missing data is reported without affecting others.
 */

import { type DamagedGroup, DataStoreError } from '../data-store.ts'
import { BatchSequence, isWhole, type SequenceMarkers } from '../integrity/batch-sequence.ts'
import { ChecksummedBatch, ChecksummedKvStore } from '../integrity/checksummed-kv-store.ts'
import { verifyChecksum } from '../integrity/envelope.ts'
import { readAll } from '../kv-reads.ts'
import type { KvStore } from '../kv-store.ts'
import {
  DESTROY_RANGE,
  decodeEngineRecord,
  decodeFormatVersion,
  decodeInstallMarker,
  decodeRange,
  ENGINE_KEY,
  encodeEngineRecord,
  encodeFormatVersion,
  FORMAT_KEY,
  FORMAT_VERSION,
  groupOfKey,
  INSTALL_RANGE,
  SEQUENCE_RANGE,
  STATE_RANGE,
  sequenceOfKey,
  stateKey,
  WHOLE_ENGINE,
} from '../layout.ts'
import type { GroupId } from '../log-store.ts'
import { destroyRange, installRange, isStagedSnapshot, type Pause, type Staging } from '../raft-snapshots/index.ts'
import { RangeLedger } from '../space/range-ledger.ts'

export interface ReplayedEngine {
  /** The engine, with checksum verification. */
  readonly kv: ChecksummedKvStore
  readonly states: ReadonlyMap<GroupId, Uint8Array>
  readonly sequences: ReadonlyMap<GroupId, BatchSequence>
  readonly damaged: readonly DamagedGroup[]
  readonly ledger: RangeLedger
  readonly nextStagingNumber: number
}

export async function replayEngine(raw: KvStore, staging: Staging, pause: Pause): Promise<ReplayedEngine> {
  const kv = await openFormat(raw)
  const markers = await readMarkers(raw, kv)
  const sequences = new Map<GroupId, BatchSequence>()
  for (const [group, { numbers }] of markers) sequences.set(group, new BatchSequence(group, numbers))
  const damaged = new Map<GroupId, string>()
  const finished = new Set<GroupId>()
  const filesInUse = new Set<string>()
  for (const entry of await readAll(raw, DESTROY_RANGE)) {
    const group = groupOfKey(entry[0])
    // The group's batch sequence shows whether an operation is in progress, even if this marker's key is corrupt. If
    // none is, the write that removed the marker was lost.
    if (group === undefined || markers.get(group)?.isIncomplete !== true) continue
    const record = kv.contentOf(entry)
    if (record === undefined) {
      damaged.set(group, 'the note of which keys are to be deleted fails its checksum')
      continue
    }
    const [state] = await raw.getMany([stateKey(group)])
    const destruction = { range: decodeRange(record), keepsState: state !== undefined }
    await destroyRange(kv, group, sequenceOf(sequences, group), destruction, pause)
    finished.add(group)
  }
  for (const entry of await readAll(raw, INSTALL_RANGE)) {
    const group = groupOfKey(entry[0])
    if (group === undefined || markers.get(group)?.isIncomplete !== true) continue
    const record = kv.contentOf(entry)
    if (record === undefined) {
      damaged.set(group, 'the note of a snapshot that was being put in place fails its checksum')
      continue
    }
    const marker = decodeInstallMarker(record)
    try {
      await installRange(kv, staging, group, sequenceOf(sequences, group), marker, pause)
      finished.add(group)
    } catch (error) {
      // A corrupt staging file affects only this replica. Other errors affect the store.
      if (!(error instanceof DataStoreError) || error.code !== 'SNAPSHOT_DAMAGED') throw error
      damaged.set(group, error.message)
      filesInUse.add(marker.file)
    }
  }
  const states = new Map<GroupId, Uint8Array>()
  // The earlier data of these groups is partly overwritten.
  const incomplete = new Set(damaged.keys())
  for (const entry of await readAll(raw, STATE_RANGE)) {
    const group = groupOfKey(entry[0])
    if (group === undefined || incomplete.has(group)) continue
    const state = kv.contentOf(entry)
    if (state === undefined) damaged.set(group, 'its state record fails its checksum')
    else states.set(group, state)
  }
  for (const group of new Set([...markers.keys(), ...states.keys()])) {
    if (damaged.has(group) || finished.has(group)) continue
    const reason = lossReason(markers.get(group), states.has(group))
    if (reason === undefined) continue
    damaged.set(group, reason)
    if (markers.get(group)?.isIncomplete === true) states.delete(group)
  }
  return {
    kv,
    states,
    sequences,
    damaged: [...damaged].map(([group, reason]) => ({ group, reason })),
    ledger: await RangeLedger.load(raw, kv),
    nextStagingNumber: await removeLeftovers(staging, filesInUse),
  }
}

function sequenceOf(sequences: Map<GroupId, BatchSequence>, group: GroupId): BatchSequence {
  const known = sequences.get(group)
  if (known !== undefined) return known
  const sequence = new BatchSequence(group, [])
  sequences.set(group, sequence)
  return sequence
}

/** Detects missing data from a group's batch sequence and state record. */
function lossReason(markers: SequenceMarkers | undefined, hasState: boolean): string | undefined {
  if (markers === undefined || !isWhole(markers))
    return 'a write that was durable is missing from the data, and later ones are there'
  if (markers.isIncomplete) return 'its keys were being replaced or deleted, and the note of that is missing'
  return hasState ? undefined : 'its state record is missing'
}

async function readMarkers(raw: KvStore, kv: ChecksummedKvStore): Promise<Map<GroupId, SequenceMarkers>> {
  const markers = new Map<GroupId, SequenceMarkers>()
  // Keys are ordered by group, then by sequence number.
  for (const entry of await readAll(raw, SEQUENCE_RANGE)) {
    const link = sequenceOfKey(entry[0])
    if (link === undefined) continue
    const content = kv.contentOf(entry)
    const numbers = markers.get(link.group)?.numbers ?? []
    // A corrupt marker counts as missing.
    if (content === undefined) markers.set(link.group, { numbers, isIncomplete: false })
    else markers.set(link.group, { numbers: [...numbers, link.number], isIncomplete: content.length > 0 })
  }
  return markers
}

const STAGING_FILE = /^snapshot-([1-9]\d{0,14})$/

/** Returns the next unused staging file number. Files that the store did not create are kept. */
async function removeLeftovers(staging: Staging, inUse: ReadonlySet<string>): Promise<number> {
  let largest = 0
  for (const name of await staging.list()) {
    const number = STAGING_FILE.exec(name)?.[1]
    if (number === undefined) continue
    largest = Math.max(largest, Number(number))
    if (!inUse.has(name) && (await isStagedSnapshot(staging, name))) await staging.remove(name)
  }
  return largest + 1
}

/**
 * Checks an engine's format version at startup, initialises a new engine, and upgrades format 1 without rewriting
 * values.
 *
 * Returns the checksummed engine. Rejects with UNSUPPORTED_VERSION for data of a newer release or another program.
 */
async function openFormat(raw: KvStore): Promise<ChecksummedKvStore> {
  const [format, checksummed] = await raw.getMany([FORMAT_KEY, ENGINE_KEY])
  const content = checksummed && verifyChecksum(ENGINE_KEY, checksummed, false)
  const engine = content && decodeEngineRecord(content)
  // The checksummed copy of the version takes precedence.
  const version = engine?.version ?? (format === undefined ? undefined : decodeFormatVersion(format))
  if (version === undefined) return await begin(raw)
  if (version === 1) return await raise(raw)
  if (version !== FORMAT_VERSION) throw unsupported(`has format version ${version}`)
  return new ChecksummedKvStore(raw, engine === undefined || engine.firstVersion === 1)
}

async function begin(raw: KvStore): Promise<ChecksummedKvStore> {
  for (const range of [STATE_RANGE, SEQUENCE_RANGE]) {
    if ((await readAll(raw, range, 1)).length > 0)
      throw new DataStoreError('DAMAGED', 'the data directory has data and has lost its format version')
  }
  if ((await readAll(raw, WHOLE_ENGINE, 1)).length > 0) throw unsupported('has no format version')
  await writeFormat(raw, FORMAT_VERSION, new Map())
  return new ChecksummedKvStore(raw, false)
}

async function raise(raw: KvStore): Promise<ChecksummedKvStore> {
  const groups = new Map<GroupId, boolean>()
  for (const range of [STATE_RANGE, INSTALL_RANGE, DESTROY_RANGE]) {
    for (const [key] of await readAll(raw, range)) {
      const group = groupOfKey(key)
      if (group !== undefined) groups.set(group, range !== STATE_RANGE)
    }
  }
  await writeFormat(raw, 1, groups)
  return new ChecksummedKvStore(raw, true)
}

/**
 * Writes the format version atomically with each group's first sequence marker (see `BatchSequence`). `groups` maps a
 * group to true if its snapshot installation or deletion was interrupted.
 */
async function writeFormat(raw: KvStore, firstVersion: number, groups: ReadonlyMap<GroupId, boolean>): Promise<void> {
  const plain = raw.batch()
  const batch = new ChecksummedBatch(plain, Buffer.alloc(0))
  for (const [group, incomplete] of groups) new BatchSequence(group, []).add(batch, incomplete)
  batch.put(ENGINE_KEY, encodeEngineRecord({ version: FORMAT_VERSION, firstVersion }))
  // A release that knows only format 1 reads this key, and refuses the data.
  plain.put(FORMAT_KEY, encodeFormatVersion(FORMAT_VERSION))
  await plain.write()
}

function unsupported(description: string): DataStoreError {
  const text = `the data directory ${description}, this program reads versions up to ${FORMAT_VERSION}; run the version that wrote it`
  return new DataStoreError('UNSUPPORTED_VERSION', text)
}
