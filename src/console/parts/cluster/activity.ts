/**
 * The overview's recent events, in which each operator is one row. Only its start and end events name the operator, so
 * the events of its steps are recognised by their type, shard and time. Warnings and errors keep their own rows.
 */
import type { EventRow, Operator } from '../../api/shapes.ts'

export type Activity =
  { readonly ts: string; readonly event: EventRow } | { readonly ts: string; readonly operator: Operator }

const STEP_EVENT = /^(?:election|leader|leadership|member|replica|snapshot|split|merge)_/
/** Stores emit these for each change of the shard map, without a shard id. */
const MAP_EVENTS = new Set(['map_updated', 'replicas_creating'])
const CLOCK_SKEW_MS = 1000
/** Stores remove replicas, and new shards elect leaders, shortly after the operator has ended. */
const AFTERMATH_MS = 5000

/** Returns the newest `limit` rows. */
export function recentActivity(events: readonly EventRow[], operators: readonly Operator[], limit: number): Activity[] {
  const matchers = operators.map((operator) => matcherOf(operator, events))
  const rows: Activity[] = [
    ...operators.map((operator) => ({ ts: operator.endedAt ?? operator.createdAt, operator })),
    ...events.filter((event) => !matchers.some((matches) => matches(event))).map((event) => ({ ts: event.ts, event })),
  ]
  return rows.sort((a, b) => Date.parse(b.ts) - Date.parse(a.ts)).slice(0, limit)
}

/** Returns a test of whether the operator's row stands for an event. */
function matcherOf(operator: Operator, events: readonly EventRow[]): (event: EventRow) => boolean {
  const fromMs = Date.parse(operator.createdAt) - CLOCK_SKEW_MS
  const toMs = operator.endedAt === null ? Number.POSITIVE_INFINITY : Date.parse(operator.endedAt) + AFTERMATH_MS
  const isDuring = ({ ts }: EventRow): boolean => Date.parse(ts) >= fromMs && Date.parse(ts) <= toMs
  const own = events.filter((event) => event.group === operator.shard && isDuring(event))
  const shards = new Set([operator.shard, ...own.flatMap(relatedShards)])
  return (event) => {
    const { type, level, group, data } = event
    if (type === 'operator_started' || type === 'operator_finished') return String(data.operator) === operator.id
    if (level !== 'info' || !isDuring(event)) return false
    if (type === 'admin_action')
      return Number(data.status) < 300 && String(data.path).startsWith(`/admin/shards/${operator.shard}/`)
    return MAP_EVENTS.has(type) || (STEP_EVENT.test(type) && group !== undefined && shards.has(group))
  }
}

/** The children of a split, or the other shard of a merge. */
function relatedShards({ type, data }: EventRow): number[] {
  if (type === 'split_applied') return (String(data.children).match(/\d+/g) ?? []).map(Number)
  if (type === 'merge_prepared') return [Number(data.target)]
  return type === 'merge_committed' ? [Number(data.source)] : []
}
