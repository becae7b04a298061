import type { Shard, ShardId } from '../../../shard-map/index.ts'
import { unboxed, utf8Decode, utf8Encode } from '../../base/index.ts'
import type { MembershipState } from '../../raft/index.ts'
import { DAMAGED_BEFORE } from '../../storage/index.ts'

/**
 * The format of a replica's state record, which the data store writes atomically with the replica's data. Raft
 * snapshots carry it too; the receiver substitutes its own replica id.
 *
 *   offset  size  meaning
 *        0     1  format: 1, or 3 for a quarantined replica (same layout)
 *        1     6  applied index, big endian
 *        7     6  applied term
 *       13     4  descriptor length, D
 *       17     D  descriptor: JSON {replica, shard, membership, merging, absorbed, watched, comparedMs, revisionFloor}
 *     17+D     …  the state machine's saved state
 */
const FORMAT = 1
/** Format 2 is used by tombstones. */
const DAMAGED_FORMAT = 3
const HEADER_BYTES = 17

export interface ReplicaDescriptor {
  readonly replica: number
  readonly shard: Shard
  readonly membership: MembershipState
  /** Set while the shard is frozen, waiting to be merged into its left neighbour. */
  readonly merging: Merging | undefined
  /** The most recent merge sources, oldest first. Prevents a committed merge from being rolled back. */
  readonly absorbed: readonly Absorbed[]
  /** Set while the shard is watched. A replica started from this record continues to retain changes for a while. */
  readonly watched?: Watched | undefined
  /**
   * The wall-clock time of the last comparison of all replicas, or 0 in a new cluster. A stored record may lack it, and
   * the shard then counts as never compared.
   */
  readonly comparedMs?: number | undefined
  /** Set on the kept replica of a rebuild. As leader, it issues only higher revisions. */
  readonly revisionFloor?: number | undefined
}

/** Whether a watched shard retains only changes, or previous values as well. */
export type Watched = 'changes' | 'previous'

export interface Absorbed {
  readonly shard: ShardId
  /** The range epoch that resulted from the merge. */
  readonly range: number
}

/** The persistent state of a prepared merge source. */
export interface Merging {
  /** The index of the prepare-merge entry. No later entry changes the data. */
  readonly index: number
  /** Every replica of the group has all committed entries below this one. */
  readonly indexMin: number
  /** The merge target, at the epoch it must have when the merge commits. */
  readonly target: Shard
}

export interface StateRecord extends ReplicaDescriptor {
  readonly appliedIndex: number
  readonly appliedTerm: number
  readonly machine: Uint8Array
}

export function encodeDescriptor(descriptor: ReplicaDescriptor): Uint8Array {
  return utf8Encode(
    JSON.stringify({
      replica: descriptor.replica,
      shard: descriptor.shard,
      membership: descriptor.membership,
      merging: descriptor.merging,
      absorbed: descriptor.absorbed,
      watched: descriptor.watched,
      comparedMs: descriptor.comparedMs,
      revisionFloor: descriptor.revisionFloor || undefined,
    }),
  )
}

/** `descriptor` is the result of `encodeDescriptor`, which callers cache because it rarely changes. */
export function encodeStateRecord(
  appliedIndex: number,
  appliedTerm: number,
  descriptor: Uint8Array,
  machine: Uint8Array,
): Uint8Array {
  const record = Buffer.allocUnsafe(HEADER_BYTES + descriptor.length + machine.length)
  record[0] = FORMAT
  record.writeUIntBE(appliedIndex, 1, 6)
  record.writeUIntBE(appliedTerm, 7, 6)
  record.writeUInt32BE(descriptor.length, 13)
  record.set(descriptor, HEADER_BYTES)
  record.set(machine, HEADER_BYTES + descriptor.length)
  return record
}

/** Decodes only the applied position. Called for every replica after each flush. */
export function appliedPosition(record: Uint8Array): { index: number; term: number } {
  const view = Buffer.from(record.buffer, record.byteOffset, record.length)
  return { index: unboxed(view.readUIntBE(1, 6)), term: unboxed(view.readUIntBE(7, 6)) }
}

/**
 * Marks a record as corrupt, so that the replica is not loaded at the next start. Other replicas may have taken over
 * its keys by then.
 */
export function withDamageMark(record: Uint8Array): Uint8Array {
  const marked = Uint8Array.from(record)
  if (marked[0] === FORMAT) marked[0] = DAMAGED_FORMAT
  return marked
}

/** Removes the mark, so that the record's ids and range can be decoded. */
export function withoutDamageMark(record: Uint8Array): Uint8Array {
  const unmarked = Uint8Array.from(record)
  if (unmarked[0] === DAMAGED_FORMAT) unmarked[0] = FORMAT
  return unmarked
}

