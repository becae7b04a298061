/**
 * `GET /admin/history`: up to two weeks of metrics for all stores, with elections, losses of quorum, operators,
 * restarts and setting changes on the same time axis.
 */
import { z } from 'zod'
import { type CsvValue, csvText, type EventType, FIGURE_NAMES, FIGURES, type FigureName } from '../../../base/index.ts'
import type { HistoryDocument } from '../../documents/index.ts'
import { invalidArgument } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import { operating } from '../../openapi/admin-definitions.ts'
import type { Handler, RouteDefinition } from '../../openapi/route-definition.ts'
import type { GatewayOptions } from '../../options.ts'
import type { EventView, QueryDiagnostics } from '../../ports/history-port.ts'
import { listAuditLog } from './audit-log.ts'
import { sendCsv, wantsCsv } from './events.ts'
import { queryStores } from './fan-out.ts'
import * as schemas from './schemas.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const KEPT_MS = 14 * 24 * HOUR_MS
const SINCE_MS_DEFAULT = HOUR_MS
export const POINTS_MAX = 1_000
const POINTS_DEFAULT = 240
const FINEST_MS = 10_000
const WRITTEN_AFTER_MS = 500
/** Round step sizes. Each is a multiple of a stored resolution: ten seconds or two minutes. */
const STEPS_MS = [
  FINEST_MS,
  20_000,
  30_000,
  ...[1, 2, 4, 10, 20, 30, 60, 120, 240, 720, 1_440, 2_880, 10_080, 20_160].map((count) => count * MINUTE_MS),
]

/** The marks that the audit log supplies, also for stores that have left and for storeless gateways. */
const CHANGE_MARKS: readonly EventType[] = [
  'config_changed',
  'formats_raised',
  'operator_finished',
  'token_created',
  'token_revoked',
]

interface Axis {
  readonly fromMs: number
  readonly untilMs: number
  readonly stepMs: number
  readonly steps: number
}

/** One store's response. */
interface StoreHistory {
  readonly figures?: Readonly<Record<string, readonly (number | null)[]>>
  readonly marks?: readonly EventView[]
}

export function historyRoutes(options: GatewayOptions): RouteDefinition[] {
  return [
    operating({
      path: '/admin/history',
      handler: showHistory(options.recall),
      operationId: 'showHistory',
      summary: 'Get up to two weeks of metrics and notable events for all stores',
      parameters: [
        {
          in: 'query',
          name: 'figures',
          description: 'Comma-separated metric names, such as write_p99,sync_p99',
        },
        { in: 'query', name: 'store', description: 'Query only the store with this id' },
        { in: 'query', name: 'since', description: 'ISO 8601, or a duration such as 6h; 1h by default' },
        { in: 'query', name: 'until', description: 'ISO 8601, or a duration; now by default' },
        {
          in: 'query',
          name: 'points',
          description: 'The maximum number of steps; 240 by default',
          schema: z.int().min(1).max(POINTS_MAX),
        },
        { in: 'query', name: 'format', description: 'json by default', schema: z.enum(['json', 'csv']) },
      ],
      responses: [
        {
          status: 200,
          description: 'Metrics and events on a common time axis',
          content: [{ type: 'application/json', schema: schemas.history }, { type: 'text/csv; charset=utf-8' }],
        },
      ],
    }),
  ]
}

export function showHistory(recall: QueryDiagnostics | undefined): Handler {
  return async (exchange) => {
    const names = namesOf(exchange)
    const isCsv = wantsCsv(exchange)
    const axis = axisOf(exchange)
    const only = exchange.query.text('store')
    const { answers, missing } = await queryStores(exchange, recall, 'history', { ...axis, names }, only)
    const audit = await listAuditLog(exchange, {
      types: isCsv ? [] : CHANGE_MARKS,
      filter: { sinceMs: axis.fromMs },
      only,
      reachable: answers.map(({ store }) => store),
    })
    const histories = answers
      .map(({ store, document }) => ({ store, ...(document as StoreHistory) }))
      .sort((left, right) => (left.store < right.store ? -1 : 1))
    const changes = audit.records.filter(({ ts }) => Date.parse(ts) <= axis.untilMs).reverse()
    const changeIds = new Set(changes.map(({ id }) => id))
    const others = histories.flatMap(({ marks = [] }) => marks).filter(({ id }) => !changeIds.has(id))
    const history: HistoryDocument = {
      from: new Date(axis.fromMs).toISOString(),
      to: new Date(axis.fromMs + axis.steps * axis.stepMs).toISOString(),
      stepSeconds: axis.stepMs / 1000,
      units: Object.fromEntries(names.map((name) => [name, FIGURES[name].unit])),
      stores: histories.map(({ store, figures = {} }) => ({ store, figures })),
      marks: marksOf([...others, ...changes], axis.fromMs, axis.stepMs),
      missing: [...missing, ...audit.missing],
    }
    if (isCsv) sendCsv(exchange, csvOf(history, names), missing)
    else exchange.sendJson(200, history)
  }
}

