/** The workloads and bounds of `compare`. */
import { type TransactionShape, YCSB_MIXES, type YcsbMix } from '../load/index.ts'
import type { Access, SystemName } from '../systems/index.ts'

export interface Workload {
  readonly name: string
  readonly title: string
  readonly access: Access
  readonly lanes: number
  readonly readRatio: number
  /** If set, replaces puts and gets, and `readRatio` is ignored. */
  readonly transaction?: TransactionShape
  /** If set, replaces the uniform puts and gets. */
  readonly ycsb?: YcsbMix
  /** Measured directly after a fresh start, without warm-up. */
  readonly isCold?: true
}

export const WORKLOADS: readonly Workload[] = [
  { name: 'http-put', title: 'HTTP put @64', access: 'http', lanes: 64, readRatio: 0 },
  { name: 'http-get', title: 'HTTP get @64', access: 'http', lanes: 64, readRatio: 1 },
  { name: 'http-put-leaders', title: 'HTTP put @64, leaders', access: 'http-leaders', lanes: 64, readRatio: 0 },
  { name: 'http-get-leaders', title: 'HTTP get @64, leaders', access: 'http-leaders', lanes: 64, readRatio: 1 },
  { name: 'http-mix', title: 'HTTP mix 50/50 @64', access: 'http', lanes: 64, readRatio: 0.5 },
  { name: 'http-put-1', title: 'HTTP put @1', access: 'http', lanes: 1, readRatio: 0 },
  { name: 'http-get-1', title: 'HTTP get @1', access: 'http', lanes: 1, readRatio: 1 },
  { name: 'native-put', title: 'native put @64', access: 'native', lanes: 64, readRatio: 0 },
  { name: 'native-get', title: 'native get @64', access: 'native', lanes: 64, readRatio: 1 },
  { name: 'client-put', title: 'client put @64', access: 'client', lanes: 64, readRatio: 0 },
  { name: 'client-get', title: 'client get @64', access: 'client', lanes: 64, readRatio: 1 },
  { name: 'client-put-1', title: 'client put @1', access: 'client', lanes: 1, readRatio: 0 },
  { name: 'client-get-1', title: 'client get @1', access: 'client', lanes: 1, readRatio: 1 },
  { name: 'cold-put', title: 'HTTP put @64, just started', access: 'http', lanes: 64, readRatio: 0, isCold: true },
  { name: 'cold-get', title: 'HTTP get @64, just started', access: 'http', lanes: 64, readRatio: 1, isCold: true },
  ...transactions('one-shard', false),
  ...transactions('one-shard', true),
  ...transactions('several-shards', false),
  ...transactions('several-shards', true),
]

function transactions(place: TransactionShape['place'], isHot: boolean): Workload[] {
  const [name, title] = place === 'one-shard' ? ['', ''] : ['-shards', ', shards']
  // Transactions on a hot key serialise, so more lanes would only measure conflicts.
  const lanes = isHot ? 8 : 64
  return [2, 10].map((keys) => ({
    name: `txn-${keys}${name}${isHot ? '-hot' : ''}`,
    title: `txn ${keys} keys${title}${isHot ? ', hot' : ''} @${lanes}`,
    access: 'http',
    lanes,
    readRatio: 0,
    transaction: { keys, place, isHot },
  }))
}

/** These run only on request, because they need a large data set. */
export const YCSB_WORKLOADS: readonly Workload[] = [...ycsbWorkloads('http'), ...ycsbWorkloads('client')]

function ycsbWorkloads(access: 'http' | 'client'): Workload[] {
  const [name, title] = access === 'http' ? ['ycsb', 'YCSB'] : ['client-ycsb', 'client YCSB']
  return Object.entries(YCSB_MIXES).map(([letter, ycsb]) => ({
    name: `${name}-${letter}`,
    title: `${title} ${letter.toUpperCase()} @64`,
    access,
    lanes: 64,
    readRatio: ycsb.readRatio,
    ycsb,
  }))
}

const GROUPS = ['txn', 'ycsb', 'client', 'client-ycsb'] as const

