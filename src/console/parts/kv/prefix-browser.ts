/** The path to a prefix, and the prefixes below it with their sizes. Measuring reads the keys. */
import { asFailure, type Failure } from '../../api/client.ts'
import type { Usage } from '../../api/shapes.ts'
import { isTransient } from '../../app/loaded.ts'
import type { Context } from '../../app/page.ts'
import { mayList } from '../../app/rights.ts'
import { type Child, h } from '../../dom/node.ts'
import { button, card, keyNode } from '../components.ts'
import { bytes } from '../format.ts'
import { percentText, utf8Bytes, visible } from './keys.ts'

/** The search pauses after this many requests, each of which takes up to a second. */
const REQUESTS_MAX = 20
const PREFIXES_SHOWN = 50
/** A prefix of up to this size is counted continually. */
const POLLED: Size = { keys: 2_000, bytes: 1024 * 1024, estimated: false }
/** Waits this multiple of a count's duration before the next, because even an empty shard costs a call to its leader. */
const COOLDOWN_FACTOR = 20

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
  /** The displayed count. */
  #count = newCount()
  /** Replaces the displayed count when it ends or pauses without a failure. */
  #latest = this.#count
  #dueMs = 0
  #running: Count | undefined
  #shown = PREFIXES_SHOWN

  constructor(context: Context, prefix: string, open: (prefix: string) => void) {
    this.#context = context
    this.#prefix = prefix
    this.#open = open
  }

  close(): void {
    this.#running = undefined
  }

  recount(): Promise<void> {
    return this.#search(newCount())
  }

  /** Starts the first count, resumes one that has failed, or repeats a small one. */
  async refresh(): Promise<void> {
    if (this.#running !== undefined) return
    const { cursor, total, failure } = this.#latest
    const isSmall = cursor === null && total.keys <= POLLED.keys && total.bytes <= POLLED.bytes
    if (failure === undefined ? cursor === '' : isTransient(failure)) await this.#search(this.#latest)
    else if (isSmall && this.#context.world.nowMs() >= this.#dueMs) await this.recount()
  }

  /** The nested prefixes that are displayed. */
  get children(): string[] {
    return this.#largest.slice(0, this.#shown).map(([child]) => child)
  }

  get #largest(): [string, Size][] {
    return [...this.#count.children].sort(([, one], [, other]) => other.bytes - one.bytes)
  }

  /** `beside` is placed at the end of the path, and `markOf` follows the name of a nested prefix. */
  render(showsChildren: boolean, beside: Child, markOf?: (prefix: string) => Child): Child {
    const { total, cursor } = this.#count
    const { failure } = this.#latest
    const levels = this.#prefix.match(/[^/:]+[/:]?|[/:]/g) ?? []
    const link = (label: Child, prefix: string): Child => button(label, () => this.#open(prefix), { class: 'prefix' })
    const isAllowed = mayList(this.#context.access, this.#prefix)
    const size = `${cursor === null ? '' : 'so far '}${sizeText(total)}`
    const reason = failure && visible(failure.message)
    const status =
      cursor === '' ? (reason ? `not counted: ${reason}` : 'counting …') : [size, reason && `; not updated: ${reason}`]
    const largest = this.#largest
    const recount = (): void => {
      this.#count = newCount()
      void this.#search(this.#count)
    }
    return card(
      undefined,
      h(
        'div.row.path',
        link('All keys', ''),
        levels.map((level, i) => link(keyNode(level), levels.slice(0, i + 1).join(''))),
        isAllowed && [h('span.muted', status), button('Recount', recount)],
        beside,
      ),
      showsChildren &&
        isAllowed &&
        h(
          'div.row.prefixes',
          { role: 'group', 'aria-label': 'Nested prefixes' },
          largest
            .slice(0, this.#shown)
            .map(([child, size]) =>
              link(
                [keyNode(child.slice(this.#prefix.length)), ' ', markOf?.(child), h('span.muted', sizeText(size))],
                child,
              ),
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
    const { access, world, redraw } = this.#context
    if (this.#running === count || !mayList(access, this.#prefix)) return
    this.#running = count
    this.#latest = count
    const startMs = world.nowMs()
    for (let i = 0; i < REQUESTS_MAX && count.cursor !== null; i++) {
      await this.#readPage(count, count.cursor)
      if (this.#running !== count) return
      redraw()
      if (count.failure !== undefined) break
    }
    this.#running = undefined
    if (count.failure === undefined || !isTransient(count.failure)) this.#count = count
    this.#dueMs = world.nowMs() + COOLDOWN_FACTOR * (world.nowMs() - startMs)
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
      count.failure = undefined
    } catch (error) {
      count.failure = asFailure(error)
    }
  }
}

function newCount(): Count {
  return { children: new Map(), total: EMPTY, cursor: '' }
}

function sum(one: Size, other = EMPTY): Size {
  return { keys: one.keys + other.keys, bytes: one.bytes + other.bytes, estimated: one.estimated || other.estimated }
}

function sizeText({ keys, bytes: size, estimated }: Size): string {
  return `${estimated ? 'about ' : ''}${keys.toLocaleString('en-US')} ${keys === 1 ? 'key' : 'keys'}, ${bytes(size)}`
}
