/** The store list and the network table. */
import { allStores } from '../api/cluster.ts'
import type { Status, Store } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { Place, type Route } from '../app/route.ts'
import { type Child, h } from '../dom/node.ts'
import { Palette } from '../parts/charts/palette.ts'
import { diskText, known, rank, storeBytes, UNKNOWN, upOrSilent } from '../parts/cluster/known.ts'
import { card, greyedIfStale, heading, labelList, shown, storeLink, storeState } from '../parts/components.ts'
import { bytes, plural, rate } from '../parts/format.ts'
import { visible } from '../parts/kv/keys.ts'
import { type Column, Sorting, table } from '../parts/table.ts'

const NETWORK_COLUMNS: readonly Column<NonNullable<Status['network']>[number]>[] = [
  { name: 'From', cell: ({ store }) => visible(store) },
  { name: 'Broker', cell: ({ broker }) => (broker === null ? 'none' : h('code', visible(broker))) },
  { name: 'Broker round trip', cell: ({ brokerRttMs }) => known(brokerRttMs, (ms) => `${ms} ms`), isNumber: true },
  { name: 'Switches', cell: ({ switches }) => switches, isNumber: true },
  {
    name: 'Peers',
    cell: ({ peers }) =>
      peers.map(({ store, rttMs }) => `${visible(store)} ${rttMs === null ? 'unreachable' : `${rttMs} ms`}`).join(', '),
  },
]

export function openStores(context: Context, route: Route): Page {
  const stores = new Loaded(context, 'stores', () => allStores(context.client))
  const { status } = context
  const sorting = new Sorting(new Place(route, context), 'Store')
  return {
    title: 'Stores',
    refresh: () => stores.load(),
    render: () => [
      heading('Stores'),
      shown(stores, (all) => {
        const palette = new Palette(all.map(({ id }) => id))
        return card(
          undefined,
          h('div.store-list', table(columns(palette), all, { label: 'Stores', key: ({ id }) => id, sorting, detail })),
        )
      }),
      status.value?.network &&
        greyedIfStale(
          status,
          card(
            'Network',
            table(NETWORK_COLUMNS, status.value.network, { label: 'Network', key: ({ store }) => store }),
          ),
        ),
    ],
  }
}

function columns(palette: Palette): readonly Column<Store>[] {
  return [
    { name: 'Store', cell: ({ id }) => [palette.swatch(id), storeLink(id)], sort: ({ id }) => id },
    { name: 'State', cell: ({ state }) => storeState(state), sort: ({ state }) => state },
    {
      name: 'Leaders',
      cell: ({ leaders }) => known(leaders, String),
      sort: ({ leaders }) => rank(leaders),
      isNumber: true,
    },
    { name: 'Replicas', cell: ({ replicas }) => replicas, sort: ({ replicas }) => replicas, isNumber: true },
    { name: 'Data', cell: (store) => storeBytes(store, bytes), sort: (store) => rank(store.bytes), isNumber: true },
    {
      name: 'Disk free',
      cell: ({ disk }) => known(disk, diskText),
      sort: ({ disk }) => rank(disk === null ? null : disk.availableBytes),
      isNumber: true,
    },
    {
      name: 'Reads',
      cell: ({ load }) => known(load.readsPerSecond, rate),
      sort: ({ load }) => rank(load.readsPerSecond),
      isNumber: true,
    },
    {
      name: 'Writes',
      cell: ({ load }) => known(load.writesPerSecond, rate),
      sort: ({ load }) => rank(load.writesPerSecond),
      isNumber: true,
    },
    {
      name: 'Largest lag',
      cell: ({ answers, lag }) => (answers ? largestLag(lag) : UNKNOWN),
      sort: ({ lag }) => Math.max(0, ...Object.values(lag)),
      isNumber: true,
    },
    { name: 'Up', cell: upOrSilent, sort: (store) => rank(store.uptimeSeconds), isNumber: true },
  ]
}

function detail({ address, labels }: Store): Child {
  return [
    address === '' ? 'embedded' : h('code', visible(address)),
    ' ',
    Object.keys(labels).length > 0 && labelList(labels),
  ]
}

function largestLag(lag: Store['lag']): Child {
  const most = Math.max(0, ...Object.values(lag))
  return most === 0 ? h('span.muted', 'none') : plural(most, 'entry', 'entries')
}
