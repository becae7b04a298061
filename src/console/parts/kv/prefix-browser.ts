/** The path to a prefix, and the prefixes below it with their sizes. Measuring reads the keys. */
import { asFailure, type Failure } from '../../api/client.ts'
import type { Usage } from '../../api/shapes.ts'
import type { Context } from '../../app/page.ts'
import { type Child, h } from '../../dom/node.ts'
import { button, card } from '../components.ts'
import { bytes } from '../format.ts'
import { keyText, percentText, utf8Bytes } from './keys.ts'

/** The search pauses after this many requests, each of which takes up to a second. */
const REQUESTS_MAX = 20
const PREFIXES_SHOWN = 50
/** A prefix of up to this size is counted again with each refresh. */
const POLLED: Size = { keys: 2_000, bytes: 1024 * 1024, estimated: false }

type Size = Pick<Usage['prefixes'][number], 'keys' | 'bytes' | 'estimated'>

const EMPTY: Size = { keys: 0, bytes: 0, estimated: false }

interface Count {
  readonly children: Map<string, Size>
  total: Size
  /** Empty at the start, and null at the end. */
  cursor: string | null
  failure?: Failure | undefined
}

export class PrefixBrowser {
  readonly #context: Context
  readonly #prefix: string
  readonly #open: (prefix: string) => void
  /** A new count replaces the displayed one when it has its first result. */
  #count = newCount()
  #running: Count | undefined
  #shown = PREFIXES_SHOWN

  constructor(context: Context, prefix: string, open: (prefix: string) => void) {
    this.#context = context
    this.#prefix = prefix
    this.#open = open
    void this.recount()
  }

  close(): void {
    this.#running = undefined
  }

  recount(): Promise<void> {
    return this.#search(newCount())
  }

  async refresh(): Promise<void> {
    const { cursor, total } = this.#count
    const isSmall = cursor === null && total.keys <= POLLED.keys && total.bytes <= POLLED.bytes
    if (isSmall && this.#running === undefined) await this.recount()
  }

  /** `beside` is placed at the end of the path. */
  render(showsChildren: boolean, beside: Child): Child {
    const { children, total, cursor, failure } = this.#count
    const levels = this.#prefix.match(/[^/:]*[/:]|[^/:]+/g) ?? []
    const link = (label: Child, prefix: string): Child => button(label, () => this.#open(prefix), { class: 'prefix' })
    const status = cursor === '' ? 'counting …' : `${cursor === null ? '' : 'so far '}${sizeText(total)}`
    const largest = [...children].sort(([, one], [, other]) => other.bytes - one.bytes)
    const recount = (): void => {
      this.#count = newCount()
      void this.#search(this.#count)
    }
    return card(
      undefined,
      h(
        'div.row.path',
        link('All keys', ''),
        levels.map((level, i) => link(nameNode(level), levels.slice(0, i + 1).join(''))),
        h('span.muted', failure === undefined ? status : `not counted: ${failure.message}`),
        button('Recount', recount),
        beside,
      ),
      showsChildren &&
        h(
          'div.row.prefixes',
          { role: 'group', 'aria-label': 'Nested prefixes' },
          largest
            .slice(0, this.#shown)
            .map(([child, size]) =>
              link([nameNode(child.slice(this.#prefix.length)), ' ', h('span.muted', sizeText(size))], child),
            ),
          largest.length > this.#shown &&
            button('Show more', () => {
              this.#shown += PREFIXES_SHOWN
            }),
          cursor !== null && this.#running === undefined && button('Find more', () => void this.#search(this.#count)),
        ),
    )
  }

  /** Continues a count, and ends any other. */
  async #search(count: Count): Promise<void> {
    if (this.#running === count) return
    this.#running = count
    count.failure = undefined
    for (let i = 0; i < REQUESTS_MAX && count.cursor !== null && count.failure === undefined; i++) {
      await this.#readPage(count, count.cursor)
      if (this.#running !== count) return
      this.#count = count
      this.#context.redraw()
    }
    this.#running = undefined
  }

  async #readPage(count: Count, cursor: string): Promise<void> {
    const path = `usage?prefix=${percentText(utf8Bytes(this.#prefix))}${cursor && `&cursor=${encodeURIComponent(cursor)}`}`
    try {
      const { prefixes, next } = await this.#context.client.json<Usage>(path)
      for (const { prefix, keyEncoding, ...size } of prefixes) {
        count.total = sum(size, count.total)
        if (prefix !== this.#prefix && keyEncoding !== 'base64')
          count.children.set(prefix, sum(size, count.children.get(prefix)))
      }
      count.cursor = next
    } catch (error) {
      count.failure = asFailure(error)
    }
  }
}

function newCount(): Count {
  return { children: new Map(), total: EMPTY, cursor: '' }
}

function nameNode(name: string): Child {
  return h('code', keyText(utf8Bytes(name)))
}

function sum(one: Size, other = EMPTY): Size {
  return { keys: one.keys + other.keys, bytes: one.bytes + other.bytes, estimated: one.estimated || other.estimated }
}

function sizeText({ keys, bytes: size, estimated }: Size): string {
  return `${estimated ? 'about ' : ''}${keys.toLocaleString('en-US')} ${keys === 1 ? 'key' : 'keys'}, ${bytes(size)}`
}
