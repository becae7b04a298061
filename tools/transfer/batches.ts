/** Groups operations into batches, and sends them through the SDK with retries. */
import { randomUUID } from 'node:crypto'
import { LIMITS } from '../../src/base/index.ts'
import type { BulkResult, Operation } from '../../src/client/index.ts'
import { CliError, callData, type DataOptions, EXIT, printable, type Session } from '../cli/index.ts'
import { asTransient, withRetries } from '../cli/retry.ts'
import { type TtlStart, withTtlLeft } from './remaining-ttl.ts'

export type Put = Operation<'put'> & TtlStart
export type Write = Operation<'put' | 'delete' | 'touch'>
type Mismatch = Put & { readonly exists: boolean }

export const BATCH_OPS_MAX = LIMITS.batchOpsMax / 2
/** In base64, this stays below nginx's default limit of 1 MiB. A larger value is sent alone. */
export const BATCH_BYTES_MAX = 700 * 1024

/** Returns the number of keys written. With `ifAbsent`, existing keys are left unchanged. */
export async function writeBatch(session: Session, writes: readonly Write[], ifAbsent: boolean): Promise<number> {
  return writes.length - (await (ifAbsent ? writeAbsent(session, writes) : writeIf(session, writes))).length
}

/** Returns the writes that were skipped because their key exists. */
export function writeAbsent<Item extends Write>(session: Session, writes: readonly Item[]): Promise<Item[]> {
  return writeIf(
    session,
    writes.map((write): Item => ({ ...write, condition: { kind: 'absent' } })),
  )
}

/** Like `writeBatch`, but a retry does not recreate a key that was deleted meanwhile. Returns the skipped puts. */
export async function writeOnce(session: Session, puts: readonly Put[], ifAbsent: boolean): Promise<Put[]> {
  // Every attempt with one idempotency key must have the same TTLs.
  const timed = puts.map((put) => withTtlLeft(put, session.context.clock.wallMs()))
  const batch = ifAbsent ? timed.map((put): Put => ({ ...put, condition: { kind: 'absent' } })) : timed
  const idempotencyKey = randomUUID()
  return await withRetries(session, async (untilMs) => {
    const results = await sendBatch(session, batch, { untilMs, idempotencyKey })
    throwFirstFailure(results)
    return puts.filter((_, index) => results[index]?.ok === false)
  })
}

/** Returns the writes whose condition failed. */
export async function writeIf<Item extends Write>(session: Session, writes: readonly Item[]): Promise<Item[]> {
  let left = writes
  const rejected: Item[] = []
  await withRetries(session, async (untilMs) => {
    const wallMs = session.context.clock.wallMs()
    const timed = left.map((write) => withTtlLeft(write, wallMs))
    const results = await sendBatch(session, timed, { untilMs })
    rejected.push(...left.filter((_, index) => isSettled(results[index]) && results[index]?.ok === false))
    left = left.filter((_, index) => !isSettled(results[index]))
    throwFirstFailure(results)
  })
  return rejected
}

/** Throws `CliError` for the first operation that failed for another reason than its condition. */
export function throwFirstFailure(results: readonly BulkResult[]): void {
  const first = results.find((result) => !isSettled(result))
  if (first?.ok !== false) return
  const { code, message, outcome, retryable } = first.error
  // These operations are idempotent, so an unknown outcome can be retried.
  throw new CliError(retryable || outcome === 'unknown' ? EXIT.unavailable : EXIT.failed, code, printable(message))
}

/** Splits writes into batches of bounded length and size. */
export function* splitBatches<Item extends Write>(writes: readonly Item[]): Generator<readonly Item[]> {
  let part: Item[] = []
  let bytes = 0
  for (const write of writes) {
    if (part.length === BATCH_OPS_MAX || (part.length > 0 && bytes + writeBytes(write) > BATCH_BYTES_MAX)) {
      yield part
      part = []
      bytes = 0
    }
    part.push(write)
    bytes += writeBytes(write)
  }
  if (part.length > 0) yield part
}

export function writeBytes(write: Write): number {
  return write.key.length + (write.kind === 'put' ? write.value.length : 0)
}

/** Returns the puts whose key is missing or has a different value in the cluster. */
export async function mismatchesOf(
  session: Session,
  puts: readonly Put[],
  client = session.client,
): Promise<readonly Mismatch[]> {
  const mismatches: Mismatch[] = []
  for (const batch of splitBatches(puts)) {
    const gets = batch.map(({ key }) => ({ kind: 'get', key }) as const)
    const results = await withRetries(session, async (untilMs) => {
      const read = await sendBatch({ client }, gets, { untilMs }).catch((error: unknown) => {
        throw error instanceof CliError ? asTransient(error) : error
      })
      // A failed read is not a missing key.
      throwFirstFailure(
        read.filter((result) => result.ok || result.error.code !== 'BATCH_TOO_LARGE' || batch.length === 1),
      )
      return read
    })
    for (const [index, put] of batch.entries()) {
      const result = results[index]
      // Other values have grown and filled the response, which says nothing about this one.
      if (result?.ok === false) mismatches.push(...(await mismatchesOf(session, [put], client)))
      else if (result?.value === undefined) mismatches.push({ ...put, exists: false })
      else if (Buffer.compare(result.value, put.value) !== 0) mismatches.push({ ...put, exists: true })
    }
  }
  return mismatches
}

function isSettled(result: BulkResult | undefined): boolean {
  return result?.ok === true || result?.error.code === 'PRECONDITION_FAILED'
}

/** Sends one batch without retries. */
export async function sendBatch(
  { client }: Pick<Session, 'client'>,
  operations: readonly (Write | Operation<'get'>)[],
  options: DataOptions,
): Promise<readonly BulkResult[]> {
  if (operations.length === 0) return []
  return (await callData(client, (data, call) => data.bulk(operations, call), options)).result
}
