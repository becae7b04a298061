/** A compact event list. */
import type { EventRow } from '../../api/shapes.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import { badge, shardLink, timestampNode } from '../components.ts'
import { visible } from '../kv/keys.ts'
import { quantity } from '../quantity.ts'

const LEVEL_TONES: Readonly<Record<EventRow['level'], string>> = {
  debug: 'idle',
  info: 'plain',
  warn: 'warn',
  error: 'bad',
}

/** With `isOfOne`, all events belong to one shard, so its link is omitted. */
export function eventList(events: readonly EventRow[], nowMs: number, isOfOne = false): VirtualNode {
  if (events.length === 0) return h('p.empty', 'No events yet.')
  return h(
    'ul.rows.events',
    events.map((event) =>
      h(
        'li',
        { key: event.id },
        h('span.when.muted', timestampNode(event.ts, nowMs)),
        h('span.type', levelBadge(event.level), eventType(event.type)),
        h(
          'span.what',
          event.group !== undefined && !isOfOne && [shardLink(event.group), ' '],
          h('span.muted', `at ${visible(event.store)}${detail(event)}`),
        ),
      ),
    ),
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
