/**
 * Makes the totals that a mirror is about to disturb not ready, before its first write. The definitions that it copies
 * later are not ready either (`../sources/flotilla.ts`). Import this file dynamically, because it loads the recipes.
 */
import type { Key } from '../../../shard-map/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { keyOf } from '../../cli/index.ts'
import { type Put, splitBatches, writeIf } from '../batches.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { readEntries } from '../collections/finder.ts'
import { KnownTotals, newGeneration, ownersOf, withUnreadyTotals } from '../collections/known-totals.ts'
import { collectionOf, enclosingNames, mastersAround, totalsIn } from '../collections/names.ts'
import { DEFINITION } from '../keys.ts'

/** `span` is that of a prefix. */
export async function suspendTotals(target: ClusterConnection, span: KeySpan): Promise<void> {
  const enclosing = enclosingNames(span.start)
  const outside = new Set([...enclosing, ...enclosing.map(collectionOf), ...mastersAround(span.start)])
  await suspend(
    target,
    [...outside].map((name) => name + DEFINITION),
  )
  for await (const { items } of target.scanKeys(span))
    await suspend(
      target,
      items.map(keyOf).filter((key) => key.endsWith(DEFINITION)),
    )
}

async function suspend(target: ClusterConnection, keys: readonly Key[]): Promise<void> {
  const { session } = target
  const known = new KnownTotals()
  for (const [name, { value }] of await target.retry(() => readEntries(session, ownersOf(keys), DEFINITION)))
    known.add(name, value)
  for (let left = keys; left.length > 0;) {
    const stored = await target.retry(() => readEntries(session, left))
    const puts = stored.flatMap(([key, { value, revision }]): Put[] => {
      if (known.definedBy({ key, value }) === undefined || !totalsIn(value).some(({ ready }) => ready)) return []
      return [
        {
          kind: 'put',
          key,
          value: withUnreadyTotals(value, newGeneration()),
          condition: { kind: 'revision', revision },
        },
      ]
    })
    const failed: Put[] = []
    for (const batch of splitBatches(puts)) failed.push(...(await target.retry(() => writeIf(session, batch))))
    left = failed.map(({ key }) => key)
  }
}
