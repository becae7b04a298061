import { availableParallelism } from 'node:os'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import type { Clock } from '../base/index.ts'

/**
 * Tells V8 how a store lives, which it cannot know. All of this may be changed at any time: V8 reads it when it next collects or compiles. For processes
 * that are stores and nothing else; a program that embeds one has its own idea of its memory.
 *
 * Room: little stays in a store's heap, much passes through. Left to itself V8 keeps a heap of 40 MB so tight that what requests leave behind has it collect
 * all of it once or twice a second, on helper threads as well: a tenth of the processor time of a write, and half of the delay that others notice while a
 * snapshot is sent. With room for twice what is alive that happens every ten seconds or so.
 */
const ROOM_PERCENT = 200
/** A heap with more in it than this grows as V8 sees fit: twice as much again would be a lot, and its collections are rare anyway. */
const ROOMY_BYTES_MAX = 256 * 1024 * 1024
const LOOK_MS = 10_000
/** Helpers shorten a collection of young objects where processors are idle; where there are so few, they take them from the thread that answers requests. */
const HELPERS_FROM_PROCESSORS = 4
/** A request passes through hundreds of small functions. Twice the usual room for those that a compiled one takes in saves one in twenty microseconds. */
const INLINING = ['--max-inlined-bytecode-size-cumulative=2000', '--min-inlining-frequency=0.05']
/**
 * V8 allocates straight into old memory where it has once seen most objects of a kind survive, which a slow moment is enough for. What such an object points to then
 * survives too, long after the request has ended, so the guess confirms itself: under transactions twice as much became old.
 */
const NO_PRETENURING = '--no-allocation-site-pretenuring'
/**
 * V8's memory reducer shrinks the heap of a process that has gone quiet. No request is alive then, so it frees the hidden classes of requests and discards all
 * optimised code that uses them: the next load meets a store that is cold for seconds. Node 20 has no flag that stops it while the program runs; see `tools/memory-reducer.ts`.
 */
const CAN_STOP_REDUCER = Number.parseInt(process.versions.node, 10) >= 22
/** V8's default. A large heap keeps it: there it has much to give back. */
const REDUCER_COLLECTIONS = 2

function heapFlags(isRoomy: boolean): string[] {
  // 0 is V8's own judgement.
  const growth = `--heap-growing-percent=${isRoomy ? ROOM_PERCENT : 0}`
  return CAN_STOP_REDUCER ? [growth, `--memory-reducer-gc-count=${isRoomy ? 0 : REDUCER_COLLECTIONS}`] : [growth]
}

export function suitV8ToStore(clock: Clock): void {
  for (const flag of [...INLINING, NO_PRETENURING]) setFlagsFromString(flag)
  if (availableParallelism() < HELPERS_FROM_PROCESSORS) setFlagsFromString('--no-parallel-scavenge')
  let isRoomy = false
  const look = (): void => {
    const wasRoomy = isRoomy
    isRoomy = getHeapStatistics().used_heap_size <= ROOMY_BYTES_MAX
    if (isRoomy !== wasRoomy) for (const flag of heapFlags(isRoomy)) setFlagsFromString(flag)
    clock.after(LOOK_MS, look)
  }
  look()
}
