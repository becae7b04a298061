import { pack } from '../../machine/index.ts'
import { FieldReader } from '../encoding/field-reader.ts'

/**
 * Encodes the items of a Raft snapshot transfer on the bulk lane, as MessagePack arrays.
 *
 *   [1, transfer, group, from, to, term, index, indexTerm, state record]   begin
 *   [1, …, state record, true]                                             begin, to rebuild a diverged replica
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
      readonly isRebuild?: true
    }
  | { readonly kind: 'chunk'; readonly transfer: number; readonly sequence: number; readonly bytes: Uint8Array }
  | { readonly kind: 'end'; readonly transfer: number; readonly chunks: number }
  | { readonly kind: 'acknowledged'; readonly transfer: number; readonly sequence: number }
  | { readonly kind: 'aborted'; readonly transfer: number; readonly reason: string; readonly isBusy?: true }

export function encodeSnapshotItem(item: SnapshotItem): Uint8Array {
  switch (item.kind) {
    case 'begin':
      return pack([
        1,
        item.transfer,
        item.group,
        item.from,
        item.to,
        item.term,
        item.index,
        item.indexTerm,
        item.state,
        ...(item.isRebuild ? [true] : []),
      ])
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

/** Returns undefined for invalid input. */
export function decodeSnapshotItem(bytes: Uint8Array): SnapshotItem | undefined {
  const fields = FieldReader.unpack(bytes)
  const item = readItem(fields)
  return fields.failed ? undefined : item
}

function readItem(fields: FieldReader): SnapshotItem | undefined {
  const code = fields.count()
  const transfer = fields.count()
  switch (code) {
    case 1:
      return {
        kind: 'begin',
        transfer,
        group: fields.count(),
        from: fields.count(),
        to: fields.count(),
        term: fields.count(),
        index: fields.count(),
        indexTerm: fields.count(),
        state: fields.bytes(),
        ...(fields.any() === true ? { isRebuild: true } : {}),
      }
    case 2:
      return { kind: 'chunk', transfer, sequence: fields.count(), bytes: fields.bytes() }
    case 3:
      return { kind: 'end', transfer, chunks: fields.count() }
    case 4:
      return { kind: 'acknowledged', transfer, sequence: fields.count() }
    case 5: {
      const reason = fields.text()
      const isBusy = fields.any() === true
      return isBusy ? { kind: 'aborted', transfer, reason, isBusy } : { kind: 'aborted', transfer, reason }
    }
    default:
      return undefined
  }
}
