/** Runs the YCSB core workloads against a `Target`, and verifies every read and scan. A record is one value. */
import { assert, SeededRandom } from '../../src/base/index.ts'
import type { LoadOptions } from './driver.ts'
import { ZIPFIAN_THETA, ZipfianChooser } from './key-distribution.ts'
import { LaneLoop, type LaneWork } from './lane-loop.ts'
import type { ReadTicket, Verdict, WriteOutcome } from './ledger.ts'
import type { RecordSet } from './record-set.ts'
import type { LoadResult } from './result.ts'
import type { Entry, Lane, LaneObserver, Target } from './target.ts'

/** Scans combine only with inserts, because their verification assumes that no key is being overwritten. */
export type YcsbMix = { readonly readRatio: number } & (
  | { readonly read: 'get'; readonly write: 'update' | 'read-modify-write' }
  | { readonly read: 'get-latest' | 'scan'; readonly write: 'insert' }
)

export const YCSB_MIXES = {
  a: { readRatio: 0.5, read: 'get', write: 'update' },
  b: { readRatio: 0.95, read: 'get', write: 'update' },
  c: { readRatio: 1, read: 'get', write: 'update' },
  d: { readRatio: 0.95, read: 'get-latest', write: 'insert' },
  e: { readRatio: 0.95, read: 'scan', write: 'insert' },
  f: { readRatio: 0.5, read: 'get', write: 'read-modify-write' },
} as const satisfies Record<string, YcsbMix>

interface YcsbOptions extends Omit<LoadOptions, 'source'> {
  readonly mix: YcsbMix
  /** All runs on the same data must share it. */
  readonly records: RecordSet
  readonly seed: number
}

const SCAN_LENGTH_MAX = 100
/** Sorts after every key of a `KeySpace`. */
const END_OF_KEYS = '~'

interface LaneState {
  readonly ticket: ReadTicket
  buffer: Buffer
  operation: YcsbMix['read' | 'write']
  key: number
  /** The number of the write in flight, or 0. */
  write: number
  scanLength: number
  /** `RecordSet.settledCount` at the start of the scan. */
  settledCount: number
}

/** Opens and closes `target`. Rejects only if it cannot be opened. */
export async function runYcsb(target: Target, options: YcsbOptions): Promise<LoadResult> {
  const driver = new YcsbDriver(options)
  const lanes = await target.open(options.lanes, driver)
  try {
    return await driver.run(lanes)
  } finally {
    await target.close()
  }
}

class YcsbDriver implements LaneObserver, LaneWork {
  readonly #options: YcsbOptions
  readonly #loop: LaneLoop
  readonly #random: SeededRandom
  readonly #zipfian: ZipfianChooser
  readonly #states: readonly LaneState[]
  #lanes: readonly Lane[] = []