function namesOf(exchange: Exchange): readonly FigureName[] {
  const requested = exchange.query.text('figures')?.split(',')
  if (requested === undefined) return FIGURE_NAMES
  const names = FIGURE_NAMES.filter((name) => requested.includes(name))
  const unknown = requested.find((name) => !names.some((known) => known === name))
  if (unknown === undefined) return names
  throw invalidArgument('figures contains an unknown metric', `Known metrics: ${FIGURE_NAMES.join(', ')}.`)
}

/** Chooses a step that covers the requested period within the requested number of points. */
function axisOf(exchange: Exchange): Axis {
  const { query, services } = exchange
  const nowMs = services.clock.wallMs()
  const untilMs = Math.min(nowMs, query.timestamp('until', nowMs, KEPT_MS) ?? nowMs)
  const sinceMs = Math.max(nowMs - KEPT_MS, query.timestamp('since', nowMs, KEPT_MS) ?? untilMs - SINCE_MS_DEFAULT)
  if (sinceMs >= untilMs) throw invalidArgument('since must be before until', 'History is retained for two weeks.')
  const points = query.count('points', POINTS_MAX) ?? POINTS_DEFAULT
  const stepMs = STEPS_MS.find((ms) => (untilMs - sinceMs) / ms <= points) ?? (STEPS_MS.at(-1) as number)
  const fromMs = Math.floor(sinceMs / stepMs) * stepMs
  // Stores record a sample only after its step has ended.
  const knownMs = Math.floor((untilMs - WRITTEN_AFTER_MS) / FINEST_MS) * FINEST_MS
  return { fromMs, untilMs, stepMs, steps: Math.max(1, Math.ceil((knownMs - fromMs) / stepMs)) }
}

/** One row per step and store. */
function csvOf({ from, stepSeconds, stores }: HistoryDocument, names: readonly string[]): string {
  const fromMs = Date.parse(from)
  const rows = stores.flatMap(({ store, figures }) =>
    (figures[names[0] ?? ''] ?? []).map((_, step): CsvValue[] => [
      new Date(fromMs + step * stepSeconds * 1000).toISOString(),
      store,
      ...names.map((name) => figures[name]?.[step]),
    ]),
  )
  return csvText(
    ['ts', 'store', ...names],
    rows.sort((left, right) => (String(left[0]) < String(right[0]) ? -1 : 1)),
  )
}

/**
 * Aggregates the events of one store and step that differ only in their shard, so that a thousand elections after a
 * restart become one mark.
 */
export function marksOf(events: readonly EventView[], fromMs: number, stepMs: number): HistoryDocument['marks'] {
  const ordered = [...events].sort((left, right) => Date.parse(left.ts) - Date.parse(right.ts))
  const together = new Map<string, EventView[]>()
  for (const event of ordered) {
    const step = Math.floor((Date.parse(event.ts) - fromMs) / stepMs)
    const name = `${step} ${event.store} ${likenessOf(event)}`
    const others = together.get(name)
    if (others === undefined) together.set(name, [event])
    else others.push(event)
  }
  return [...together.values()].map((group) => {
    const [first] = group as [EventView]
    const { ts, type, store } = first
    return { ts, type, store, count: group.length, text: groupText(first, group) }
  })
}

/** Equal for the events that one mark may stand for. The order of setting changes matters, so each has its own. */
function likenessOf(event: EventView): string {
  return event.type === 'config_changed' ? `${event.type} ${String(event.data.version)}` : textOf(event, '')
}

function groupText(first: EventView, events: readonly EventView[]): string {
  const shards = new Set(events.map(({ group }) => group)).size
  const one = first.group === undefined ? 'a shard' : `shard ${first.group}`
  const text = textOf(first, shards === 1 ? one : `${shards} shards`)
  return events.length > shards ? `${text} (${events.length} times)` : text
}

function textOf({ type, store, group, peer, data }: EventView, shards: string): string {
  switch (type) {
    case 'election_won':
      return `${store} was elected for ${shards}`
    case 'quorum_lost':
      return `${store} lost the quorum of ${shards}`
    case 'leaders_missing':
      return `${store} finds no quorum for ${String(data.replicas)} of its shards`
    case 'leaders_restored':
      return `every shard on ${store} has a leader again`
    case 'operator_finished': {
      const subject = group === undefined && peer !== undefined ? peer : shards
      const state = data.state === 'finished' ? '' : ` ${String(data.state)}`
      return `${String(data.kind).replaceAll('-', ' ')} of ${subject}${state}`
    }
    case 'config_changed':
      return `settings changed: ${String(data.changes)}`
    case 'token_created':
      return `token ${String(data.name)} created`
    case 'token_revoked':
      return `token ${String(data.name)} revoked`
    case 'node_started':
      return `${store} started, version ${String(data.version)}`
    case 'node_stopping':
      return `${store} is stopping`
    case 'store_suspected':
      return `${peer ?? 'a store'} became unreachable`
    case 'store_down':
      return `${peer ?? 'a store'} was marked down`
    case 'store_up':
      return `${peer ?? 'a store'} is reachable again`
    default:
      return `${type.replaceAll('_', ' ')} on ${store}`
  }
}
