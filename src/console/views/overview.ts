/** The overview: health, key metrics, the key space, stores, operators and recent events. */
import { allOperators, allShards, allStores, lastEvents, type Responder } from '../api/cluster.ts'
import { type Histogram, histogramSince, quantile, requestHistogram } from '../api/latency.ts'
import type { History, Shard, Status, Store } from '../api/shapes.ts'
import { clusterState } from '../app/cluster-state.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { GAP_MS, type Reading } from '../app/readings.ts'
import { link } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { paletteOf } from '../parts/charts/palette.ts'
import { sparkline } from '../parts/charts/sparkline.ts'
import { strip } from '../parts/charts/strip.ts'
import { recentActivity } from '../parts/cluster/activity.ts'
import { activityList } from '../parts/cluster/events.ts'
import { groupFindings } from '../parts/cluster/findings.ts'
import { diskText, lastSize, total, totalText, upOrSilent } from '../parts/cluster/known.ts'
import { movementCard } from '../parts/cluster/movements.ts'
import { operatorList } from '../parts/cluster/operators.ts'
import { card, greyedIfStale, heading, shown, storeLink, storeState, withCommands } from '../parts/components.ts'
import { bytes, count, plural, rate, seconds, span } from '../parts/format.ts'
import { visible } from '../parts/kv/keys.ts'

const HEADLINE_FINDINGS_MAX = 5
const EVENTS_SHOWN = 12
/** One move emits about fifty events, which become a single row. */
const EVENTS_LOADED = 300
const OPERATORS_SHOWN = 5
/** The age that a backup reports if it has no restore point; see `base/backup-status.ts`. */
const NO_BACKUP_AGE_SECONDS = 30 * 86_400

const SINCE = '10m'

const SHARDS_SHOWN = 20

const TONES: Readonly<Record<Disk['state'], string | undefined>> = {
  ample: undefined,
  filling: 'warn',
  full: 'bad',
  exhausted: 'bad',
}

export function openOverview(context: Context): Page {
  return new Overview(context)
}

class Overview implements Page {
  readonly title = 'Overview'
  readonly #context: Context
  readonly #status
  readonly #stores
  readonly #shards
  readonly #operators
  readonly #events
  #histogram: Histogram | undefined
  #quantiles: { readonly p50: number; readonly p99: number } | undefined
  #isMeasured = true

