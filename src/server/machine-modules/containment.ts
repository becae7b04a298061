/** Prepares the machine process, before it loads any module, so that its failures affect nothing else. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { Worker } from 'node:worker_threads'
import { readOwner, SLOT, sendReport } from './activity.ts'
import type { ProcessData, WatchdogData } from './messages.ts'

/** Resolves with the shared memory that the watchdog samples. */
export async function containProcess(data: ProcessData): Promise<Int32Array> {
  // A service manager signals every process of a service, but the store needs this one to finish its commands.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {})
  // The kernel's OOM killer must choose this process instead of the store.
  setKernelOption('oom_score_adj', '1000')
  // V8 aborts when its heap is full. Dumping that heap would delay the replacement, and could fill the store's disk.
  setKernelOption('coredump_filter', '0')
  const activity = new Int32Array(new SharedArrayBuffer(4 * Object.keys(SLOT).length))
  process.on('exit', (code) => {
    const message = `the machine ended its process with exit code ${code}`
    sendReport({ kind: 'failed', owner: readOwner(activity), message })
  })
  const entry = new URL(`./watchdog.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`, import.meta.url)
  const watchdog = new Worker(entry, { workerData: { ...data, activity } satisfies WatchdogData })
  await once(watchdog, 'message')
  watchdog.unref()
  return activity
}

function setKernelOption(name: string, value: string): void {
  try {
    writeFileSync(`/proc/self/${name}`, value)
  } catch {
    // Only Linux has these files, and a container may make them read-only.
  }
}
