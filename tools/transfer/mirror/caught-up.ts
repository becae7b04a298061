/**
 * Proves up to which moment everything that the source had acknowledged is in the target: it asks the source where it is, and when the mirror has got there, the moment of the question is proven.
 */

import type { KeySpan } from '../../../src/protocol/index.ts'
import { tokenReaches } from '../../../src/router/index.ts'
import { CliError, EXIT } from '../../cli/index.ts'
import type { ClusterConnection } from '../cluster-connection.ts'

interface Goal {
  readonly position: string
  readonly askedMs: number
  readonly askedWallMs: number
}

const ASK_EVERY_MS = 2_000
/** A stream that has nothing to tell says where it is only now and then; a new one does at once. */
const PATIENCE_MS = 500

export class CaughtUp {
  readonly #site: ClusterConnection
  readonly #span: KeySpan
  #question = new AbortController()
  #goal: Goal | undefined
  #proven: Goal | undefined
  #isAsking = false
  #hurriedMs = Number.NEGATIVE_INFINITY
  #askedMs = Number.NEGATIVE_INFINITY

  constructor(source: ClusterConnection, span: KeySpan) {
    this.#site = source
    this.#span = span
  }

  /** On the clock of this process; undefined as long as nothing is proven. */
  get provenMs(): number | undefined {
    return this.#proven?.askedMs
  }

  get provenWallMs(): number | undefined {
    return this.#proven?.askedWallMs
  }

  /** Whether a position of the source is waiting to be reached. */
  get hasGoal(): boolean {
    return this.#goal !== undefined
  }

  close(): void {
    this.#question.abort()
  }

  /** Everything up to `position` is in the target. Answers whether the source's stream should be made to say where it is. */
  reached(position: string): boolean {
    const { clock } = this.#site.session.context
    const nowMs = clock.nowMs()
    if (this.#goal !== undefined && tokenReaches(this.#span, position, this.#goal.position)) {
      this.#proven = this.#goal
      this.#goal = undefined
    }
    if (this.#goal !== undefined) {
      if (nowMs - Math.max(this.#goal.askedMs, this.#hurriedMs) < PATIENCE_MS) return false
      this.#hurriedMs = nowMs
      return true
    }
    if (!this.#isAsking && nowMs - this.#askedMs >= ASK_EVERY_MS) void this.#ask()
    return false
  }

  /** What was copied anew begins without a proof. */
  reset(): void {
    this.#goal = undefined
    this.#proven = undefined
  }

  async #ask(): Promise<void> {
    const { clock } = this.#site.session.context
    this.#isAsking = true
    const [askedMs, askedWallMs] = [clock.nowMs(), clock.wallMs()]
    this.#askedMs = askedMs
    try {
      this.#question = new AbortController()
      const position = await this.#site.position(this.#span, this.#question)
      this.#goal = { position, askedMs, askedWallMs }
      this.#site.markReachable()
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      // Whatever else is wrong, the readers of the source hear of it, too.
      if (error.exitCode === EXIT.unavailable) this.#site.markUnreachable(error)
    }
    this.#isAsking = false
  }
}
