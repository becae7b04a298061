/** Turns the changes of a collection's keys into those of its records. */
import { invalidArgument, keyText, mapIterator, rejectUnknownFields, type WatchEvent } from '../../client/index.ts'
import { REQUEST_OPTIONS } from '../coordination.ts'
import type { Catalog } from './definition.ts'
import type { Layout } from './layout.ts'
import { partitionOfKey } from './partition-names.ts'
import { Master } from './partitions.ts'
import { skipsInvalid } from './queries.ts'
import { isUnreadable, type Records } from './records.ts'
import type { RecordEvent, RecordWatchOptions } from './types.ts'

export function watch<Value, Input>(
  catalog: Catalog,
  records: Records<Value, Input>,
  options: RecordWatchOptions,
): AsyncIterableIterator<RecordEvent<Value>> {
  const { client, layout } = catalog
  const open = (): AsyncIterator<WatchEvent> => {
    rejectUnknownFields(options, 'watch', ['id', 'from', 'initial', 'previous', 'onInvalid', ...REQUEST_OPTIONS])
    const { id, onInvalid: _, ...rest } = options
    skipsInvalid(options)
    if (catalog instanceof Master && id !== undefined)
      throw invalidArgument('an id is unique only within a partition', 'use partition(value).watch({ id })')
    const all = catalog instanceof Master ? { prefix: layout.partitions } : layout.allRecords
    const events = client.watch({ ...rest, ...(id === undefined ? all : { key: layout.record(id) }) })
    if (catalog.partitionBy === undefined) return events
    const verified = catalog.verify(options)
    return {
      next: async () => (await Promise.all([events.next(), verified]))[0],
      return: async () => (await events.return?.()) ?? { done: true, value: undefined },
    }
  }
  /** Returns undefined for a record that is skipped. */
  const decode = async (place: Layout, id: string, bytes: Uint8Array): Promise<{ value: Value } | undefined> => {
    try {
      return { value: await records.in(place).decode(id, bytes) }
    } catch (error) {
      if (skipsInvalid(options) && isUnreadable(error)) return undefined
      throw error
    }
  }
  const toEvent = async (event: WatchEvent): Promise<RecordEvent<Value> | undefined> => {
    if (event.type !== 'put' && event.type !== 'delete') return event
    const { key, previous, ...rest } = event
    const partition = catalog instanceof Master ? partitionOfKey(layout.name, key) : undefined
    const place = partition === undefined ? layout : layout.of(partition)
    const text = keyText(key)
    if (!text.startsWith(place.records) || text === place.records) return undefined
    const id = text.slice(place.records.length)
    const before = previous && (await decode(place, id, previous))
    const change = { ...(partition !== undefined && { partition }), id, ...(before && { previous: before.value }) }
    if (rest.type === 'delete') return { ...rest, ...change }
    const after = await decode(place, id, rest.value)
    return after && { ...rest, ...after, ...change }
  }
  return mapIterator(
    () => mapIterator(open, toEvent),
    (event) => event as RecordEvent<Value>,
    (event) => event === undefined,
  )
}
