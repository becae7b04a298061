/**
 * The content of a text area, with its original line breaks. A text area turns CRLF and CR into LF, so the breaks are
 * kept beside its text, and each edit replaces only those that it touches.
 */

const BREAK = /\r\n?|\n/g
const NAMES: Readonly<Record<string, string>> = { '\n': 'LF', '\r\n': 'CRLF', '\r': 'CR' }

export class ExactText {
  /** The text area's value. */
  shown: string
  /** One for each line feed of `shown`. */
  #breaks: readonly string[]
  /** The break of a new line. */
  #usual: string | undefined
  /** Whether the stored text has line breaks of exactly one kind. */
  readonly #isUniform: boolean
  #pasted: string | undefined

  constructor(text: string) {
    this.shown = text.replace(BREAK, '\n')
    this.#breaks = breaksOf(text)
    this.#usual = this.#breaks[0]
    this.#isUniform = new Set(this.#breaks).size === 1
  }

  get text(): string {
    let line = 0
    return this.shown.replaceAll('\n', () => this.#breaks[line++] ?? '\n')
  }

  /** Such as `['CRLF']`. */
  get breakNames(): string[] {
    return [...new Set(this.#breaks)].map((each) => NAMES[each] ?? '')
  }

  /** Announces the text that the next edit inserts. It keeps its line breaks, unless it joins uniform stored lines. */
  paste(text: string): void {
    this.#pasted = text
  }

  /** `caret` is the position after the edit, which tells equal lines apart. */
  edit(shown: string, caret: number): void {
    const [old, pasted] = [this.shown, this.#pasted]
    const inserted = pasted?.replace(BREAK, '\n')
    const isPaste = inserted !== undefined && shown.endsWith(inserted, caret)
    const startMax = Math.min(old.length, caret - (isPaste ? inserted.length : Math.max(0, shown.length - old.length)))
    let start = 0
    while (start < startMax && old[start] === shown[start]) start++
    const tailMax = Math.min(old.length - start, shown.length - (isPaste ? caret : start))
    let tail = 0
    while (tail < tailMax && old.at(-1 - tail) === shown.at(-1 - tail)) tail++

    const first = breaksOf(old.slice(0, start)).length
    const removed = breaksOf(old.slice(start, old.length - tail)).length
    const added = breaksOf(shown.slice(start, shown.length - tail))
    if (isPaste || added.length !== removed) {
      // The clipboard of Windows has CRLF even for lines that were cut from this text.
      const keepsOwn = isPaste && !(this.#isUniform && removed < this.#breaks.length)
      const breaks = keepsOwn ? breaksOf(pasted ?? '') : added.map(() => this.#usual ?? '\n')
      this.#breaks = this.#breaks.slice(0, first).concat(breaks, this.#breaks.slice(first + removed))
    }
    this.#usual = this.#breaks[0] ?? this.#usual
    this.#pasted = undefined
    this.shown = shown
  }
}

function breaksOf(text: string): string[] {
  return text.match(BREAK) ?? []
}
