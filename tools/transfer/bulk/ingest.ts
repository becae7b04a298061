/** Writes sorted chunks of records through `POST /ingest`. */
import { encodeBlock, RecordCursor, RecordPacker } from '../../../src/chunks/index.ts'
import type { Session } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import type { Put } from '../batches.ts'

const REQUEST = { method: 'POST', path: '/ingest', headers: { 'Content-Type': 'application/octet-stream' } } as const

/** The packed records must be in key order. */
export async function ingestRecords(session: Session, records: Uint8Array, client = session.client): Promise<void> {
  const body = encodeBlock(records, false)
  await withRetries(session, (untilMs) => client.send({ ...REQUEST, body, untilMs }))
}

/** Writes puts with distinct keys in any order, and returns their number. */
export async function ingestPuts(session: Session, puts: readonly Put[]): Promise<number> {
  const packer = new RecordPacker()
  const sorted = puts.toSorted((one, other) => (one.key < other.key ? -1 : 1))
  for (const { key, value, ttlSeconds } of sorted) packer.add(key, value, 0, ttlSeconds)
  await ingestRecords(session, packer.finish())
  return puts.length
}

export function putsOfRecords(records: Uint8Array): Put[] {
  const puts: Put[] = []
  for (const cursor = new RecordCursor(records); cursor.next();) {
    const { key, value, ttlSeconds } = cursor
    puts.push({ kind: 'put', key, value, ttlSeconds, condition: { kind: 'none' } })
  }
  return puts
}
