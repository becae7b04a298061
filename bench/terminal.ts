/** The benchmark's progress line and its confirmation prompt. Both use standard error, and only on a terminal. */
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import type { Clock } from '../src/base/index.ts'

/** Infrequent, because the thread that writes the line also measures latency. */
const REFRESH_MS = 1000
const COLUMNS_DEFAULT = 80
const CLEAR_LINE = '\r\u001b[K'

type Input = Readable & { readonly isTTY?: boolean }
type Output = Writable & { readonly isTTY?: boolean; readonly columns?: number }

export class Terminal {
  readonly #stdin: Input
  readonly #stderr: Output
  readonly #clock: Clock
  /** Undefined while no progress line is visible. */
  #shownMs: number | undefined

  constructor(stdin: Input, stderr: Output, clock: Clock) {
    this.#stdin = stdin
    this.#stderr = stderr
    this.#clock = clock
  }

  get isInteractive(): boolean {
    return this.#stdin.isTTY === true && this.#stderr.isTTY === true
  }

  /** Returns true only for "y" or "yes". */
  async confirm(question: string): Promise<boolean> {
    this.#stderr.write(`${question} [y/N] `)
    const lines = createInterface({ input: this.#stdin })
    const response = await new Promise<string>((resolve) => {
      lines.once('line', resolve)
      lines.once('close', () => resolve(''))
    })
    lines.close()
    return /^y(es)?$/i.test(response.trim())
  }

  /** Replaces the progress line. `describe` is called at most once per second. */
  showProgress(describe: () => string): void {
    if (this.#stderr.isTTY !== true) return
    const nowMs = this.#clock.nowMs()
    if (this.#shownMs !== undefined && nowMs - this.#shownMs < REFRESH_MS) return
    this.#shownMs = nowMs
    // Many terminals wrap a full line, which could then not be cleared.
    this.#stderr.write(`${CLEAR_LINE}${describe().slice(0, (this.#stderr.columns || COLUMNS_DEFAULT) - 1)}`)
  }

  /** Must be called before other output is written. */
  clearProgress(): void {
    if (this.#shownMs !== undefined) this.#stderr.write(CLEAR_LINE)
    this.#shownMs = undefined
  }
}