/** The workload names, followed by the group names. */
export const WORKLOAD_WORDS = [...[...WORKLOADS, ...YCSB_WORKLOADS].map(({ name }) => name), ...GROUPS]

export function isWanted(workload: Workload, words: readonly string[] | undefined): boolean {
  if (words === undefined) return workload.ycsb === undefined
  return words.some((word) => word === workload.name || word === groupOf(workload))
}

function groupOf({ access, transaction, ycsb }: Workload): (typeof GROUPS)[number] | undefined {
  if (access === 'client') return ycsb === undefined ? 'client' : 'client-ycsb'
  if (ycsb !== undefined) return 'ycsb'
  return transaction === undefined ? undefined : 'txn'
}

/** `spread`: p99 over p50. */
export type Metric = 'throughput' | 'p50' | 'spread'

export interface Bound {
  readonly kind: 'floor' | 'ceiling'
  readonly value: number
}

/** Flotilla's figure divided by the peer's; without a peer, Flotilla's alone. */
export interface RatioRule {
  readonly workload: string
  readonly metric: Metric
  readonly peer?: SystemName
  /** A required bound. Without one, the ratio is informational. */
  readonly bound?: Bound
  /** A target that is reported but not enforced. */
  readonly goal?: Bound
}

const atLeast = (value: number): Bound => ({ kind: 'floor', value })
const atMost = (value: number): Bound => ({ kind: 'ceiling', value })

export const YCSB_RULES = YCSB_WORKLOADS.map(
  ({ name }): RatioRule => ({ workload: name, metric: 'throughput', peer: 'etcd' }),
)

export const RATIO_RULES: readonly RatioRule[] = [
  { workload: 'http-put', metric: 'throughput', peer: 'etcd', bound: atLeast(1.5), goal: atLeast(2) },
  { workload: 'http-get', metric: 'throughput', peer: 'etcd', bound: atLeast(1.5), goal: atLeast(2.5) },
  { workload: 'http-put-leaders', metric: 'throughput', peer: 'etcd', bound: atLeast(1.5), goal: atLeast(2) },
  { workload: 'http-get-leaders', metric: 'throughput', peer: 'etcd', bound: atLeast(1.5), goal: atLeast(2.5) },
  { workload: 'http-mix', metric: 'throughput', peer: 'etcd' },
  { workload: 'http-put', metric: 'spread', goal: atMost(2.5) },
  { workload: 'http-put-1', metric: 'p50', peer: 'etcd', bound: atMost(1.2), goal: atMost(0.8) },
  { workload: 'http-get-1', metric: 'p50', peer: 'etcd', bound: atMost(1.2), goal: atMost(0.5) },
  { workload: 'native-put', metric: 'throughput', peer: 'jetstream', bound: atLeast(1), goal: atLeast(2) },
  { workload: 'native-get', metric: 'throughput', peer: 'jetstream', goal: atLeast(3) },
  { workload: 'native-put', metric: 'throughput', peer: 'jetstream-fsync' },
  { workload: 'native-get', metric: 'throughput', peer: 'jetstream-fsync' },
  { workload: 'http-put', metric: 'throughput', peer: 'etcd-json' },
  { workload: 'http-get', metric: 'throughput', peer: 'etcd-json' },
  { workload: 'client-put', metric: 'throughput', peer: 'etcd', goal: atLeast(5) },
  { workload: 'client-get', metric: 'throughput', peer: 'etcd', goal: atLeast(10) },
  { workload: 'client-put-1', metric: 'throughput', peer: 'etcd', goal: atLeast(1) },
  { workload: 'client-get-1', metric: 'throughput', peer: 'etcd', goal: atLeast(1.8) },
  { workload: 'cold-put', metric: 'throughput', peer: 'etcd', goal: atLeast(2) },
  { workload: 'cold-get', metric: 'throughput', peer: 'etcd', goal: atLeast(2.5) },
  ...WORKLOADS.flatMap(({ name, transaction }): RatioRule[] => {
    if (transaction === undefined) return []
    const goal = atLeast(transaction.place === 'one-shard' ? 2 : 1)
    return [{ workload: name, metric: 'throughput', peer: 'etcd', goal }]
  }),
]