  constructor(context: Context) {
    this.#context = context
    const { client } = context
    this.#status = context.status
    this.#stores = new Loaded(context, 'stores', () => allStores(client))
    this.#shards = new Loaded(context, 'shards', () => allShards(client))
    this.#operators = new Loaded(context, 'operators', () => allOperators(client))
    this.#events = new Loaded(context, 'last events', () =>
      lastEvents(client, { level: 'info', limit: String(EVENTS_LOADED) }),
    )
  }

  async refresh(): Promise<void> {
    await Promise.all([
      this.#stores.load(),
      this.#shards.load(),
      this.#operators.load(),
      this.#events.load(),
      this.#measure(),
    ])
    const nowMs = this.#context.world.nowMs()
    if (this.#stores.value === undefined || this.#stores.ageSeconds !== undefined) return
    const { reads, writes } = totalLoad(this.#stores.value)
    const lastMs = this.#context.readings.of('reads').at(-1)?.atMs ?? 0
    if (nowMs - lastMs > GAP_MS) void backfillCurves(this.#context)
    this.#context.readings.add('reads', nowMs, reads)
    this.#context.readings.add('writes', nowMs, writes)
  }

  async #measure(): Promise<void> {
    const page = await this.#context.client.text('metrics').catch(() => undefined)
    const histogram = page === undefined ? undefined : requestHistogram(page)
    this.#isMeasured = page !== undefined
    this.#quantiles = undefined
    // The first scrape covers the gateway's whole uptime, so it is only a baseline.
    const before = this.#histogram
    this.#histogram = page === undefined ? undefined : (histogram ?? new Map())
    if (before === undefined || histogram === undefined) return
    const recent = histogramSince(before, histogram)
    const p50 = quantile(recent, 0.5)
    const p99 = quantile(recent, 0.99)
    if (p50 === undefined || p99 === undefined) return
    this.#quantiles = { p50, p99 }
    this.#context.readings.add('p99', this.#context.world.nowMs(), p99)
  }

  render(): Child {
    return [
      heading('Overview'),
      shown(this.#status, (status) => statusSummary(status, this.#status.ageSeconds)),
      greyedIfStale(this.#status, [
        differencesCard(this.#status.value?.consistency),
        movementCard(this.#status.value?.movements ?? []),
      ]),
      greyedIfStale(this.#stores, this.#figures()),
      this.#keySpace(),
      h(
        'div.columns',
        card(
          'Stores',
          shown(this.#stores, (stores) => this.#storeRows(stores)),
          greyedIfStale(this.#stores, zoneSummary(this.#stores.value ?? [])),
          h('p.muted', 'The counts include the placement group.'),
        ),
        card(
          h('span', 'Operators ', h('a.more', { href: link('operators') }, 'all')),
          shown(this.#operators, (operators) => operatorList(operators.slice(0, OPERATORS_SHOWN), this.#nowMs)),
        ),
      ),
      card(
        h('span', 'Recent events ', h('a.more', { href: link('events') }, 'all')),
        shown(this.#events, (events) =>
          activityList(recentActivity(events, this.#operators.value ?? [], EVENTS_SHOWN), this.#nowMs),
        ),
      ),
    ]
  }

  get #nowMs(): number {
    return this.#context.world.nowMs()
  }

  #figures(): VirtualNode {
    const { readings } = this.#context
    const stores = this.#stores.value
    const shards = this.#shards.value
    const { reads, writes } = totalLoad(stores ?? [])
    const silent = (stores ?? []).filter(({ load }) => load.readsPerSecond === null).length
    const scope = silent === 0 ? 'whole cluster' : `without ${plural(silent, 'store')}`
    const latency = this.#quantiles
    return h(
      'div.figures',
      figure(
        'Reads',
        stores === undefined ? '–' : rate(reads),
        scope,
        sparkline(readings.of('reads'), this.#nowMs, 'Reads per second, in units of up to 12 keys or 4 KiB'),
      ),
      figure(
        'Writes',
        stores === undefined ? '–' : rate(writes),
        scope,
        sparkline(readings.of('writes'), this.#nowMs, 'Writes per second, in keys or units of 4 KiB'),
      ),
      figure(
        'Latency, p99',
        latency === undefined ? '–' : seconds(latency.p99),
        latency === undefined
          ? this.#isMeasured
            ? 'no recent requests at this gateway'
            : 'not measured here'
          : `p50 ${seconds(latency.p50)}, at this gateway`,
        sparkline(readings.of('p99'), this.#nowMs, 'Latency'),
      ),
      shards === undefined ? figure('Data', '–', 'unknown') : dataFigure(shards),
      restorePointFigure(this.#status),
    )
  }

  #keySpace(): VirtualNode {
    const operators = this.#operators.value ?? []
    return card(
      h('span', 'Key space ', h('a.more', { href: link('shards') }, 'shard map')),
      shown(this.#shards, (shards) => {
        const palette = paletteOf(this.#stores.value, shards)
        return [strip(shards, { palette, operators }), palette.legend()]
      }),
    )
  }

  #storeRows(stores: readonly Store[]): VirtualNode {
    const palette = paletteOf(stores, [])
    return h(
      'ul.rows',
      stores.map((store) =>
        h(
          'li',
          { key: store.id },
          h('span.name', palette.swatch(store.id), storeLink(store.id)),
          storeState(store.state),
          h(
            'span.muted',
            store.labels.zone !== undefined && `zone ${visible(store.labels.zone)}, `,
            store.leaders !== null && `${plural(store.leaders, 'leader')}, `,
            plural(store.replicas, 'replica'),
          ),
          h('span.muted.last', upOrSilent(store)),
          diskBar(store.disk),
        ),
      ),
    )
  }
}

function statusSummary(status: Status, ageSeconds: number | undefined): VirtualNode {
  const { shards, operators, placement } = status
  const [tone, words] = clusterState(status, ageSeconds)
  const findings = groupFindings(status.findings ?? [])
  const stated = findings.filter(({ severity }) => severity !== 'info').slice(0, HEADLINE_FINDINGS_MAX)
  const headline =
    stated.length === 0
      ? status.health.replace(/^\w+(?=:)/, words)
      : `${words}: ${stated.map(({ message }) => message).join('; ')}`
  return h(
    'div.sentence',
    { class: tone, role: 'status' },
    h('span.dot', { class: tone }),
    h(
      'div',
      h('p', h('b', visible(headline), '.')),
      status.next !== null && h('p.next', withCommands(status.next)),
      findings.map(({ severity, code, message, advice }) =>
        h(
          'p.finding',
          h('code', visible(code)),
          ` ${severity}: ${stated.some((each) => each.code === code) ? 'see above' : visible(message)}. `,
          withCommands(advice.filter((each) => each !== status.next).join(' ')),
        ),
      ),
      status.tolerance !== undefined && h('p', `The cluster ${visible(status.tolerance.summary)}.`),
      h(
        'p.muted',
        `${status.stores.up} of ${plural(status.stores.total, 'store')} up · ${plural(shards.total, 'data shard')} and the placement group · `,
        operators.running !== null && `${plural(operators.running, 'operator')} running · `,
        ...(placement.leader === null
          ? ['no placement driver']
          : ['placement driver on ', storeLink(placement.leader)]),
        ` · version ${status.version}`,
      ),
      consistencySummary(status.consistency),
      shards.leaderless.length > 0 && h('p', 'Without a leader: ', shardLinks(shards.leaderless)),
      shards.underReplicated.length > 0 && h('p', 'Under-replicated: ', shardLinks(shards.underReplicated)),
    ),
  )
}

function zoneSummary(stores: readonly Store[]): Child {
  const members = stores.filter(({ state }) => state !== 'gone' && state !== 'registered')
  const zones = [...new Set(members.flatMap(({ labels }) => labels.zone ?? []))].sort().map((zone) => {
    const own = members.filter(({ labels }) => labels.zone === zone)
    return `${visible(zone)} (${own.filter(({ answers }) => answers).length} of ${own.length} up)`
  })
  return zones.length > 0 && h('p', `Zones: ${zones.join(' · ')}`)
}

const LINKS_MAX = 20

function shardLinks(ids: readonly number[]): Child {
  const more = ids.length - LINKS_MAX
  return [
    ids.slice(0, LINKS_MAX).map((id) => [h('a', { href: link('shards', String(id)) }, String(id)), ' ']),
    more > 0 && `and ${more} more`,
  ]
}

/** Uses the last known size of leaderless shards, so that an outage does not look like data loss. */
function dataFigure(shards: readonly Shard[]): VirtualNode {
  const sizes = shards.map((shard) => lastSize(shard, 'bytes'))
  const { sum, unknown } = total(shards.map((shard) => lastSize(shard, 'keys')))
  const notes = [
    (unknown === 0 || sum > 0) && `about ${count(sum)} ${sum === 1 ? 'key' : 'keys'}`,
    unknown > 0 && `${plural(unknown, 'shard')} unknown`,
  ]
  return figure('Data', totalText(sizes, bytes), notes.filter(Boolean).join(', '))
}

/** Only continuous backups and those with `--report` are known. The age keeps growing while the status cannot be refreshed. */
function restorePointFigure({ value: status, ageSeconds = 0 }: Loaded<Status>): VirtualNode {
  const name = 'Restore point age'
  const [newest] = [...(status?.backups ?? [])].sort((a, b) => a.ageSeconds - b.ageSeconds)
  if (newest === undefined) return figure(name, '–', status === undefined ? 'unknown' : 'no backup reported')
  const age = newest.ageSeconds < NO_BACKUP_AGE_SECONDS ? span(newest.ageSeconds + ageSeconds) : 'none'
  const location = h('span.location', { title: visible(newest.location) }, visible(newest.location))
  return status?.findings?.some(({ code, subject }) => code === 'backup-stale' && subject === newest.location)
    ? figure(name, h('span.stale', age), ['stale, in ', location])
    : figure(name, age, ['newest, in ', location])
}

function figure(name: string, value: Child, note: Child, shape?: VirtualNode): VirtualNode {
  return h('section.figure', h('h2', name), h('p.value', value), h('p.muted', note), shape)
}

function totalLoad(stores: readonly Store[]): { readonly reads: number; readonly writes: number } {
  return {
    reads: total(stores.map(({ load }) => load.readsPerSecond)).sum,
    writes: total(stores.map(({ load }) => load.writesPerSecond)).sum,
  }
}

/** Fills the sparklines for the time before the overview was opened. Without a metric history, the gap remains. */
async function backfillCurves({ client, readings, redraw }: Context): Promise<void> {
  const fetchHistory = (query: string): Promise<History> =>
    client.json<History>(`admin/history?since=${SINCE}&${query}`)
  try {
    const { store } = await client.json<Responder>('version')
    const [all, own] = await Promise.all([
      fetchHistory('figures=reads,proposals'),
      store !== null && fetchHistory(`figures=read_p99,write_p99&store=${encodeURIComponent(store)}`),
    ])
    readings.fill('reads', joined(all, ['reads'], sum))
    readings.fill('writes', joined(all, ['proposals'], sum))
    if (own !== false) readings.fill('p99', joined(own, ['read_p99', 'write_p99'], highest))
    redraw()
  } catch {
    // The gateway keeps no history, or is unreachable.
  }
}

function joined(
  { from, stepSeconds, stores }: History,
  names: readonly string[],
  join: (values: readonly number[]) => number,
): Reading[] {
  const columns = stores.flatMap(({ figures }) => names.map((name) => figures[name] ?? []))
  const steps = Math.max(0, ...columns.map(({ length }) => length))
  return Array.from({ length: steps }, (_, step) => step).flatMap((step) => {
    const values = columns.map((column) => column[step]).filter((value) => value !== null && value !== undefined)
    return values.length === 0
      ? []
      : [{ atMs: Date.parse(from) + (step + 1) * stepSeconds * 1000, value: join(values) }]
  })
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

function highest(values: readonly number[]): number {
  return Math.max(...values)
}

/** The results of the replica comparisons. */
function consistencySummary(consistency: Status['consistency']): Child {
  if (consistency === undefined) return null
  const { oldestCheckAgeSeconds, uncheckedShards, intervalSeconds } = consistency
  const parts = [
    oldestCheckAgeSeconds === null ? 'no check yet' : `oldest check ${span(oldestCheckAgeSeconds)} ago`,
    uncheckedShards > 0 && `${plural(uncheckedShards, 'shard')} unchecked`,
    intervalSeconds === 0 && 'scheduled checks are disabled',
  ]
  return h('p.muted', `Replica consistency: ${parts.filter(Boolean).join(' · ')}`)
}

/** Renders nothing unless replicas differ. */
function differencesCard(consistency: Status['consistency']): Child {
  const findings = consistency?.findings ?? []
  if (findings.length === 0) return null
  const rows = findings.slice(0, SHARDS_SHOWN).map(({ shard, groups }) =>
    h(
      'li',
      h('a.name', { href: link('shards', String(shard)) }, `Shard ${shard}`),
      h(
        'span',
        groups.map((stores, position) => [position > 0 && ' ≠ ', storeLinks(stores)]),
      ),
      h('code.last', `flotilla check consistency --shard ${shard}`),
    ),
  )
  const more = findings.length - rows.length
  return card('Replicas that differ', h('ul.rows', rows), more > 0 && h('p.muted', `and ${more} more`))
}

function storeLinks(stores: readonly string[]): Child {
  return stores.map((store, position) => [position > 0 && ', ', storeLink(store)])
}

type Disk = NonNullable<Store['disk']>

/**
 * A bar for the used share of a store's disk.
 *
 * Omitted if the disk is unknown, as for an unreachable store.
 */
function diskBar(disk: Disk | null): Child {
  if (disk === null || disk.capacityBytes === 0) return null
  const percent = Math.round(100 * (1 - disk.availableBytes / disk.capacityBytes))
  const free = `Free: ${diskText(disk)}`
  return h(
    'span.disk',
    { title: free },
    h(
      'span.bar',
      {
        class: TONES[disk.state],
        role: 'meter',
        'aria-label': 'Disk used',
        'aria-valuenow': String(percent),
        'aria-valuetext': `${percent}% used. ${free}`,
      },
      h('i', { style: { width: `${percent}%` } }),
    ),
    h('span.muted', `disk ${percent}%`),
  )
}
