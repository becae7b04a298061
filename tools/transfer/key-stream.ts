/**
 * Which keys of a cluster change, one after the other, and how far that has been heard. Values are not told: a mirror that wants one reads it, and so gets the newest. The stream goes on by itself behind
 * what it has told last, at whichever gateway answers, until the cluster does not have the history after it any more.
 */
import type { Key } from '../../shard-map/index.ts'
import type { WatchDocument } from '../../src/gateway/documents/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { CliError, EXIT, type StreamedEvent, streamEvents } from '../cli/index.ts'
import { pause } from '../cli/retry.ts'
import { asTransient, type ClusterConnection, explainOldGateway, watchPath } from './cluster-connection.ts'
import { isUserKey, keyOf } from './keys.ts'

export interface KeyChange {
  readonly key: Key
  readonly revision: number
  /** Its time was up, and nobody deleted it. */
  readonly isExpired: boolean
}

const RETRY_MS = 500
const POLL_MS = 20

export class KeyStream {
  readonly #cluster: ClusterConnection
  readonly #span: KeySpan
  readonly #changed: (change: KeyChange) => void
  readonly #hasRoom: () => boolean
  #position: string | undefined
  #connection = new AbortController()
  /** Whether the present connection has told everything up to some moment after it began. */
  #isCurrent = false
  #lastEventMs = Number.NEGATIVE_INFINITY
  #isClosed = false
  #isCompacted = false
  #failure: CliError | undefined

  /** `hasRoom`: as long as it is false, nothing more is read. */
  constructor(
    cluster: ClusterConnection,
    span: KeySpan,
    changed: (change: KeyChange) => void,
    hasRoom: () => boolean = () => true,
  ) {
    this.#cluster = cluster
    this.#span = span
    this.#changed = changed
    this.#hasRoom = hasRoom
  }

  /** Everything up to here has been told: where a later stream of the same keys may go on. */
  get position(): string | undefined {
    return this.#position
  }

  /** Whether all that had changed when `open`, `renew` or `hurry` was called last has been told. */
  get isCurrent(): boolean {
    return this.#isCurrent
  }

  /** For how long it has told nothing. */
  get silentMs(): number {
    return this.#cluster.session.context.clock.nowMs() - this.#lastEventMs
  }

  /** The history after the position is gone: some changes were never told. The stream has ended. */
  get isCompacted(): boolean {
    return this.#isCompacted
  }

  /** Resolves when all that has changed after `from`, up to a moment after this call, has been told; without `from`, what changes from then on is. */
  async open(from: string | undefined): Promise<void> {
    this.#position = from
    void this.#listen()
    await this.#untilCurrent()
  }

  /** The same again for a moment after this call. */
  async renew(): Promise<void> {
    this.reconnect()
    await this.#untilCurrent()
  }

  /** Goes on over another connection: this one may be dead, or has nothing to tell for a while, and a new one begins by saying where it is. */
  reconnect(): void {
    this.#isCurrent = false
    this.#connection.abort()
  }

  close(): void {
    this.#isClosed = true
    this.#connection.abort()
  }

  /** Rejects with CliError for what no waiting can mend. */
  async #untilCurrent(): Promise<void> {
    while (!this.#isCurrent && !this.#isCompacted && !this.#isClosed) {
      this.check()
      this.#cluster.interrupted()
      await pause(this.#cluster.session.context, POLL_MS)
    }
    this.check()
  }

  /** Throws what has ended the stream, unless that was its history. */
  check(): void {
    if (this.#failure !== undefined) throw this.#failure
  }

  async #listen(): Promise<void> {
    while (!this.#isClosed) {
      this.#connection = new AbortController()
      try {
        await this.#consume(this.#connection.signal)
        if (!this.#connection.signal.aborted) await pause(this.#cluster.session.context, RETRY_MS)
      } catch (error) {
        if (!(error instanceof CliError)) throw error
        if (error.code === 'WATCH_COMPACTED') {
          this.#isCompacted = true
          return
        }
        if (asTransient(error).exitCode !== EXIT.unavailable) {
          this.#failure = explained(explainOldGateway(error, this.#cluster), this.#cluster)
          return
        }
        this.#cluster.markUnreachable(error)
        await pause(this.#cluster.session.context, RETRY_MS)
      }
    }
  }

  async #consume(signal: AbortSignal): Promise<void> {
    const { client, context } = this.#cluster.session
    for await (const event of streamEvents(client, watchPath(this.#span), this.#position, signal)) {
      if (signal.aborted) return
      this.#cluster.markReachable()
      this.#take(event)
      // A caller that waits for everything up to now makes no room before that.
      while (this.#isCurrent && !this.#hasRoom() && !signal.aborted) await pause(context, POLL_MS)
    }
  }

  #take({ id, type, data }: StreamedEvent): void {
    const { key, keyEncoding, revision = 0, expired } = JSON.parse(data) as WatchDocument
    if (key !== undefined) {
      const name = keyOf({ key, ...(keyEncoding === undefined ? {} : { keyEncoding }) })
      if (isUserKey(name)) this.#changed({ key: name, revision, isExpired: expired === true })
    }
    this.#position = id ?? this.#position
    this.#lastEventMs = this.#cluster.session.context.clock.nowMs()
    if (type === 'progress') this.#isCurrent = true
  }
}

function explained(error: CliError, { name }: ClusterConnection): CliError {
  if (error.message.includes('more shards than'))
    return new CliError(EXIT.failed, error.code, `the ${name} has too many shards for one mirror`, [
      'flotilla mirror FROM TO --prefix PREFIX    one for each of several prefixes',
    ])
  return error
}
