/** Checks that the input of a resumed import is the file whose first lines were imported. */
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import type { Key } from '../../../shard-map/index.ts'
import { type Session, UsageError } from '../../cli/index.ts'
import { mismatchesOf } from '../batches.ts'
import type { Checkpoint } from './checkpoint.ts'
import { batchesOf } from './line-batches.ts'
import type { Line } from './line-file.ts'

/** Bounds the memory for differing keys that a later line may yet overwrite. */
const DIFFERENCES_MAX = 20_000

interface Input {
  readonly file: string
  readonly sha256: string
  /** Reads the file from its start. */
  readonly lines: () => AsyncIterable<Line>
}

export async function digestOf(file: string): Promise<string> {
  const hash = createHash('sha256')
  for await (const chunk of createReadStream(file)) hash.update(chunk)
  return hash.digest('hex')
}

/** `place` is the path of the checkpoint. Rejects with UsageError. */
export async function requireSameInput(
  session: Session,
  input: Input,
  saved: Checkpoint,
  place: string,
): Promise<void> {
  if (saved.sha256 === input.sha256) return
  if (saved.sha256 === undefined) {
    // Unlike the modification time, the change time is not preserved by a copy.
    if ((await stat(input.file)).ctimeMs < (await stat(place)).mtimeMs) return
    if (await areImported(session, upTo(input.lines(), saved.lines))) return
  }
  throw new UsageError(`${input.file} has changed since its import was interrupted; delete ${place} to start over`)
}

async function areImported(session: Session, lines: AsyncIterable<Line>): Promise<boolean> {
  const differing = new Set<Key>()
  for await (const { puts } of batchesOf(lines)) {
    for (const { key } of puts) differing.delete(key)
    for (const { key, exists, ttlSeconds } of await mismatchesOf(session, puts))
      if (exists || ttlSeconds === undefined) differing.add(key)
    if (differing.size > DIFFERENCES_MAX) break
  }
  return differing.size === 0
}

async function* upTo(lines: AsyncIterable<Line>, last: number): AsyncGenerator<Line> {
  for await (const line of lines) {
    if (line.number > last) return
    yield line
  }
}
