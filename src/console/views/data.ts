/** The data browser: prefixes, a paginated key list, the selected key's value and the open snapshots. */

import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { link, type Route } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { act } from '../parts/actions/action.ts'
import { createAction } from '../parts/actions/key-actions.ts'
import { OpenSnapshotList } from '../parts/cluster/open-snapshots.ts'
import { button, card, heading, shown, staleNotice, textOf } from '../parts/components.ts'
import { LiveChanges } from '../parts/kv/changes.ts'
import { type KeyPage, KeyPages } from '../parts/kv/key-pages.ts'
import { documentBytes, keyText, percentBytes, percentText, utf8Bytes } from '../parts/kv/keys.ts'
import { PrefixBrowser } from '../parts/kv/prefix-browser.ts'
import { ValuePanel } from '../parts/kv/value-panel.ts'

const PAGE_KEYS = 50

export function openData(context: Context, route: Route): Page {
  return new DataPage(context, route)
}

class DataPage implements Page {
  readonly title = 'Data'
  readonly #context: Context
  readonly #keys
  #prefix: string
  /** The prefix of the displayed list, which may differ from the input field. */
  #shownPrefix: string
  #isReversed = false
  /** The cursors of this page and all earlier pages. The first is undefined. */
  #cursors: readonly (string | undefined)[] = [undefined]
  #panel: ValuePanel | undefined
  readonly #changes
  readonly #snapshots
  #prefixes: PrefixBrowser

  constructor(context: Context, route: Route) {
    this.#context = context
    this.#changes = new LiveChanges(context, () => void this.refresh())
    this.#prefix = route.query.get('prefix') ?? ''
    this.#shownPrefix = this.#prefix
    this.#snapshots = new OpenSnapshotList(context)
    this.#prefixes = this.#browse()
    const pages = new KeyPages(context.client)
    this.#keys = new Loaded(
      context,
      () => this.#path(),
      () => pages.load(this.#path()),
    )
    const key = percentBytes(route.query.get('key') ?? '')
    if (key !== undefined && key.length > 0) this.#panel = this.#panelOf(key)
  }

  close(): void {
    this.#changes.close()
    this.#prefixes.close()
  }

  async refresh(): Promise<void> {
    await Promise.all([this.#keys.load(), this.#panel?.refresh(), this.#snapshots.refresh()])
  }

  #path(): string {
    const cursor = this.#cursors.at(-1)
    const parts = [
      `limit=${PAGE_KEYS}`,
      this.#isReversed && 'reverse=true',
      this.#shownPrefix !== '' && `prefix=${percentText(utf8Bytes(this.#shownPrefix))}`,
      cursor !== undefined && `cursor=${encodeURIComponent(cursor)}`,
    ]
    return `kv?${parts.filter(Boolean).join('&')}`
  }

  #browse(): PrefixBrowser {
    return new PrefixBrowser(this.#context, this.#shownPrefix, (prefix) => {
      this.#prefix = prefix
      this.#search()
    })
  }

  #panelOf(key: Uint8Array<ArrayBuffer>): ValuePanel {
    return new ValuePanel(this.#context, key, () => void this.refresh())
  }

  #rename(): void {
    const key = this.#panel === undefined ? '' : percentText(this.#panel.key)
    this.#context.rename(link('data', '', { prefix: this.#shownPrefix, key }))
  }

  #search(): void {
    this.#shownPrefix = this.#prefix
    this.#prefixes.close()
    this.#prefixes = this.#browse()
    this.#changes.turnTo(this.#prefix)
    this.#turnTo([undefined])
  }

  #turnTo(cursors: readonly (string | undefined)[]): void {
    this.#cursors = cursors
    this.#rename()
    // Load twice, because the first call may join a pending request for the previous page.
    void this.#keys.load().then(() => this.#keys.load())
  }

  #select(key: Uint8Array<ArrayBuffer>): void {
    this.#panel = this.#panelOf(key)
    this.#rename()
    void this.#panel.refresh()
  }

  render(): Child {
    return [
      heading(
        'Data',
        this.#form(),
        this.#changes.toggle(this.#shownPrefix),
        button('New key …', () => {
          act(
            this.#context,
            createAction(this.#shownPrefix, () => void this.refresh()),
          )
        }),
      ),
      this.#prefixes.render(),
      h(
        'div.split',
        card(
          undefined,
          shown(this.#keys, (page) => this.#list(page)),
        ),
        this.#panel === undefined
          ? card(undefined, h('p.empty', 'Choose a key to see its value.'))
          : card(undefined, this.#panel.render()),
      ),
      this.#changes.render(),
      this.#snapshots.render(),
    ]
  }

  #form(): VirtualNode {
    return h(
      'form.search',
      {
        onsubmit: (event: Event) => {
          event.preventDefault()
          this.#search()
        },
      },
      h('input', {
        type: 'search',
        placeholder: 'Key prefix …',
        'aria-label': 'Prefix',
        'data-search': true,
        value: this.#prefix,
        oninput: (event: Event) => {
          this.#prefix = textOf(event)
        },
      }),
      h('button', { type: 'submit' }, 'Show'),
      h(
        'label.check',
        h('input', {
          type: 'checkbox',
          checked: this.#isReversed,
          onchange: () => {
            this.#isReversed = !this.#isReversed
            this.#search()
          },
        }),
        'descending',
      ),
    )
  }

  #list({ items, next, old }: KeyPage): Child {
    const chosen = this.#panel === undefined ? undefined : percentText(this.#panel.key)
    const page = this.#cursors.length
    return [
      old !== undefined && staleNotice(old),
      items.length === 0
        ? h('p.empty', 'No matching keys.')
        : h(
            'ul.keylist',
            items.map((item) => {
              const key = documentBytes(item.key, item.keyEncoding)
              const name = percentText(key)
              return h(
                'li',
                { key: name },
                h(
                  'button',
                  {
                    type: 'button',
                    title: `Revision ${item.revision}`,
                    'aria-pressed': String(name === chosen),
                    onclick: () => this.#select(key),
                  },
                  h('code', keyText(key)),
                  h('span.muted.preview', item.preview),
                ),
              )
            }),
          ),
      h(
        'footer.pages',
        button('Previous', () => this.#turnTo(this.#cursors.slice(0, -1)), { disabled: page === 1 }),
        h('span.muted', `page ${page}`),
        button('Next', () => next !== null && this.#turnTo([...this.#cursors, next]), { disabled: next === null }),
      ),
    ]
  }
}
