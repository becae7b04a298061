/** Keys that are read and written a part at a time, however large their values are. */
import type { Key } from '../../shard-map/index.ts'
import { CliError } from '../cli/index.ts'

/** One part after the other. Smaller ones where `take` rejects with BATCH_TOO_LARGE, because one answer does not hold the values. */
export async function inParts(
  keys: readonly Key[],
  keysMax: number,
  take: (keys: readonly Key[]) => Promise<void>,
): Promise<void> {
  for (let at = 0; at < keys.length; at += keysMax) {
    const part = keys.slice(at, at + keysMax)
    try {
      await take(part)
    } catch (error) {
      if (!(error instanceof CliError) || error.code !== 'BATCH_TOO_LARGE' || part.length === 1) throw error
      await inParts(part, Math.ceil(part.length / 2), take)
    }
  }
}
