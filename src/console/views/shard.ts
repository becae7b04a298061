/** The detail page of a shard: range, members, replication progress, history and actions. */

import { type Client, Failure } from '../api/client.ts'
import { allOperators, allShards, allStores, lastEvents } from '../api/cluster.ts'
import type { Decision, Replica, Shard } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { link, type Route } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { act } from '../parts/actions/action.ts'
import {
  addReplicaAction,
  mergeAction,
  moveAction,
  removeReplicaAction,
  splitAction,
  transferAction,
} from '../parts/actions/shard-actions.ts'
import { type Palette, paletteOf } from '../parts/charts/palette.ts'
import { inKeyOrder, strip } from '../parts/charts/strip.ts'
import { decisionList } from '../parts/cluster/decisions.ts'
import { shardEventList } from '../parts/cluster/events.ts'
import { known, shardSize } from '../parts/cluster/known.ts'
import { entriesBehind, lagCell } from '../parts/cluster/lag.ts'
import { mergedInto } from '../parts/cluster/merges.ts'
import { operatorList } from '../parts/cluster/operators.ts'
import {
  badge,
  button,
  card,
  facts,
  heading,
  isUnknown,
  shardLink,
  shown,
  storeLink,
  unknownItem,
} from '../parts/components.ts'
import { bytes, count, rate } from '../parts/format.ts'
import { boundText, visible } from '../parts/kv/keys.ts'
import { table } from '../parts/table.ts'

/** Events for range, membership and leadership changes. */
const HISTORY_TYPES =
  'split_applied,merge_prepared,merge_committed,merge_rolled_back,member_added,member_removed,member_role_changed,leader_changed,election_won,leader_lost,replica_created'

export function openShard(context: Context, route: Route): Page {
  return new ShardPage(context, route.item)
}

class ShardPage implements Page {
  readonly title: string
  readonly #context: Context
  readonly #id: string
  readonly #shard: Loaded<Shard>
  readonly #shards
  readonly #stores
  readonly #operators
  readonly #events
  readonly #decisions
  readonly #replicas: Loaded<readonly ReplicaDetails[]>
  /** The leader, term and membership epoch when the replicas were last queried. */
  #detailsVersion = ''

