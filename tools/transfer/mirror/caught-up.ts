/**
 * Measures replication lag. It samples the source's position, and once the mirror reaches that position, all writes
 * acknowledged before the sample are known to be in the target.
 */

import type { KeySpan } from '../../../src/protocol/index.ts'
import { tokenReaches } from '../../../src/router/index.ts'
import { CliError, EXIT } from '../../cli/index.ts'
import type { ClusterConnection } from '../cluster-connection.ts'

interface Goal {
  readonly position: string
  readonly sampledMs: number
  readonly sampledWallMs: number
}

const SAMPLE_EVERY_MS = 2_000
/** How long to wait for an idle watch before requesting its position. */
const IDLE_MS = 500

export class CaughtUp {
  readonly #source: ClusterConnection
  readonly #span: KeySpan
  #sampling = new AbortController()
  #goal: Goal | undefined
  #proven: Goal | undefined
  #isSampling = false
  #requestedMs = Number.NEGATIVE_INFINITY
  #sampledMs = Number.NEGATIVE_INFINITY

  constructor(source: ClusterConnection, span: KeySpan) {
    this.#source = source
    this.#span = span
  }

  /** The monotonic time of the latest sample that the mirror has reached. */
  get provenMs(): number | undefined {
    return this.#proven?.sampledMs
  }

  get provenWallMs(): number | undefined {
    return this.#proven?.sampledWallMs
  }

  /** Whether a position of the source is waiting to be reached. */
  get hasGoal(): boolean {
    return this.#goal !== undefined
  }

  close(): void {
    this.#sampling.abort()
  }

  /** Records that the target is complete up to `position`. Returns whether to request progress from the watch. */
  reached(position: string): boolean {
    const { clock } = this.#source.session.context
    const nowMs = clock.nowMs()
    if (this.#goal !== undefined && tokenReaches(this.#span, position, this.#goal.position)) {
      this.#proven = this.#goal
      this.#goal = undefined
    }
    if (this.#goal !== undefined) {
      if (nowMs - Math.max(this.#goal.sampledMs, this.#requestedMs) < IDLE_MS) return false
      this.#requestedMs = nowMs
      return true
    }
    if (!this.#isSampling && nowMs - this.#sampledMs >= SAMPLE_EVERY_MS) void this.#sample()
    return false
  }

  /** Discards the samples, because a comparison is running. */
  reset(): void {
    this.#goal = undefined
    this.#proven = undefined
  }

  async #sample(): Promise<void> {
    const { clock } = this.#source.session.context
    this.#isSampling = true
    const [sampledMs, sampledWallMs] = [clock.nowMs(), clock.wallMs()]
    this.#sampledMs = sampledMs
    try {
      this.#sampling = new AbortController()
      const position = await this.#source.position(this.#span, this.#sampling)
      this.#goal = { position, sampledMs, sampledWallMs }
      this.#source.markReachable()
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      // The engine's own requests report all other errors.
      if (error.exitCode === EXIT.unavailable) this.#source.markUnreachable(error)
    }
    this.#isSampling = false
  }
}