  constructor(options: YcsbOptions) {
    this.#options = options
    this.#loop = new LaneLoop(options, this)
    this.#random = new SeededRandom(options.seed)
    this.#zipfian = new ZipfianChooser(options.keys.count, ZIPFIAN_THETA, this.#random)
    this.#states = Array.from({ length: options.lanes }, () => ({
      ticket: { floor: 0, overlapping: undefined },
      buffer: options.values.createBuffer(),
      operation: 'get',
      key: 0,
      write: 0,
      scanLength: 0,
      settledCount: 0,
    }))
  }

  run(lanes: readonly Lane[]): Promise<LoadResult> {
    this.#lanes = lanes
    return this.#loop.run()
  }

  nextIsGet(): boolean {
    return this.#random.unit() < this.#options.mix.readRatio
  }

  start(index: number, isRead: boolean): void {
    const { mix, ledger, keys } = this.#options
    const state = this.#states[index] as LaneState
    const lane = this.#lanes[index] as Lane
    state.operation = isRead ? mix.read : mix.write
    state.key = this.#chooseKey(state.operation)
    if (state.operation === 'scan') this.#scan(lane, state)
    else if (state.operation === 'insert' || state.operation === 'update') this.#put(lane, state)
    else {
      ledger.readStarted(state.key, state.ticket)
      lane.get(keys.text(state.key))
    }
  }

  abandon(lane: number): void {
    this.#lanes[lane]?.abandon()
  }

  putDone(lane: number): void {
    this.#settleWrite(this.#states[lane] as LaneState, 'applied')
    this.#loop.succeeded(lane, this.#options.clock.nowMs())
  }

  getDone(lane: number, value: Uint8Array | undefined): void {
    const { ledger, values, clock } = this.#options
    const nowMs = clock.nowMs()
    const state = this.#states[lane] as LaneState
    this.#record(ledger.readSettled(state.key, state.ticket, value && values.read(value)))
    if (state.operation !== 'read-modify-write') this.#loop.succeeded(lane, nowMs)
    else if (this.#loop.isOver) this.#loop.dropped(lane, nowMs)
    else this.#put(this.#lanes[lane] as Lane, state)
  }

  scanDone(lane: number, entries: readonly Entry[]): void {
    const nowMs = this.#options.clock.nowMs()
    this.#record(this.#verifyScan(this.#states[lane] as LaneState, entries))
    this.#loop.succeeded(lane, nowMs)
  }

  failed(lane: number, code: string, outcome: WriteOutcome): void {
    const state = this.#states[lane] as LaneState
    if (state.write !== 0) this.#settleWrite(state, outcome)
    // The target may still hold the buffer of an abandoned write.
    state.buffer = this.#options.values.createBuffer()
    this.#loop.failed(lane, code, this.#options.clock.nowMs())
  }

  #chooseKey(operation: LaneState['operation']): number {
    const { records } = this.#options
    if (operation === 'insert') return records.insertStarted()
    return operation === 'get-latest' ? records.settledCount - 1 - this.#zipfian.rank() : this.#zipfian.next()
  }

  #put(lane: Lane, state: LaneState): void {
    const { ledger, values, keys } = this.#options
    state.write = ledger.writeStarted(state.key)
    values.write(state.buffer, state.key, state.write)
    lane.put(keys.text(state.key), state.buffer)
  }

  #settleWrite(state: LaneState, outcome: WriteOutcome): void {
    this.#options.ledger.writeSettled(state.key, state.write, outcome)
    if (state.operation === 'insert') this.#options.records.insertSettled(state.key, outcome === 'applied')
    state.write = 0
  }

  #scan(lane: Lane, state: LaneState): void {
    assert(lane.scan !== undefined, 'the target must support scans')
    state.scanLength = 1 + this.#random.below(SCAN_LENGTH_MAX)
    state.settledCount = this.#options.records.settledCount
    lane.scan(this.#options.keys.text(state.key), this.#scanEnd(state), state.scanLength)
  }

  /** Bounds the range tightly, because etcd visits every key in it to count them, regardless of the limit. */
  #scanEnd({ key: first, scanLength, settledCount }: LaneState): string {
    const { records, keys } = this.#options
    let existing = 0
    for (const key of records.from(first)) {
      if (existing === scanLength) return keys.text(key)
      if (records.mustExist(key, settledCount)) existing++
    }
    return END_OF_KEYS
  }

  /** A scan must return consecutive keys up to its limit. It may omit only those with concurrent or failed inserts. */
  #verifyScan({ key: first, scanLength, settledCount, ticket }: LaneState, entries: readonly Entry[]): Verdict {
    const { records, keys, ledger, values } = this.#options
    let matched = 0
    for (const key of records.from(first)) {
      const entry = entries[matched]
      if (entry?.key !== keys.text(key)) {
        if (records.mustExist(key, settledCount)) return 'lost'
        continue
      }
      ledger.readStarted(key, ticket)
      const verdict = ledger.readSettled(key, ticket, values.read(entry.value))
      if (verdict !== 'ok') return verdict
      if (++matched === scanLength) break
    }
    return matched === entries.length ? 'ok' : 'corrupt'
  }

  #record(verdict: Verdict): void {
    if (verdict !== 'ok') this.#loop.recorder.violations[verdict]++
  }
}
