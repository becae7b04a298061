/** Partitions a transaction by shard. */
import type { Key, Shard } from '../../../shard-map/index.ts'
import { present, rangeContains } from '../../base/index.ts'
import type { KvTransaction } from '../../machine/index.ts'
import type { KeySpan } from '../../protocol/index.ts'

/** One shard's share of a transaction. */
export interface Partition {
  readonly transaction: KvTransaction
  /** The smallest span that covers all of its keys and ranges. */
  readonly span: KeySpan
  /** The indexes of its checks in the whole transaction; likewise for `ranges` and `operations`. */
  readonly checks: readonly number[]
  readonly ranges: readonly number[]
  readonly operations: readonly number[]
}

interface Locator {
  locate(key: Key): Shard | undefined
}

interface MutablePartition {
  readonly shard: Shard
  readonly checks: number[]
  readonly ranges: { readonly position: number; readonly span: KeySpan }[]
  readonly operations: number[]
}

/** Returns one piece per affected shard, in key order. */
export function partitionTransaction(whole: KvTransaction, locator: Locator): Partition[] {
  const byShard = new Map<Shard, MutablePartition>()
  const partitionAt = (key: Key): MutablePartition => {
    const shard = present(locator.locate(key), 'the shard of a key')
    const known = byShard.get(shard)
    if (known !== undefined) return known
    const partition = { shard, checks: [], ranges: [], operations: [] }
    byShard.set(shard, partition)
    return partition
  }
  whole.checks.forEach(({ key }, position) => {
    partitionAt(key).checks.push(position)
  })
  whole.operations.forEach(({ key }, position) => {
    partitionAt(key).operations.push(position)
  })
  whole.ranges.forEach(({ start, end }, position) => {
    let from: Key | undefined = start
    while (from !== undefined && (end === undefined || from < end)) {
      const { shard, ranges }: MutablePartition = partitionAt(from)
      const isLast = shard.end === undefined || (end !== undefined && end <= shard.end)
      ranges.push({ position, span: { start: from, end: isLast ? end : shard.end } })
      from = isLast ? undefined : shard.end
    }
  })
  const partitions = [...byShard.values()].sort((a, b) => (a.shard.start < b.shard.start ? -1 : 1))
  return partitions.map((partition) => transactionOf(whole, partition))
}

/** Partitions a piece again after a split. The indexes still refer to the whole transaction. */
export function repartition({ transaction, checks, ranges, operations }: Partition, locator: Locator): Partition[] {
  const positionsIn = (positions: readonly number[], own: readonly number[]): number[] =>
    own.map((position) => present(positions[position], 'an index'))
  return partitionTransaction(transaction, locator).map((partition) => ({
    ...partition,
    checks: positionsIn(checks, partition.checks),
    ranges: positionsIn(ranges, partition.ranges),
    operations: positionsIn(operations, partition.operations),
  }))
}

function transactionOf(whole: KvTransaction, { checks, ranges, operations }: MutablePartition): Partition {
  const transaction: KvTransaction = {
    checks: checks.map((position) => present(whole.checks[position], 'a check')),
    ranges: ranges.map(({ position, span }) => {
      const { found } = present(whole.ranges[position], 'a range')
      return {
        ...span,
        found: found.filter(({ key }) => rangeContains(span, key)),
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
