/** A sequence diagram of one election, from the events of all stores and this store's RPC log. */
import { allShards, allStores, lastEvents, type Responder } from '../api/cluster.ts'
import type { Call } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { link, type Route } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { Palette } from '../parts/charts/palette.ts'
import { type Arrow, type Mark, type Sequence, sequenceOf } from '../parts/charts/sequence.ts'
import { card, heading, responderName, shardLink, shown } from '../parts/components.ts'
import { clockTime } from '../parts/format.ts'
import { visible } from '../parts/kv/keys.ts'

const TYPES =
  'pre_vote_started,election_started,election_won,election_lost,vote_granted,vote_refused,vote_received,leader_changed,leader_lost,leadership_lost,quorum_lost,election_handed_over'

export function openElection(context: Context, route: Route): Page {
  const { client } = context
  const group = route.item
  if (group === '') return noElection()
  const term = Number(route.query.get('term') ?? 0)
  const sequence = new Loaded(context, `election ${group} ${term}`, async () => {
    const [shards, all, events, calls] = await Promise.all([
      allShards(client),
      // Needed for consistent store colours.
      allStores(client),
      lastEvents(client, { group, type: TYPES, limit: '1000' }),
      client
        .json<{ calls: readonly Call[] }>(
          `rpc-log?group=${encodeURIComponent(group)}&type=RequestVote,PreVote,TimeoutNow&limit=1000`,
        )
        .then((response) => response.calls)
        // Events alone are enough for a diagram.
        .catch(() => []),
    ])
    // The records of an election outlive a shard that is merged.
    const stores = shards.find(({ id }) => String(id) === group)?.replicas.map(({ store }) => store) ?? []
    return { drawn: sequenceOf(term, events, calls, stores), palette: new Palette(all.map(({ id }) => id)) }
  })
  const responder = new Loaded(context, 'version', () => client.json<Responder>('version'))
  return {
    title: `Election of shard ${group}`,
    refresh: async () => void (sequence.isOwn || (await Promise.all([sequence.load(), responder.load()]))),
    render: () => [
      heading(
        `Election of shard ${visible(group)}, term ${term}`,
        h('a.button', { href: link('election', group, { term: String(Math.max(1, term - 1)) }) }, 'Previous term'),
        h('a.button', { href: link('election', group, { term: String(term + 1) }) }, 'Next term'),
      ),
      card(
        undefined,
        shown(sequence, ({ drawn, palette }) =>
          drawn === undefined ? nothing(term) : [times(drawn, context.world.nowMs()), drawing(drawn, palette)],
        ),
        h(
          'p.muted',
          'Shows the events of all stores, and the RPCs that ',
          responderName(responder.value),
          " sent. To see the winner's vote requests, open its console. ",
          /^\d+$/.test(group) && shardLink(Number(group)),
        ),
      ),
    ],
  }
}

function noElection(): Page {
  const eventsLink = h('a', { href: link('events', '', { type: 'election_won,leader_changed' }) }, 'election event')
  return {
    title: 'Elections',
    refresh: () => Promise.resolve(),
    render: () => [heading('Elections'), h('p.empty', 'Select “diagram” next to an ', eventsLink, ' to view it.')],
  }
}

function nothing(term: number): VirtualNode {
  return h('p.empty', `There are no records of term ${term}.`)
}

function times({ fromMs, toMs }: Sequence, nowMs: number): VirtualNode {
  return h(
    'p.muted',
    `Started at ${clockTime(fromMs, nowMs)} and took ${(toMs - fromMs).toFixed(0)} ms. Rows are in time order, but not to scale.`,
  )
}

const LANE_WIDTH = 240
const ROW_HEIGHT = 30
const TOP = 34

/** Each arrow and mark gets its own row, because on a true time scale they would overlap. */
function drawing({ lanes, arrows, marks, fromMs }: Sequence, palette: Palette): VirtualNode {
  const rows = [
    // Within one millisecond, use causal order: responses, then events, then requests.
    ...arrows.map((arrow) => ({ atMs: arrow.startMs, rank: arrow.kind === 'answer' ? 0 : 2, arrow, mark: undefined })),
    ...marks.map((mark) => ({ atMs: mark.atMs, rank: 1, arrow: undefined, mark })),
  ].sort((a, b) => a.atMs - b.atMs || a.rank - b.rank)
  const width = lanes.length * LANE_WIDTH + 70
  const height = TOP + rows.length * ROW_HEIGHT + 20
  const x = (store: string): number => 70 + LANE_WIDTH * (lanes.indexOf(store) + 0.5)
  const y = (row: number): number => TOP + ROW_HEIGHT * (row + 0.5)
  return h(
    'div.sequence',
    { tabindex: '0', role: 'group', 'aria-label': 'Sequence of the election' },
    h(
      'svg',
      { width, height, viewBox: `0 0 ${width} ${height}` },
      lanes.map((store) => [
        h('line.lane', {
          key: `lane ${store}`,
          class: palette.of(store),
          x1: x(store),
          x2: x(store),
          y1: TOP,
          y2: height,
        }),
        h('text.name', { key: `name ${store}`, x: x(store), y: 20 }, visible(store)),
      ]),
      rows.map(
        ({ atMs, arrow, mark }, row): Child => [
          h('text.time', { x: 4, y: y(row) + 4 }, `+${(atMs - fromMs).toFixed(0)} ms`),
          arrow !== undefined && arrowNode(arrow, x(arrow.from), x(arrow.to), y(row)),
          mark !== undefined && markNode(mark, x(mark.store), y(row)),
        ],
      ),
    ),
  )
}

function arrowNode(arrow: Arrow, from: number, to: number, y: number): VirtualNode {
  const sign = to > from ? 1 : -1
  const end = to - 6 * sign
  return h(
    'g.arrow',
    { class: arrow.isLost ? 'lost' : arrow.kind },
    h('line', { x1: from, x2: end, y1: y, y2: y }),
    h('path', { d: `M${end + 6 * sign} ${y} L${end - 4 * sign} ${y - 4} L${end - 4 * sign} ${y + 4} Z` }),
    h('text', { x: (from + to) / 2, y: y - 5 }, arrow.isLost ? `${arrow.label}, lost` : arrow.label),
  )
}

function markNode(mark: Mark, x: number, y: number): VirtualNode {
  return h(
    'g.mark',
    { class: mark.tone },
    h('circle', { cx: x, cy: y, r: 5 }),
    h('text', { x: x + 11, y: y + 4 }, visible(mark.label)),
  )
}
