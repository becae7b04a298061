/** Partitions a transaction by shard. */
import type { Key, Shard } from '../../../shard-map/index.ts'
import { appended, present, sortBy } from '../../base/index.ts'
import type { KvTransaction } from '../../machine/index.ts'
import type { KeySpan } from '../../protocol/index.ts'

/** One shard's share of a transaction. */
export interface Piece {
  readonly transaction: KvTransaction
  /** The smallest span that covers all of its keys and ranges. */
  readonly span: KeySpan
  /** The indexes of its checks in the whole transaction; likewise for `ranges` and `operations`. */
  readonly checks: readonly number[]
  readonly ranges: readonly number[]
  readonly operations: readonly number[]
}

interface View {
  locate(key: Key): Shard | undefined
}

interface Growing {
  readonly shard: Shard
  checks: number[]
  readonly ranges: { readonly position: number; readonly span: KeySpan }[]
  operations: number[]
}

/** Returns one piece per affected shard, in key order. */
export function partitionTransaction(whole: KvTransaction, view: View): Piece[] {
  const byShard = new Map<Shard, Growing>()
  let pieces: Growing[] = []
  const pieceAt = (key: Key): Growing => {
    const shard = present(view.locate(key), 'the shard of a key')
    const known = byShard.get(shard)
    if (known !== undefined) return known
    const piece = { shard, checks: [], ranges: [], operations: [] }
    byShard.set(shard, piece)
    pieces = appended(pieces, piece)
    return piece
  }
  whole.checks.forEach(({ key }, position) => {
    const piece = pieceAt(key)
    piece.checks = appended(piece.checks, position)
  })
  whole.operations.forEach(({ key }, position) => {
    const piece = pieceAt(key)
    piece.operations = appended(piece.operations, position)
  })
  whole.ranges.forEach(({ start, end }, position) => {
    let from: Key | undefined = start
    while (from !== undefined && (end === undefined || from < end)) {
      const { shard, ranges }: Growing = pieceAt(from)
      const isLast = shard.end === undefined || (end !== undefined && end <= shard.end)
      ranges.push({ position, span: { start: from, end: isLast ? end : shard.end } })
      from = isLast ? undefined : shard.end
    }
  })
  return sortBy(pieces, ({ shard }) => shard.start).map((piece) => pieceOf(whole, piece))
}

/** Partitions a piece again after a split. The indexes still refer to the whole transaction. */
export function repartition({ transaction, checks, ranges, operations }: Piece, view: View): Piece[] {
  const placesIn = (places: readonly number[], own: readonly number[]): number[] =>
    own.map((position) => present(places[position], 'an index'))
  return partitionTransaction(transaction, view).map((piece) => ({
    ...piece,
    checks: placesIn(checks, piece.checks),
    ranges: placesIn(ranges, piece.ranges),
    operations: placesIn(operations, piece.operations),
  }))
}

function pieceOf(whole: KvTransaction, { checks, ranges, operations }: Growing): Piece {
  const transaction: KvTransaction = {
    checks: checks.map((position) => present(whole.checks[position], 'a check')),
    ranges: ranges.map(({ position, span }) => {
      const { found } = present(whole.ranges[position], 'a range')
      return {
        ...span,
        found: found.filter(({ key }) => key >= span.start && (span.end === undefined || key < span.end)),
      }
    }),
    operations: operations.map((position) => present(whole.operations[position], 'an operation')),
  }
  return { transaction, span: spanOf(transaction), checks, ranges: ranges.map(({ position }) => position), operations }
}

function spanOf({ checks, ranges, operations }: KvTransaction): KeySpan {
  let first: Key | undefined
  let last: Key | undefined
  for (const named of [checks, operations]) {
    for (const { key } of named) {
      if (first === undefined || key < first) first = key
      if (last === undefined || key > last) last = key
    }
  }
  let { start, end } = first === undefined ? present(ranges[0], 'a key of a piece') : { start: first, end: `${last}\0` }
  for (const range of ranges) {
    if (range.start < start) start = range.start
    if (end !== undefined && (range.end === undefined || range.end > end)) end = range.end
  }
  return { start, end }
}

/** Whether the shard contains the whole span. */
export function coversSpan(shard: Shard, { start, end }: KeySpan): boolean {
  return start >= shard.start && (shard.end === undefined || (end !== undefined && end <= shard.end))
}
