/** Groups writes into `POST /batch` requests and sends them with retries. */
import { LIMITS } from '../../src/base/index.ts'
import { CliError, EXIT, parseResponse, printable, type Session } from '../cli/index.ts'
import { withRetries } from '../cli/retry.ts'
import { type Put, putOfLine } from './import/line.ts'
import { InvalidLineError, type Line } from './import/line-file.ts'

export interface Batch {
  readonly puts: readonly Put[]
  readonly bytes: number
  /** The last input line of the batch. */
  readonly last: Line
}

export interface Delete {
  readonly op: 'delete'
  readonly key: string
  readonly keyEncoding?: 'base64'
}

/** Changes only the TTL of a key. */
export interface Touch {
  readonly op: 'touch'
  readonly key: string
  readonly keyEncoding?: 'base64'
  readonly ttl: number
}

export interface OpResult {
  readonly ok: boolean
  readonly revision?: number
  readonly deleted?: 0 | 1
  readonly expiresIn?: number
  readonly found?: boolean
  readonly value?: string
  readonly encoding?: 'utf8' | 'base64'
  readonly error?: {
    readonly code: string
    readonly detail?: string
    readonly outcome?: string
    readonly retryable?: boolean
  }
}

const OPS_MAX = LIMITS.batchOpsMax / 2
/** Well below the batch limit, so that several concurrent batches do not fill a store's queues. */
const BYTES_MAX = 1024 * 1024

/**
 * A batch contains each key at most once, so a retry cannot overtake a later line. An invalid line throws
 * `InvalidLineError`, after all earlier lines have been yielded.
 */
export async function* batchesOf(
  lines: AsyncIterable<Line>,
  warn?: (message: string) => void,
  putsMax = OPS_MAX,
): AsyncGenerator<Batch> {
  let fault: InvalidLineError | undefined
  async function* sound(): AsyncGenerator<{ readonly line: Line; readonly put: Put | undefined }> {
    try {
      for await (const line of lines) yield { line, put: putOfLine(line, warn) }
    } catch (error) {
      if (!(error instanceof InvalidLineError)) throw error
      fault = error
    }
  }
  yield* gathered(sound(), putsMax)
  if (fault !== undefined) throw fault
}

async function* gathered(
  lines: AsyncIterable<{ readonly line: Line; readonly put: Put | undefined }>,
  putsMax: number,
): AsyncGenerator<Batch> {
  let puts: Put[] = []
  let keys = new Set<string>()
  let bytes = 0
  let last: Line | undefined
  for await (const { line, put } of lines) {
    if (put !== undefined) {
      const putBytes = put.key.length + put.value.length
      const key = Buffer.from(put.key, put.keyEncoding ?? 'utf8').toString('latin1')
      const isFull = puts.length === putsMax || bytes + putBytes > BYTES_MAX || keys.has(key)
      if (isFull && last !== undefined && puts.length > 0) {
        yield { puts, bytes, last }
        puts = []
        keys = new Set()
        bytes = 0
      }
      puts.push(put)
      keys.add(key)
      bytes += putBytes
    }
    last = line
  }
  if (last !== undefined) yield { puts, bytes, last }
}

/** Returns the number of keys written. With `ifAbsent`, existing keys are left unchanged. */
export async function writeBatch(
  session: Session,
  writes: readonly (Put | Delete)[],
  ifAbsent: boolean,
): Promise<number> {
  let left = writes
  let written = 0
  await withRetries(session, async (untilMs) => {
    if (left.length === 0) return
    const results = await sendBatch(session, ifAbsent ? left.map((put) => ({ ...put, ifAbsent })) : left, untilMs)
    const failed = left.filter((_, position) => !isSettled(results[position]))
    written += results.filter(({ ok }) => ok).length
    left = failed
    throwFirstFailure(results)
  })
  return written
}

/** Throws `CliError` for the first operation that failed for another reason than its condition. */
export function throwFirstFailure(results: readonly OpResult[]): void {
  const [first] = results.filter((result) => !isSettled(result))
  if (first?.error === undefined) return
  const { code, detail, outcome, retryable } = first.error
  // These operations are idempotent, so an unknown outcome can be retried.
  const mayPass = retryable === true || outcome === 'unknown'
  throw new CliError(mayPass ? EXIT.unavailable : EXIT.failed, code, printable(detail ?? 'the write failed'))
}

/** Splits writes into batches of bounded length and size. */
export function* splitBatches<Write extends Put | Delete | Touch>(
  writes: readonly Write[],
): Generator<readonly Write[]> {
  let part: Write[] = []
  let bytes = 0
  for (const write of writes) {
    if (part.length === OPS_MAX || (part.length > 0 && bytes + textBytesOf(write) > BYTES_MAX)) {
      yield part
      part = []
      bytes = 0
    }
    part.push(write)
    bytes += textBytesOf(write)
  }
  if (part.length > 0) yield part
}

/** The approximate size of a write in the request body. */
export function textBytesOf(write: Put | Delete | Touch): number {
  return write.key.length + (write.op === 'put' ? write.value.length : 0)
}

/** Returns the puts whose key is missing or has a different value in the cluster. */
export async function missingOf(session: Session, puts: readonly Put[]): Promise<readonly Put[]> {
  const missing: Put[] = []
  for (const batch of splitBatches(puts)) missing.push(...(await missingInBatch(session, batch)))
  return missing
}

async function missingInBatch(session: Session, puts: readonly Put[]): Promise<readonly Put[]> {
  const gets = puts.map(({ key, keyEncoding }) => ({
    op: 'get' as const,
    key,
    ...(keyEncoding === undefined ? {} : { keyEncoding }),
  }))
  const results = await withRetries(session, (untilMs) => sendBatch(session, gets, untilMs))
  return puts.filter((put, position) => {
    const { found, value, encoding } = results[position] ?? { ok: false }
    const isThere =
      found !== false && value !== undefined && bytesOf(value, encoding).equals(bytesOf(put.value, put.encoding))
    return !isThere
  })
}

function bytesOf(value: string, encoding: 'utf8' | 'base64' | undefined): Buffer {
  return Buffer.from(value, encoding ?? 'utf8')
}

function isSettled(result: OpResult | undefined): boolean {
  return result?.ok === true || result?.error?.code === 'PRECONDITION_FAILED'
}

/** Sends one request without retries. `more` holds further fields of the request body. */
export async function sendBatch(
  session: Session,
  ops: readonly object[],
  untilMs: number | undefined,
  more: { readonly lifetimes?: true } = {},
  idempotencyKey?: string,
): Promise<readonly OpResult[]> {
  if (ops.length === 0) return []
  const { body } = await session.client.send({
    method: 'POST',
    path: '/batch',
    untilMs,
    headers: {
      'Content-Type': 'application/json',
      ...(idempotencyKey === undefined ? {} : { 'Idempotency-Key': idempotencyKey }),
    },
    body: Buffer.from(JSON.stringify({ ops, ...more }), 'utf8'),
  })
  return parseResponse<{ readonly results: readonly OpResult[] }>(body.toString('utf8')).results
}
