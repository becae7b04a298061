/**
 * One of the two clusters, as a mirror asks it. A cluster that does not answer is asked again until it does, and what is wrong meanwhile is there to be told; only what no waiting can mend ends the mirror.
 */
import { randomUUID } from 'node:crypto'
import { type Key, keySuccessor } from '../../shard-map/index.ts'
import { LIMITS } from '../../src/base/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { CliError, EXIT, type Session, streamEvents } from '../cli/index.ts'
import { withRetries } from '../cli/retry.ts'
import { type OpResult, sendBatch, throwFirstFailure } from './batches.ts'
import { boundsOf, type Entry, jsonKeyOf, keyOf, type Write } from './keys.ts'

export interface Outage {
  readonly sinceMs: number
  readonly reason: string
}

/** A part of the keys, with all that it has; `end` is where the next one begins. */
export interface Page {
  readonly items: readonly Entry[]
  readonly end: Key | undefined
}

/** One attempt. A mirror that takes over from one that has fallen silent waits longer. */
const WRITE_MS = 10_000

export class ClusterConnection {
  /** For people. */
  readonly name: 'source' | 'target'
  readonly session: Session
  /** Undefined as long as it answers. */
  outage: Outage | undefined
  /** How often it has ceased to answer. */
  outages = 0
  /** Throws once somebody wants the mirror to end. */
  readonly interrupted: () => void
  /** Called while this cluster is waited for. Throws when there is no reason to wait any more. */
  waiting: () => void = () => {}

  constructor(name: ClusterConnection['name'], session: Session, interrupted: () => void) {
    this.name = name
    this.session = session
    this.interrupted = interrupted
  }

  markUnreachable(error: CliError): void {
    if (this.outage === undefined) this.outages++
    this.outage ??= { sinceMs: this.session.context.clock.nowMs(), reason: error.message }
  }

  markReachable(): void {
    this.outage = undefined
  }

  /** Only for work that does no harm when it is done twice. */
  async retry<Answer>(work: () => Promise<Answer>): Promise<Answer> {
    const waitable = (): Promise<Answer> =>
      work().catch((error: unknown) => {
        throw error instanceof CliError ? asTransient(error) : error
      })
    const answer = await withRetries({ context: this.session.context, chosenTimeoutMs: undefined }, waitable, {
      attemptsMax: Number.POSITIVE_INFINITY,
      failed: (error) => {
        this.markUnreachable(error)
        this.interrupted()
        this.waiting()
      },
    })
    this.markReachable()
    return answer
  }

  /** What is there from the beginning of the span on, as much of it as one answer holds. */
  async page(span: KeySpan, keysOnly = false, keysMax: number = LIMITS.scanPageItemsMax): Promise<Page> {
    const query = `limit=${keysMax}${keysOnly ? '&keys_only=true' : ''}&${boundsOf(span)}`
    const { items, next } = await this.retry(async () => {
      const { document } = await this.session.getJson<{ items: readonly Entry[]; next: string | null }>(`/kv?${query}`)
      return document
    })
    const last = items.at(-1)
    // Only a page with something in it has a next one.
    return { items, end: next === null || last === undefined ? span.end : keySuccessor(keyOf(last)) }
  }

  /** What is there now, with lifetimes. Rejects with BATCH_TOO_LARGE where that is more than one answer holds. */
  async read(keys: readonly Key[]): Promise<readonly (Entry | undefined)[]> {
    const gets = keys.map((key) => ({ op: 'get', ...jsonKeyOf(key) }))
    try {
      const results = await this.retry(() => sendBatch(this.session, gets, undefined, { lifetimes: true }))
      return results.map((result, place) => entryOf(keys[place] ?? '', result))
    } catch (error) {
      throw error instanceof CliError ? explainOldGateway(error, this) : error
    }
  }

  /** Each write happens once: an attempt that was given up and arrives late cannot overtake a newer value. `allowed` is asked before each attempt. */
  async write(writes: readonly Write[], allowed: () => Promise<void>): Promise<readonly OpResult[]> {
    const idempotencyKey = randomUUID()
    return await this.retry(async () => {
      await allowed()
      const untilMs = this.session.context.clock.nowMs() + WRITE_MS
      const results = await sendBatch(this.session, writes, untilMs, {}, idempotencyKey)
      throwFirstFailure(results)
      return results
    })
  }

  /** Where a watch of these keys is that begins now: everything that was acknowledged before this call lies before it. Rejects with CliError when nobody answers. */
  async position(span: KeySpan, connection: AbortController): Promise<string | undefined> {
    try {
      const events = streamEvents(this.session.client, watchPath(span), undefined, connection.signal)
      for await (const { type, id } of events) if (type === 'progress') return id
      return undefined
    } finally {
      connection.abort()
    }
  }
}

/** A proxy answers for itself while there is no gateway behind it. At the beginning that was looked at, so it passes. */
export function asTransient(error: CliError): CliError {
  if (error.code !== 'UNAVAILABLE' || error.exitCode !== EXIT.failed) return error
  return new CliError(EXIT.unavailable, error.code, error.message, error.next)
}

/** A gateway of an older release knows nothing of what a mirror asks for, and says so in words that help nobody here. */
export function explainOldGateway(error: CliError, { name }: Pick<ClusterConnection, 'name'>): CliError {
  if (!/query parameter "keys_only"|a field that the batch does not know/.test(error.message)) return error
  const message = `a gateway of the ${name} runs a release that does not know of mirrors`
  return new CliError(EXIT.failed, 'NOT_READY', message, ['flotilla store ls'], 'upgrade its stores and gateways first')
}

export function watchPath(span: KeySpan): string {
  return `/watch?keys_only=true&${boundsOf(span)}`
}

function entryOf(key: Key, { found, value, encoding, revision = 0, expiresIn }: OpResult): Entry | undefined {
  if (found === false || value === undefined) return undefined
  const lifetime = expiresIn === undefined ? {} : { expiresIn }
  return { ...jsonKeyOf(key), value, encoding: encoding ?? 'utf8', revision, ...lifetime }
}
