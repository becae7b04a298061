/**
 * Aggregates events into timeline marks by type, store and step, so that a thousand elections after a restart become
 * one mark.
 */

import type { HistoryDocument } from '../../documents/index.ts'
import type { EventView } from '../../ports/history-port.ts'

export function marksOf(events: readonly EventView[], fromMs: number, stepMs: number): HistoryDocument['marks'] {
  const ordered = [...events].sort((left, right) => Date.parse(left.ts) - Date.parse(right.ts))
  const together = new Map<string, EventView[]>()
  for (const event of ordered) {
    const step = Math.floor((Date.parse(event.ts) - fromMs) / stepMs)
    const name = `${step} ${event.type} ${kindOf(event)} ${event.store}`
    const others = together.get(name)
    if (others === undefined) together.set(name, [event])
    else others.push(event)
  }
  return [...together.values()].map((group) => {
    const [first] = group as [EventView]
    const { ts, type, store } = first
    return { ts, type, store, count: group.length, text: textOf(first, group.length) }
  })
}

function kindOf({ data }: EventView): string {
  return typeof data.kind === 'string' ? data.kind : ''
}

function textOf(event: EventView, count: number): string {
  const { type, store, group, peer, data } = event
  const shard = group === undefined ? 'a shard' : `shard ${group}`
  switch (type) {
    case 'election_won':
      return count === 1 ? `${store} was elected for ${shard}` : `${store} was elected for ${count} shards`
    case 'operator_finished': {
      const what = `${kindOf(event).replaceAll('-', ' ')} of ${shard}`
      const state = data.state === 'finished' ? '' : ` ${String(data.state)}`
      return count === 1 ? `${what}${state}` : `${count} times ${kindOf(event).replaceAll('-', ' ')}`
    }
    case 'config_changed':
      return `settings changed: ${String(data.changes)}`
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
