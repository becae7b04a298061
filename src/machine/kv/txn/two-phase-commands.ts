/**
 * Encodes the three commands of two-phase commit, which `participant.ts` applies. Attempts and spans are defined in
 * `lock-codec.ts`, and read and write sets in `transaction-codec.ts`.
 *
 *   0   1   format: 5 prepare, 6 decide, 7 finish
 *   1   1   flags: 1 commit (decide, finish) or receipts (prepare), 2 idempotent (decide), 4 receipts (decide)
 *   2   4   range epoch
 *
 *   prepare
 *   6   2   participant
 *   8   6   cluster time of the proposal, set by the leader
 *   14      attempt
 *           with flag 1: 2 length, instance key, receipts (`receipts.ts`)
 *           the participant's read and write sets
 *
 *   decide
 *   6   2   number of other participants
 *   8   6   cluster time of the proposal; 0 for an abort
 *   14      attempt. A commit continues with:
 *           each participant: 2 index, 8 prepare revision, span
 *           with flag 2: 6 time of the first attempt, 8 fingerprint, 2 length, idempotency key,
 *                        2 number of operations, a result summary each (`result-codec.ts`)
 *           with flag 4: receipts (`receipts.ts`)
 *           the primary shard's read and write sets
 *
 *   finish
 *   6   2   participant
 *   8   8   prepare revision
 *   16  16  attempt id
 */

import { LIMITS } from '../../../base/index.ts'
import { ByteReader } from '../../byte-reader.ts'
import { ByteWriter } from '../../byte-writer.ts'
import { flagsOf } from '../extended-commands.ts'
import { readReceipts, receiptsBytes, writeReceipts } from '../idempotency/receipts.ts'
import { readSummary, summariesBytes, writeSummary } from '../result-codec.ts'
import type { KvCommand, KvCommit, KvOperationResult } from '../types.ts'
import { attemptBytes, readAttempt, readSpan, spanBytes, writeAttempt, writeSpan } from './lock-codec.ts'
import { ATTEMPT_ID_CHARS, type PreparedParticipant } from './lock-types.ts'
import { readTransaction, transactionBytes, writeTransaction } from './transaction-codec.ts'

export const FORMAT_PREPARE = 5
export const FORMAT_DECIDE = 6
export const FORMAT_FINISH = 7
export const FLAG_COMMIT = 1
export const FLAG_IDEMPOTENT = 2
export const FLAG_RECEIPTS = 4
export const FLAG_STAGED_RECEIPTS = 1
const HEADER_BYTES = 14
const PARTICIPANT_BYTES = 10
const FINISH_BYTES = 32

const IDEMPOTENCY_BYTES = 6 + 8 + 2 + 2

type Prepare = KvCommand & { kind: 'prepare' }
type Decide = KvCommand & { kind: 'decide' }
type Finish = KvCommand & { kind: 'finish' }

export function encodePrepare({ rangeEpoch, part, proposedMs, attempt, transaction, receipts }: Prepare): Uint8Array {
  const stagedBytes = receipts === undefined ? 0 : 2 + receipts.instance.length + receiptsBytes(receipts.items)
  const writer = new ByteWriter(HEADER_BYTES + attemptBytes(attempt) + stagedBytes + transactionBytes(transaction))
    .u8(FORMAT_PREPARE)
    .u8(receipts === undefined ? 0 : FLAG_STAGED_RECEIPTS)
    .u32(rangeEpoch)
    .u16(part)
    .u48(proposedMs)
  writeAttempt(writer, attempt)
  if (receipts !== undefined)
    writeReceipts(writer.u16(receipts.instance.length).latin1(receipts.instance), receipts.items)
  writeTransaction(writer, transaction)
  return writer.finish()
}

/** Like the other decoders in this file, returns the command or an error message. */
export function decodePrepare(bytes: Uint8Array): Prepare | string {
  if (flagsOf(bytes) > FLAG_STAGED_RECEIPTS) return `unknown flags ${bytes[1]}`
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const part = reader.u16()
  const proposedMs = reader.u48()
  const attempt = readAttempt(reader)
  const receipts =
    flagsOf(bytes) === 0 ? undefined : { instance: reader.latin1(reader.u16()), items: readReceipts(reader) }
  const transaction = readTransaction(reader)
  if (typeof transaction === 'string') return transaction
  if (!reader.isComplete) return 'the length does not match the contents'
  if (receipts === undefined) return { kind: 'prepare', rangeEpoch, part, proposedMs, attempt, transaction }
  if (!transaction.checks.some(({ key }) => key === receipts.instance)) return 'the instance key is not in the read set'
  return { kind: 'prepare', rangeEpoch, part, proposedMs, attempt, transaction, receipts }
}

