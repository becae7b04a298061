import { type Epoch, isUnreadable, type Shard, shardFromPlain, shardToPlain } from '../../../shard-map/index.ts'
import { isBytes, isCount, unreachable } from '../../base/index.ts'
import { pack, unpack } from '../../machine/index.ts'
import type { ShardCut } from '../../protocol/index.ts'
import type { Entry, EntryType } from '../../raft/index.ts'

/**
 * The format of `shard` log entries, which describe splits and merge steps. Each names the epoch it was proposed for
 * and is a no-op at any other. They are rare, so the encoding is MessagePack after a format byte:
 *
 *   0  1  format: 1
 *   1     split           [0, membership epoch, range epoch, [[key, shard, [replica, ...]], ...]]
 *         prepare-merge   [1, membership epoch, range epoch, indexMin, target]
 *         commit-merge    [2, membership epoch, range epoch, source, index, previous term, [[term, type, data], ...]]
 *         fence-merge     [3, membership epoch, range epoch]
 *         rollback-merge  [4, membership epoch, range epoch]
 */
export type ShardCommand =
  | { readonly kind: 'split'; readonly epoch: Epoch; readonly cuts: readonly ShardCut[] }
  | { readonly kind: 'prepare-merge'; readonly epoch: Epoch; readonly indexMin: number; readonly target: Shard }
  | {
      readonly kind: 'commit-merge'
      readonly epoch: Epoch
      readonly source: Shard
      /** The term of the entry before the first of `entries`. */
      readonly previousTerm: number
      /** The tail of the source's log that some replica may lack, ending with the prepare-merge entry. */
      readonly entries: readonly Entry[]
    }
  /** Only increments the range epoch. */
  | { readonly kind: 'fence-merge'; readonly epoch: Epoch }
  | { readonly kind: 'rollback-merge'; readonly epoch: Epoch }

const FORMAT = 1
/** Positions in these lists are stored, so the lists are append-only. */
const KINDS = ['split', 'prepare-merge', 'commit-merge', 'fence-merge', 'rollback-merge'] as const
const ENTRY_TYPES = ['normal', 'membership', 'membership-v1', 'shard'] as const satisfies readonly EntryType[]

export function encodeShardCommand(command: ShardCommand): Uint8Array {
  const packed = pack([KINDS.indexOf(command.kind), command.epoch.membership, command.epoch.range, ...details(command)])
  const bytes = new Uint8Array(1 + packed.length)
  bytes[0] = FORMAT
  bytes.set(packed, 1)
  return bytes
}

function details(command: ShardCommand): readonly unknown[] {
  switch (command.kind) {
    case 'split':
      return [command.cuts.map(({ key, shard, replicas }) => [key, shard, replicas])]
    case 'prepare-merge':
      return [command.indexMin, shardToPlain(command.target)]
    case 'commit-merge':
      return [
        shardToPlain(command.source),
        command.entries[0]?.index ?? 0,
        command.previousTerm,
        command.entries.map(({ term, type, data }) => [term, ENTRY_TYPES.indexOf(type), data]),
      ]
    case 'fence-merge':
    case 'rollback-merge':
      return []
    default:
      return unreachable(command)
  }
}

/** Returns the command, or an error message if the bytes are invalid. */
export function decodeShardCommand(bytes: Uint8Array): ShardCommand | string {
  if (bytes[0] !== FORMAT) return `shard command format ${bytes[0]} is unknown to this version`
  const unpacked = unpack(bytes.subarray(1))
  if (!unpacked.ok) return unpacked.reason
  if (!Array.isArray(unpacked.value)) return 'a shard command must be an array'
  const [code, membership, range, first, second, third, fourth] = unpacked.value as unknown[]
  if (!isCount(code) || !isCount(membership) || !isCount(range)) return 'a shard command must have a kind and an epoch'
  const epoch: Epoch = { membership, range }
  const kind = KINDS[code]
  switch (kind) {
    case 'split': {
      const cuts = Array.isArray(first) ? first.map(cutFromPlain) : []
      const whole = cuts.filter((cut) => cut !== undefined)
      return whole.length === 0 || whole.length !== cuts.length
        ? 'a split must have valid cuts'
        : { kind, epoch, cuts: whole }
    }
    case 'prepare-merge': {
      const target = shardFromPlain(second)
      return !isCount(first) || isUnreadable(target)
        ? 'prepare-merge must have a target'
        : { kind, epoch, indexMin: first, target }
    }
    case 'commit-merge': {
      const source = shardFromPlain(first)
      if (isUnreadable(source) || !isCount(second) || !isCount(third) || !Array.isArray(fourth))
        return 'commit-merge must have a source'
      const entries = fourth.map((plain, i) => entryFromPlain(plain, second + i)).filter((entry) => entry !== undefined)
      if (entries.length === 0 || entries.length !== fourth.length) return 'commit-merge must carry valid entries'
      return { kind, epoch, source, previousTerm: third, entries }
    }
    case 'fence-merge':
    case 'rollback-merge':
      return { kind, epoch }
    case undefined:
      return `shard command ${code} is unknown to this version`
    default:
      return unreachable(kind)
  }
}

function cutFromPlain(plain: unknown): ShardCut | undefined {
  const [key, shard, replicas] = Array.isArray(plain) ? (plain as unknown[]) : []
  if (typeof key !== 'string' || !isCount(shard) || !Array.isArray(replicas) || !replicas.every(isCount))
    return undefined
  return { key, shard, replicas }
}

function entryFromPlain(plain: unknown, index: number): Entry | undefined {
  const [term, code, data] = Array.isArray(plain) ? (plain as unknown[]) : []
  const type = isCount(code) ? ENTRY_TYPES[code] : undefined
  return isCount(term) && type !== undefined && isBytes(data) ? { index, term, type, data } : undefined
}
