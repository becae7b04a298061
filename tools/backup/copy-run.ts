/** The bookkeeping that the ranges of one backup share: ownership, progress, throttling and interruption. */

import type { Key } from '../../shard-map/index.ts'
import { sleep } from '../../src/base/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { CliError, type HttpClient, type Session } from '../cli/index.ts'
import { ProgressLine } from '../cli/progress.ts'
import { type Chunk, type FileFormat, readChunks } from '../transfer/bulk/read-chunks.ts'
import { boundsOf, keyFromBase64 } from '../transfer/keys.ts'
import type { BackupCheckpoint } from './checkpoint.ts'
import { FILE_BYTES } from './file-series.ts'
import type { Lease } from './lease.ts'
import { keysOf } from './manifest.ts'
import type { Storage } from './storage/storage.ts'

const ALIVE_EVERY_MS = 1_000
/** The first files are small, so that a small backup also discards its copied keys soon. */
const FILE_BYTES_MIN = 8 * 1024 * 1024
const FILE_SHARE = 1 / 16

export interface BackupInProgress {
  readonly backup: Storage
  readonly lease: Lease
  readonly state: BackupCheckpoint
}

export interface CopyOptions {
  /** Limit on uncompressed bytes read. */
  readonly bytesPerSecond: number
  /** Lets the stores throttle the backup in favour of other clients. */
  readonly isAdaptive: boolean
  readonly format: FileFormat
  readonly concurrency: number
  /** Throws if a stop signal was received. */
  readonly interrupted: () => void
}

export class CopyRun implements BackupInProgress {
  readonly session: Session
  readonly backup: Storage
  readonly state: BackupCheckpoint
  readonly lease: Lease
  readonly options: CopyOptions
  readonly progress: ProgressLine
  readonly #total: number | undefined
  readonly #startedMs: number
  #keys: number
  #bytes = 0
  #aliveMs: number
  #renewal: Promise<void> | undefined

  /** `total` estimates the number of keys in the snapshot. */
  constructor(
    session: Session,
    { backup, lease, state }: BackupInProgress,
    options: CopyOptions,
    total: number | undefined,
  ) {
    this.session = session
    this.backup = backup
    this.lease = lease
    this.state = state
    this.options = options
    this.#total = total
    this.#keys = state.incremental?.keys ?? keysOf(state.files)
    this.progress = new ProgressLine(session.context, 'saved', this.#keys)
    this.#startedMs = session.context.clock.nowMs()
    this.#aliveMs = session.context.clock.wallMs()
  }

  /** The uncompressed bytes between two checkpoints of a range. They grow with the bytes that this run has copied. */
  get fileBytes(): number {
    return Math.min(FILE_BYTES, Math.max(FILE_BYTES_MIN, FILE_SHARE * this.#bytes))
  }

  /** Rejects with CliError if another process has taken over. */
  heartbeat(): Promise<void> {
    this.#aliveMs = this.session.context.clock.wallMs()
    this.#renewal = this.lease.renew()
    return this.#renewal
  }

  /**
   * Lets the stores forget the keys from `start` up to `last`, which is in base64. A durable checkpoint must include
   * them, because they cannot be read again. `last` itself stays readable, for `keepSnapshot`.
   */
  async discardCopied(client: HttpClient, start: Key, last: string): Promise<void> {
    const end = keyFromBase64(last)
    if (end <= start) return
    const path = `/snapshots/${this.state.snapshot.id}/range?${boundsOf({ start, end }).join('&')}`
    try {
      await client.send({ method: 'DELETE', path, isIdempotent: true })
    } catch (error) {
      // It only saves space. The next read reports a lost snapshot.
      if (!(error instanceof CliError)) throw error
    }
  }

  /** Yields the non-empty chunks of a range after the key `after`, which is in base64. */
  async *chunks(
    client: HttpClient,
    span: KeySpan,
    after: string | undefined,
    format: FileFormat,
  ): AsyncGenerator<Chunk> {
    const { session, options } = this
    const { clock } = session.context
    const source = { client, span, after, format, snapshot: this.state.snapshot.id, isAdaptive: options.isAdaptive }
    for await (const chunk of readChunks(session, source)) {
      // After a stall, every range waits for the renewal before it touches a file.
      await (Math.abs(clock.wallMs() - this.#aliveMs) >= ALIVE_EVERY_MS ? this.heartbeat() : this.#renewal)
      if (chunk.keys > 0) yield chunk
      this.#keys += chunk.keys
      this.#bytes += chunk.rawBytes
      const fraction = this.#total === undefined ? undefined : this.#keys / this.#total
      await this.progress.show({ keys: this.#keys, bytes: this.#bytes, fraction })
      options.interrupted()
      const aheadMs = (this.#bytes * 1000) / options.bytesPerSecond - (clock.nowMs() - this.#startedMs)
      if (aheadMs > 0) await sleep(clock, aheadMs)
    }
  }
}
