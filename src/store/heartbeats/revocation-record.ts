/**
 * Keeps the latest revocation across restarts; see `revocations.ts`. The files `revocation.0` and `revocation.1` hold
 * the number in decimal.
 *
 * No data that follows a revocation may become durable before its number. While the record is written, which takes one
 * fsync per revocation, the store therefore defers the messages of its peers and has its clients retry their writes.
 *
 * After a failed write the store goes on, because a full disk must still take deletes. It confirms no settings until a
 * retry succeeds, so `token revoke` names it.
 */
import { errorMessage } from '../../base/index.ts'
import type { StoreService } from '../service.ts'
import type { StoreOptions } from '../store-context.ts'

const RETRY_MS = 1_000
/** Further messages are dropped, as if they were lost. */
const DEFERRED_BYTES_MAX = 32 * 1024 * 1024

type Options = Pick<StoreOptions, 'revocationFile' | 'clock' | 'logger'>

export class RevocationRecord implements StoreService {
  readonly #options: Options
  #saved: number
  #wanted: number
  /** The number of the last write that has ended, with or without success. */
  #attempted: number
  #writing: Promise<void> | undefined
  #retryAtMs = 0
  #isStopped = false
  readonly #deferred: (() => void)[] = []
  #deferredBytes = 0

  constructor(options: Options) {
    this.#options = options
    const number = Number(options.revocationFile?.read())
    this.#saved = Number.isSafeInteger(number) ? number : 0
    this.#wanted = this.#saved
    this.#attempted = this.#saved
  }

  get saved(): number {
    return this.#saved
  }

  get isDurable(): boolean {
    return this.#saved >= this.#wanted
  }

  /** Whether new data must wait. */
  get isPending(): boolean {
    return this.#writing !== undefined && this.#attempted < this.#wanted
  }

  save(revocation: number): void {
    if (this.#options.revocationFile === undefined) return
    this.#wanted = revocation
    // A disproved number lowers it.
    this.#attempted = Math.min(this.#attempted, revocation)
    this.#write()
  }

  /** Calls `run`, which retains `bytes`, once the record is not pending. */
  defer(bytes: number, run: () => void): void {
    if (!this.isPending) run()
    else if (this.#deferredBytes + bytes <= DEFERRED_BYTES_MAX) {
      this.#deferredBytes += bytes
      this.#deferred.push(run)
    }
  }

  sweep(nowMs: number): void {
    if (nowMs >= this.#retryAtMs) this.#write()
  }

  stop(): Promise<void> | undefined {
    this.#isStopped = true
    return this.#writing
  }

  #write(): void {
    const { revocationFile, clock, logger } = this.#options
    const revocation = this.#wanted
    if (this.#writing !== undefined || this.#isStopped || revocation === this.#saved) return
    this.#writing = revocationFile?.write(String(revocation)).then(
      () => {
        this.#saved = revocation
        this.#onWritten(revocation)
      },
      (error: unknown) => {
        if (revocation !== this.#attempted)
          logger.log('warn', `the revocation of a token could not be saved: ${errorMessage(error)}`)
        this.#retryAtMs = clock.nowMs() + RETRY_MS
        this.#onWritten(revocation)
      },
    )
  }

  #onWritten(revocation: number): void {
    this.#writing = undefined
    this.#attempted = revocation
    if (revocation !== this.#wanted) this.#write()
    if (this.isPending) return
    this.#deferredBytes = 0
    for (const run of this.#deferred.splice(0)) run()
  }
}
