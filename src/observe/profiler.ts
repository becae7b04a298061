/**
 * On-demand profiling through the V8 inspector, in formats that browser developer tools can open. There is no cost
 * while idle. The caller must run only one profile at a time.
 */
import type { Session } from 'node:inspector/promises'
import { type Clock, sleep } from '../base/index.ts'

/** Sampling at 1 kHz resolves about 1% of CPU time, and costs about as much. */
const CPU_SAMPLING_US = 1_000
/** The average number of allocated bytes between samples. */
const HEAP_SAMPLING_BYTES = 16 * 1024

/** Returns `.cpuprofile` JSON. Rejects with the signal's reason if it is aborted. */
export async function takeCpuProfile(seconds: number, clock: Clock, signal: AbortSignal): Promise<string> {
  return withInspector(async (session) => {
    await session.post('Profiler.enable')
    await session.post('Profiler.setSamplingInterval', { interval: CPU_SAMPLING_US })
    await session.post('Profiler.start')
    await pause(seconds, clock, signal)
    const { profile } = await session.post('Profiler.stop')
    return JSON.stringify(profile)
  })
}

/** Returns `.heapprofile` JSON for allocations during the interval, including objects that were collected. */
export async function takeHeapProfile(seconds: number, clock: Clock, signal: AbortSignal): Promise<string> {
  return withInspector(async (session) => {
    await session.post('HeapProfiler.enable')
    await session.post('HeapProfiler.startSampling', {
      samplingInterval: HEAP_SAMPLING_BYTES,
      ...({ includeObjectsCollectedByMajorGC: true, includeObjectsCollectedByMinorGC: true } as object),
    })
    await pause(seconds, clock, signal)
    const { profile } = await session.post('HeapProfiler.stopSampling')
    return JSON.stringify(profile)
  })
}

/** Disconnecting also stops any running profiler. */
async function withInspector(use: (session: Session) => Promise<string>): Promise<string> {
  // A Node without the inspector cannot import this module, but can run a store.
  const inspector = await import('node:inspector/promises')
  const session = new inspector.Session()
  session.connect()
  try {
    return await use(session)
  } finally {
    session.disconnect()
  }
}

async function pause(seconds: number, clock: Clock, signal: AbortSignal): Promise<void> {
  await sleep(clock, seconds * 1000, signal)
  signal.throwIfAborted()
}
