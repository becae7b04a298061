/**
 * A filter form whose values are stored in the link and passed to the gateway as query parameters. A field accepts the
 * spelling that the console displays, and takes effect when the form is submitted.
 */
import type { Place } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { textOf } from './components.ts'
import { parseTime } from './filter-text.ts'

export interface Filter {
  readonly name: string
  readonly label: string
  readonly hint?: string
  /** The default if the link has no value. */
  readonly initial?: string
  /** If absent, the filter is a free-text field. */
  readonly options?: readonly (readonly [value: string, words: string])[]
  /** Converts the displayed spelling to the gateway's. Other text is returned unchanged, for the gateway to judge. */
  readonly parse?: (text: string, nowMs: number) => string
}

export const SINCE: Filter = { name: 'since', label: 'Since', hint: '5 min', parse: parseTime }
export const SHARD: Filter = {
  name: 'group',
  label: 'Shard',
  hint: '5',
  parse: (text) => text.replace(/^shard\s*/i, ''),
}

export class Filters {
  readonly #all: readonly Filter[]
  readonly #place: Place
  readonly #nowMs: () => number
  readonly #changed: () => void
  /** The text in the fields. */
  readonly #typed: Map<string, string>
  #applied: Readonly<Record<string, string>>

  constructor(all: readonly Filter[], place: Place, nowMs: () => number, changed: () => void) {
    this.#all = all
    this.#place = place
    this.#nowMs = nowMs
    this.#changed = changed
    this.#typed = new Map(all.map(({ name, initial }) => [name, place.get(name) ?? initial ?? '']))
    this.#applied = this.#parsed()
  }

  /** The non-empty values of the last submission. */
  get query(): Record<string, string> {
    return Object.fromEntries(Object.entries(this.#applied).filter(([, value]) => value !== ''))
  }

  #parsed(): Record<string, string> {
    return Object.fromEntries(
      this.#all.map(({ name, parse }) => {
        const text = (this.#typed.get(name) ?? '').trim()
        return [name, parse?.(text, this.#nowMs()) ?? text]
      }),
    )
  }

  #apply(): void {
    this.#applied = this.#parsed()
    this.#place.go(this.#applied)
    this.#changed()
  }

  render(...controls: readonly Child[]): VirtualNode {
    const firstText = this.#all.find(({ options }) => options === undefined)
    return h(
      'form.filters',
      {
        onsubmit: (event: Event) => {
          event.preventDefault()
          this.#apply()
        },
      },
      this.#all.map((filter) =>
        h('label.field', { key: filter.name }, h('span', filter.label), this.#input(filter, filter === firstText)),
      ),
      h('button', { type: 'submit' }, 'Filter'),
      controls,
    )
  }

  #input({ name, hint, options }: Filter, isSearch: boolean): VirtualNode {
    const value = this.#typed.get(name) ?? ''
    const oninput = (event: Event): void => {
      this.#typed.set(name, textOf(event))
      if (options !== undefined) this.#apply()
    }
    if (options !== undefined) {
      return h(
        'select',
        { name, value, oninput },
        options.map(([option, text]) => h('option', { key: option, value: option }, text)),
      )
    }
    return h('input', {
      name,
      value,
      type: 'text',
      autocomplete: 'off',
      placeholder: hint,
      'data-search': isSearch,
      oninput,
    })
  }
}
