/**
 * The path to a prefix, and the prefixes below it with their sizes. Measuring reads the keys, so it is never polled.
 */
import { asFailure, type Failure } from '../../api/client.ts'
import type { Usage } from '../../api/shapes.ts'
import type { Context } from '../../app/page.ts'
import { type Child, h } from '../../dom/node.ts'
import { button, card } from '../components.ts'
import { bytes } from '../format.ts'
import { percentText, utf8Bytes, visible } from './keys.ts'

/** The search pauses after this many requests, each of which takes up to a second. */
const REQUESTS_MAX = 20
const PREFIXES_SHOWN = 50

type Size = Pick<Usage['prefixes'][number], 'keys' | 'bytes' | 'estimated'>

const EMPTY: Size = { keys: 0, bytes: 0, estimated: false }

export class PrefixBrowser {
  readonly #context: Context
  readonly #prefix: string
  readonly #open: (prefix: string) => void
  readonly #children = new Map<string, Size>()
  /** Empty at the start, and null at the end. */
  #cursor: string | null = ''
  #total = EMPTY
  #shown = PREFIXES_SHOWN
  #failure: Failure | undefined
  #isSearching = false
  #isClosed = false

  constructor(context: Context, prefix: string, open: (prefix: string) => void) {
    this.#context = context
    this.#prefix = prefix
    this.#open = open
    void this.#search()
  }

  close(): void {
    this.#isClosed = true
  }

  render(): Child {
    const levels = this.#prefix.match(/[^/:]*[/:]|[^/:]+/g) ?? []
    const link = (label: Child, prefix: string): Child => button(label, () => this.#open(prefix), { class: 'prefix' })
    const status =
      this.#cursor === '' ? 'counting …' : `${this.#cursor === null ? '' : 'so far '}${sizeText(this.#total)}`
    const largest = [...this.#children].sort(([, one], [, other]) => other.bytes - one.bytes)
    return card(
      undefined,
      h(
        'div.row',
        link('All keys', ''),
        levels.map((level, i) => link(h('code', visible(level)), levels.slice(0, i + 1).join(''))),
        h('span.muted', this.#failure === undefined ? status : `not counted: ${this.#failure.message}`),
        link('Recount', this.#prefix),
      ),
      h(
        'div.row.prefixes',
        { role: 'group', 'aria-label': 'Nested prefixes' },
        largest
          .slice(0, this.#shown)
          .map(([child, size]) =>
            link([h('code', visible(child.slice(this.#prefix.length))), ' ', h('span.muted', sizeText(size))], child),
          ),
        largest.length > this.#shown &&
          button('Show more', () => {
            this.#shown += PREFIXES_SHOWN
          }),
        this.#cursor !== null && !this.#isSearching && button('Find more', () => void this.#search()),
      ),
    )
  }

  async #search(): Promise<void> {
    if (this.#isSearching) return
    this.#isSearching = true
    this.#failure = undefined
    try {
      for (let i = 0; i < REQUESTS_MAX && this.#cursor !== null && !this.#isClosed; i++) {
        await this.#readPage(this.#cursor)
        this.#context.redraw()
      }
    } catch (error) {
      this.#failure = asFailure(error)
    }
    this.#isSearching = false
    this.#context.redraw()
  }

  async #readPage(cursor: string): Promise<void> {
    const path = `usage?prefix=${percentText(utf8Bytes(this.#prefix))}${cursor && `&cursor=${encodeURIComponent(cursor)}`}`
    const { prefixes, next } = await this.#context.client.json<Usage>(path)
    for (const { prefix, keyEncoding, ...size } of prefixes) {
      this.#total = sum(size, this.#total)
      if (prefix !== this.#prefix && keyEncoding !== 'base64')
        this.#children.set(prefix, sum(size, this.#children.get(prefix)))
    }
    this.#cursor = next
  }
}

function sum(one: Size, other = EMPTY): Size {
  return { keys: one.keys + other.keys, bytes: one.bytes + other.bytes, estimated: one.estimated || other.estimated }
}

function sizeText({ keys, bytes: size, estimated }: Size): string {
  return `${estimated ? 'about ' : ''}${keys.toLocaleString('en-US')} ${keys === 1 ? 'key' : 'keys'}, ${bytes(size)}`
}
