/**
 * The content of a text area, with its original line breaks. A text area turns CRLF and CR into LF, so the breaks are
 * kept beside its text, and each edit replaces only those that it touches. Undo and redo bring back the breaks that
 * the text had, for which the edits are recorded.
 */

const BREAK = /\r\n?|\n/g
const NAMES: Readonly<Record<string, string>> = { '\n': 'LF', '\r\n': 'CRLF', '\r': 'CR' }

/** Leads from one state to the previous or the next, by replacing `length` characters at `start`. */
interface Step {
  readonly start: number
  readonly length: number
  readonly text: string
  readonly breaks: readonly string[]
}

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
  #text: string | undefined
  readonly #undos: Step[] = []
  readonly #redos: Step[] = []

  constructor(text: string) {
    this.shown = text.replace(BREAK, '\n')
    this.#breaks = breaksOf(text)
    this.#usual = this.#breaks[0]
    this.#isUniform = new Set(this.#breaks).size === 1
  }

  get text(): string {
    let line = 0
    this.#text ??= this.shown.replaceAll('\n', () => this.#breaks[line++] ?? '\n')
    return this.#text
  }

  /** Such as `['CRLF']`. */
  get breakNames(): string[] {
    return [...new Set(this.#breaks)].map((each) => NAMES[each] ?? '')
  }

  /** Announces the text that the next edit inserts. It keeps its line breaks, unless it joins uniform stored lines. */
  paste(text: string): void {
    this.#pasted = text
  }

  /** `caret` is the position after the edit, which tells equal lines apart. `inputType` is that of the event. */
  edit(shown: string, caret: number, inputType?: string): void {
    const isRevisited =
      (inputType === 'historyUndo' && this.#revisit(shown, this.#undos, this.#redos)) ||
      (inputType === 'historyRedo' && this.#revisit(shown, this.#redos, this.#undos))
    if (!isRevisited) this.#replace(shown, caret)
    this.#usual = this.#breaks[0] ?? this.#usual
    this.#pasted = undefined
    this.#text = undefined
    this.shown = shown
  }

  /** A browser undoes several edits at once, so this takes steps until the text is `shown`. Returns false if it never is. */
  #revisit(shown: string, from: Step[], to: Step[]): boolean {
    let [current, breaks] = [this.shown, this.#breaks]
    const inverses: Step[] = []
    for (const step of from.toReversed()) {
      const { start, length, text } = step
      inverses.push({ start, length: text.length, text: current.slice(start, start + length), breaks })
      current = current.slice(0, start) + text + current.slice(start + length)
      breaks = step.breaks
      if (current !== shown) continue
      from.length -= inverses.length
      for (const inverse of inverses) to.push(inverse)
      this.#breaks = breaks
      return true
    }
    return false
  }

  #replace(shown: string, caret: number): void {
    const [old, pasted] = [this.shown, this.#pasted]
    const inserted = pasted?.replace(BREAK, '\n')
    const isPaste = inserted !== undefined && shown.endsWith(inserted, caret)
    const startMax = Math.min(old.length, caret - (isPaste ? inserted.length : Math.max(0, shown.length - old.length)))
    let start = 0
    while (start < startMax && old[start] === shown[start]) start++
    const tailMax = Math.min(old.length - start, shown.length - (isPaste ? caret : start))
    let tail = 0
    while (tail < tailMax && old.at(-1 - tail) === shown.at(-1 - tail)) tail++

    const text = old.slice(start, old.length - tail)
    this.#undos.push({ start, length: shown.length - tail - start, text, breaks: this.#breaks })
    this.#redos.length = 0

    const first = breaksOf(old.slice(0, start)).length
    const removed = breaksOf(text).length
    const added = breaksOf(shown.slice(start, shown.length - tail))
    if (isPaste || added.length !== removed) {
      // The clipboard of Windows has CRLF even for lines that were cut from this text.
      const keepsOwn = isPaste && !(this.#isUniform && removed < this.#breaks.length)
      const breaks = keepsOwn ? breaksOf(pasted ?? '') : added.map(() => this.#usual ?? '\n')
      this.#breaks = this.#breaks.slice(0, first).concat(breaks, this.#breaks.slice(first + removed))
    }
  }
}

function breaksOf(text: string): string[] {
  return text.match(BREAK) ?? []
}
