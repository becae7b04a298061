/** Reports the shards whose replicas are known to differ. */
import type { ConsistencyDocument } from '../../protocol/index.ts'
import type { FindingDocument } from '../documents/index.ts'
import { finding } from './findings.ts'
import { listed } from './phrases.ts'

export function consistencyFindings(consistency: ConsistencyDocument | undefined): FindingDocument[] {
  const shards = (consistency?.findings ?? []).map(({ shard, groups, replaced }) => {
    const stores = groups.map((group) => group.join(', ')).join(' | ')
    return `shard ${shard} (${stores}${replaced.length === 0 ? '' : `; no longer on ${listed(replaced)}`})`
  })
  return shards.length === 0 ? [] : [finding('replicas-differ', 'shards', `the replicas of ${listed(shards)} differ`)]
}
