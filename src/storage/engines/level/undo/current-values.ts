/** Reads the values that a batch will overwrite, in bounded memory, although their sizes are unknown. */
import type { EngineEntry, EngineKey, EngineRange, KvStore } from '../../../kv-store.ts'

/** Each value can have a MiB. Only an iterator can limit the bytes of a read. */
const GET_KEYS = 32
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
  const first = await engine.getMany(keys.slice(0, GET_KEYS))
  yield first
  const mayScan = !first.includes(undefined)
  let next = GET_KEYS
  for (let items = GET_KEYS; mayScan && keys.length - next > GET_KEYS; items = Math.min(SCAN_KEYS_MAX, 8 * items)) {
    const page = await firstPage(engine, { start: keys[next] as EngineKey, end }, Math.min(items, keys.length - next))
    const found = new Map(page)
    const last = page.at(-1)?.[0] ?? end
    const values: (Uint8Array | undefined)[] = []
    for (let key = keys[next]; key !== undefined && key <= last; key = keys[++next]) values.push(found.get(key))
    yield values
    if (2 * values.length <= page.length) break
  }
  for (; next < keys.length; next += GET_KEYS) yield await engine.getMany(keys.slice(next, next + GET_KEYS))
}

/** Returns the widest part of `within` around `key` in which the engine has no entry. */
export async function gapAround(engine: LiveEngine, key: EngineKey, within: EngineRange): Promise<EngineRange> {
  const [above] = await firstPage(engine, { start: key, end: within.end }, 1)
  const [below] = await firstPage(engine, { start: within.start, end: key }, 1, true)
  return { start: below === undefined ? within.start : `${below[0]}\0`, end: above?.[0] ?? within.end }
}

async function firstPage(
  engine: LiveEngine,
  range: EngineRange,
  items: number,
  reverse = false,
): Promise<EngineEntry[]> {
  const iterator = engine.iterate(range, { reverse, keysOnly: false, pageBytes: PAGE_BYTES })
  try {
    const page = await iterator.next(items)
    await iterator.verify()
    return page
  } finally {
    await iterator.close()
  }
}