  constructor(context: Context, id: string) {
    this.#context = context
    this.#id = id
    this.title = `Shard ${id}`
    const { client } = context
    const name = encodeURIComponent(id)
    this.#shard = new Loaded(
      context,
      `shard ${id}`,
      () =>
        client.json<Shard>(`admin/shards/${name}`).catch(async (error: unknown) => {
          // A merge is not an error, so the shard is reported as missing only together with its successor.
          if (isMissing(error)) await Promise.all([this.#operators.reload(), this.#events.reload()])
          throw error
        }),
      () => context.responses.find<Shard>('shards', (shard) => String(shard.id) === id),
    )
    this.#shards = new Loaded(context, 'shards', () => allShards(client))
    this.#stores = new Loaded(context, 'stores', () => allStores(client))
    this.#operators = new Loaded(context, 'operators', () => allOperators(client))
    this.#events = new Loaded(context, `events of shard ${id}`, () =>
      lastEvents(client, { group: id, type: HISTORY_TYPES, limit: '50' }),
    )
    this.#decisions = new Loaded(context, `reasons shard ${id}`, async () => {
      try {
        return (await client.json<{ decisions: readonly Decision[] }>(`admin/explain?shard=${name}`)).decisions
      } catch (error) {
        // The placement driver learns of a merge before the gateway does.
        if (isMissing(error)) return []
        throw error
      }
    })
    this.#replicas = new Loaded(context, `replicas ${id}`, () => loadReplicas(client, this.#shard.value))
  }

  get #successor(): number | undefined {
    if (!isUnknown(this.#shard)) return undefined
    return mergedInto(Number(this.#id), this.#operators.value ?? [], this.#events.value ?? [])
  }

  async refresh(): Promise<void> {
    // Shard ids are not reused. An unknown shard may be one that this gateway has yet to hear of.
    if (this.#successor !== undefined) return
    if (isUnknown(this.#shard)) {
      await this.#shard.load()
      return
    }
    await Promise.all([
      this.#shard.load().then(() => this.#loadReplicaDetails()),
      this.#shards.load(),
      this.#stores.load(),
      this.#operators.load(),
      this.#events.load(),
      this.#decisions.load(),
    ])
  }

  /** Queries the replicas only after a leadership or membership change, because each query emits an audit event. */
  async #loadReplicaDetails(): Promise<void> {
    const shard = this.#shard.value
    const seen = shard === undefined ? '' : `${shard.leader} ${shard.term} ${shard.epoch.membership}`
    if (this.#replicas.isOwn && seen === this.#detailsVersion) return
    this.#detailsVersion = seen
    await this.#replicas.load()
  }

  render(): Child {
    const shard = this.#shard.value
    const palette = paletteOf(this.#stores.value, shard === undefined ? [] : [shard])
    const nowMs = this.#context.world.nowMs()
    if (isUnknown(this.#shard)) {
      const successor = this.#successor
      const explanation =
        successor === undefined
          ? shown(this.#shard, () => null)
          : h(
              'p.notice',
              { role: 'status' },
              'This shard was merged into ',
              shardLink(successor),
              ', which took over its keys.',
            )
      return unknownItem(`Shard ${visible(this.#id)}`, explanation, 'shards')
    }
    return [
      heading(`Shard ${visible(this.#id)}`, shard !== undefined && this.#buttons(shard)),
      shown(this.#shard, (found) => [
        card(undefined, this.#keySpaceCard(found, palette), this.#facts(found, palette)),
        card('Members', members(found, palette)),
        card(
          h(
            'span',
            'Replica logs ',
            button('Refresh', () => void this.#replicas.load(), { class: 'quiet' }),
          ),
          shown(this.#replicas, (replicas) => replicaLogs(replicas, palette)),
        ),
      ]),
      card(
        'Operators',
        shown(this.#operators, (all) => operatorList(this.#own(all), nowMs)),
      ),
      h(
        'div.columns',
        card('Recent log entries', shown(this.#replicas, logTail)),
        card(
          h('span', 'History ', h('a.more', { href: link('events', '', { group: this.#id }) }, 'all events')),
          shown(this.#events, (events) => shardEventList(events, nowMs)),
        ),
      ),
      card(
        'Placement decisions',
        shown(this.#decisions, (decisions) => decisionList(decisions, this.#context.world.nowMs())),
      ),
    ]
  }

  #own<Subject extends { readonly shard?: number }>(all: readonly Subject[]): readonly Subject[] {
    return all.filter(({ shard }) => String(shard) === this.#id).slice(0, 10)
  }

  #keySpaceCard(shard: Shard, palette: Palette): Child {
    const all = this.#shards.value
    if (shard.kind === 'placement')
      return h('p.muted', 'The placement driver’s Raft group, which stores the shard map and the operators.')
    if (all === undefined) return null
    return strip(all, { palette, operators: this.#operators.value ?? [], marked: shard.id, isSmall: true })
  }

  #facts(shard: Shard, palette: Palette): VirtualNode {
    const range: readonly (readonly [string, Child])[] =
      shard.kind === 'placement'
        ? []
        : [
            ['From key', h('code', boundText(shard.start, 'lowest'))],
            ['Up to key', h('code', boundText(shard.end, 'highest'))],
          ]
    return facts(
      ...range,
      ['Leader', [palette.swatch(shard.leader), storeLink(shard.leader)]],
      ['Term', known(shard.term, String)],
      ['Commit index', known(shard.commitIndex, String)],
      ['Applied index', known(shard.appliedIndex, String)],
      [
        'Epoch',
        h('span', { title: 'Membership version and range version' }, `${shard.epoch.membership}.${shard.epoch.range}`),
      ],
      ['Estimated size', shardSize(shard, 'bytes', bytes)],
      ['Estimated keys', shardSize(shard, 'keys', count)],
      ['Reads', known(shard.load.readsPerSecond, rate)],
      ['Writes', known(shard.load.writesPerSecond, rate)],
    )
  }

  #buttons(shard: Shard): Child {
    const context = this.#context
    const stores = this.#stores.value ?? []
    // Disable these actions until their choices have loaded.
    const storesAwaited = { disabled: this.#stores.value === undefined }
    const neighboursAwaited = { disabled: this.#shards.value === undefined }
    const transfer = button('Transfer leader …', () => act(context, transferAction(shard)))
    const move = button('Move …', () => act(context, moveAction(shard, stores)), storesAwaited)
    const add = button('Add replica …', () => act(context, addReplicaAction(shard, stores)), storesAwaited)
    const remove = button('Remove replica …', () => act(context, removeReplicaAction(shard)))
    if (shard.kind === 'placement') return [transfer, move, add, remove]
    return [
      button('Split …', () => act(context, splitAction(shard))),
      button('Merge …', () => act(context, mergeAction(shard, this.#neighbours(shard))), neighboursAwaited),
      transfer,
      move,
      add,
      remove,
    ]
  }

  #neighbours(shard: Shard): Shard[] {
    const ordered = inKeyOrder(this.#shards.value ?? [])
    const position = ordered.findIndex(({ id }) => id === shard.id)
    return [ordered[position + 1], ordered[position - 1]].filter((each) => each !== undefined)
  }
}

function isMissing(error: unknown): boolean {
  return error instanceof Failure && error.status === 404
}

const STATE_TONES: Readonly<Record<string, string>> = { replicate: 'good', probe: 'warn', snapshot: 'busy' }

function members(shard: Shard, palette: Palette): VirtualNode {
  return table<Replica>(
    [
      { name: 'Store', cell: ({ store }) => [palette.swatch(store), storeLink(store)] },
      { name: 'Role', cell: ({ store, role }) => (store === shard.leader ? `${role}, leader` : role) },
      { name: 'Match index', cell: ({ matchIndex }) => matchIndex ?? '–', isNumber: true },
      { name: 'Behind', cell: ({ store }) => lagCell(entriesBehind(shard, store)), isNumber: true },
      {
        name: 'Replication',
        cell: ({ state }) => (state === null ? h('span.muted', 'unknown') : badge(state, STATE_TONES[state] ?? 'idle')),
      },
    ],
    shard.replicas,
    { label: 'Members', key: ({ store }) => store },
  )
}

interface LogEntry {
  readonly index: number
  readonly term: number
  readonly type: string
  readonly bytes: number
}

/** The response of `GET /debug/raft/{shard}`. */
interface ReplicaDetails {
  readonly store: string
  readonly role: string
  readonly term: number
  readonly firstIndex: number
  readonly lastIndex: number
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly flushedIndex: number
  readonly logBytes: number
  /** The last entries. */
  readonly logTail: readonly LogEntry[]
}

/** Queries each store separately. Omits unreachable replicas, which the member table already shows. */
async function loadReplicas(client: Client, shard: Shard | undefined): Promise<readonly ReplicaDetails[]> {
  if (shard === undefined) return []
  const requests = shard.replicas.map(({ store }) =>
    client
      .json<{ replica: ReplicaDetails }>(`debug/raft/${shard.id}?store=${encodeURIComponent(store)}`)
      .catch((error: unknown) => {
        // A permission error applies to all stores, so report it.
        if (error instanceof Failure && error.status === 403) throw error
        return undefined
      }),
  )
  return (await Promise.all(requests)).flatMap((response) => (response === undefined ? [] : [response.replica]))
}

/** Compares the Raft logs of a shard's replicas on a common scale. */
function replicaLogs(replicas: readonly ReplicaDetails[], palette: Palette): Child {
  if (replicas.length === 0) return h('p.empty', 'No replica is reachable.')
  const lowest = Math.min(...replicas.map(({ firstIndex }) => firstIndex))
  const highest = Math.max(lowest + 1, ...replicas.map(({ lastIndex }) => lastIndex))
  return table<ReplicaDetails>(
    [
      { name: 'Store', cell: ({ store }) => [palette.swatch(store), storeLink(store)] },
      { name: 'Role', cell: ({ role }) => role },
      { name: 'Kept', cell: ({ firstIndex, lastIndex }) => retainedText(firstIndex, lastIndex), isNumber: true },
      { name: 'Committed', cell: ({ commitIndex }) => commitIndex, isNumber: true },
      { name: 'Applied', cell: ({ appliedIndex }) => appliedIndex, isNumber: true },
      { name: 'Flushed', cell: ({ flushedIndex }) => flushedIndex, isNumber: true },
      { name: 'Log', cell: ({ logBytes }) => bytes(logBytes), isNumber: true },
      { name: `Index ${lowest} to ${highest}`, cell: (replica) => logBar(replica, lowest, highest) },
    ],
    replicas,
    { label: 'Logs', key: ({ store }) => store },
  )
}

/** Shows the last entries of the leader, or else of any reachable replica. */
function logTail(replicas: readonly ReplicaDetails[]): Child {
  const reference = replicas.find(({ role }) => role === 'leader') ?? replicas[0]
  const entries = [...(reference?.logTail ?? [])].reverse()
  return table<LogEntry>(
    [
      { name: 'Index', cell: ({ index }) => index, isNumber: true },
      { name: 'Term', cell: ({ term }) => term, isNumber: true },
      { name: 'Type', cell: ({ type }) => type },
      { name: 'Bytes', cell: (entry) => bytes(entry.bytes), isNumber: true },
      { name: 'Committed', cell: ({ index }) => (index <= (reference?.commitIndex ?? 0) ? 'yes' : 'not yet') },
    ],
    entries,
    { label: 'Last entries', key: ({ index }) => index, empty: 'The log is empty: all entries have been compacted.' },
  )
}

function retainedText(firstIndex: number, lastIndex: number): string {
  return lastIndex < firstIndex ? 'nothing' : `${firstIndex} – ${lastIndex}`
}

function logBar(
  { firstIndex, lastIndex, commitIndex, flushedIndex }: ReplicaDetails,
  lowest: number,
  highest: number,
): VirtualNode {
  const at = (index: number): number => (100 * (index - lowest)) / (highest - lowest)
  const segment = (name: string, from: number, to: number): VirtualNode =>
    h('i', { class: name, style: { left: `${at(from)}%`, width: `${Math.max(0, at(to) - at(from))}%` } })
  return h(
    'span.log',
    { title: 'dark: flushed, middle: committed, light: not yet committed' },
    segment('kept', firstIndex, lastIndex),
    segment('committed', firstIndex, Math.min(commitIndex, lastIndex)),
    segment('flushed', firstIndex, Math.max(firstIndex, Math.min(flushedIndex, lastIndex))),
  )
}
