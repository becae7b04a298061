/** Follows the changed keys of a range by polling the change stream, until its position is compacted. */

import type { Key } from '../../shard-map/index.ts'
import { sleep } from '../../src/base/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { CliError, EXIT } from '../cli/index.ts'
import { asTransient } from '../cli/retry.ts'
import { ChangeStream } from './change-stream.ts'
import type { ClusterConnection } from './cluster-connection.ts'

export interface KeyChange {
  readonly key: Key
  readonly revision: number
  /** The key was removed by its TTL. */
  readonly isExpired: boolean
  /** Only the expiry time was set. */
  readonly isTouch: boolean
}

const RETRY_MS = 500
const POLL_MS = 20
const STREAM_PAUSE_MS = 50
/** A deposed leader can report an outdated position, so every so many polls are linearizable. */
const CONFIRM_EVERY = 100

export class KeyStream {
  readonly #cluster: ClusterConnection
  readonly #span: KeySpan
  readonly #changed: (change: KeyChange) => void
  readonly #hasRoom: () => boolean
  #position: string | undefined
  #connection = new AbortController()
  #isCurrent = false
  #isClosed = false
  #isCompacted = false
  #failure: CliError | undefined

  /** The stream is not read while `hasRoom` returns false. */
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

  /** The resume token that covers the changes delivered so far. */
  get position(): string | undefined {
    return this.#position
  }

  /** Whether all changes from before the last `open`, `renew` or `reconnect` have been delivered. */
  get isCurrent(): boolean {
    return this.#isCurrent
  }

  /** The stream has ended because the history after its position is no longer available. */
  get isCompacted(): boolean {
    return this.#isCompacted
  }

  /** Resolves once the stream has caught up with the time of this call. Without `from`, it starts at the present. */
  async open(from: string | undefined): Promise<void> {
    this.#position = from
    void this.#listen()
    await this.#untilCurrent()
  }

  /** Resolves once the stream has caught up with the time of this call. */
  async renew(): Promise<void> {
    this.reconnect()
    await this.#untilCurrent()
  }

  /** Abandons the current request, which may hang, and continues with a linearizable position. */
  reconnect(): void {
    this.#isCurrent = false
    this.#connection.abort()
  }

  close(): void {
    this.#isClosed = true
    this.#connection.abort()
  }

  /** Rejects with `CliError` on a permanent failure. */
  async #untilCurrent(): Promise<void> {
    while (!this.#isCurrent && !this.#isCompacted && !this.#isClosed) {
      this.check()
      this.#cluster.interrupted()
      await sleep(this.#cluster.session.context.clock, POLL_MS)
    }
    this.check()
  }

  /** Throws the error that ended the stream, unless it was a compaction. */
  check(): void {
    if (this.#failure !== undefined) throw this.#failure
  }

  async #listen(): Promise<void> {
    while (!this.#isClosed) {
      this.#connection = new AbortController()
      try {
        await this.#poll(this.#connection.signal)
      } catch (error) {
        if (!(error instanceof CliError)) throw error
        if (error.code === 'WATCH_COMPACTED') {
          this.#isCompacted = true
          return
        }
        if (asTransient(error).exitCode !== EXIT.unavailable) {
          this.#failure = error
          return
        }
        this.#cluster.markUnreachable(error)
        await sleep(this.#cluster.session.context.clock, RETRY_MS)
      }
    }
  }

  async #poll(signal: AbortSignal): Promise<void> {
    const { session } = this.#cluster
    const stream = new ChangeStream(session, this.#span, signal)
    try {
      for (let round = 0; !signal.aborted; round++) {
        await this.#catchUp(stream, round % CONFIRM_EVERY === 0 ? 'linearizable' : 'stale', signal)
        await sleep(session.context.clock, STREAM_PAUSE_MS)
      }
    } catch (error) {
      if (!signal.aborted) throw error
    }
  }

  async #catchUp(stream: ChangeStream, consistency: 'linearizable' | 'stale', signal: AbortSignal): Promise<void> {
    const { context } = this.#cluster.session
    const { position: goal } = await stream.position(consistency, this.#position)
    this.#cluster.markReachable()
    this.#position ??= goal
    for await (const { position, changes } of stream.pages(this.#position, goal, true)) {
      if (signal.aborted) return
      for (const { key, revision, isExpired, dueMs } of changes)
        this.#changed({ key, revision, isExpired, isTouch: dueMs !== undefined })
      this.#position = position
      // Backpressure applies only once the stream is current, because a waiting caller does not drain the buffer.
      while (this.#isCurrent && !this.#hasRoom() && !signal.aborted) await sleep(context.clock, POLL_MS)
    }
    if (!signal.aborted) this.#isCurrent = true
  }
}
