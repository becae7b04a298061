/** The goals of `bench scale`. */
import type { Bound, RatioRule } from '../compare/index.ts'

const atLeast = (value: number): Bound => ({ kind: 'floor', value })

/** Relative to the same cluster with eight shards. */
export const MANY_SHARDS_RULES: readonly RatioRule[] = [
  { workload: 'http-put', metric: 'throughput', peer: 'baseline', goal: atLeast(0.85) },
  { workload: 'http-get', metric: 'throughput', peer: 'baseline', goal: atLeast(0.85) },
]

/** Relative to the same cluster without a slow disk. */
export const SLOW_DISK_RULES: readonly RatioRule[] = [
  { workload: 'http-put', metric: 'throughput', peer: 'baseline', goal: atLeast(0.8) },
  { workload: 'http-get', metric: 'throughput', peer: 'baseline', goal: atLeast(0.8) },
]

/** Results for three idle stores. */
export interface IdleFigures {
  readonly shards: number
  /** Processor time of all stores and the broker, in cores. */
  readonly cores: number
  /** Messages a second that one store sends another. */
  readonly messagesPerSecond: number
  /** Additional memory per shard, relative to a store with few shards; undefined if unavailable. */
  readonly bytesPerShard: number | undefined
  readonly startMs: number
  /** From the death of a store until every shard had a leader again. */
  readonly failoverMs: number
}

export interface Verdict {
  readonly what: string
  readonly reached: boolean
}

const CORES_MAX = 0.02
const MESSAGES_MAX = 10
const FAILOVER_MS_MAX = 3_000

export function idleVerdicts(figures: IdleFigures): Verdict[] {
  const { cores, messagesPerSecond, failoverMs } = figures
  const verdict = (value: number, max: number, what: string): Verdict => ({ what, reached: value <= max })
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`
  return [
    verdict(cores, CORES_MAX, `${(cores * 100).toFixed(1)} % of a core (goal: ${CORES_MAX * 100} %)`),
    verdict(
      messagesPerSecond,
      MESSAGES_MAX,
      `${messagesPerSecond.toFixed(1)} messages/s from one store to another (goal: ${MESSAGES_MAX})`,
    ),
    verdict(
      failoverMs,
      FAILOVER_MS_MAX,
      `${seconds(failoverMs)} until every shard of a killed store has a leader (goal: ${seconds(FAILOVER_MS_MAX)})`,
    ),
  ]
}

/** Results of full load followed by repeated kills. */
export interface FailoverFigures {
  readonly loadedMs: number
  /** Elections won during the load. */
  readonly elections: number
  /** For each kill, until every shard had taken a write. */
  readonly outagesMs: readonly number[]
}

const OUTAGE_MEDIAN_MS_MAX = 500
const OUTAGE_MS_MAX = 1_000

export function failoverVerdicts({ loadedMs, elections, outagesMs }: FailoverFigures): Verdict[] {
  const sorted = outagesMs.toSorted((one, other) => one - other)
  const outage = (ms = Number.NaN, which: string, maxMs: number): Verdict => ({
    what: `${(ms / 1000).toFixed(2)} s until every shard takes writes again, ${which} of ${sorted.length} (goal: ${maxMs / 1000} s)`,
    reached: ms <= maxMs,
  })
  return [
    {
      what: `${elections} spurious elections in ${loadedMs / 1000} s of full load (goal: none)`,
      reached: loadedMs > 0 && elections === 0,
    },
    outage(sorted[Math.floor(sorted.length / 2)], 'the median', OUTAGE_MEDIAN_MS_MAX),
    outage(sorted.at(-1), 'the worst', OUTAGE_MS_MAX),
  ]
}

/** Results of mass expiry under a foreground load. */
export interface EndingFigures {
  readonly keys: number
  /** The time between the first and the last expiry. */
  readonly spreadMs: number
  readonly calmP99Ms: number
  readonly p99Ms: number
  /** Failed foreground requests. */
  readonly failures: number
  /** The time from the last expiry until all keys were deleted. */
  readonly lateMs: number
}

const P99_GROWTH_MAX = 2
/** The allowed deletion delay. A burst gets longer, because deletions are paced to protect foreground requests. */
const LATE_MS_MAX = 5_000
const BURST_LATE_MS_MAX = 60_000

export function endingVerdicts(figures: EndingFigures): Verdict[] {
  const { keys, spreadMs, calmP99Ms, p99Ms, failures, lateMs } = figures
  const isBurst = spreadMs < BURST_LATE_MS_MAX / 2
  const lateMsMax = isBurst ? BURST_LATE_MS_MAX : LATE_MS_MAX
  const within = `${keys} keys that end within ${spreadMs / 1000} s`
  const growth = p99Ms / calmP99Ms
  return [
    {
      what: `${within}: p99 of others ${p99Ms.toFixed(1)} ms, ${growth.toFixed(1)} times that before (goal: ${P99_GROWTH_MAX})`,
      reached: growth <= P99_GROWTH_MAX,
    },
    { what: `${failures} requests of others failed (goal: none)`, reached: failures === 0 },
    {
      what: `the last of them is gone ${(lateMs / 1000).toFixed(1)} s after its end (goal: ${lateMsMax / 1000} s)`,
      reached: lateMs <= lateMsMax,
    },
  ]
}
