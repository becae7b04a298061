/** The requests of backup and restore: reading a snapshot in chunks, and ingesting sorted puts. */
import { gunzipSync } from 'node:zlib'
import type { Key } from '../../../shard-map/index.ts'
import { assert } from '../../base/index.ts'
import { addChecksums, type ChunkEncoding, checksumOfRecords, RecordPacker } from '../../chunks/index.ts'
import type { Item } from '../../protocol/index.ts'
import type { CallOptions, Snapshot } from '../../router/index.ts'
import type { Outcome } from '../check/index.ts'
import { encodeValue } from './padded-values.ts'
import type { OperationKind } from './planned-operation.ts'

const UNCONDITIONAL = { kind: 'none' } as const

interface Line {
  readonly key: string
  readonly keyEncoding?: 'base64'
  readonly value: string
  readonly encoding: 'utf8' | 'base64'
  readonly revision: number
  readonly expiresIn?: number
}

export const INGEST: OperationKind = {
  weight: 2,
  draw({ client, keys, random, newValue }) {
    const chosen = [...new Set(Array.from({ length: 3 }, () => random.pick(keys) as Key))].sort()
    const writes = chosen.map((key) => ({ key, value: newValue() }))
    const puts = writes.map(
      ({ key, value }) => ({ kind: 'put', key, value: encodeValue(value, random), condition: UNCONDITIONAL }) as const,
    )
    return {
      kind: 'ingest',
      text: `ingest ${writes.map(({ key, value }) => `${key} ${value}`).join(', ')}`,
      keys: chosen,
      perform: (router, timeoutMs) => router.ingest(puts, { timeoutMs }),
      recordOutcome(recorder, span, end) {
        // The response has no revisions, so it proves only that every put has taken effect.
        const outcome: Outcome =
          end.kind === 'response'
            ? { kind: 'unknown', happenedByMs: span.returnedMs }
            : { kind: end.kind === 'error' && end.error.outcome === 'none' ? 'none' : 'unknown' }
        for (const { key, value } of writes)
          recorder.operation({
            client,
            key,
            action: { kind: 'put', value, condition: UNCONDITIONAL },
            ...span,
            outcome,
          })
      },
    }
  },
}

/** Reads a snapshot as a backup does, and asserts that the stores' range checksum matches the records. */
export async function readChunks(snapshot: Snapshot, left: () => CallOptions): Promise<readonly Item[]> {
  const items: Item[] = []
  const packer = new RecordPacker()
  // Binary blocks are decompressed on the thread pool, which would make the simulation nondeterministic.
  for await (const { bytes } of chunksOf(snapshot, 'ndjson', left)) {
    if (bytes.length === 0) continue
    for (const text of gunzipSync(bytes).toString().trimEnd().split('\n')) {
      const line: Line = JSON.parse(text)
      const key = Buffer.from(line.key, line.keyEncoding).toString('latin1')
      const value = Buffer.from(line.value, line.encoding)
      items.push({ key, value, revision: line.revision })
      packer.add(key, value, line.revision, line.expiresIn)
    }
  }
  let sum = 0
  for await (const { checksum } of chunksOf(snapshot, 'checksum', left)) sum = addChecksums(sum, checksum)
  assert(sum === checksumOfRecords(packer.finish()), 'the range checksum of a snapshot differs from its records')
  return items
}

async function* chunksOf(snapshot: Snapshot, encoding: ChunkEncoding, left: () => CallOptions) {
  for (let start: Key | undefined = snapshot.start; start !== undefined;) {
    const chunk = await snapshot.chunk({ start, end: snapshot.end, encoding, isPaced: true }, left())
    yield chunk
    start = chunk.next
  }
}
