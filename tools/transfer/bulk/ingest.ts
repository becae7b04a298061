/** Writes sorted chunks of records through `POST /ingest`. */
import { encodeBlock, RecordCursor, RecordPacker } from '../../../src/chunks/index.ts'
import type { Session } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import type { Put } from '../batches.ts'
import { withTtlLeft } from '../remaining-ttl.ts'

const REQUEST = { method: 'POST', path: '/ingest', headers: { 'Content-Type': 'application/octet-stream' } } as const

/** The packed records must be in key order. Their TTLs count from the write. */
export async function ingestRecords(session: Session, records: Uint8Array, client = session.client): Promise<void> {
  const body = encodeBlock(records, false)
  await withRetries(session, (untilMs) => client.send({ ...REQUEST, body, untilMs }))
}

/** Writes puts with distinct keys in any order, and returns their number. */
export async function ingestPuts(session: Session, puts: readonly Put[], client = session.client): Promise<number> {
  const sorted = puts.toSorted((one, other) => (one.key < other.key ? -1 : 1))
  await withRetries(session, (untilMs) => {
    const wallMs = session.context.clock.wallMs()
    const packer = new RecordPacker()
    for (const put of sorted) packer.add(put.key, put.value, 0, withTtlLeft(put, wallMs).ttlSeconds)
    return client.send({ ...REQUEST, body: encodeBlock(packer.finish(), false), untilMs })
  })
  return puts.length
}

export function putsOfRecords(records: Uint8Array, ttlStartMs?: number): Put[] {
  const puts: Put[] = []
  for (const cursor = new RecordCursor(records); cursor.next();) {
    const { key, value, ttlSeconds } = cursor
    puts.push({ kind: 'put', key, value, ttlSeconds, ttlStartMs, condition: { kind: 'none' } })
  }
  return puts
}
