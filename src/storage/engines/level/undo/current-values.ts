/** Reads the values that a batch will overwrite, in bounded memory, although their sizes are unknown. */
import { firstPage } from '../../../kv-reads.ts'
import type { EngineEntry, EngineKey, EngineRange, KvStore } from '../../../kv-store.ts'
import { diskClockMs } from './save-cost.ts'

/** Each value can have a MiB. Only an iterator can limit the bytes of a read. */
const GET_KEYS = 32
/** A read from the page cache takes a fraction of this. */
const SLOW_READ_MS = 0.1
/** It leaves one of Node's four I/O threads to the Raft log. */
const THREADS_MAX = 3
const SCAN_KEYS_MAX = 2_048
const PAGE_BYTES = 1024 * 1024

export type LiveEngine = Pick<KvStore, 'getMany' | 'iterate'>

/**
 * Yields the values of the sorted keys, in slices. It scans for as long as the keys are adjacent, as in a range delete,
 * which is faster than gets. It does so only if the first keys exist, because a scan walks over tombstones.
 */
export async function* currentValues(
  engine: LiveEngine,
  keys: readonly EngineKey[],
): AsyncGenerator<(Uint8Array | undefined)[]> {
  const end = `${keys.at(-1)}\0`
  const get = adaptiveGet(engine)
  const first = await get(keys.slice(0, GET_KEYS))
  yield first
  const mayScan = !first.includes(undefined)
  let next = GET_KEYS
  for (let items = GET_KEYS; mayScan && keys.length - next > GET_KEYS; items = Math.min(SCAN_KEYS_MAX, 8 * items)) {
    const page = await readPage(engine, { start: keys[next] as EngineKey, end }, Math.min(items, keys.length - next))
    const found = new Map(page)
    const last = page.at(-1)?.[0] ?? end
    const values: (Uint8Array | undefined)[] = []
    for (let key = keys[next]; key !== undefined && key <= last; key = keys[++next]) values.push(found.get(key))
    yield values
    if (2 * values.length <= page.length) break
  }
  while (next < keys.length) {
    const slice = keys.slice(next, next + GET_KEYS)
    next += GET_KEYS
    yield await get(slice)
  }
}

/** The engine reads the keys of a get one after another. While gets wait for the disk, several share the keys. */
function adaptiveGet(engine: LiveEngine): LiveEngine['getMany'] {
  let threads = 1
  return async (keys) => {
    const startedMs = diskClockMs()
    const share = Math.ceil(keys.length / threads)
    const gets: Promise<(Uint8Array | undefined)[]>[] = []
    for (let from = 0; from < keys.length; from += share) gets.push(engine.getMany(keys.slice(from, from + share)))
    const [first = [], ...others] = await Promise.all(gets)
    threads = diskClockMs() - startedMs > SLOW_READ_MS * share ? THREADS_MAX : 1
    return first.concat(...others)
  }
}

/** Returns the widest part of `within` around `key` in which the engine has no entry. */
export async function gapAround(engine: LiveEngine, key: EngineKey, within: EngineRange): Promise<EngineRange> {
  const [above] = await readPage(engine, { start: key, end: within.end }, 1)
  const [below] = await readPage(engine, { start: within.start, end: key }, 1, true)
  return { start: below === undefined ? within.start : `${below[0]}\0`, end: above?.[0] ?? within.end }
}

function readPage(engine: LiveEngine, range: EngineRange, items: number, reverse = false): Promise<EngineEntry[]> {
  return firstPage(engine.iterate(range, { reverse, keysOnly: false, pageBytes: PAGE_BYTES }), items)
}
