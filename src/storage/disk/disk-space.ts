/** Measures free disk space and classifies it against the warning thresholds and the reserve. */
import { statfs } from 'node:fs/promises'
import { type DiskState, isBelowReserve } from '../../base/index.ts'

export interface DiskSpace {
  readonly capacityBytes: number
  /** The space available to this process. */
  readonly availableBytes: number
  /** Present if the figures above describe a separate disk for the Raft log. */
  readonly dataDisk?: DiskSpace | undefined
}

/** Returns undefined if the file system does not report its size. */
export async function diskSpaceOf(directory: string): Promise<DiskSpace | undefined> {
  try {
    const { blocks, bavail, frsize, bsize } = await statfs(directory)
    // `bsize` is the preferred transfer size, which is up to 512 times larger on virtiofs.
    const blockBytes = frsize || bsize
    return blocks > 0 ? { capacityBytes: blockBytes * blocks, availableBytes: blockBytes * bavail } : undefined
  } catch {
    // Some container and network file systems lack statfs. Disk failures are detected elsewhere.
    return undefined
  }
}

/** An absolute size, or a fraction of the disk from 0 to 1. */
export type DiskAmount = { readonly bytes: number } | { readonly share: number }

export interface DiskLimits {
  /** Below this much free space, writes that add data are rejected. Defaults to 10% of the disk, at most 1 GiB. */
  readonly reserve: DiskAmount | undefined
  /** Usage fractions, from 0 to 1, at which a warning is emitted. */
  readonly warnAt: readonly number[]
}

const RESERVE_BYTES = 1024 * 1024 * 1024
const RESERVE_SHARE = 0.1

export const DISK_LIMITS_DEFAULT: DiskLimits = { reserve: undefined, warnAt: [0.8, 0.9, 0.95] }

export interface DiskAssessment {
  readonly state: DiskState
  /** The highest warning threshold reached, or 0. */
  readonly mark: number
}

export const UNKNOWN_DISK: DiskAssessment = { state: 'ample', mark: 0 }

/** Hysteresis, because compactions and flushes make the free space fluctuate. */
const RELIEF = 1.1
const MARK_RELIEF = 0.02

export function reserveBytes({ reserve }: DiskLimits, capacityBytes: number): number {
  if (reserve === undefined) return Math.min(RESERVE_BYTES, capacityBytes * RESERVE_SHARE)
  return 'bytes' in reserve ? reserve.bytes : capacityBytes * reserve.share
}

/** The temporary space of compactions. See `SpaceReclamation.compactingBytes` and `SpaceReclamation.pendingCompactionBytes`. */
export interface CompactionSpace {
  readonly compactingBytes: number
  readonly pendingBytes: number
}

const NO_COMPACTIONS: CompactionSpace = { compactingBytes: 0, pendingBytes: 0 }

/** The shares of the reserve that stay free beside a pending compaction, for the writes until the next measurement. */
const PENDING_MARGIN = { full: 1 / 3, exhausted: 1 / 8 }

/** The free space that writes need beside a pending compaction of this size. Without a reserve, they need none. */
export function compactionRoomBytes(reserve: number, pendingBytes: number): number {
  return reserve === 0 ? Number.NEGATIVE_INFINITY : pendingBytes + PENDING_MARGIN.full * reserve
}

/** The free space below which a disk enters each state. Writes that add data are rejected from `full` on. */
function diskThresholds(
  reserve: number,
  { compactingBytes, pendingBytes }: CompactionSpace,
): { readonly full: number; readonly exhausted: number } {
  // A store without a reserve rejects nothing.
  if (reserve === 0) return { full: 0, exhausted: 0 }
  const exhausted = Math.max(reserve / 2, pendingBytes + PENDING_MARGIN.exhausted * reserve)
  // A requested compaction may borrow from the first half of the reserve.
  const full = Math.max(reserve - compactingBytes, compactionRoomBytes(reserve, pendingBytes), exhausted)
  return { full, exhausted }
}

/** `before` is the previous result, which persists until the disk has clearly improved. */
export function assessDisk(
  space: DiskSpace,
  limits: DiskLimits,
  before: DiskAssessment,
  compactions = NO_COMPACTIONS,
): DiskAssessment {
  const { capacityBytes, availableBytes } = space
  const reserve = reserveBytes(limits, capacityBytes)
  const isBelow = (line: number, was: boolean): boolean => availableBytes < line * (was ? RELIEF : 1)
  const used = 1 - availableBytes / capacityBytes
  const passed = limits.warnAt.filter((mark) => used >= (mark <= before.mark ? mark - MARK_RELIEF : mark))
  const mark = Math.max(0, ...passed)
  const wasFull = isBelowReserve(before.state)
  const { full, exhausted } = diskThresholds(reserve, wasFull ? { ...compactions, compactingBytes: 0 } : compactions)
  if (isBelow(exhausted, before.state === 'exhausted')) return { state: 'exhausted', mark }
  if (isBelow(full, wasFull)) return { state: 'full', mark }
  return { state: mark > 0 ? 'filling' : 'ample', mark }
}
