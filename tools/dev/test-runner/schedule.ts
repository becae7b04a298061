/**
 * Divides test files among processes, and decides which of them run together. Fast files of one top-level folder share
 * processes, because loading modules costs more than most tests. A file opts out with
 * `// Runs in a process of its own: REASON`. No other job runs beside a file with `// Runs alone: REASON`.
 */
import path from 'node:path'
import { suiteOf } from './suites.ts'

export interface Job {
  readonly files: readonly string[]
  /** The job's share of `CAPACITY`. */
  readonly weight: number
  /** The mode in which the job takes the lock of `test/support/network-lock.ts`. */
  readonly networkLock: 'shared' | 'exclusive' | undefined
}

/** Admits four fast jobs, three slow ones or two clusters. On two cores, a third cluster makes leases expire. */
const CAPACITY = 12
const WEIGHTS = { fast: 3, slow: 4, cluster: 6, alone: CAPACITY } as const
const FILES_PER_PROCESS_MAX = 20
/** Top-level hooks would apply to every file in a shared process. */
const NEEDS_OWN_PROCESS = /^(\/\/ Runs in a process of its own: |(before|after)(Each)?\()/m
const RUNS_ALONE = /^\/\/ Runs alone: \S/m
const STARTS_CLUSTERS = /^test\/(process|smoke|docs)\/|\.(chaos|bench)\.test\.ts$/

/** Clusters come last, so that CPU-bound tests do not compete with their real deadlines. */
export function planJobs(files: readonly string[], sourceOf: (file: string) => string): Job[] {
  const jobs: Job[] = []
  const folders = new Map<string, string[]>()
  for (const file of files) {
    const source = sourceOf(file)
    const kind = kindOf(file, source)
    const folder = topFolderOf(file)
    if (kind === 'fast' && !NEEDS_OWN_PROCESS.test(source)) folders.set(folder, [...(folders.get(folder) ?? []), file])
    else jobs.push({ files: [file], weight: WEIGHTS[kind], networkLock: networkLockOf(file, source) })
  }
  for (const members of folders.values()) {
    const count = Math.ceil(members.length / FILES_PER_PROCESS_MAX)
    // Assign round-robin, because adjacent files tend to take similar time.
    for (let group = 0; group < count; group++)
      jobs.push({
        files: members.filter((_, at) => at % count === group),
        weight: WEIGHTS.fast,
        networkLock: undefined,
      })
  }
  // Long jobs start first, so that none runs alone at the end.
  const lengthOf = (job: Job): number =>
    job.files[0]?.startsWith('test/testing/') ? FILES_PER_PROCESS_MAX : job.files.length
  return jobs.sort((a, b) => a.weight - b.weight || lengthOf(b) - lengthOf(a))
}

function kindOf(file: string, source: string): keyof typeof WEIGHTS {
  if (RUNS_ALONE.test(source)) return 'alone'
  if (STARTS_CLUSTERS.test(file)) return 'cluster'
  return suiteOf(file) === 'fast' ? 'fast' : 'slow'
}

/** Such as `test/store` for `test/store/turn/applier.test.ts`. */
export function topFolderOf(file: string): string {
  return path.dirname(file).split('/', 2).join('/')
}

/** Starts jobs in order, but passes over those that would only wait for the network lock. */
export async function runJobs(jobs: readonly Job[], run: (job: Job) => Promise<void>): Promise<void> {
  const waiting = new Set(jobs)
  const running = new Map<Job, Promise<unknown>>()
  while (waiting.size + running.size > 0) {
    for (const job of waiting) {
      if (!canStart(job, [...running.keys()])) continue
      waiting.delete(job)
      const finished = run(job).then(() => running.delete(job))
      running.set(job, finished)
    }
    await Promise.race(running.values())
  }
}

function canStart(job: Job, running: readonly Job[]): boolean {
  const together = [job, ...running]
  const locks = together.flatMap(({ networkLock }) => networkLock ?? [])
  if (locks.length > 1 && locks.includes('exclusive')) return false
  return together.reduce((sum, { weight }) => sum + weight, 0) <= CAPACITY
}

function networkLockOf(file: string, source: string): Job['networkLock'] {
  if (source.includes('claimNetwork()')) return 'exclusive'
  return suiteOf(file) === 'browsers' ? 'shared' : undefined
}
