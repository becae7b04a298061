/** The shard map: the key space strip, lookup by key, and a table of all shards. */

import { allOperators, allShards, allStores } from '../api/cluster.ts'
import type { Shard } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { link, Place, type Route } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { type Palette, paletteOf } from '../parts/charts/palette.ts'
import { startOf, strip } from '../parts/charts/strip.ts'
import { known, lastSize, rank, shardSize } from '../parts/cluster/known.ts'
import { card, failureNotice, heading, shown, storeLink, textOf } from '../parts/components.ts'
import { bytes, count, plural, rate } from '../parts/format.ts'
import { boundText, percentText, utf8Bytes } from '../parts/kv/keys.ts'
import { Pager } from '../parts/pager.ts'
import { type Column, Sorting, table } from '../parts/table.ts'

export function openShardMap(context: Context, route: Route): Page {
  return new ShardMapPage(context, new Place(route, context))
}

class ShardMapPage implements Page {
  readonly title = 'Shard map'
  readonly #place: Place
  readonly #shards
  readonly #operators
  readonly #stores
  readonly #lookup
  readonly #pager
  readonly #sorting
  /** The text in the field. The link holds the key that was submitted. */
  #key: string

  constructor(context: Context, place: Place) {
    this.#place = place
    this.#pager = new Pager(place)
    this.#sorting = new Sorting(place, 'Keys from')
    this.#key = place.get('key') ?? ''
    const { client } = context
    this.#shards = new Loaded(context, 'shards', () => allShards(client))
    this.#operators = new Loaded(context, 'operators', () => allOperators(client))
    // Needed for consistent store colours.
    this.#stores = new Loaded(context, 'stores', () => allStores(client))
    const path = (): string => `admin/shards/lookup?key=${percentText(keyOf(place.get('key') ?? ''))}`
    this.#lookup = new Loaded(context, path, async () =>
      place.get('key') ? (await client.json<{ shard: Shard }>(path())).shard.id : undefined,
    )
  }

  get #found(): number | undefined {
    return this.#lookup.value
  }

  /** Repeats the lookup, because a split or merge changes its result. */
  async refresh(): Promise<void> {
    await Promise.all([this.#shards.load(), this.#operators.load(), this.#stores.load(), this.#lookup.load()])
  }

  render(): Child {
    return [
      heading('Shard map', this.#search()),
      this.#lookup.failure !== undefined && failureNotice(this.#lookup.failure),
      shown(this.#shards, (shards) => {
        const palette = paletteOf(this.#stores.value, shards)
        const operators = this.#operators.value ?? []
        // A stale list may show operators that have already finished.
        const isKnown = this.#operators.value !== undefined && this.#operators.failure === undefined
        const running = operators.filter(({ state }) => state === 'running').length
        const marked = this.#found === undefined ? {} : { marked: this.#found }
        return [
          card(
            'Key space',
            strip(shards, { palette, operators, ...marked }),
            h(
              'div.under',
              palette.legend(),
              h(
                'p.muted',
                'Width: size. Colour: the leader’s store.',
                isKnown && ` ${plural(running, 'operator')} running.`,
              ),
            ),
          ),
          card(plural(shards.length - 1, 'shard'), this.#table(shards, palette)),
        ]
      }),
    ]
  }

  #search(): VirtualNode {
    return h(
      'form.search',
      {
        onsubmit: (event: Event) => {
          event.preventDefault()
          this.#place.go({ key: this.#key })
          void this.#lookup.load()
        },
      },
      h('input', {
        type: 'search',
        placeholder: 'Find the shard of a key …',
        'aria-label': 'Key to look up',
        'data-search': true,
        value: this.#key,
        oninput: (event: Event) => {
          this.#key = textOf(event)
        },
      }),
      h('button', { type: 'submit' }, 'Find'),
      this.#found !== undefined &&
        this.#key === this.#place.get('key') &&
        h('a.found', { href: link('shards', String(this.#found)) }, `shard ${this.#found}`),
    )
  }

  #table(shards: readonly Shard[], palette: Palette): VirtualNode {
    return table(columns(palette), shards, {
      label: 'Shards',
      key: ({ id }) => id,
      sorting: this.#sorting,
      pager: this.#pager,
      tone: ({ id, leader }) => (id === this.#found ? 'marked' : leader === null ? 'bad' : undefined),
    })
  }
}

/** Reads the escapes with which the table displays keys. */
function keyOf(text: string): Uint8Array {
  const parts = text.matchAll(/\\x([0-9a-f]{2})|\\u\{((?:10|[0-9a-f])?[0-9a-f]{1,4})\}|./gsu)
  return Uint8Array.from(
    [...parts].flatMap(([character, byte, code]) => {
      if (byte !== undefined) return [Number.parseInt(byte, 16)]
      return [...utf8Bytes(code === undefined ? character : String.fromCodePoint(Number.parseInt(code, 16)))]
    }),
  )
}

function columns(palette: Palette): readonly Column<Shard>[] {
  return [
    { name: 'Shard', cell: ({ id }) => h('a', { href: link('shards', String(id)) }, String(id)), sort: ({ id }) => id },
    {
      name: 'Keys from',
      cell: (shard) =>
        shard.kind === 'placement' ? h('span.muted', 'placement driver') : h('code', boundText(shard.start, 'lowest')),
      // The placement group sorts first.
      sort: (shard) => (shard.kind === 'placement' ? '' : ` ${startOf(shard)}`),
    },
    {
      name: 'Leader',
      cell: ({ leader }) => [palette.swatch(leader), storeLink(leader)],
      sort: ({ leader }) => leader ?? '',
    },
    { name: 'Replicas', cell: ({ replicas }) => replicaDots(replicas, palette) },
    {
      name: 'Size (est.)',
      cell: (shard) => shardSize(shard, 'bytes', bytes),
      sort: (shard) => rank(lastSize(shard, 'bytes')),
      isNumber: true,
    },
    {
      name: 'Keys (est.)',
      cell: (shard) => shardSize(shard, 'keys', count),
      sort: (shard) => rank(lastSize(shard, 'keys')),
      isNumber: true,
      isMinor: true,
    },
    {
      name: 'Reads',
      cell: ({ load }) => known(load.readsPerSecond, rate),
      sort: ({ load }) => rank(load.readsPerSecond),
      isNumber: true,
      isMinor: true,
    },
    {
      name: 'Writes',
      cell: ({ load }) => known(load.writesPerSecond, rate),
      sort: ({ load }) => rank(load.writesPerSecond),
      isNumber: true,
      isMinor: true,
    },
    {
      name: 'Term',
      cell: ({ term }) => known(term, String),
      sort: ({ term }) => rank(term),
      isNumber: true,
      isMinor: true,
    },
    { name: 'Epoch', cell: ({ epoch }) => `${epoch.membership}.${epoch.range}`, isNumber: true, isMinor: true },
  ]
}

function replicaDots(replicas: Shard['replicas'], palette: Palette): VirtualNode {
  return h(
    'span.replicas',
    replicas.map(({ store, role }) =>
      h('i.swatch', { key: store, class: `${palette.of(store)} ${role}`, title: `${store}, ${role}` }),
    ),
    h('span.muted', replicas.map(({ store }) => store).join(' ')),
  )
}
