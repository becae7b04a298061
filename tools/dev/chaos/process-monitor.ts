/**
 * Monitors the stores for unexpected exits and memory growth. An exit is expected after a terminating signal or on the
 * filled disk.
 */
import { readFileSync } from 'node:fs'
import type { ChaosCluster } from './chaos-cluster.ts'

const POLL_INTERVAL_MS = 500
const PAGE_BYTES = 4096
/** Twice the normal use under this load. A leak exceeds it within minutes. */
const RESIDENT_MIB_MAX = 512

export class ProcessMonitor {
  readonly residentMibMax = new Map<string, number>()
  readonly #chaos: ChaosCluster
  readonly #timer: NodeJS.Timeout
  readonly #reported = new Set<string>()

  constructor(chaos: ChaosCluster) {
    this.#chaos = chaos
    this.#timer = setInterval(() => this.#poll(), POLL_INTERVAL_MS)
  }

  stop(): void {
    clearInterval(this.#timer)
    this.#poll()
  }

  #poll(): void {
    const { cluster } = this.#chaos
    for (const id of cluster.running) {
      const mib = residentMib(cluster.process(id).pid)
      if (mib === undefined) continue
      this.residentMibMax.set(id, Math.max(mib, this.residentMibMax.get(id) ?? 0))
      if (mib > RESIDENT_MIB_MAX && !this.#reported.has(id)) {
        this.#reported.add(id)
        this.#chaos.fail(`${id} takes ${mib} MiB of memory; ${RESIDENT_MIB_MAX} are allowed`)
      }
    }
    for (const { name, pid, exit, wasEnded } of cluster.past) {
      const key = `${name} ${pid}`
      if (exit === undefined || wasEnded || this.#reported.has(key)) continue
      const isFull = name === this.#chaos.storeOnSmallDisk && exit.code === 1
      if (isFull) continue
      this.#reported.add(key)
      this.#chaos.fail(`${name} (pid ${pid}) exited unexpectedly with ${exit.signal ?? `code ${exit.code}`}`)
    }
  }
}

/** Excludes mapped files, because LevelDB maps its tables. Undefined if unavailable. */
function residentMib(pid: number | undefined): number | undefined {
  try {
    const [, resident, mapped] = readFileSync(`/proc/${pid}/statm`, 'utf8').split(' ')
    const pages = Number(resident) - Number(mapped)
    return Math.round((pages * PAGE_BYTES) / 2 ** 20)
  } catch {
    // There is no /proc, or the process has exited.
    return undefined
  }
}
