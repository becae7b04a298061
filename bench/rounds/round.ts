/** One measurement of concurrent callers, and the table cells that summarise several. */
import type { Clock } from '../../src/base/index.ts'
import { median, medianWithRange } from '../compare/index.ts'
import { LatencyRecorder, type LatencySummary } from '../load/index.ts'
import { OperatingError, WrongResult } from '../operating-error.ts'

export interface Round {
  /** Failed calls do not count. */
  readonly operationsPerSecond: number
  /** Failed calls count, because their callers have waited too. */
  readonly latency: LatencySummary
  /** The number of failed calls, by error code. */
  readonly errors: Readonly<Record<string, number>>
}

/** Each caller runs one operation after another. Rejects on a wrong result, or if every call fails. */
export async function measureRound(
  operation: () => Promise<unknown>,
  callers: number,
  durationMs: number,
  clock: Pick<Clock, 'nowMs'>,
): Promise<Round> {
  const latencies = new LatencyRecorder()
  const errors: Record<string, number> = {}
  const startMs = clock.nowMs()
  let succeeded = 0
  let lastError: unknown
  let wrong: WrongResult | undefined
  const call = async (): Promise<void> => {
    let beganMs = clock.nowMs()
    do {
      try {
        await operation()
        succeeded++
      } catch (error) {
        if (error instanceof WrongResult) wrong ??= error
        const code = codeOf(error)
        errors[code] = (errors[code] ?? 0) + 1
        lastError = error
      }
      const nowMs = clock.nowMs()
      latencies.record(nowMs - beganMs)
      beganMs = nowMs
    } while (beganMs - startMs < durationMs && wrong === undefined)
  }
  await Promise.all(Array.from({ length: callers }, call))
  if (wrong !== undefined) throw wrong
  if (succeeded === 0) throw new OperatingError(`every operation failed: ${String(lastError)}`)
  return { operationsPerSecond: (1000 * succeeded) / (clock.nowMs() - startMs), latency: latencies.summary(), errors }
}

function codeOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  return 'code' in error ? String(error.code) : error.constructor.name
}

/** `rate` is the unit of the rate, such as `ops/s`. */
export function columns(rate: string): string[] {
  return [rate, 'p50 ms', 'p99 ms', 'slowest ms', 'errors']
}

export function ratioColumns(rate: string, baseline: string): string[] {
  return [`${rate} over ${baseline}`, `p99 over ${baseline}`]
}

/** The cells under `columns`. The rate and the percentiles are medians; the others cover all rounds. */
export function cellsOf(rounds: readonly Round[]): string[] {
  const errors = new Map<string, number>()
  for (const [code, count] of rounds.flatMap((round) => Object.entries(round.errors)))
    errors.set(code, (errors.get(code) ?? 0) + count)
  const milliseconds = (ms = 0): string => medianWithRange([ms], ms < 10 ? 1 : 0)
  return [
    medianWithRange(rounds.map((round) => round.operationsPerSecond)),
    milliseconds(median(rounds.map(({ latency }) => latency.p50Ms))),
    milliseconds(median(rounds.map(({ latency }) => latency.p99Ms))),
    milliseconds(Math.max(...rounds.map(({ latency }) => latency.maxMs))),
    [...errors].map(([code, count]) => `${count} ${code}`).join(', ') || '0',
  ]
}

/** The cells under `ratioColumns`. Each round is compared with the baseline's round of the same number. */
export function ratioCellsOf(rounds: readonly Round[], baseline: readonly Round[]): string[] {
  const ratios = (figure: (round: Round) => number): string => {
    const divisors = baseline.map(figure)
    return medianWithRange(
      rounds.map((round, i) => figure(round) / (divisors[i] ?? Number.NaN)),
      2,
    )
  }
  return [ratios((round) => round.operationsPerSecond), ratios(({ latency }) => latency.p99Ms)]
}
