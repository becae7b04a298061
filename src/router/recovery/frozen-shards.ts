import { locate, type Shard, type ShardId } from '../../../shard-map/index.ts'
import type { Reply, ShardRequest } from '../../protocol/index.ts'
import type { Channel } from '../channel.ts'
import { ask } from './inventory.ts'
import type { Holder, ShardOutlook } from './plan.ts'
import type { RecoveryView } from './recovery-view.ts'

/**
 * Unfreezes shards whose merge operator may have been lost in a recovery. As in a normal rollback
 * (`src/placement/execution/merge-steps.ts`), the merge target is fenced first.
 */
const STEP_MS = 3_000

export async function releaseStopped(channel: Channel, { shards, survey }: RecoveryView): Promise<void> {
  const leaders = new Map<ShardId, Holder>()
  for (const outlook of shards) {
    const leader = leaderOf(outlook)
    if (leader !== undefined) leaders.set(outlook.shard.id, leader)
  }
  const change = (leader: Holder, request: ShardRequest): Promise<Reply | undefined> =>
    ask(channel, leader.store, request, STEP_MS)
  for (const source of leaders.values()) {
    if (source.merging === undefined) continue
    const heir = leaders.get(source.merging.id) ?? ownerOf(source.merging, leaders, survey.map)
    if (heir === undefined) continue
    const { id, epoch } = heir.shard
    const fenced = await change(heir, { kind: 'fence-merge', shard: id, epoch, source: source.shard.id })
    const target = fenced?.kind === 'shards' ? fenced.shards[0] : undefined
    // The fence is rejected if the merge has committed. The frozen shard is then removed normally.
    if (target === undefined) continue
    await change(source, { kind: 'rollback-merge', shard: source.shard.id, epoch: source.shard.epoch, target })
  }
}

function leaderOf({ holders }: ShardOutlook): Holder | undefined {
  return holders.find(({ leader, store }) => leader === store)
}

function ownerOf(
  { start }: Shard,
  leaders: ReadonlyMap<ShardId, Holder>,
  map: RecoveryView['survey']['map'],
): Holder | undefined {
  const owner = map === undefined || map.shards.length === 0 ? undefined : locate(map, start)
  return owner === undefined ? undefined : leaders.get(owner.id)
}
