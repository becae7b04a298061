import { availableParallelism } from 'node:os'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import type { Clock } from '../../base/index.ts'

/**
 * Tunes V8 for dedicated server processes; embedding applications keep their own settings. These flags can be set at
 * run time, because V8 reads them at its next collection or compilation.
 *
 * A store has a small live heap and a high allocation rate. By default, V8 sizes a 40 MB heap so tightly that it runs
 * one or two full collections per second, which cost 10% of a write's CPU time and half of the extra latency during a
 * snapshot transfer. With 200% headroom, they occur about every ten seconds.
 */
const ROOM_PERCENT = 200
/** Larger heaps use V8's defaults: the headroom would be expensive, and their collections are rare anyway. */
const ROOMY_BYTES_MAX = 256 * 1024 * 1024
const POLL_MS = 10_000
/** With fewer cores, parallel scavenging takes CPU away from the main thread. */
const HELPERS_FROM_PROCESSORS = 4
/** A request passes through hundreds of small functions. Doubling the inlining budget saves about 5% of CPU time. */
const INLINING = ['--max-inlined-bytecode-size-cumulative=2000', '--min-inlining-frequency=0.05']
/**
 * One slow moment can make V8 pretenure an allocation site. Those objects then keep their referents alive long after
 * the request, which reinforces the decision. Under a transaction workload, it doubled promotion to the old generation.
 */
const NO_PRETENURING = '--no-allocation-site-pretenuring'
/**
 * V8's memory reducer shrinks an idle process's heap. With no live requests, it frees their hidden classes and discards
 * the optimised code that uses them, so the store is slow for seconds when load returns. Node 20 has no runtime flag
 * for it; see `tools/memory-reducer.ts`.
 */
const CAN_STOP_REDUCER = Number.parseInt(process.versions.node, 10) >= 22
/** V8's default, which is kept for large heaps because they have much memory to release. */
const REDUCER_COLLECTIONS = 2

function heapFlags(isRoomy: boolean): string[] {
  // 0 selects V8's default.
  const growth = `--heap-growing-percent=${isRoomy ? ROOM_PERCENT : 0}`
  return CAN_STOP_REDUCER ? [growth, `--memory-reducer-gc-count=${isRoomy ? 0 : REDUCER_COLLECTIONS}`] : [growth]
}

export function tuneV8(clock: Clock): void {
  for (const flag of [...INLINING, NO_PRETENURING]) setFlagsFromString(flag)
  if (availableParallelism() < HELPERS_FROM_PROCESSORS) setFlagsFromString('--no-parallel-scavenge')
  let isRoomy = false
  const poll = (): void => {
    const wasRoomy = isRoomy
    isRoomy = getHeapStatistics().used_heap_size <= ROOMY_BYTES_MAX
    if (isRoomy !== wasRoomy) for (const flag of heapFlags(isRoomy)) setFlagsFromString(flag)
    clock.after(POLL_MS, poll)
  }
  poll()
}
