import { pack, unpack } from '../../machine/index.ts'

/**
 * Encodes the items of a Raft snapshot transfer on the bulk lane, as MessagePack arrays.
 *
 *   [1, transfer, group, from, to, term, index, indexTerm, state record]   begin
 *   [2, transfer, sequence, bytes]                                         chunk; the sequence starts at 0
 *   [3, transfer, chunks]                                                  end
 *   [4, transfer, sequence]                                                acknowledge a stored chunk
 *   [5, transfer, reason]                                                  abort, from either side
 *   [5, transfer, reason, true]                                            abort, because the receiver has no free slot
 *
 * `transfer` is unique within the sending process. Chunks are opaque here; the data store validates them.
 */
export type SnapshotItem =
  | {
      readonly kind: 'begin'
      readonly transfer: number
      readonly group: number
      readonly from: number
      readonly to: number
      readonly term: number
      readonly index: number
      readonly indexTerm: number
      readonly state: Uint8Array
    }
  | { readonly kind: 'chunk'; readonly transfer: number; readonly sequence: number; readonly bytes: Uint8Array }
  | { readonly kind: 'end'; readonly transfer: number; readonly chunks: number }
  | { readonly kind: 'acknowledged'; readonly transfer: number; readonly sequence: number }
  | { readonly kind: 'aborted'; readonly transfer: number; readonly reason: string; readonly isBusy?: true }

export function encodeSnapshotItem(item: SnapshotItem): Uint8Array {
  switch (item.kind) {
    case 'begin':
      return pack([1, item.transfer, item.group, item.from, item.to, item.term, item.index, item.indexTerm, item.state])
    case 'chunk':
      return pack([2, item.transfer, item.sequence, item.bytes])
    case 'end':
      return pack([3, item.transfer, item.chunks])
    case 'acknowledged':
      return pack([4, item.transfer, item.sequence])
    case 'aborted':
      return pack([5, item.transfer, item.reason, ...(item.isBusy ? [true] : [])])
  }
}

/** Older releases send no flag. */
const OLDER_BUSY_REASONS = ['this store is already receiving 2 snapshots', '2 snapshots are arriving here already']

const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0

/** Returns undefined for invalid input. */
export function decodeSnapshotItem(bytes: Uint8Array): SnapshotItem | undefined {
  const unpacked = unpack(bytes)
  if (!unpacked.ok) return undefined
  const fields = unpacked.value
  if (!Array.isArray(fields) || !isCount(fields[1])) return undefined
  const transfer = fields[1]
  switch (fields[0]) {
    case 1: {
      const [, , group, from, to, term, index, indexTerm, state] = fields as unknown[]
      if (![group, from, to, term, index, indexTerm].every(isCount) || !(state instanceof Uint8Array)) return undefined
      return {
        kind: 'begin',
        transfer,
        group: group as number,
        from: from as number,
        to: to as number,
        term: term as number,
        index: index as number,
        indexTerm: indexTerm as number,
        state,
      }
    }
    case 2:
      if (!isCount(fields[2]) || !(fields[3] instanceof Uint8Array)) return undefined
      return { kind: 'chunk', transfer, sequence: fields[2], bytes: fields[3] }
    case 3:
      return isCount(fields[2]) ? { kind: 'end', transfer, chunks: fields[2] } : undefined
    case 4:
      return isCount(fields[2]) ? { kind: 'acknowledged', transfer, sequence: fields[2] } : undefined
    case 5: {
      const reason: unknown = fields[2]
      if (typeof reason !== 'string') return undefined
      const isBusy = fields[3] === true || OLDER_BUSY_REASONS.includes(reason)
      return isBusy ? { kind: 'aborted', transfer, reason, isBusy } : { kind: 'aborted', transfer, reason }
    }
    default:
      return undefined
  }
}
