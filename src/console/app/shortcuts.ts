/** Keyboard shortcuts, and the dialog that lists them. */
import { h } from '../dom/node.ts'
import type { Dialog } from './dialogs.ts'

/** How long `g` waits for the key of a view. */
const SEQUENCE_MS = 2_000

const OTHERS: readonly (readonly [string, string])[] = [
  ['/', 'Focus the filter or search field'],
  ['r', 'Refresh'],
  ['t', 'Switch the theme'],
  ['?', 'Show this list'],
  ['Esc', 'Close a dialog'],
]

interface Bindings {
  readonly goTo: ReadonlyMap<string, () => void>
  readonly keys: ReadonlyMap<string, () => void>
  nowMs(): number
  areOff(): boolean
}

/** Shortcuts are disabled while a field has focus or a dialog is open. */
export class Shortcuts {
  readonly #bindings: Bindings
  /** When `g` was pressed, if it was the last key. */
  #startedMs: number | undefined

  constructor(bindings: Bindings) {
    this.#bindings = bindings
  }

  take(event: KeyboardEvent): void {
    const nowMs = this.#bindings.nowMs()
    const wasAfterG = this.#startedMs !== undefined && nowMs - this.#startedMs < SEQUENCE_MS
    this.#startedMs = undefined
    if (event.ctrlKey || event.metaKey || event.altKey || this.#bindings.areOff() || isTyping(event.target)) return
    const run = (wasAfterG ? this.#bindings.goTo : this.#bindings.keys).get(event.key)
    if (event.key === 'g' && !wasAfterG) this.#startedMs = nowMs
    if (run !== undefined) run()
    else if (event.key === '/' && !wasAfterG) document.querySelector<HTMLElement>('main [data-search]')?.focus()
    else return
    event.preventDefault()
  }
}

function isTyping(target: EventTarget | null): boolean {
  return (
    target instanceof HTMLElement && (target.isContentEditable || /^(?:INPUT|TEXTAREA|SELECT)$/.test(target.tagName))
  )
}

export function helpDialog(sections: readonly { readonly name: string; readonly shortcut?: string }[]): Dialog {
  const views = sections.flatMap(({ name, shortcut }) =>
    shortcut === undefined ? [] : [[`g ${shortcut}`, name] as const],
  )
  const rows = [...views, ...OTHERS]
  return {
    title: 'Shortcuts',
    render: () =>
      h(
        'dl.keys',
        rows.map(([keys, meaning]) => [
          h(
            'dt',
            keys.split(' ').map((key) => h('kbd', key)),
          ),
          h('dd', meaning),
        ]),
      ),
  }
}
