/** Access to a Flotilla cluster for long-running transfers. It retries through outages and records them for reports. */
import { randomUUID } from 'node:crypto'
import type { Key } from '../../shard-map/index.ts'
import type { BulkResult } from '../../src/client/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { CliError, callData, type Session } from '../cli/index.ts'
import { asTransient, withRetries } from '../cli/retry.ts'
import { sendBatch, throwFirstFailure, type Write } from './batches.ts'
import { ChangeStream } from './change-stream.ts'
import type { TargetEntry } from './plan.ts'
import { type ScanPage, scanPages } from './scan.ts'

export interface Outage {
  readonly sinceMs: number
  readonly reason: string
}

/** The timeout of one write attempt. A mirror that takes over from an unresponsive process waits longer than this. */
const WRITE_MS = 10_000

export class ClusterConnection {
  readonly name: 'source' | 'target'
  readonly session: Session
  /** Undefined while the cluster responds. */
  outage: Outage | undefined
  /** The number of outages so far. */
  outages = 0
  /** Throws once the user has asked the command to stop. */
  readonly interrupted: () => void
  /** Called between retries. Throws if there is no longer a reason to wait. */
  waiting: () => void = () => {}
  readonly #attemptsMax: number

  constructor(
    name: 'source' | 'target',
    session: Session,
    interrupted: () => void,
    attemptsMax = Number.POSITIVE_INFINITY,
  ) {
    this.name = name
    this.session = session
    this.interrupted = interrupted
    this.#attemptsMax = attemptsMax
  }

  markUnreachable(error: CliError): void {
    if (this.outage === undefined) this.outages++
    this.outage ??= { sinceMs: this.session.context.clock.nowMs(), reason: error.message }
  }

  markReachable(): void {
    this.outage = undefined
  }

  /** `work` must be idempotent. */
  async retry<Result>(work: () => Promise<Result>): Promise<Result> {
    const attempt = (): Promise<Result> =>
      work().catch((error: unknown) => {
        throw error instanceof CliError ? asTransient(error) : error
      })
    const { context } = this.session
    const chosenTimeoutMs = Number.isFinite(this.#attemptsMax) ? this.session.chosenTimeoutMs : undefined
    const result = await withRetries({ context, chosenTimeoutMs }, attempt, {
      attemptsMax: this.#attemptsMax,
      failed: (error) => {
        this.markUnreachable(error)
        this.interrupted()
        this.waiting()
      },
    })
    this.markReachable()
    return result
  }

  /** Scans keys with their revisions and TTLs, without values. */
  scanKeys(span: KeySpan): AsyncGenerator<ScanPage> {
    return scanPages(this.session, { span, keysOnly: true, retry: (request) => this.retry(request) })
  }

  /** Rejects with BATCH_TOO_LARGE if the values do not fit in one response. */
  async read(keys: readonly Key[]): Promise<readonly (TargetEntry | undefined)[]> {
    if (keys.length === 0) return []
    const { client, context } = this.session
    const { result } = await this.retry(() => callData(client, (data, call) => data.getEntries(keys, call)))
    const nowMs = context.clock.nowMs()
    return result.map(
      (entry) =>
        entry && {
          value: Buffer.from(entry.value.buffer, entry.value.byteOffset, entry.value.length),
          revision: entry.revision,
          expiresAtMs: expiryTime(entry.expiresIn, nowMs),
        },
    )
  }

  /** Writes with an idempotency key, so that a retry returns the original revisions. */
  async write(writes: readonly Write[], beforeAttempt?: () => Promise<void>): Promise<readonly BulkResult[]> {
    const idempotencyKey = randomUUID()
    return await this.retry(async () => {
      await beforeAttempt?.()
      const untilMs = this.session.context.clock.nowMs() + WRITE_MS
      const results = await sendBatch(this.session, writes, { untilMs, idempotencyKey })
      throwFirstFailure(results)
      return results
    })
  }

  /** Returns a resume token that covers every write acknowledged before this call. Does not retry. */
  async position(span: KeySpan, signal?: AbortSignal): Promise<string> {
    return (await new ChangeStream(this.session, span, signal).position('linearizable')).position
  }
}

/** Converts the gateway's remaining TTL, which is in whole seconds, to an upper bound of the expiry time. */
export function expiryTime(expiresIn: number | undefined, nowMs: number): number | undefined {
  return expiresIn === undefined ? undefined : nowMs + (expiresIn + 1) * 1000
}
