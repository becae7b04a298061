/** Lists the keys and ranges that a command reads, so that the store can fetch them before it applies the command. */
import { KeyMap, unreachable } from '../../base/index.ts'
import type { Needs } from '../machine.ts'
import type { DecodedCommand } from './decoded-commands.ts'
import { dedupRowsOf } from './idempotency/apply.ts'
import { dedupRow } from './idempotency/dedup-record.ts'
import { receiptRow } from './idempotency/receipts.ts'
import { needsRecord, specOf } from './operation-table.ts'
import type { Participant } from './txn/participant.ts'
import { needRanges } from './txn/read-set.ts'
import { transactionRecordRow } from './txn/transaction-record.ts'
import type { KvCheck, KvOperation, KvTransaction } from './types.ts'

export function addNeeds(decoded: DecodedCommand, needs: Needs, participant: Participant): void {
  if (decoded.kind !== 'once') {
    addOwnNeeds(decoded, needs, participant)
    return
  }
  for (const row of dedupRowsOf(decoded)) if (row !== undefined) needs.keys.push(row)
  const { command: inner } = decoded
  // Include keys that the command writes before reading, because a retry skips writes that are already done.
  if (inner.kind === 'operations') addReads(inner.operations, needs, true)
  else addOwnNeeds(inner, needs, participant)
}

function addOwnNeeds(decoded: Exclude<DecodedCommand, { kind: 'once' }>, needs: Needs, participant: Participant): void {
  switch (decoded.kind) {
    case 'malformed':
      return
    case 'delete-range':
      // Fetch one extra key to detect whether more remain.
      needs.ranges.push({ start: decoded.start, end: decoded.end, itemsMax: decoded.keysMax + 1, isWritten: true })
      return
    case 'operations':
      addReads(decoded.operations, needs)
      return
    case 'transaction':
      needTransaction(decoded, needs)
      return
    case 'prepare':
      needTransaction(decoded.transaction, needs)
      if (decoded.receipts !== undefined)
        for (const receipt of decoded.receipts.items) needs.keys.push(receiptRow(decoded.receipts.instance, receipt))
      return
    case 'decide':
      needs.keys.push(transactionRecordRow(decoded.attempt))
      if (decoded.commit !== undefined) needTransaction(decoded.commit.transaction, needs)
      if (decoded.commit?.once !== undefined)
        needs.keys.push(dedupRow(decoded.attempt.home, 0, decoded.commit.once.key))
      for (const receipt of decoded.commit?.receipts ?? []) needs.keys.push(receiptRow(decoded.attempt.home, receipt))
      return
    case 'finish':
      participant.needsOfFinish(decoded, needs)
      return
    case 'expire':
      // A key can have several expired index entries, but is fetched once.
      for (const key of new Set(decoded.rows.map((row) => row.key))) needs.heads.push(key)
      return
    case 'ingest':
    case 'watched':
    case 'raise-revision':
      return
    default:
      unreachable(decoded)
  }
}

function needTransaction(transaction: KvTransaction, needs: Needs): void {
  addReads(transaction.operations, needs, false, transaction.checks)
  needRanges(transaction, needs)
}

/** Adds the distinct keys of a read set. */
function addEach(checks: readonly KvCheck[], keys: string[]): void {
  if (checks.length === 1) {
    keys.push((checks[0] as KvCheck).key)
    return
  }
  const seen = new KeyMap<true>()
  for (const { key } of checks) if (seen.set(key, true) === undefined) keys.push(key)
}

/**
 * Adds the distinct keys that the command reads before it has unconditionally written them, including the read set in
 * `checks`. With `isRepeated`, earlier writes may be skipped as duplicates and so cannot replace a read.
 */
function addReads(
  operations: readonly KvOperation[],
  { keys, heads }: Needs,
  isRepeated = false,
  checks: readonly KvCheck[] = [],
): void {
  const [only] = operations
  if (operations.length === 1 && only !== undefined && checks.length === 0) {
    if (needsRecord(only)) keys.push(only.key)
    return
  }
  if (checks.length > 0 && !operations.some(needsRecord)) {
    // Fast path for the common transaction: reads followed by unconditional puts.
    addEach(checks, heads)
    return
  }
  const whole = new Set<string>()
  const compared = new Set(checks.map(({ key }) => key))
  const written = new Set<string>()
  for (const operation of operations) {
    const { key } = operation
    if (written.has(key)) continue
    if (specOf(operation).reads === 'record') whole.add(key)
    else if (needsRecord(operation)) compared.add(key)
    else if (!isRepeated) written.add(key)
  }
  for (const key of whole) keys.push(key)
  for (const key of compared) if (!whole.has(key)) heads.push(key)
}
