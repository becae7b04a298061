/** Follows the change stream into a backup log, and publishes a restore point at each interval. */
import { type BackupStatus, sleep } from '../../../src/base/index.ts'
import type { Change as StreamChange } from '../../../src/protocol/index.ts'
import { type PositionConsistency, tokenRevision } from '../../../src/router/index.ts'
import { CliError, type Session, write } from '../../cli/index.ts'
import { asTransient } from '../../cli/retry.ts'
import { sendBatch, throwFirstFailure } from '../../transfer/batches.ts'
import { ChangeStream } from '../../transfer/change-stream.ts'
import { ALL_KEYS } from '../../transfer/keys.ts'
import { statusKey, statusPut } from '../age-report.ts'
import type { CopyOptions } from '../copy-run.ts'
import { explainFullLog, isVolumeFull } from '../full-volume.ts'
import { isTemporary } from '../schedule.ts'
import type { Storage } from '../storage/storage.ts'
import { type Change, combine } from './changes.ts'
import { LogWriter, type Published } from './log-writer.ts'

export interface ContinuousOptions {
  readonly repository: Storage
  /** The former name of a renamed cluster. */
  readonly adopted: string | undefined
  readonly copy: CopyOptions
  readonly intervalMs: number
  readonly retainMs: number
  readonly published: (point: Published) => Promise<void>
}

/** Changes are also read between points, because the stores retain only a limited history. */
const READ_EVERY_MS = 500
/** Without changes, a point is still published this often, so that a restart finds its position in the history. */
const IDLE_POINT_MS = 60_000
const BASE_RETRY_MS = 5_000
const STATUS_TIMEOUT_MS = 2_000
const WARN_EVERY_MS = 60_000

/** Runs until a signal or a permanent failure, and then rejects. */
export async function runContinuousBackup(session: Session, options: ContinuousOptions): Promise<never> {
  try {
    return await followChanges(session, options)
  } catch (error) {
    throw isVolumeFull(error) ? await explainFullLog(error, options.repository) : error
  }
}

async function followChanges(session: Session, options: ContinuousOptions): Promise<never> {
  const log = await LogWriter.open(session, options.repository, options.copy.interrupted, options.adopted)
  try {
    return await new ContinuousBackup(session, log, options).run()
  } finally {
    await log.close()
  }
}

class ContinuousBackup {
  readonly #session: Session
  readonly #log: LogWriter
  readonly #options: ContinuousOptions
  readonly #stream: ChangeStream
  readonly #warnedMs = new Map<string, number>()
  /** The position up to which changes have been appended to the log. */
  #position: string | undefined
  #pointDueMs = 0
  #idlePointDueMs = 0
  #baseDueMs = 0
  #pruning: Promise<unknown> | undefined
  /** The failures of base backups and pruning, which run beside the stream. */
  readonly #failures: unknown[] = []

  constructor(session: Session, log: LogWriter, options: ContinuousOptions) {
    this.#session = session
    this.#log = log
    this.#options = options
    this.#stream = new ChangeStream(session, ALL_KEYS)
    this.#position = log.newest?.position
  }

