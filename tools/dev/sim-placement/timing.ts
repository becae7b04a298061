/**
 * Measures the CPU time of each planning round and scheduler. Garbage collection pauses are reported separately,
 * because the model cluster shares the heap and causes most of them.
 */
import type { PlanWatch, SchedulerName } from '../../../shard-map/index.ts'

export interface Stopwatches {
  /** Elapsed time in milliseconds. */
  readonly stopwatch: () => number
  /** CPU milliseconds of all threads, including background compilation and garbage collection. */
  readonly cpuMs: () => number
  /** CPU milliseconds of the planning thread. */
  readonly threadMs: () => number
}

export interface RoundTime {
  readonly round: number
  /** The start time on `stopwatch`. */
  readonly fromMs: number
  readonly ms: number
  readonly cpuMs: number
  readonly threadMs: number
  /** The planning thread's CPU time per scheduler. */
  readonly bySchedulerMs: Readonly<Partial<Record<SchedulerName, number>>>
}

/** A garbage collection pause, timed on `stopwatch`. */
export interface Pause {
  readonly fromMs: number
  readonly ms: number
}

export interface Distribution {
  readonly mean: number
  readonly p99: number
  readonly max: number
}

export interface RoundSummary {
  readonly wallMs: Distribution
  readonly cpuMs: Distribution
  readonly threadMs: Distribution
  /** Garbage collection time per round. */
  readonly pauseMs: Distribution
  /** The planning thread's CPU time minus garbage collection. */
  readonly planningMs: Distribution
  /** The rounds with the highest planning time, in descending order. */
  readonly longest: readonly (RoundTime & { readonly pauseMs: number })[]
}

const LONGEST = 5

export class RoundTimer {
  readonly times: RoundTime[] = []
  readonly #watches: Stopwatches

  constructor(watches: Stopwatches) {
    this.#watches = watches
  }

  measure<T>(round: number, plan: (watch: PlanWatch) => T): T {
    const { stopwatch, cpuMs, threadMs } = this.#watches
    const bySchedulerMs: Partial<Record<SchedulerName, number>> = {}
    const fromMs = stopwatch()
    const cpuFromMs = cpuMs()
    const threadFromMs = threadMs()
    let last = threadFromMs
    const planned = plan((scheduler) => {
      const now = threadMs()
      bySchedulerMs[scheduler] = now - last
      last = now
    })
    const times = { ms: stopwatch() - fromMs, cpuMs: cpuMs() - cpuFromMs, threadMs: threadMs() - threadFromMs }
    this.times.push({ round, fromMs, ...times, bySchedulerMs })
    return planned
  }
}

/** Both lists must be in chronological order. */
export function summarize(times: readonly RoundTime[], pauses: readonly Pause[]): RoundSummary {
  let next = 0
  const rounds = times.map((time) => {
    const untilMs = time.fromMs + time.ms
    let pauseMs = 0
    for (; next < pauses.length; next++) {
      const { fromMs, ms } = pauses[next] as Pause
      if (fromMs >= untilMs) break
      pauseMs += Math.max(0, Math.min(untilMs, fromMs + ms) - Math.max(time.fromMs, fromMs))
    }
    return { ...time, pauseMs, planningMs: Math.max(0, time.threadMs - pauseMs) }
  })
  return {
    wallMs: distribution(rounds.map(({ ms }) => ms)),
    cpuMs: distribution(rounds.map(({ cpuMs }) => cpuMs)),
    threadMs: distribution(rounds.map(({ threadMs }) => threadMs)),
    pauseMs: distribution(rounds.map(({ pauseMs }) => pauseMs)),
    planningMs: distribution(rounds.map(({ planningMs }) => planningMs)),
    longest: [...rounds].sort((a, b) => b.planningMs - a.planningMs).slice(0, LONGEST),
  }
}

function distribution(times: readonly number[]): Distribution {
  const ascending = [...times].sort((a, b) => a - b)
  return {
    mean: times.reduce((a, b) => a + b, 0) / Math.max(1, times.length),
    p99: ascending[Math.floor(times.length * 0.99)] ?? 0,
    max: ascending.at(-1) ?? 0,
  }
}
