/** Renders `flotilla shard map`: one row per shard in key order, and one column per store. */
import type { ShardDocument } from '../../../src/gateway/documents/index.ts'
import { displayBound, formatTable } from '../../cli/index.ts'

/** Width of the largest shard's bar. */
const BAR_WIDTH = 12

/** `shards` must be in key order. */
export function shardMapText(shards: readonly ShardDocument[]): string {
  const data = shards.filter((shard) => shard.kind !== 'placement')
  const stores = [...new Set(shards.flatMap(({ replicas }) => replicas.map(({ store }) => store)))].sort()
  const sizeOf = ({ bytes, lastKnown }: ShardDocument): number => bytes ?? lastKnown?.bytes ?? 0
  const bytesMax = Math.max(1, ...data.map(sizeOf))
  return formatTable(data, [
    { name: 'from', value: ({ start }) => (start ? displayBound(start) : '(lowest)') },
    { name: 'shard', value: ({ id }) => id, align: 'right' },
    { name: 'size', value: (shard) => '#'.repeat(Math.max(1, Math.round((sizeOf(shard) / bytesMax) * BAR_WIDTH))) },
    ...stores.map((store) => ({ name: store, value: (shard: ShardDocument) => roleOn(shard, store) })),
  ])
}

function roleOn({ leader, replicas }: ShardDocument, store: string): string {
  const replica = replicas.find((each) => each.store === store)
  if (replica === undefined) return '.'
  if (leader === store) return 'leader'
  return replica.role === 'voter' ? 'voter' : replica.role
}
