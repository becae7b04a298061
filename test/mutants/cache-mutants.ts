/** Mutants of the data store's caches. */
import type { Mutant } from './mutant.ts'

const DATA_STORE = 'src/storage/data-store/overlay-data-store.ts'
const READ_PATH = 'src/storage/data-store/read-path.ts'
const CACHE = 'src/storage/cache/record-cache.ts'
const LOG = 'src/storage/cache/record-log.ts'
const RANGE = 'src/storage/cache/range-block.ts'
const RANGES = 'src/storage/cache/range-cache.ts'

const EXACT = 'a cached range has exactly the live records'
const LAST_WRITE = 'a read sees the last write'
const WHOLE_RANGE = 'a snapshot replaces all of its range'

const ROWS: readonly Omit<Mutant, 'area'>[] = [
  {
    id: 'keep a cached record that was overwritten',
    file: READ_PATH,
    before: 'this.#records.update(part)',
    after: 'void part',
    breaks: LAST_WRITE,
  },
  {
    id: 'keep a cached record of a range that goes',
    file: READ_PATH,
    before: 'this.#records.invalidateRange(range)',
    after: '',
    breaks: WHOLE_RANGE,
  },
  {
    id: 'invalidate a cached range before it changes',
    file: DATA_STORE,
    before:
      '    const work = this.#reclaimer.whileChanging(range, run).finally(() => {\n      this.#reads.replaced(range)\n',
    after:
      '    this.#reads.replaced(range)\n    const work = this.#reclaimer.whileChanging(range, run).finally(() => {\n',
    breaks: WHOLE_RANGE,
  },
  {
    id: 'take a cached record from a read that a flush overtook',
    file: CACHE,
    before: 'KeyMap<Uint8Array | null>): void {\n    this.#version++',
    after: 'KeyMap<Uint8Array | null>): void {',
    breaks: LAST_WRITE,
  },
  {
    id: 'take a cached record from a read that a repair overtook',
    file: CACHE,
    before: 'DataKey[]): void {\n    this.#version++',
    after: 'DataKey[]): void {',
    breaks: LAST_WRITE,
  },
  {
    id: 'take a cached record from a read that an installation overtook',
    file: CACHE,
    before: '    this.#version++\n    this.#epoch++',
    after: '    this.#epoch++',
    breaks: WHOLE_RANGE,
  },
  {
    id: 'check a cached record only against the last replaced range',
    file: CACHE,
    before: 'let i = replaced.length - epochs',
    after: 'let i = replaced.length - 1',
    breaks: WHOLE_RANGE,
  },
  {
    id: 'trust a cached record that is older than the recorded ranges',
    file: CACHE,
    before: 'if (epochs > replaced.length) return true',
    after: 'if (epochs > replaced.length) return false',
    breaks: WHOLE_RANGE,
  },
  {
    id: 'keep the cached record of a repaired key',
    file: READ_PATH,
    before: 'this.#records.invalidate([key])',
    after: 'void key',
    breaks: LAST_WRITE,
  },
  {
    id: 'find a cached record by its hash alone',
    file: CACHE,
    before: '=> log.hasKey(address, key)',
    after: '=> true',
    breaks: 'a read returns the record of its own key',
  },
  {
    id: 'hand a reader a view of a cache segment',
    file: LOG,
    before: '    const record = Buffer.allocUnsafe(state >>> 8)\n',
    after: '    const record = this.#segmentOf(address).bytes.subarray(start, start + (state >>> 8))\n',
    breaks: 'a reader never holds bytes that the cache can reuse',
  },
  {
    id: 'admit every miss to a full cache',
    file: CACHE,
    before: 'this.#fits(bytes) || this.#hasMissedBefore(key)',
    after: 'true',
    breaks: 'reading many keys once does not displace the working set',
  },
  {
    id: 'keep a put from the cached ranges',
    file: DATA_STORE,
    before: 'this.#reads.written(key, value)',
    after: '',
    breaks: EXACT,
  },
  {
    id: 'keep a delete from the cached ranges',
    file: DATA_STORE,
    before: 'this.#reads.written(key, null)',
    after: '',
    breaks: EXACT,
  },
  {
    id: 'keep a run from the cached ranges',
    file: RANGES,
    before: 'this.#writeAt(position, key, valueAt(i++))',
    after: 'i++',
    breaks: EXACT,
  },
  {
    id: 'ignore the writes during an observed scan',
    file: RANGES,
    before: 'if (inRange(key, block)) block = this.#apply(block, key, value)',
    after: 'if (inRange(key, block)) continue',
    breaks: EXACT,
  },
  {
    id: 'ignore a run during an observed scan',
    file: RANGES,
    before: 'this.#note(observation, keys[i] as DataKey, valueAt(i))',
    after: 'void 0',
    breaks: EXACT,
  },
  {
    id: 'remember a scan whose writes were discarded',
    file: RANGES,
    before: '> OBSERVED_WRITE_BYTES_MAX) this.abandon(observation)',
    after: '> OBSERVED_WRITE_BYTES_MAX) return',
    breaks: EXACT,
  },
  {
    id: 'remember a scan that a removal overtook',
    file: RANGES,
    before: '    this.#observations = []\n',
    after: '',
    breaks: EXACT,
  },
  {
    id: 'remember a scan that failed',
    file: READ_PATH,
    before: 'this.#ranges.abandon(observation)',
    after: 'this.#ranges.remember(observation, false)',
    breaks: EXACT,
  },
  {
    id: 'keep cached ranges when writes are undone',
    file: DATA_STORE,
    before: 'this.#reads.dropped()',
    after: '',
    breaks: EXACT,
  },
  {
    id: 'keep a range that was cached during a removal',
    file: READ_PATH,
    before: 'invalidateRange(range)\n    this.#ranges.clear()',
    after: 'invalidateRange(range)',
    breaks: EXACT,
  },
  {
    id: 'cache a range beyond the page of its scan',
    file: RANGES,
    before: 'more || hasMoreRecords ?',
    after: 'hasMoreRecords ?',
    breaks: EXACT,
  },
  {
    id: 'cache a range beyond the collected records',
    file: RANGES,
    before: 'more || hasMoreRecords ?',
    after: 'more ?',
    breaks: EXACT,
  },
  {
    id: 'drop a cached record without shrinking its range',
    file: RANGE,
    before: 'RangeBlock.#empty(bounds, this.reverse,',
    after: 'RangeBlock.#empty(extraBytes === 0 ? { start: bounds.start, end: this.end } : bounds, this.reverse,',
    breaks: EXACT,
  },
  {
    id: 'end the overlay of a scan before its page of truncated values',
    file: 'src/storage/overlay/overlay-scan.ts',
    before: 'key.length + keptBytes(value, options)',
    after: 'key.length + (options.keysOnly ? 0 : value.length)',
    breaks: EXACT,
  },
  {
    id: 'collect truncated values for a cached range',
    file: 'src/storage/overlay/overlay-scan.ts',
    before: 'this.onRecord?.(key, value)',
    after: 'this.onRecord?.(key, this.#kept(value))',
    breaks: EXACT,
  },
  {
    id: 'end a peeked page with its cached range',
    file: READ_PATH,
    before: 'page.full || cached.rest === undefined ?',
    after: 'true ?',
    breaks: EXACT,
  },
  {
    id: 'let cached ranges overlap',
    file: RANGES,
    before: 'first.part({ start: first.start, end: start })',
    after: 'first.part(first)',
    breaks: EXACT,
  },
  {
    id: 'absorb a cached range without its records',
    file: RANGES,
    before: 'above?.isEmpty === true',
    after: 'above !== undefined',
    breaks: EXACT,
  },
  {
    id: 'keep cached ranges when a key is repaired',
    file: READ_PATH,
    before: 'invalidate([key])\n    this.#ranges.clear()',
    after: 'invalidate([key])',
    breaks: EXACT,
  },
  {
    id: 'keep a range that writes no longer reach',
    file: RANGES,
    before: 'if (written !== block) this.#table',
    after: 'if (written !== block && !isGivenUp) this.#table',
    breaks: EXACT,
  },
  {
    id: 'skip the records that a cached part left out',
    file: RANGES,
    before: 'isWhole ? block : boundsUpTo(rest, reverse, lastKeyOf(records))',
    after: 'block',
    breaks: EXACT,
  },
  {
    id: 'hand out the memory of a cached range',
    file: RANGES,
    before: '[key, Buffer.from(value)]',
    after: '[key, value]',
    breaks: EXACT,
  },
  {
    id: 'keep the address of a range that has moved',
    file: 'src/storage/cache/range-table.ts',
    before: 'this.#addresses[position] = log.requeueHead()',
    after: 'log.requeueHead()',
    breaks: EXACT,
  },
  {
    id: 'cache every page of a long scan',
    file: RANGES,
    before: 'previous === undefined && this.#hasMissedBefore(scan)',
    after: 'previous === undefined',
    breaks: 'a long scan displaces nothing',
  },
  {
    id: 'let ranges exceed the limit of the cache',
    file: CACHE,
    before: 'this.#leftBytes = bytes',
    after: 'this.#leftBytes = 0',
    breaks: 'ranges and records share one limit',
  },
  {
    id: 'counts: keep a written page',
    file: 'src/storage/data-store/read-path.ts',
    before: '    this.#ranges.write(key, value)\n    this.#counts.write(key)\n',
    after: '    this.#ranges.write(key, value)\n',
    breaks: 'a count includes every earlier write',
  },
  {
    id: 'counts: keep the pages under a run',
    file: 'src/storage/data-store/read-path.ts',
    before: 'this.#counts.writeRun(run.keys)',
    after: '',
    breaks: 'a count includes every earlier write',
  },
  {
    id: 'counts: ignore a write during the scan',
    file: 'src/storage/cache/page-counts.ts',
    before: 'next <= observation.written',
    after: 'observation !== null',
    breaks: 'a remembered count is current',
  },
  {
    id: 'counts: sum a page beyond the range',
    file: 'src/storage/cache/page-counts.ts',
    before: ' || page.end > end) break',
    after: ') break',
    breaks: 'a count stays within its range',
  },
]

export const CACHE_MUTANTS: readonly Mutant[] = ROWS.map((row) => ({ ...row, area: 'caches' }))
