/**
 * Encodes the saved state of a data shard's machine, in the oldest format that can represent it.
 *
 *   0   1  format: 1, 2 with a clock, 3 with locks
 *   1   7  revision, big-endian
 *   8   6  formats 2 and 3: the shard's clock
 *   14     format 3: the lock table, see `txn/lock-codec.ts`
 */
import { joinWords, type KeyRange, present } from '../../base/index.ts'
import { ByteReader } from '../byte-reader.ts'
import { encodeLockSets, readLockSets } from './txn/lock-codec.ts'
import type { LockSet } from './txn/lock-set.ts'
import { clipLockSet } from './txn/lock-table.ts'

const FORMAT = 1
const BYTES = 8
const FORMAT_CLOCK = 2
const BYTES_CLOCK = 14
const FORMAT_LOCKS = 3

export interface MachineState {
  readonly revision: number
  readonly clockMs: number
  readonly holds: readonly LockSet[]
}

export function encodeState(revision: number, clockMs: number, holds: readonly LockSet[] | undefined): Uint8Array {
  const locks = holds && encodeLockSets(holds)
  const hasClock = clockMs !== 0 || locks !== undefined
  const saved = Buffer.allocUnsafe((hasClock ? BYTES_CLOCK : BYTES) + (locks?.length ?? 0))
  saved[0] = locks !== undefined ? FORMAT_LOCKS : hasClock ? FORMAT_CLOCK : FORMAT
  saved.writeUIntBE(Math.floor(revision / 0x1_0000_0000), 1, 3)
  saved.writeUInt32BE(revision >>> 0, 4)
  if (hasClock) saved.writeUIntBE(clockMs, BYTES, 6)
  if (locks !== undefined) saved.set(locks, BYTES_CLOCK)
  return saved
}

/** Returns undefined for invalid bytes or a newer format. */
export function readState(saved: Uint8Array): MachineState | undefined {
  const reader = new ByteReader(saved)
  const format = reader.u8()
  if (format < FORMAT || format > FORMAT_LOCKS) return undefined
  const revision = joinWords(reader.u8() * 0x1_0000 + reader.u16(), reader.u32())
  const clockMs = format >= FORMAT_CLOCK ? reader.u48() : 0
  const holds = format === FORMAT_LOCKS ? readLockSets(reader) : []
  return reader.isComplete && Number.isSafeInteger(revision) ? { revision, clockMs, holds } : undefined
}

/**
 * Returns a saved state as text for replica comparisons, which must not change between releases. It is independent of
 * the format and of the order and grouping of locks, which restoring a machine may change.
 */
export function canonicalState(
  saved: Uint8Array,
  range: KeyRange,
): { readonly revision: number; readonly text: string } {
  const { revision, clockMs, holds } = present(readState(saved), 'a state in a supported format')
  const locks = new Set<string>()
  for (const { holder, keys, ranges } of holds.flatMap((lockSet) => clipLockSet(lockSet, range) ?? [])) {
    const owner = [holder.id, holder.part, holder.number, holder.deadlineMs]
    locks.add(JSON.stringify([owner, 'primary', holder.home]))
    for (const [key, mode] of keys) locks.add(JSON.stringify([owner, mode, key]))
    for (const { start, end } of ranges) locks.add(JSON.stringify([owner, 'range', start, end ?? null]))
  }
  return { revision, text: [revision, clockMs, ...[...locks].sort()].join('\n') }
}