/** Returns the record, or an error message if the bytes are invalid. */
export function decodeStateRecord(record: Uint8Array): StateRecord | string {
  if (record.length < HEADER_BYTES) return `a state record of ${record.length} bytes is too short`
  if (record[0] === DAMAGED_FORMAT) return DAMAGED_BEFORE
  if (record[0] !== FORMAT)
    return `state record format ${record[0]} is unknown to this version, which reads format ${FORMAT}`
  const view = Buffer.from(record.buffer, record.byteOffset, record.length)
  const descriptorBytes = view.readUInt32BE(13)
  if (HEADER_BYTES + descriptorBytes > record.length) return 'the descriptor of a state record is truncated'
  const text = utf8Decode(record.subarray(HEADER_BYTES, HEADER_BYTES + descriptorBytes))
  if (text === undefined) return 'the descriptor of a state record is not valid UTF-8'
  let parsed: unknown
  try {
    parsed = JSON.parse(text)
  } catch {
    // `JSON.parse` throws only for invalid syntax.
    return 'the descriptor of a state record is not JSON'
  }
  const descriptor = readDescriptor(parsed)
  if (descriptor === undefined) return 'the descriptor of a state record has a missing or invalid field'
  const { index, term } = appliedPosition(record)
  return {
    appliedIndex: index,
    appliedTerm: term,
    ...descriptor,
    machine: record.subarray(HEADER_BYTES + descriptorBytes),
  }
}

type Fields = Readonly<Record<string, unknown>>

/** Validates every field, because snapshots deliver descriptors from other stores. */
function readDescriptor(parsed: unknown): ReplicaDescriptor | undefined {
  const fields = fieldsOf(parsed)
  const shard = readShard(fieldsOf(fields?.shard))
  const membership = readMembership(fieldsOf(fields?.membership))
  const merging = readMerging(fields?.merging)
  const absorbed = readAbsorbed(fields?.absorbed)
  if (!isNumber(fields?.replica) || shard === undefined || membership === undefined) return undefined
  if (merging === null || absorbed === undefined) return undefined
  const { watched, comparedMs, revisionFloor } = fields
  const isWatched = watched === 'changes' || watched === 'previous'
  return {
    replica: fields.replica,
    shard,
    membership,
    merging,
    absorbed,
    ...(isWatched ? { watched } : {}),
    ...(isNumber(comparedMs) ? { comparedMs } : {}),
    ...(isNumber(revisionFloor) ? { revisionFloor } : {}),
  }
}

/** A stored record may lack this field. */
function readAbsorbed(value: unknown): readonly Absorbed[] | undefined {
  if (value === undefined) return []
  if (!Array.isArray(value)) return undefined
  const absorbed = value.map(fieldsOf)
  return absorbed.every((fields) => isNumber(fields?.shard) && isNumber(fields.range))
    ? (absorbed as unknown as readonly Absorbed[])
    : undefined
}

/** Returns undefined if no merge is prepared, and null if the value is invalid. */
function readMerging(value: unknown): Merging | undefined | null {
  if (value === undefined || value === null) return undefined
  const fields = fieldsOf(value)
  const target = readShard(fieldsOf(fields?.target))
  if (!isNumber(fields?.index) || !isNumber(fields.indexMin) || target === undefined) return null
  return { index: fields.index, indexMin: fields.indexMin, target }
}

function readShard(fields: Fields | undefined): Shard | undefined {
  if (fields === undefined) return undefined
  const { id, start, end, epoch, replicas } = fields
  const counters = fieldsOf(epoch)
  if (!isNumber(id) || typeof start !== 'string' || !(typeof end === 'string' || end === undefined || end === null))
    return undefined
  if (!isNumber(counters?.membership) || !isNumber(counters.range) || !Array.isArray(replicas)) return undefined
  if (!replicas.every(isReplica)) return undefined
  // An unbounded range omits `end`, or has null.
  const epochRead = { membership: counters.membership, range: counters.range }
  return { ...fields, id, start, end: end ?? undefined, epoch: epochRead, replicas }
}

function isReplica(value: unknown): value is Shard['replicas'][number] {
  const fields = fieldsOf(value)
  return isNumber(fields?.id) && typeof fields.store === 'string' && typeof fields.role === 'string'
}

function readMembership(fields: Fields | undefined): MembershipState | undefined {
  if (fields === undefined) return undefined
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = fields
  if (!isNumbers(voters) || !isNumbers(votersOutgoing) || !isNumbers(learners) || !isNumbers(learnersNext))
    return undefined
  return typeof autoLeave === 'boolean' ? { voters, votersOutgoing, learners, learnersNext, autoLeave } : undefined
}

function fieldsOf(value: unknown): Fields | undefined {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Fields) : undefined
}

function isNumber(value: unknown): value is number {
  return Number.isSafeInteger(value)
}

function isNumbers(value: unknown): value is readonly number[] {
  return Array.isArray(value) && value.every(isNumber)
}
