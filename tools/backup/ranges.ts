/** Divides the key space into the ranges that a backup copies in parallel. */
import type { SnapshotDocument } from '../../src/gateway/documents/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { CliError, type Session } from '../cli/index.ts'
import { boundBytes, dataShards } from '../cli/shard-ranges.ts'
import { keyFromBase64 } from '../transfer/keys.ts'

/** Each range has its own files, so small shards are grouped. */
const RANGE_BYTES_MIN = 8 * 1024 * 1024
const RANGES_MAX = 256

/** Returns the keys between the ranges, in base64. Any choice is correct; it affects only the speed. */
export async function chooseCuts(session: Session, snapshot: SnapshotDocument): Promise<string[]> {
  const shards = await dataShards(session).catch((error: unknown) => {
    if (!(error instanceof CliError)) throw error
    // The token may not list shards, but the snapshot shows which ranges are on different stores.
    return snapshot.parts.map(({ start }) => ({ start, bytes: RANGE_BYTES_MIN }))
  })
  const rangeBytes = Math.max(RANGE_BYTES_MIN, shards.reduce((sum, { bytes }) => sum + (bytes ?? 0), 0) / RANGES_MAX)
  const cuts = new Set<string>()
  let gathered = 0
  for (const { start = '', bytes } of shards) {
    if (gathered >= rangeBytes && start !== '') {
      cuts.add(boundBytes(start).toString('base64'))
      gathered = 0
    }
    gathered += bytes ?? 0
  }
  return [...cuts]
}

/** The ranges cover every key exactly once. */
export function rangesOf(cuts: readonly string[]): KeySpan[] {
  const keys = cuts.map(keyFromBase64)
  return ['', ...keys].map((start, index) => ({ start, end: keys[index] }))
}
