/**
 * The path to a prefix, and the prefixes below it with their key counts. Counting scans keys, so it is never polled.
 */
import { asFailure, type Failure } from '../../api/client.ts'
import type { Context } from '../../app/page.ts'
import { type Child, h } from '../../dom/node.ts'
import { button, card } from '../components.ts'
import { readKeyPage } from './key-pages.ts'
import { documentBytes, percentText, utf8Bytes, utf8Text, visible } from './keys.ts'

/** A slash or a colon ends a level. */
const SEPARATORS = [0x2f, 0x3a]
/** The search pauses after this many requests or new prefixes. */
const REQUESTS_MAX = 20
const PREFIXES_MAX = 50
/** Each request counts for about a second. */
const COUNT_REQUESTS_MAX = 10

interface Count {
  readonly keys: number
  readonly isComplete: boolean
}

export class PrefixBrowser {
  readonly #context: Context
  readonly #prefix: string
  readonly #open: (prefix: string) => void
  readonly #children = new Map<string, Count>()
  /** The number of keys found directly under the prefix. */
  #leaves = 0
  /** The percent-encoded key at which the search continues; undefined at the end. */
  #start: string | undefined = ''
  #total: Count | undefined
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
    const status = this.#total === undefined ? 'counting …' : countText(this.#total)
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
        [...this.#children].map(([child, count]) =>
          link([h('code', visible(child.slice(this.#prefix.length))), ' ', h('span.muted', countText(count))], child),
        ),
        this.#start !== undefined && !this.#isSearching && button('Find more', () => void this.#search()),
      ),
    )
  }

  async #search(): Promise<void> {
    if (this.#isSearching) return
    this.#isSearching = true
    this.#failure = undefined
    try {
      const sizeMax = this.#children.size + PREFIXES_MAX
      for (let i = 0; i < REQUESTS_MAX && this.#children.size < sizeMax; i++) {
        if (this.#start === undefined || this.#isClosed) break
        await this.#readPage(this.#start, sizeMax)
        this.#context.redraw()
      }
      this.#total ??= this.#start === undefined ? this.#sum() : await this.#count(this.#prefix)
    } catch (error) {
      this.#failure = asFailure(error)
    }
    this.#isSearching = false
    this.#context.redraw()
  }

  async #readPage(start: string, sizeMax: number): Promise<void> {
    const path = `kv?keys_only=true&limit=1000&prefix=${encoded(this.#prefix)}&start=${start}`
    const { items, next } = await readKeyPage(this.#context.client, path)
    let child: string | undefined
    for (const item of items) {
      const key = documentBytes(item.key, item.keyEncoding)
      child = this.#childOf(key)
      if (child === undefined) this.#leaves++
      else if (!this.#children.has(child) && this.#children.size === sizeMax) return
      else this.#children.set(child, { keys: (this.#children.get(child)?.keys ?? 0) + 1, isComplete: true })
      this.#start = `${percentText(key)}%00`
    }
    if (next === null) this.#start = undefined
    else if (child !== undefined) {
      // The last prefix may continue beyond the page. Count it on the stores, and skip its keys.
      this.#start = encoded(child.slice(0, -1) + (child.endsWith('/') ? '0' : ';'))
      this.#children.set(child, { keys: this.#children.get(child)?.keys ?? 0, isComplete: false })
      this.#children.set(child, await this.#count(child))
    }
  }

  #childOf(key: Uint8Array): string | undefined {
    const from = utf8Bytes(this.#prefix).length
    const end = key.findIndex((byte, i) => i >= from && SEPARATORS.includes(byte))
    return end < 0 ? undefined : utf8Text(key.subarray(0, end + 1))
  }

  #sum(): Count {
    const counts = [...this.#children.values()]
    return {
      keys: counts.reduce((sum, { keys }) => sum + keys, this.#leaves),
      isComplete: counts.every(({ isComplete }) => isComplete),
    }
  }

  async #count(prefix: string): Promise<Count> {
    let keys = 0
    let cursor = ''
    for (let i = 0; i < COUNT_REQUESTS_MAX && !this.#isClosed; i++) {
      const path = `kv?count=true&partial=true&prefix=${encoded(prefix)}${cursor}`
      const { count, next } = await this.#context.client.json<{ count: number; next: string | null }>(path)
      keys += count
      if (next === null) return { keys, isComplete: true }
      cursor = `&cursor=${encodeURIComponent(next)}`
    }
    return { keys, isComplete: false }
  }
}

function encoded(text: string): string {
  return percentText(utf8Bytes(text))
}

function countText({ keys, isComplete }: Count): string {
  return `${isComplete ? '' : 'at least '}${keys.toLocaleString('en-US')} ${keys === 1 ? 'key' : 'keys'}`
}