  get #nowMs(): number {
    return this.#session.context.clock.nowMs()
  }

  async run(): Promise<never> {
    try {
      for (;;) {
        this.#options.copy.interrupted()
        const startedMs = this.#nowMs
        await this.#step().catch((error: unknown) => this.#recover(error))
        for (const error of this.#failures.splice(0)) await this.#recover(error)
        const nextMs = Math.min(
          startedMs + READ_EVERY_MS,
          this.#pointDueMs > startedMs ? this.#pointDueMs : Number.POSITIVE_INFINITY,
        )
        await sleep(this.#session.context.clock, Math.max(1, nextMs - this.#nowMs))
      }
    } finally {
      await this.#pruning
    }
  }

  async #step(): Promise<void> {
    const log = this.#log
    const startedMs = this.#nowMs
    if (log.newest === undefined && log.needsBase) {
      // Without a point or a base, the changes so far are of no use.
      log.recordGap()
      this.#position = undefined
    }
    const isDue = startedMs >= this.#pointDueMs && log.base !== undefined
    // Only a linearizable position proves that nothing has changed.
    const { timeMs, clockMs } = await this.#advance(
      this.#position === undefined || (isDue && !log.hasNews) ? 'linearizable' : 'stale',
    )
    if (log.needsBase && startedMs >= this.#baseDueMs) this.#startBase(clockMs - timeMs)
    const { base } = log
    if (!isDue || base === undefined) return
    if (log.hasNews || startedMs >= this.#idlePointDueMs) {
      const cut = await this.#advance('snapshot')
      const point = await log.publish({ base, ...cut, revision: tokenRevision(ALL_KEYS, cut.position) })
      this.#idlePointDueMs = startedMs + IDLE_POINT_MS
      await this.#options.published(point)
    }
    this.#pointDueMs = startedMs + this.#options.intervalMs
    this.#pruning ??= log
      .prune(this.#options.retainMs)
      .catch((error: unknown) => this.#failures.push(error))
      .finally(() => {
        this.#pruning = undefined
      })
    await this.#reportStatus(startedMs)
  }

  /** Appends all changes up to the current position, and returns that position with its time. */
  async #advance(consistency: PositionConsistency): Promise<{ position: string; timeMs: number; clockMs: number }> {
    // Retry a failed upload first, so that an outage of the storage does not fill the memory.
    await this.#log.append([])
    const { position, clockMs } = await this.#stream.position(consistency, this.#position)
    const timeMs = Math.ceil(this.#session.context.clock.wallMs())
    this.#position ??= position
    for await (const page of this.#stream.pages(this.#position, position)) {
      this.#position = page.position
      await this.#log.append(logChanges(page.changes))
      this.#options.copy.interrupted()
    }
    return { position, timeMs, clockMs }
  }

  #startBase(offsetMs: number): void {
    this.#log.takeBase(this.#options.copy, offsetMs).catch((error: unknown) => {
      if (error instanceof CliError && error.code === 'ABORTED') return
      this.#baseDueMs = this.#nowMs + BASE_RETRY_MS
      this.#failures.push(error)
    })
  }

  /** Rethrows a permanent failure. */
  async #recover(error: unknown): Promise<void> {
    if (!(error instanceof CliError) || error.code === 'OPERATOR_CONFLICT') throw error
    if (error.reason === 'upgrade-required') throw error
    if (error.code === 'WATCH_COMPACTED') {
      this.#log.recordGap()
      this.#position = undefined
      this.#pointDueMs = 0
      await this.#warn('the change history was lost, so restore points resume after a new base backup', error)
    } else if (isTemporary(asTransient(error))) await this.#warn('the backup is delayed', error)
    else throw error
  }

  /** `completeMs` is a time before which every write is in the newest point. */
  async #reportStatus(completeMs: number): Promise<void> {
    const { repository, intervalMs } = this.#options
    const status: BackupStatus = {
      location: repository.location,
      intervalSeconds: intervalMs / 1000,
      lagSeconds: Math.round((this.#nowMs - completeMs) / 1000),
      cluster: this.#log.newest?.cluster ?? [],
    }
    const key = statusKey(status.location)
    try {
      const put = statusPut(key, status)
      throwFirstFailure(await sendBatch(this.#session, [put], { untilMs: this.#nowMs + STATUS_TIMEOUT_MS }))
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      await this.#warn(`status and alerts cannot follow this backup, because ${key} was not written`, error)
    }
  }

  async #warn(text: string, { code, message }: CliError): Promise<void> {
    const warning = `warning: ${text}: ${code}`
    if (this.#nowMs - (this.#warnedMs.get(warning) ?? Number.NEGATIVE_INFINITY) < WARN_EVERY_MS) return
    this.#warnedMs.set(warning, this.#nowMs)
    await write(this.#session.context.stderr, `${warning}: ${message}\n`)
  }
}

function logChanges(changes: readonly StreamChange[]): Change[] {
  const converted: Change[] = []
  for (const { key, value, dueMs } of changes) {
    if (dueMs !== undefined) {
      const earlier = converted.at(-1)?.key === key ? converted.pop() : undefined
      converted.push(combine(earlier, { kind: 'touch', key, expiresAtMs: dueMs }))
    } else converted.push(value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value })
  }
  return converted
}
