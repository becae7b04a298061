import { LIMITS, present } from '../../base/index.ts'
import { decodeRecord, type KvRecord } from '../../machine/index.ts'

/** Decodes a stored record. Failure means corruption that the engine did not detect, so it stops the process. */
export function readRecord(bytes: Uint8Array): KvRecord {
  return present(decodeRecord(bytes), 'a record in a format this version knows')
}

/** Returns the remaining TTL, rounded to seconds. The grace period is excluded, and covers the rounding. */
export function secondsLeft(dueMs: number, nowMs: number): number {
  return Math.max(0, Math.round((dueMs - LIMITS.ttlGraceMs - nowMs) / 1000))
}
