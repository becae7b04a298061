/** A progress line on standard error, shown only on a terminal. */
import { type Context, draw, shortBytes } from './index.ts'
import { RemainingTime } from './remaining-time.ts'

export interface Progress {
  readonly keys: number
  readonly bytes?: number
  /** From 0 to 1, or undefined if the total is unknown. Above 1, the total was underestimated. */
  readonly fraction: number | undefined
}

const REFRESH_MS = 200
const BAR_CHARS_MAX = 24
/** A shorter bar is less informative than the percentage. */
const BAR_CHARS_MIN = 6
const COLUMNS_DEFAULT = 80
const CLEAR_LINE = '\r\u001b[K'

export class ProgressLine {
  readonly #context: Context
  readonly #what: string
  readonly #startedMs: number
  readonly #keysBefore: number
  readonly #remaining = new RemainingTime()
  #shownMs = Number.NEGATIVE_INFINITY

  /** `what` is the work in the past tense, such as `exported`. `keysBefore` were done by an earlier run. */
  constructor(context: Context, what: string, keysBefore = 0) {
    this.#keysBefore = keysBefore
    this.#context = context
    this.#what = what
    this.#startedMs = context.clock.nowMs()
  }

  async show({ keys, bytes, fraction }: Progress): Promise<void> {
    const { stderr, clock } = this.#context
    const nowMs = clock.nowMs()
    if (stderr.isTTY !== true || nowMs - this.#shownMs < REFRESH_MS) return
    this.#shownMs = nowMs
    const rate = Math.round(((keys - this.#keysBefore) * 1000) / Math.max(1, nowMs - this.#startedMs))
    const isKnown = fraction !== undefined && fraction <= 1
    const left = isKnown ? this.#remaining.describe(1 - fraction, nowMs) : ''
    const size = bytes === undefined ? '' : `, ${shortBytes(bytes)}`
    const counts = `${this.#what} ${keys} keys${size}, ${rate} keys/s${left}`
    // Leave the last column empty. Many terminals wrap a full line, which could then not be cleared.
    const room = (stderr.columns ?? COLUMNS_DEFAULT) - 1
    const line = isKnown ? `${shareText(fraction, room - counts.length)}${counts}` : counts
    await draw(stderr, `${CLEAR_LINE}${line.slice(0, Math.max(0, room))}`)
  }

  /** Must be called before other output is written. */
  async clear(): Promise<void> {
    const { stderr } = this.#context
    if (stderr.isTTY === true) await draw(stderr, CLEAR_LINE)
  }
}

/** Renders a bar and a percentage, or only the percentage if space is short. */
function shareText(fraction: number, room: number): string {
  const share = Math.max(0, fraction)
  const percent = `${String(Math.floor(share * 100)).padStart(3)} % `
  const chars = Math.min(BAR_CHARS_MAX, room - percent.length - '[] '.length)
  if (chars < BAR_CHARS_MIN) return percent
  const filled = Math.round(share * chars)
  return `[${'#'.repeat(filled)}${'-'.repeat(chars - filled)}] ${percent}`
}
