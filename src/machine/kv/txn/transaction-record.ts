/**
 * The transaction record: whether a cross-shard attempt committed or aborted. It is a metadata row of the primary key,
 * and lock resolution consults it.
 *
 *   id      16  attempt id
 *   value   14  header of a record with a TTL: revision 1 and the expiry time
 *           1   committed
 *           2   number of participants, followed by the participants (`two-phase-commands.ts`)
 *               if the primary shard applied an increment: its results, in the stored form of `result-codec.ts`
 *
 * An abort is kept until the attempt's deadline, after which `decide` rejects any commit. A commit is kept for another
 * `COMMIT_RETENTION_MS`, and the shard leader deletes it only after all participants have released their locks.
 */

import { assert, METADATA_TXN_RECORD, metadataRowOf, ownerOfRow, present } from '../../../base/index.ts'
import { ByteReader } from '../../byte-reader.ts'
import { ByteWriter } from '../../byte-writer.ts'
import { decodeRecord, encodeExpiringRecord } from '../record.ts'
import { readStoredResults, storedResultsBytes, writeStoredResults } from '../result-codec.ts'
import type { KvOperationResult } from '../types.ts'
import { ATTEMPT_ID_CHARS, type KvAttempt, type TransactionRecord } from './lock-types.ts'
import { participantsBytes, readParticipants, writeParticipants } from './two-phase-commands.ts'

/**
 * Part of the format, because all replicas must use the same value. If a coordinator finds no record this long after
 * the deadline, the outcome is unknown.
 */
export const COMMIT_RETENTION_MS = 10 * 60_000
const HEADER_BYTES = 3

export function transactionRecordRow({ id, home }: Pick<KvAttempt, 'id' | 'home'>): string {
  return metadataRowOf(home, METADATA_TXN_RECORD, id)
}

/** Extracts the attempt id and primary key from a row name. */
export function attemptOfRow(row: string): Pick<KvAttempt, 'id' | 'home'> {
  return { id: row.slice(-ATTEMPT_ID_CHARS), home: ownerOfRow(row) }
}

export function encodeTransactionRecord(
  decision: TransactionRecord,
  deadlineMs: number,
  results?: readonly KvOperationResult[],
): Uint8Array {
  const parts = decision.isCommitted ? decision.parts : []
  const bytes = HEADER_BYTES + participantsBytes(parts) + (results === undefined ? 0 : storedResultsBytes(results))
  const writer = new ByteWriter(bytes).flag(decision.isCommitted).u16(parts.length)
  writeParticipants(writer, parts)
  if (results !== undefined) writeStoredResults(writer, results)
  return encodeExpiringRecord(1, writer.finish(), deadlineMs + (decision.isCommitted ? COMMIT_RETENTION_MS : 0))
}

/** Decodes a transaction record. Asserts on undetected corruption, because continuing would make replicas diverge. */
export function decodeTransactionRecord(
  row: Uint8Array,
): TransactionRecord & { readonly results?: readonly KvOperationResult[] } {
  const reader = new ByteReader(present(decodeRecord(row), 'a transaction record in a supported format').value)
  const isCommitted = reader.flag()
  const parts = readParticipants(reader, reader.u16())
  const results = reader.remaining > 0 ? readStoredResults(reader) : undefined
  assert(reader.isComplete, 'expected a transaction record in a supported format')
  if (!isCommitted) return { isCommitted }
  return results === undefined ? { isCommitted, parts } : { isCommitted, parts, results }
}
