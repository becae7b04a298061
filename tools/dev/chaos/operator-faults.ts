/** Administrative actions under load: leader transfers and replica moves. */
import type { Fault } from './fault.ts'
import { move } from './move-fault.ts'

const MOVES_MAX = 6

const transfer: Fault = {
  name: 'transfer',
  weight: 2,
  async run(chaos, random, mark) {
    const via = random.pick(chaos.sound)
    if (via === undefined) return 'not now'
    mark.begins(`leader transfers through ${via}`)
    for (let count = random.between(1, MOVES_MAX); count > 0; count--) {
      // Concurrent faults may make a transfer fail, which is acceptable.
      try {
        const shard = random.pick(await chaos.cluster.shards(via))
        const store = random.pick(shard?.replicas ?? [])?.store
        if (shard === undefined || store === undefined) continue
        await chaos.cluster.http(via, {
          method: 'POST',
          path: `/admin/shards/${shard.id}/transfer-leader`,
          headers: { 'Flotilla-Timeout-Ms': '2000' },
          body: JSON.stringify({ store }),
        })
      } catch {
        // As above.
      }
    }
    mark.ends()
    return 'done'
  },
}

export const OPERATOR_FAULTS: readonly Fault[] = [transfer, move]
