/** Measures the members' memory, CPU time and disk use. Memory and CPU time need Linux, and are 0 elsewhere. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { Member } from './cluster.ts'

const SAMPLE_MS = 200
const TICKS_PER_SECOND = 100

export interface Usage {
  readonly seconds: number
  /** Of all members together. */
  readonly cpuSeconds: number
  /** The peak of any member. It includes mapped files, which the kernel can reclaim. */
  readonly residentMb: number
  /** The same without mapped files. */
  readonly anonymousMb: number
}

/** `members` may change while the work runs. */
export async function usageOf(members: readonly Pick<Member, 'child'>[], work: () => Promise<unknown>): Promise<Usage> {
  const ticks = new Map<number, number>()
  let residentMb = 0
  let anonymousMb = 0
  const sample = (): number => {
    for (const { child } of members) {
      const status = procFile(child.pid, 'status')
      residentMb = Math.max(residentMb, megabytes(status, 'VmRSS'))
      anonymousMb = Math.max(anonymousMb, megabytes(status, 'RssAnon'))
      const fields = procFile(child.pid, 'stat').split(') ')[1]?.split(' ')
      if (fields !== undefined) ticks.set(child.pid, Number(fields[11]) + Number(fields[12]))
    }
    return [...ticks.values()].reduce((sum, each) => sum + each, 0) / TICKS_PER_SECOND
  }
  const cpuBefore = sample()
  const timer = setInterval(sample, SAMPLE_MS)
  const startedMs = performance.now()
  await work().finally(() => clearInterval(timer))
  return { seconds: (performance.now() - startedMs) / 1000, cpuSeconds: sample() - cpuBefore, residentMb, anonymousMb }
}

/** The allocated size of a file or directory. A file with several hard links counts once. */
export function diskMb(path: string, inodes = new Set<number>()): number {
  const status = statSync(path, { throwIfNoEntry: false })
  if (status === undefined || inodes.has(status.ino)) return 0
  inodes.add(status.ino)
  if (!status.isDirectory()) return (status.blocks * 512) / 1e6
  return namesIn(path).reduce((sum, name) => sum + diskMb(join(path, name), inodes), 0)
}

/** A running store may delete the directory at any time. */
function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

function megabytes(status: string, field: string): number {
  return (Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1] ?? 0) * 1024) / 1e6
}

function procFile(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'latin1')
  } catch {
    // Not Linux, or the member is restarting.
    return ''
  }
}
