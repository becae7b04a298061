/** What a mirror says of itself: every few seconds, and when its state changes. Lines for people on a terminal, and otherwise JSON. */
import { CliError, type Context, write } from '../../cli/index.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import type { Mirror } from './mirror.ts'

export interface MirrorLine {
  readonly at: string
  readonly state: 'copying' | 'following' | 'caught up' | 'source unreachable' | 'target unreachable'
  /** Keys of the source that copying has gone through. */
  readonly copied: number
  /** What had to be written or deleted for that. */
  readonly differed: number
  /** Changes that were taken over since. */
  readonly changes: number
  /** Everything that the source had acknowledged by then is in the target; null: not known yet. */
  readonly caughtUpTo: string | null
  /** How long ago that was. */
  readonly secondsBehind: number | null
  /** Why a cluster cannot be reached. */
  readonly reason?: string
}

const EVERY_MS = 5_000
const LOOK_MS = 250
/** A proof takes place every two seconds; one that is older than that and a little is no news any more. */
const FRESH_MS = 5_000
/** An election is no outage. */
const TROUBLE_MS = 2_000
const STATE_CHARS = 'target unreachable'.length

export class MirrorReport {
  readonly #context: Context
  readonly #mirror: Mirror
  readonly #sites: readonly ClusterConnection[]
  readonly #isForPeople: boolean
  #lastPrinted: { readonly state: string; readonly atMs: number } | undefined
  #isClosed = false

  constructor(context: Context, mirror: Mirror, sites: readonly ClusterConnection[], isForPeople: boolean) {
    this.#context = context
    this.#mirror = mirror
    this.#sites = sites
    this.#isForPeople = isForPeople
  }

  /** Until it is closed. */
  start(): void {
    if (this.#isClosed) return
    const { clock } = this.#context
    const { state } = this.line()
    const isNews = state !== this.#lastPrinted?.state || clock.nowMs() - this.#lastPrinted.atMs >= EVERY_MS
    const told = isNews ? this.print() : Promise.resolve()
    void told.then(() => clock.after(LOOK_MS, () => this.start()))
  }

  close(): void {
    this.#isClosed = true
  }

  async print(): Promise<void> {
    const line = this.line()
    this.#lastPrinted = { state: line.state, atMs: this.#context.clock.nowMs() }
    try {
      await write(this.#context.stdout, `${this.#isForPeople ? sentenceOf(line) : JSON.stringify(line)}\n`)
    } catch (error) {
      // What can no longer be told is no reason to stop.
      if (!(error instanceof CliError)) throw error
    }
  }

  line(): MirrorLine {
    const { clock } = this.#context
    const { caughtUp, transfer } = this.#mirror
    const { copied, differed, changes, isComparing: isCopying } = transfer
    const { provenMs, provenWallMs } = caughtUp
    const nowMs = clock.nowMs()
    const away = this.#sites.find(
      ({ outage: trouble }) => trouble !== undefined && nowMs - trouble.sinceMs >= TROUBLE_MS,
    )
    const isFresh = provenMs !== undefined && nowMs - provenMs < FRESH_MS
    return {
      at: new Date(clock.wallMs()).toISOString(),
      state:
        away === undefined ? (isCopying ? 'copying' : isFresh ? 'caught up' : 'following') : `${away.name} unreachable`,
      copied,
      differed,
      changes,
      caughtUpTo: provenWallMs === undefined ? null : new Date(provenWallMs).toISOString(),
      secondsBehind: provenMs === undefined ? null : Math.round((nowMs - provenMs) / 100) / 10,
      ...(away?.outage === undefined ? {} : { reason: away.outage.reason }),
    }
  }
}

export function sentenceOf({ at, state, copied, differed, changes, secondsBehind, reason }: MirrorLine): string {
  const behind = secondsBehind === null ? '' : `, ${secondsBehind} s behind`
  const why = reason === undefined ? '' : `: ${reason}`
  return `${at.slice(11, 19)}  ${state.padEnd(STATE_CHARS)}  ${copied} keys compared, ${differed} of them written, ${changes} changes${behind}${why}`
}