export function encodeDecide({ rangeEpoch, proposedMs, attempt, commit }: Decide): Uint8Array {
  const once = commit?.once
  const idempotencyBytes = once === undefined ? 0 : IDEMPOTENCY_BYTES + once.key.length + summariesBytes(once.results)
  const receipts = commit?.receipts
  const dedupBytes = idempotencyBytes + (receipts === undefined ? 0 : receiptsBytes(receipts))
  const committed =
    commit === undefined ? 0 : participantsBytes(commit.parts) + dedupBytes + transactionBytes(commit.transaction)
  const writer = new ByteWriter(HEADER_BYTES + attemptBytes(attempt) + committed)
    .u8(FORMAT_DECIDE)
    .u8(
      (commit === undefined ? 0 : FLAG_COMMIT) |
        (once === undefined ? 0 : FLAG_IDEMPOTENT) |
        (receipts === undefined ? 0 : FLAG_RECEIPTS),
    )
    .u32(rangeEpoch)
    .u16(commit?.parts.length ?? 0)
    .u48(commit === undefined ? 0 : proposedMs)
  writeAttempt(writer, attempt)
  if (commit === undefined) return writer.finish()
  writeParticipants(writer, commit.parts)
  if (once !== undefined) writeIdempotency(writer, once)
  if (receipts !== undefined) writeReceipts(writer, receipts)
  writeTransaction(writer, commit.transaction)
  return writer.finish()
}

export function decodeDecide(bytes: Uint8Array): Decide | string {
  const flags = flagsOf(bytes)
  if (flags > (FLAG_COMMIT | FLAG_RECEIPTS) || flags === FLAG_IDEMPOTENT || flags === FLAG_RECEIPTS)
    return `unknown flags ${flags}`
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const count = reader.u16()
  const proposedMs = reader.u48()
  const attempt = readAttempt(reader)
  if (flags === 0) {
    if (count > 0 || proposedMs > 0 || !reader.isComplete) return 'the length does not match the contents'
    return { kind: 'decide', rangeEpoch, proposedMs, attempt, commit: undefined }
  }
  const parts = readParticipants(reader, count)
  const once = (flags & FLAG_IDEMPOTENT) === 0 ? undefined : readIdempotency(reader)
  const receipts = (flags & FLAG_RECEIPTS) === 0 ? undefined : readReceipts(reader)
  const transaction = readTransaction(reader)
  if (typeof transaction === 'string') return transaction
  if (!reader.isComplete) return 'the length does not match the contents'
  if (receipts !== undefined)
    return { kind: 'decide', rangeEpoch, proposedMs, attempt, commit: { parts, transaction, receipts } }
  const commit = once === undefined ? { parts, transaction } : { parts, transaction, once }
  return { kind: 'decide', rangeEpoch, proposedMs, attempt, commit }
}

export function encodeFinish({ rangeEpoch, isCommitted, id, part, number }: Finish): Uint8Array {
  return new ByteWriter(FINISH_BYTES)
    .u8(FORMAT_FINISH)
    .u8(isCommitted ? FLAG_COMMIT : 0)
    .u32(rangeEpoch)
    .u16(part)
    .u53(number)
    .latin1(id)
    .finish()
}

export function decodeFinish(bytes: Uint8Array): Finish | string {
  const flags = flagsOf(bytes)
  if (flags > FLAG_COMMIT) return `unknown flags ${flags}`
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const part = reader.u16()
  const number = reader.u53()
  const id = reader.latin1(ATTEMPT_ID_CHARS)
  if (!reader.isComplete) return 'the length does not match the contents'
  return { kind: 'finish', rangeEpoch, isCommitted: flags === FLAG_COMMIT, id, part, number }
}

type Idempotency = NonNullable<KvCommit['once']>

function writeIdempotency(writer: ByteWriter, { askedMs, fingerprint, key, results }: Idempotency): void {
  writer.u48(askedMs).u53(fingerprint).u16(key.length).latin1(key).u16(results.length)
  for (const result of results) writeSummary(writer, result)
}

function readIdempotency(reader: ByteReader): Idempotency {
  const askedMs = reader.u48()
  const fingerprint = reader.u53()
  const keyChars = reader.u16()
  if (keyChars < 1 || keyChars > LIMITS.idempotencyKeyCharsMax || fingerprint === 0) reader.fail()
  const key = reader.latin1(keyChars)
  const count = reader.u16()
  const results: (KvOperationResult | undefined)[] = []
  for (let i = 0; i < count && !reader.failed; i++) results.push(readSummary(reader))
  return { askedMs, fingerprint, key, results }
}

/** The encoded size of a participant list. */
export function participantsBytes(parts: readonly PreparedParticipant[]): number {
  return parts.reduce((bytes, { span }) => bytes + PARTICIPANT_BYTES + spanBytes(span), 0)
}

export function writeParticipants(writer: ByteWriter, parts: readonly PreparedParticipant[]): void {
  for (const { part, number, span } of parts) writeSpan(writer.u16(part).u53(number), span)
}

export function readParticipants(reader: ByteReader, count: number): readonly PreparedParticipant[] {
  const parts: PreparedParticipant[] = []
  for (let i = 0; i < count && !reader.failed; i++)
    parts.push({ part: reader.u16(), number: reader.u53(), span: readSpan(reader) })
  return parts
}
