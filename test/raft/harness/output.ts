/** Collects the output of one directive, with log levels and indentation. Level NONE suppresses it. */
const LEVELS = ['debug', 'info', 'warn', 'error', 'fatal', 'none'] as const

export type OutputLevel = (typeof LEVELS)[number]

export function parseLevel(text: string): OutputLevel {
  const level = LEVELS.find((one) => one === text.toLowerCase())
  if (level === undefined) throw new Error(`unknown log level ${text}`)
  return level
}

export class Output {
  level: OutputLevel = 'debug'
  #text = ''

  begin(): void {
    this.#text = ''
  }

  get isSilent(): boolean {
    return this.level === 'none'
  }

  print(text: string): void {
    if (!this.isSilent) this.#text += text
  }

  /** Writes a line if the INFO level is enabled. */
  info(text: string): void {
    if (LEVELS.indexOf(this.level) <= LEVELS.indexOf('info')) this.print(`INFO ${text}\n`)
  }

  /** Indents the output of `run` by two spaces. */
  indented<T>(run: () => T): T {
    const before = this.#text
    this.#text = ''
    const result = run()
    const inner = this.#text
    this.#text = before
    if (inner !== '') {
      const lines = (inner.endsWith('\n') ? inner.slice(0, -1) : inner).split('\n')
      this.#text += lines.map((line) => `  ${line}\n`).join('')
    }
    return result
  }

  /** Returns the collected output, followed by the directive's error, which is shown at every level. */
  end(error: string | undefined): string {
    if (error !== undefined) return this.isSilent ? error : this.#text + error
    return this.#text === '' ? 'ok' : this.#text
  }
}
