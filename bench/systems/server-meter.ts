/**
 * Measures the servers' CPU time (`/proc`) and fsyncs (`/metrics`), if available. It samples only at the start and end
 * of the window, to avoid disturbing the load.
 */
import { readFileSync } from 'node:fs'
import { fetchText } from '../../src/subprocess/index.ts'

export interface ServerCosts {
  readonly cpuMs: number | undefined
  readonly syncs: number | undefined
}

interface Reading {
  readonly cpuMs: number | undefined
  readonly syncs: Promise<number | undefined>
}

/** `/proc` reports CPU time in units of 10 ms, regardless of the kernel's tick rate. */
const TICK_MS = 10
const PAGE_BYTES = 4096

export class ServerMeter {
  readonly #pids: readonly number[]
  readonly #metricsUrls: readonly string[]
  #start: Reading | undefined
  #end: Reading | undefined

  constructor(pids: readonly number[], metricsUrls: readonly string[]) {
    this.#pids = pids
    this.#metricsUrls = metricsUrls
  }

  mark(edge: 'start' | 'end'): void {
    const reading = { cpuMs: cpuMsOf(this.#pids), syncs: syncsOf(this.#metricsUrls) }
    if (edge === 'start') this.#start = reading
    else this.#end = reading
  }

  /** Call after the load has ended. */
  async costs(): Promise<ServerCosts> {
    const start = this.#start
    const end = this.#end
    if (start === undefined || end === undefined) return { cpuMs: undefined, syncs: undefined }
    return { cpuMs: difference(end.cpuMs, start.cpuMs), syncs: difference(await end.syncs, await start.syncs) }
  }
}

function difference(end: number | undefined, start: number | undefined): number | undefined {
  return end === undefined || start === undefined ? undefined : end - start
}

export function cpuMsOf(pids: readonly number[], threads: 'all' | 'main' = 'all'): number | undefined {
  if (pids.length === 0) return undefined
  let ticks = 0
  for (const pid of pids) {
    try {
      const stat = readFileSync(threads === 'all' ? `/proc/${pid}/stat` : `/proc/${pid}/task/${pid}/stat`, 'latin1')
      // The name in parentheses may hold spaces; user and system time are the 12th and 13th fields after it.
      const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
      ticks += Number(fields[11]) + Number(fields[12])
    } catch {
      // Not Linux, or the server has exited, which the load reports.
      return undefined
    }
  }
  return ticks * TICK_MS
}

async function syncsOf(urls: readonly string[]): Promise<number | undefined> {
  if (urls.length === 0) return undefined
  const pages = await Promise.all(urls.map(fetchText))
  let total: number | undefined
  for (const page of pages) {
    if (page?.status !== 200) return undefined
    for (const sample of page.body.matchAll(/^storage_syncs_total(?:\{[^}]*\})? (\S+)/gm)) {
      total = (total ?? 0) + Number(sample[1])
    }
  }
  return total
}

/** The total RSS of these processes; undefined if unavailable. */
export function residentBytes(pids: readonly number[]): number | undefined {
  try {
    return pids.reduce((sum, pid) => {
      const [, pages] = readFileSync(`/proc/${pid}/statm`, 'latin1').split(' ')
      return sum + Number(pages) * PAGE_BYTES
    }, 0)
  } catch {
    // Not Linux, or a server has exited.
    return undefined
  }
}
