/** Groups the lines of an import into batches. */
import type { Key } from '../../../shard-map/index.ts'
import { BATCH_BYTES_MAX, BATCH_OPS_MAX, type Put, writeBytes } from '../batches.ts'
import { type LineOptions, putOfLine } from './line.ts'
import { InvalidLineError, type Line } from './line-file.ts'

export interface Batch {
  readonly puts: readonly Put[]
  /** The last input line of the batch. */
  readonly last: Line
}

/**
 * A batch contains each key at most once, so a retry cannot overtake a later line. An invalid line throws
 * `InvalidLineError`, after all earlier lines have been yielded.
 */
export async function* batchesOf(
  lines: AsyncIterable<Line>,
  options: LineOptions = {},
  putsMax = BATCH_OPS_MAX,
): AsyncGenerator<Batch> {
  const puts = new Map<Key, Put>()
  let bytes = 0
  let last: Line | undefined
  let invalid: InvalidLineError | undefined
  const fits = (put: Put): boolean =>
    puts.size === 0 || (puts.size < putsMax && bytes + writeBytes(put) <= BATCH_BYTES_MAX && !puts.has(put.key))
  try {
    for await (const line of lines) {
      const put = putOfLine(line, options)
      if (put !== undefined && last !== undefined && !fits(put)) {
        yield { puts: [...puts.values()], last }
        puts.clear()
        bytes = 0
      }
      last = line
      if (put === undefined) continue
      puts.set(put.key, put)
      bytes += writeBytes(put)
    }
  } catch (error) {
    if (!(error instanceof InvalidLineError)) throw error
    invalid = error
  }
  if (last !== undefined) yield { puts: [...puts.values()], last }
  if (invalid !== undefined) throw invalid
}
