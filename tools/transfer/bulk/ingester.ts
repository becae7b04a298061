/** Writes sorted chunks of records through `POST /ingest`, or through `POST /batch` to an older gateway. */
import { encodeBlock, RecordCursor, RecordPacker } from '../../../src/chunks/index.ts'
import type { HttpClient, Session } from '../../cli/index.ts'
import { type Put, splitBatches, writeBatch } from '../batches.ts'
import { sendBulk } from './bulk-request.ts'

const REQUEST = { method: 'POST', path: '/ingest', headers: { 'Content-Type': 'application/octet-stream' } } as const

export class Ingester {
  readonly #session: Session
  #isSupported: Promise<boolean> | undefined

  constructor(session: Session) {
    this.#session = session
  }

  /** The packed records must be in key order. */
  async write(records: Uint8Array, client = this.#session.client): Promise<void> {
    // Probe with an empty block, because a gateway may close the connection instead of reading a large unwanted body.
    this.#isSupported ??= this.#send(new Uint8Array(0), client)
    if ((await this.#isSupported) && (await this.#send(records, client))) return
    for (const puts of splitBatches(putsOfRecords(records))) await writeBatch(this.#session, puts, false)
  }

  /** Writes puts with distinct keys in any order, and returns their number. */
  async writePuts(puts: readonly Put[]): Promise<number> {
    await this.write(recordsOfPuts(puts))
    return puts.length
  }

  async #send(records: Uint8Array, client: HttpClient): Promise<boolean> {
    return (await sendBulk(this.#session, client, { ...REQUEST, body: encodeBlock(records, false) })) !== undefined
  }
}

export function putsOfRecords(records: Uint8Array): Put[] {
  const puts: Put[] = []
  for (const cursor = new RecordCursor(records); cursor.next(); ) {
    const { key, value, ttlSeconds } = cursor
    puts.push({ kind: 'put', key, value, ttlSeconds, condition: { kind: 'none' } })
  }
  return puts
}

function recordsOfPuts(puts: readonly Put[]): Buffer {
  const packer = new RecordPacker()
  const sorted = puts.toSorted((one, other) => (one.key < other.key ? -1 : 1))
  for (const { key, value, ttlSeconds } of sorted) packer.add(key, value, 0, ttlSeconds)
  return packer.finish()
}
