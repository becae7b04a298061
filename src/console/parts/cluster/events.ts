/** Compact event lists. */
import type { EventRow, Operator } from '../../api/shapes.ts'
import { link } from '../../app/route.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import { badge, shardLink, timestampNode } from '../components.ts'
import { visible } from '../kv/keys.ts'
import { quantity } from '../quantity.ts'
import type { Activity } from './activity.ts'
import { operatorSubject } from './operators.ts'

const LEVEL_TONES: Readonly<Record<EventRow['level'], string>> = {
  debug: 'idle',
  info: 'plain',
  warn: 'warn',
  error: 'bad',
}

/** Lists the events of one shard, so its link is omitted. */
export function shardEventList(events: readonly EventRow[], nowMs: number): VirtualNode {
  return rowList(events.map((event) => eventRow(event, nowMs, true)))
}

export function activityList(rows: readonly Activity[], nowMs: number): VirtualNode {
  return rowList(
    rows.map((row) => ('event' in row ? eventRow(row.event, nowMs, false) : operatorRow(row.operator, row.ts, nowMs))),
  )
}

function rowList(rows: readonly VirtualNode[]): VirtualNode {
  return rows.length === 0 ? h('p.empty', 'No events yet.') : h('ul.rows.events', rows)
}

function eventRow(event: EventRow, nowMs: number, isOfOne: boolean): VirtualNode {
  return h(
    'li',
    { key: event.id },
    h('span.when.muted', timestampNode(event.ts, nowMs)),
    h('span.type', levelBadge(event.level), eventType(event.type)),
    h(
      'span.what',
      event.group !== undefined && !isOfOne && [shardLink(event.group), ' '],
      h('span.muted', `at ${visible(event.store)}${detail(event)}`),
    ),
  )
}

function operatorRow(operator: Operator, ts: string, nowMs: number): VirtualNode {
  const { id, kind, state, error, reason } = operator
  return h(
    'li',
    { key: `operator ${id}` },
    h('span.when.muted', timestampNode(ts, nowMs)),
    h(
      'span.type',
      state === 'failed' && levelBadge('warn'),
      h('a', { href: link('operators', id ?? '') }, visible(kind)),
      ` ${state}`,
    ),
    h('span.what', operatorSubject(operator), ' ', h('span.muted', visible(error ?? reason))),
  )
}

function detail(event: EventRow): string {
  const detailText = eventDetail(event)
  return detailText === '' ? '' : `: ${detailText}`
}

export function levelBadge(level: EventRow['level']): Child {
  return level === 'info' ? null : badge(level, LEVEL_TONES[level] ?? 'plain')
}

/** Formats `leader_changed` as "leader changed". */
export function eventType(type: string): string {
  return visible(type).replaceAll('_', ' ')
}

/** Formats an event's fields, other than its type and group, as one line. */
export function eventDetail(event: EventRow): string {
  const parts: string[] = []
  if (event.peer !== undefined) parts.push(`peer ${event.peer}`)
  if (event.term !== undefined) parts.push(`term ${event.term}`)
  if (event.index !== undefined) parts.push(`index ${event.index}`)
  for (const [name, value] of Object.entries(event.data)) parts.push(quantity(name, value))
  return visible(parts.join(' · '))
}
