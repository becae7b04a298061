/**
 * The snapshot workload: take a snapshot, wait while shards change and stores crash, then read it. `check/snapshots.ts`
 * checks its consistency. Its lists and accounts are also checked as a read-only transaction.
 */
import type { Key } from '../../../shard-map/index.ts'
import { type Clock, LIMITS, rangeContains, sleep } from '../../base/index.ts'
import type { Item } from '../../protocol/index.ts'
import type { Router, Snapshot } from '../../router/index.ts'
import { readChunks } from './bulk-operations.ts'
import { listsIn } from './list-transactions.ts'
import { decodeValue } from './padded-values.ts'
import type { OperationKind } from './planned-operation.ts'
import { isReserved } from './reserved-keys.ts'
import { balancesIn } from './transfers.ts'

interface Seen {
  readonly takenMs: number
  readonly items: readonly Item[]
}

export const SNAPSHOT: OperationKind = {
  weight: 3,
  draw({ client, keys, random, nowMs }) {
    const [one = '', other = ''] = [random.pick(keys), random.pick(keys)].sort()
    const isAll = random.chance(600) || one === other
    const range = { start: isAll ? '' : one, end: isAll ? undefined : other }
    const reading = { reverse: random.chance(400), itemsMax: random.between(1, 12), isByKey: random.chance(250) }
    const isChunked = !reading.isByKey && random.chance(330)
    const waitPart = random.chance(500) ? 0 : random.below(400) / 1000
    return {
      kind: isChunked ? 'chunked-snapshot' : 'snapshot',
      text: `snapshot ${range.start}..${range.end ?? ''}`,
      keys: [],
      async perform(router: Router, timeoutMs: number, clock: Clock): Promise<Seen> {
        const deadlineMs = clock.nowMs() + timeoutMs
        const left = (): { readonly timeoutMs: number } => ({ timeoutMs: Math.max(1, deadlineMs - clock.nowMs()) })
        const snapshot = await router.snapshot(range, { timeoutMs: timeoutMs / 2 })
        const takenMs = nowMs()
        await sleep(clock, waitPart * timeoutMs)
        const items = reading.isByKey
          ? await readKeys(snapshot, keys, left)
          : await (isChunked
              ? readChunks(snapshot, left)
              : readPages(snapshot, reading.reverse, reading.itemsMax, left))
        await snapshot.close()
        return { takenMs, items }
      },
      recordOutcome(recorder, { calledMs }, end) {
        if (end.kind !== 'response') return
        const { takenMs, items } = end.response as Seen
        const seen = items
          .filter(({ key }) => !isReserved(key))
          .sort((a, b) => (a.key < b.key ? -1 : 1))
          .map(({ key, value, revision }) => ({ key, value: decodeValue(value), revision }))
        if (!reading.isByKey) {
          // A snapshot must contain all of a transaction or none of it.
          const span = { calledMs, returnedMs: takenMs }
          const step = { kind: 'scan', ...range, found: listsIn(items) } as const
          recorder.transaction({ client, steps: [step], ...span, outcome: 'committed' })
          if (isAll) recorder.audit({ client, ...span, balances: balancesIn(items) })
        }
        recorder.snapshot({ client, ...range, calledMs, takenMs, items: seen })
        // Also record a read of each key.
        const page = {
          client,
          ...range,
          calledMs,
          returnedMs: takenMs,
          items: seen,
          itemsMax: Math.max(1, seen.length),
        }
        recorder.page({ ...page, reverse: false, next: undefined, stalenessMs: 0 })
      },
    }
  },
}

async function readKeys(
  snapshot: Snapshot,
  keys: readonly Key[],
  left: () => { readonly timeoutMs: number },
): Promise<readonly Item[]> {
  const requested = [...new Set(keys)].filter((key) => rangeContains(snapshot, key))
  const found = await snapshot.getMany(requested.slice(0, LIMITS.batchOpsMax), left())
  return found.flatMap((record, i) => (record === undefined ? [] : [{ key: requested[i] as Key, ...record }]))
}

async function readPages(
  snapshot: Snapshot,
  reverse: boolean,
  itemsMax: number,
  left: () => { readonly timeoutMs: number },
): Promise<readonly Item[]> {
  const items: Item[] = []
  let { start, end } = snapshot
  for (;;) {
    const page = await snapshot.scan({ start, end, reverse, keysOnly: false, itemsMax }, left())
    items.push(...page.items)
    if (page.next === undefined) return items
    if (reverse) end = page.next
    else start = page.next
  }
}
