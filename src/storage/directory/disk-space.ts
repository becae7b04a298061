import { statfs } from 'node:fs/promises'
import { type DiskState, isBelowReserve } from '../../base/index.ts'
import { blockBytesOf } from './block-size.ts'

/** Measures free disk space and classifies it against the warning thresholds and the reserve. */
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
    const stats = await statfs(directory)
    const { blocks, bavail } = stats
    const blockBytes = await blockBytesOf(directory, stats)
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

/**
 * `before` is the previous result, which persists until the disk has clearly improved. A compaction may borrow
 * `compactingBytes` from the first half of the reserve without making the disk `full`.
 */
export function assessDisk(
  space: DiskSpace,
  limits: DiskLimits,
  before: DiskAssessment,
  compactingBytes = 0,
): DiskAssessment {
  const { capacityBytes, availableBytes } = space
  const reserve = reserveBytes(limits, capacityBytes)
  const isBelow = (line: number, was: boolean): boolean => availableBytes < line * (was ? RELIEF : 1)
  const used = 1 - availableBytes / capacityBytes
  const passed = limits.warnAt.filter((mark) => used >= (mark <= before.mark ? mark - MARK_RELIEF : mark))
  const mark = Math.max(0, ...passed)
  if (isBelow(reserve / 2, before.state === 'exhausted')) return { state: 'exhausted', mark }
  const wasFull = isBelowReserve(before.state)
  if (isBelow(wasFull ? reserve : reserve - compactingBytes, wasFull)) return { state: 'full', mark }
  return { state: mark > 0 ? 'filling' : 'ample', mark }
}
