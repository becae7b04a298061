/**
 * The detail page of a store: state, replicas, replication lag and actions. Process metrics are available only if this
 * store serves the console.
 */

import { allShards, allStores, type Responder } from '../api/cluster.ts'
import type { Decision, Shard, Store } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { link, Place, type Route } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { type Action, act, type Plan } from '../parts/actions/action.ts'
import { separated } from '../parts/actions/command.ts'
import { paletteOf } from '../parts/charts/palette.ts'
import { strip } from '../parts/charts/strip.ts'
import { decisionList } from '../parts/cluster/decisions.ts'
import { diskText, known, shardSize, storeBytes } from '../parts/cluster/known.ts'
import { labelsText, readLabels } from '../parts/cluster/labels.ts'
import { entriesBehind, lagBar, lagCell, lagScale, SCALE_CAPTION } from '../parts/cluster/lag.ts'
import { MOVES_FINISH } from '../parts/cluster/operators.ts'
import {
  button,
  card,
  facts,
  greyedIfStale,
  heading,
  isUnknown,
  labelList,
  shardLink,
  shown,
  storeLink,
  storeState,
  unknownItem,
} from '../parts/components.ts'
import { bytes, plural, rate, seconds, span } from '../parts/format.ts'
import { visible } from '../parts/kv/keys.ts'
import { Pager } from '../parts/pager.ts'
import { table } from '../parts/table.ts'

const ABOUT: Readonly<Record<Change, string>> = {
  drain: 'Moves all leaders off the store and keeps its replicas. Use this before a restart or maintenance.',
  decommission: 'Moves all replicas to other stores and removes this store permanently.',
  recommission: `Returns the store to service, so that it can hold leaders and replicas again. ${MOVES_FINISH}`,
}

const VERBS: Readonly<Record<Change, string>> = {
  drain: 'Drain',
  decommission: 'Decommission',
  recommission: 'Recommission',
}

export function openStore(context: Context, route: Route): Page {
  return new StorePage(context, route)
}

const LABELS = { drain: 'Drain …', decommission: 'Decommission …', recommission: 'Recommission …' } as const

class StorePage implements Page {
  readonly title: string
  readonly #context: Context
  readonly #pager
  readonly #id: string
  readonly #store
  readonly #shards
  readonly #all
  readonly #decisions
  readonly #own
  readonly #metrics

