/** Processes keys in batches that adapt to the size of their values. */
import type { Key } from '../../shard-map/index.ts'
import { CliError } from '../cli/index.ts'

/** Calls `take` for each batch in order, and halves a batch that is rejected with BATCH_TOO_LARGE. */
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
