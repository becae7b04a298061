/** Runs one contended operation in a closed loop, and checks its result. */
import { OperatingError } from '../operating-error.ts'

export const WORKLOADS = ['put', 'counter', 'lock', 'queue', 'transact', 'machine'] as const
/**
 * The queue workload with a million jobs waiting, and after a million have finished; and the same followed by `counts`, with
 * 100,000 waiting. They run only on request.
 */
export const LARGE_WORKLOADS = ['queue-backlog', 'queue-drained', 'queue-counts'] as const

export interface Workload {
  prepare?(): Promise<void>
  /** Performs one operation for the caller with this index. */
  run(caller: number): Promise<unknown>
  /** Counts the operations that took effect correctly. */
  applied?(): Promise<number>
}

export interface Subject {
  readonly label: string
  readonly workloads: Partial<Record<(typeof WORKLOADS | typeof LARGE_WORKLOADS)[number], Workload>>
  stop(): Promise<void>
}

export interface Measurement {
  /** Operations per second in each round. */
  readonly rates: readonly number[]
  readonly succeeded: number
  readonly failed: number
}

/** Rejects if operations were lost or duplicated. */
export async function measure(
  workload: Workload,
  callers: number,
  durationMs: number,
  warmUpMs = durationMs,
  rounds = 1,
): Promise<Measurement> {
  await workload.prepare?.()
  const warmUp = await loop(workload, callers, warmUpMs)
  const result = { rates: [] as number[], succeeded: 0, failed: 0 }
  while (result.rates.length < rounds) {
    const round = await loop(workload, callers, durationMs)
    result.rates.push(...round.rates)
    result.succeeded += round.succeeded
    result.failed += round.failed
  }
  const succeeded = warmUp.succeeded + result.succeeded
  const applied = (await workload.applied?.()) ?? succeeded
  if (!(applied >= succeeded && applied <= succeeded + warmUp.failed + result.failed))
    throw new OperatingError(`${succeeded} operations were acknowledged, but ${applied} took effect`)
  return result
}

async function loop(workload: Workload, callers: number, durationMs: number): Promise<Measurement> {
  const startMs = performance.now()
  let succeeded = 0
  let failed = 0
  let lastError: unknown
  const call = async (_: unknown, caller: number): Promise<void> => {
    while (performance.now() - startMs < durationMs) {
      try {
        await workload.run(caller)
        succeeded++
      } catch (error) {
        failed++
        lastError = error
      }
    }
  }
  await Promise.all(Array.from({ length: callers }, call))
  if (succeeded === 0) throw new OperatingError(`every operation failed: ${String(lastError)}`)
  return { rates: [(1000 * succeeded) / (performance.now() - startMs)], succeeded, failed }
}

/** The critical section increments a local counter across a turn, so overlapping holders lose an update. */
export function lockWorkload(acquire: (caller: number) => Promise<() => Promise<unknown>>): Workload {
  let count = 0
  return {
    async run(caller) {
      const release = await acquire(caller)
      const before = count
      await new Promise((resolve) => setImmediate(resolve))
      count = before + 1
      await release()
    },
    applied: async () => count,
  }
}

/** Each operation pushes a job and completes one. `complete` returns undefined if it found none. */
export function queueWorkload(
  push: (job: string) => Promise<unknown>,
  complete: () => Promise<string | undefined>,
): Workload {
  const completed = new Set<string>()
  let pushed = 0
  return {
    async run() {
      await push(String(++pushed).padStart(12, '0'))
      for (let tries = 0; tries < EMPTY_TRIES_MAX; tries++) {
        const job = await complete()
        if (job !== undefined) return completed.add(job)
      }
      throw new OperatingError('no job could be taken')
    },
    applied: async () => completed.size,
  }
}

const EMPTY_TRIES_MAX = 1_000
