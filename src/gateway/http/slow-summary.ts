/** Summarises a slow request: its longest phase, the store involved and the likely cause. */

import type { SlowRequestDocument } from '../documents/index.ts'
import type { SlowParts } from './slow-request.ts'

type SlowFacts = Pick<
  SlowRequestDocument,
  'operation' | 'tookMs' | 'shard' | 'servedBy' | 'calls' | 'parts' | 'detours'
>

export function whereTimeWent(facts: SlowFacts): string {
  const { parts, tookMs, calls } = facts
  const receiving = facts.operation === undefined ? 'receiving the request, or ' : ''
  if (calls === 0) return `${seconds(tookMs)}: ${receiving}work that has no breakdown.`
  const [name, ms] = Object.entries(parts).reduce<readonly [string, number]>(
    (longest, part) => (part[1] > longest[1] ? part : longest),
    ['', 0],
  )
  const known = Object.values(parts).reduce((sum, part: number) => sum + part, 0)
  if (calls > 1 && tookMs - known > ms)
    return `${calls} shard requests took ${seconds(tookMs)} in total; no single one dominated.`
  return `${seconds(ms)} of ${seconds(tookMs)}: ${reasonOf(name as keyof SlowParts, facts)}.`
}

function reasonOf(part: keyof SlowParts, { operation, shard, servedBy, detours }: SlowFacts): string {
  const store = servedBy === undefined ? 'the store' : `store ${servedBy}`
  const its = shard === undefined ? 'the shard' : `shard ${shard}`
  switch (part) {
    case 'receiveMs':
      return operation === undefined
        ? 'receiving the request (slow client or busy gateway)'
        : 'starting the call (busy process, or waiting for memory)'
    case 'seekMs':
      return detours.length === 0
        ? `waiting for a leader of ${its}`
        : `failed attempts to reach ${its} (${tried(detours)})`
    case 'travelMs':
      return `round trip to ${store} (slow network or busy process)`
    case 'waitMs':
      return `queued behind other log writes on ${store} (busy disk or process)`
    case 'logMs':
      return `log write on ${store} (slow disk)`
    case 'replicateMs':
      return `replication to a quorum of ${its} (slow follower disks or network)`
    case 'commitMs':
      return `commit in ${its} (its leader, ${store}, reports no breakdown)`
    case 'confirmMs':
      return `read confirmation on ${store} (slow followers, pending writes or transaction locks in ${its})`
    case 'applyMs':
      return `reading or applying data of ${its} on ${store} (slow disk or apply backlog)`
    default:
      return 'unknown phase'
  }
}

const REASONS: Readonly<Record<string, string>> = {
  'no-answer': 'did not respond',
  'not-sent': 'was unreachable',
  NOT_LEADER: 'was not the leader',
  NOT_READY: 'was not ready or found a transaction lock',
  DRAINING: 'was stopping',
}

/** Lists failed attempts without duplicates. */
function tried(detours: SlowFacts['detours']): string {
  const descriptions = detours.map(({ store, reason }) => `${store} ${REASONS[reason] ?? `returned ${reason}`}`)
  return [...new Set(descriptions)].join(', ')
}

function seconds(ms: number): string {
  return ms < 1_000 ? `${Math.round(ms)} ms` : `${(ms / 1_000).toFixed(ms < 10_000 ? 1 : 0)} s`
}
