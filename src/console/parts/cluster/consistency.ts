/** The results of the replica comparisons. */
import type { Status } from '../../api/shapes.ts'
import { link } from '../../app/route.ts'
import { type Child, h } from '../../dom/node.ts'
import { card, storeLink } from '../components.ts'
import { plural, span } from '../format.ts'

const SHARDS_SHOWN = 20

export function consistencySummary(consistency: Status['consistency']): Child {
  if (consistency === undefined) return null
  const { oldestCheckAgeSeconds, uncheckedShards, intervalSeconds } = consistency
  const parts = [
    oldestCheckAgeSeconds === null ? 'no check yet' : `oldest check ${span(oldestCheckAgeSeconds)} ago`,
    uncheckedShards > 0 && `${plural(uncheckedShards, 'shard')} unchecked`,
    intervalSeconds === 0 && 'scheduled checks are disabled',
  ]
  return h('p.muted', `Replica consistency: ${parts.filter(Boolean).join(' · ')}`)
}

/** Renders nothing unless replicas differ. */
export function differencesCard(consistency: Status['consistency']): Child {
  const findings = consistency?.findings ?? []
  if (findings.length === 0) return null
  const rows = findings.slice(0, SHARDS_SHOWN).map(({ shard, groups }) =>
    h(
      'li',
      h('a.name', { href: link('shards', String(shard)) }, `Shard ${shard}`),
      h(
        'span',
        groups.map((stores, position) => [position > 0 && ' ≠ ', storeLinks(stores)]),
      ),
      h('code.last', `flotilla check consistency --shard ${shard}`),
    ),
  )
  const more = findings.length - rows.length
  return card('Replicas that differ', h('ul.rows', rows), more > 0 && h('p.muted', `and ${more} more`))
}

function storeLinks(stores: readonly string[]): Child {
  return stores.map((store, position) => [position > 0 && ', ', storeLink(store)])
}
