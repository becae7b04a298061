/** The keys that a request reads and writes. Leaders use them to order contending requests; applying never does. */
import type { Key } from '../../../../shard-map/index.ts'
import { rangeContains } from '../../../base/index.ts'
import type { KeyRange } from '../../../storage/index.ts'
import { decodeKvCommand, operationsOf, transactionOf } from '../command.ts'
import { isConditional, isWrite } from '../operation-table.ts'
import type { LockConflict, LockTable } from './lock-table.ts'

export interface Access {
  readonly reads: ReadonlySet<Key>
  readonly writes: ReadonlySet<Key>
  readonly scanned: readonly KeyRange[]
  readonly deleted: readonly KeyRange[]
}

export const NO_ACCESS: Access = { reads: new Set(), writes: new Set(), scanned: [], deleted: [] }

export function accessOf(command: Uint8Array): Access {
  const outer = decodeKvCommand(command)
  const decoded = outer.kind === 'once' ? outer.command : outer
  if (decoded.kind === 'malformed') return NO_ACCESS
  if (decoded.kind === 'delete-range') return { ...NO_ACCESS, deleted: [{ start: decoded.start, end: decoded.end }] }
  if (decoded.kind === 'ingest') return { ...NO_ACCESS, writes: new Set(decoded.block.keys) }
  if (decoded.kind === 'expire') return { ...NO_ACCESS, writes: new Set(decoded.rows.map(({ key }) => key)) }
  const { checks = [], ranges = [] } = transactionOf(decoded) ?? {}
  const [reads, writes] = [new Set(checks.map(({ key }) => key)), new Set<Key>()]
  for (const operation of operationsOf(decoded)) {
    if (isWrite(operation)) writes.add(operation.key)
    if (!isWrite(operation) || isConditional(operation)) reads.add(operation.key)
  }
  return { reads, writes, scanned: ranges.map(({ start, end }) => ({ start, end })), deleted: [] }
}

/** Whether `writer` changes anything that `reader` has read. */
export function invalidates(writer: Access, reader: Access): boolean {
  return changes(writer, reader.reads, reader.scanned)
}

/** Whether both write the same key. */
export function overwrites(one: Access, other: Access): boolean {
  return changes(one, other.writes, other.deleted)
}

/** Whether the locks of one access would block the other. */
export function excludes(one: Access, other: Access): boolean {
  return invalidates(one, other) || invalidates(other, one) || overwrites(one, other)
}

/** The locks that block the access: for each key the oldest, and for each range all. */
export function blockingLocks(locks: LockTable, { reads, writes, scanned, deleted }: Access): LockConflict[] {
  const conflicts = [
    ...scanned.flatMap((range) => locks.within(range, 'read')),
    ...deleted.flatMap((range) => locks.within(range, 'write')),
  ]
  for (const key of new Set([...reads, ...writes])) {
    const holder = locks.against(key, writes.has(key) ? 'write' : 'read')
    if (holder !== undefined) conflicts.push({ key, holder })
  }
  return conflicts
}

function changes({ writes, deleted }: Access, keys: ReadonlySet<Key>, ranges: readonly KeyRange[]): boolean {
  const fewer = writes.size < keys.size ? writes : keys
  const more = fewer === writes ? keys : writes
  for (const key of fewer) if (more.has(key)) return true
  for (const range of ranges) if (hasKeyIn(writes, range)) return true
  for (const range of deleted) if (hasKeyIn(keys, range) || ranges.some((other) => overlap(range, other))) return true
  return false
}

function hasKeyIn(keys: ReadonlySet<Key>, range: KeyRange): boolean {
  for (const key of keys) if (rangeContains(range, key)) return true
  return false
}

function overlap(one: KeyRange, other: KeyRange): boolean {
  return rangeContains(one, other.start) || rangeContains(other, one.start)
}
