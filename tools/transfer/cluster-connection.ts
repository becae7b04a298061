/** Access to a Flotilla cluster for long-running transfers. It retries through outages and records them for reports. */
import { randomUUID } from 'node:crypto'
import type { Key } from '../../shard-map/index.ts'
import type { BulkResult } from '../../src/client/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { OVERSIZED_TOKEN } from '../../src/router/index.ts'
import { CliError, callData, EXIT, type Session, streamEvents } from '../cli/index.ts'
import { asTransient, withRetries } from '../cli/retry.ts'
import { sendBatch, throwFirstFailure, type Write } from './batches.ts'
import { ChangeStream, lacksChangeStream } from './change-stream.ts'
import { boundsOf } from './keys.ts'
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
        throw error instanceof CliError ? asTransient(explainOldGateway(error, this)) : error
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
  async position(span: KeySpan, connection = new AbortController()): Promise<string> {
    try {
      return (await new ChangeStream(this.session, span, connection.signal).position('linearizable')).position
    } catch (error) {
      if (!lacksChangeStream(error) && !connection.signal.aborted) throw error
      const events = streamEvents(this.session.client, watchPath(span), undefined, connection.signal)
      for await (const { type, id } of events) if (type === 'progress' && id !== undefined) return resumable(id, this)
      throw new CliError(EXIT.unavailable, 'UNAVAILABLE', `the watch of the ${this.name} ended before it started`)
    } finally {
      connection.abort()
    }
  }
}

/** Returns an event id. A transfer compares and stores positions, so it cannot use a watch that has none. */
export function resumable(id: string, cluster: Pick<ClusterConnection, 'name'>): string {
  if (id === OVERSIZED_TOKEN) throw tooManyShards(cluster)
  return id
}

export function tooManyShards({ name }: Pick<ClusterConnection, 'name'>): CliError {
  return new CliError(EXIT.failed, 'INVALID_ARGUMENT', `the ${name} has too many shards for one mirror`, [
    'flotilla mirror FROM TO --prefix PREFIX    one for each of several prefixes',
  ])
}

/** Converts the gateway's remaining TTL, which is in whole seconds, to an upper bound of the expiry time. */
export function expiryTime(expiresIn: number | undefined, nowMs: number): number | undefined {
  return expiresIn === undefined ? undefined : nowMs + (expiresIn + 1) * 1000
}

/** Gateways before 0.2.0 reject the options that a transfer uses. They can be recognised only by the message. */
export function explainOldGateway(error: CliError, { name }: Pick<ClusterConnection, 'name'>): CliError {
  if (!/query parameter "keys_only"|a field that the batch does not know/.test(error.message)) return error
  const message = `a gateway of the ${name} runs a release before 0.2.0`
  return new CliError(EXIT.failed, 'NOT_READY', message, ['flotilla store ls'], 'upgrade its stores and gateways first')
}

export function watchPath(span: KeySpan): string {
  return `/watch?${['keys_only=true', ...boundsOf(span)].join('&')}`
}