  constructor(context: Context, route: Route) {
    const id = route.item
    this.#context = context
    this.#pager = new Pager(new Place(route, context))
    this.#id = id
    this.title = `Store ${id}`
    const { client } = context
    const name = encodeURIComponent(id)
    this.#store = new Loaded(
      context,
      `store ${id}`,
      () => client.json<Store>(`admin/stores/${name}`),
      () => context.responses.find<Store>('stores', (store) => store.id === id),
    )
    this.#all = new Loaded(context, 'stores', () => allStores(client))
    this.#shards = new Loaded(context, 'shards', () => allShards(client))
    this.#decisions = new Loaded(context, `reasons store ${id}`, async () => {
      return (await client.json<{ decisions: readonly Decision[] }>(`admin/explain?store=${name}`)).decisions
    })
    this.#own = new Loaded(context, 'version', () => client.json<Responder>('version'))
    this.#metrics = new Loaded(context, 'metrics', () => client.text('metrics'))
  }

  async refresh(): Promise<void> {
    if (isUnknown(this.#store)) return this.#store.load()
    if (this.#own.value === undefined) await this.#own.load()
    const isOwn = this.#own.value?.store === this.#id
    await Promise.all([
      this.#store.load(),
      this.#all.load(),
      this.#shards.load(),
      this.#decisions.load(),
      isOwn && this.#metrics.load(),
    ])
  }

  render(): Child {
    const store = this.#store.value
    if (isUnknown(this.#store))
      return unknownItem(
        `Store ${visible(this.#id)}`,
        shown(this.#store, () => null),
        'stores',
      )
    return [
      heading(`Store ${visible(this.#id)}`, store !== undefined && this.#buttons(store)),
      shown(this.#store, (found) => [card(undefined, this.#facts(found)), this.#lag(found)]),
      greyedIfStale(this.#metrics, this.#process()),
      shown(this.#shards, (shards) => this.#held(shards)),
      card(
        'Placement decisions',
        shown(this.#decisions, (decisions) => decisionList(decisions, this.#context.world.nowMs())),
      ),
    ]
  }

  #buttons(store: Store): Child {
    const forgettable = store.state === 'gone' || store.state === 'registered'
    return [
      storeChanges(store).map((change) =>
        button(LABELS[change], () => act(this.#context, storeChangeAction(store, change)), { key: change }),
      ),
      button('Labels …', () => act(this.#context, labelsAction(store))),
      forgettable &&
        button('Forget …', () =>
          act(
            this.#context,
            forgetAction(store, () => this.#context.navigate(link('stores'))),
          ),
        ),
    ]
  }

  #facts(store: Store): VirtualNode {
    return facts(
      ['State', storeState(store.state)],
      ['Address', store.address === '' ? 'None (embedded)' : h('code', visible(store.address))],
      ['Labels', labelList(store.labels)],
      ['Version', visible(store.version)],
      store.answers || store.state === 'gone' || store.state === 'registered'
        ? ['Uptime', known(store.uptimeSeconds, span)]
        : ['Unreachable for', known(store.lastKnown?.ageSeconds ?? null, span)],
      ['Leaders', known(store.leaders, String)],
      ['Replicas', store.replicas],
      ['Data', storeBytes(store, bytes)],
      ['Disk free', known(store.disk, diskText)],
      ['Reads', known(store.load.readsPerSecond, rate)],
      ['Writes', known(store.load.writesPerSecond, rate)],
      ...((store.notReady ?? []).length === 0
        ? []
        : [['Not ready', visible((store.notReady ?? []).join('; '))] as const]),
    )
  }

  #lag(store: Store): Child {
    const peers = Object.entries(store.lag)
    if (peers.length === 0) return null
    return card(
      'Follower lag in the shards led by this store',
      h(
        'ul.bars',
        peers.map(([peer, entries]) =>
          h(
            'li',
            { key: peer },
            h('span', storeLink(peer)),
            lagBar(entries),
            h('span.number', plural(entries, 'entry', 'entries')),
          ),
        ),
        h('li.scale', { key: ' scale', 'aria-hidden': 'true' }, h('span'), lagScale(), h('span')),
      ),
      h('p.muted', SCALE_CAPTION),
    )
  }

  /** Renders process metrics, or a link to the store's own console. */
  #process(): Child {
    const page = this.#metrics.value
    if (this.#own.value === undefined || this.#store.value?.answers === false) return null
    if (this.#own.value.store !== this.#id) {
      const address = this.#store.value?.address
      return h(
        'p.muted',
        "Process metrics are available in this store's own console",
        address !== undefined &&
          /^[\w.[\]:-]+$/.test(address) && [
            ', ',
            h(
              'a',
              { href: `${location.protocol}//${address}/console#/stores/${encodeURIComponent(this.#id)}` },
              visible(address),
            ),
          ],
        '.',
      )
    }
    if (page === undefined) return null
    const reading = (name: string, show: (value: number) => string): string => {
      const value = metricValue(page, name)
      return value === undefined ? '–' : show(value)
    }
    return card(
      'Process',
      facts(
        ['Loop delay, p99', reading('nodejs_eventloop_lag_p99_seconds', seconds)],
        ['Loop delay, highest', reading('nodejs_eventloop_lag_max_seconds', seconds)],
        ['Memory', reading('process_resident_memory_bytes', bytes)],
        ['Log on disk', reading('storage_log_size_bytes', bytes)],
        ['Segments', reading('storage_log_segments', String)],
        ['Not yet flushed', reading('storage_overlay_bytes', bytes)],
        ['Corrupt replicas', reading('storage_damaged_groups', String)],
      ),
    )
  }

  #held(shards: readonly Shard[]): VirtualNode {
    const palette = paletteOf(this.#all.value, shards)
    const here = shards.filter(({ replicas }) => replicas.some(({ store }) => store === this.#id))
    return card(
      plural(here.length, 'replica'),
      here.length > 0 && strip(here, { palette, operators: [], isSmall: true }),
      table(
        [
          { name: 'Shard', cell: ({ id }) => shardLink(id) },
          { name: 'Role here', cell: (shard) => this.#role(shard) },
          { name: 'Leader', cell: ({ leader }) => [palette.swatch(leader), storeLink(leader)] },
          { name: 'Size (est.)', cell: (shard) => shardSize(shard, 'bytes', bytes), isNumber: true },
          { name: 'Behind the leader', cell: (shard) => this.#behind(shard), isNumber: true },
        ],
        here,
        { label: 'Replicas on this store', pager: this.#pager, key: ({ id }) => id, empty: 'No replicas.' },
      ),
    )
  }

  #role(shard: Shard): string {
    if (shard.leader === this.#id) return 'leader'
    return shard.replicas.find(({ store }) => store === this.#id)?.role ?? ''
  }

  #behind(shard: Shard): Child {
    return lagCell(entriesBehind(shard, this.#id))
  }
}

/** Returns the value of an unlabelled series on a Prometheus page, if it is present. */
function metricValue(page: string, name: string): number | undefined {
  const line = page.split('\n').find((each) => each.startsWith(`${name} `))
  return line === undefined ? undefined : Number(line.slice(name.length + 1))
}

type Change = 'drain' | 'decommission' | 'recommission'

function change(store: Store, kind: Change): Plan {
  const path = `admin/stores/${encodeURIComponent(store.id)}/${kind}`
  return { method: 'POST', path, command: ['store', kind, ...separated([store.id])] }
}

function storeChangeAction(store: Store, kind: Change): Action {
  return {
    title: `${VERBS[kind]} ${visible(store.id)}`,
    about: ABOUT[kind],
    verb: VERBS[kind],
    isDangerous: kind === 'decommission',
    plan: () => change(store, kind),
  }
}

/** Returns the changes that are valid in the store's current state. */
function storeChanges(store: Store): readonly Change[] {
  switch (store.state) {
    case 'up':
    case 'suspect':
    case 'down':
      return ['drain', 'decommission']
    case 'draining':
      return ['recommission', 'decommission']
    case 'decommissioning':
      return ['recommission']
    case 'gone':
    case 'registered':
      return []
  }
}

function labelsAction(store: Store): Action {
  return {
    title: `Labels of ${visible(store.id)}`,
    about: 'The replicas of a shard are spread across different zone and host labels.',
    verb: 'Change',
    fields: [
      { kind: 'text', name: 'labels', label: 'Labels', initial: labelsText(store.labels), hint: 'zone=z1 host=a' },
    ],
    plan: ({ labels: text = '' }) => {
      const labels = readLabels(text)
      if (labels === undefined)
        return 'Labels must be name=value pairs, separated by spaces. Put a value with spaces in double quotes.'
      const patch: Record<string, string | null> = {}
      for (const name of Object.keys(store.labels)) if (!Object.hasOwn(labels, name)) patch[name] = null
      for (const [name, value] of Object.entries(labels)) if (store.labels[name] !== value) patch[name] = value
      const args = Object.entries(patch).map(([name, value]) => `${name}=${value ?? ''}`)
      if (args.length === 0) return 'The labels are unchanged.'
      const path = `admin/stores/${encodeURIComponent(store.id)}`
      return {
        method: 'PATCH',
        path,
        json: { labels: patch },
        command: ['store', 'label', ...separated([store.id, ...args])],
      }
    },
    preview: (response) => h('p', 'The labels will be ', labelList((response as Store).labels), '.'),
  }
}

/** `onForgotten` is called after the store's record is deleted. */
function forgetAction(store: Store, onForgotten: () => void): Action {
  const path = `admin/nodes/${encodeURIComponent(store.id)}`
  return {
    title: `Forget ${visible(store.id)}`,
    about: 'Deletes the record of a store that never joined or has been removed. Its data directory cannot rejoin.',
    verb: 'Forget',
    isDangerous: true,
    plan: () => ({ method: 'DELETE', path, command: ['store', 'forget', ...separated([store.id])] }),
    done: onForgotten,
    preview: () => h('p', 'The store will be removed from the list.'),
  }
}
