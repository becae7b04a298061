/** A child process that runs the seeds that its parent sends. */
import process from 'node:process'
import { type SimulationResult, simulate } from '../../../src/testing/index.ts'
import type { SeedJob } from './seed-job.ts'

/** Messages to the parent. Start-up is reported separately, so that it does not count towards a seed's time. */
export type SeedMessage =
  | { readonly kind: 'begun' }
  /** `processorMs`: of all threads of the child, for this seed. */
  | { readonly kind: 'ended'; readonly result: SimulationResult; readonly processorMs: number }

const MARK = 'FLOTILLA_SIM_CHILD'

/** The environment that marks a process as a child. */
export const CHILD_ENVIRONMENT: Readonly<Record<string, string>> = { [MARK]: '1' }

export function isSeedChild(): boolean {
  return process.env[MARK] === '1' && process.send !== undefined
}

export function serveSeeds(): void {
  const send = (message: SeedMessage): void => {
    process.send?.(message)
  }
  process.on('message', (job: SeedJob) => {
    send({ kind: 'begun' })
    // Send first, because a hung simulation never yields.
    setImmediate(() => play(job, send))
  })
  process.on('disconnect', () => process.exit(0))
}

function play(job: SeedJob, send: (message: SeedMessage) => void): void {
  const before = process.cpuUsage()
  simulate(job).then(
    (result) => {
      const { user, system } = process.cpuUsage(before)
      send({ kind: 'ended', result, processorMs: (user + system) / 1000 })
    },
    (error: unknown) => {
      // The simulator itself is broken; the parent sees the child die.
      console.error(error)
      process.exit(1)
    },
  )
}
