/**
 * Runs a load of puts and gets against a `Target` and verifies every read. `LaneLoop` schedules the operations. Only
 * the ledger allocates per operation, because the generator shares the CPU with the servers.
 */
import { assert, type Clock } from '../../src/base/index.ts'
import type { KeySpace } from './key-space.ts'
import { LaneLoop, type LaneWork, type LoopOptions } from './lane-loop.ts'
import type { Ledger, ReadTicket, WriteOutcome } from './ledger.ts'
import type { OperationSource } from './operation-source.ts'
import type { LoadResult } from './result.ts'
import type { Lane, LaneObserver, Target } from './target.ts'
import type { ValueCodec } from './value.ts'

export interface LoadOptions extends LoopOptions {
  readonly source: OperationSource
  readonly keys: KeySpace
  readonly values: ValueCodec
  /** Verifies reads. All runs on the same data must share it. */
  readonly ledger: Ledger
}

interface LaneState {
  readonly ticket: ReadTicket
  buffer: Buffer
  isGet: boolean
  key: number
  write: number
}

/** Runs `options` against `target`, which it opens and closes. Rejects only when the target cannot be opened. */
export async function runLoad(target: Target, options: LoadOptions): Promise<LoadResult> {
  const driver = new LoadDriver(options)
  const lanes = await target.open(options.lanes, driver)
  try {
    return await driver.run(lanes)
  } finally {
    await target.close()
  }
}

class LoadDriver implements LaneObserver, LaneWork {
  readonly #options: LoadOptions
  readonly #clock: Clock
  readonly #loop: LaneLoop
  readonly #states: readonly LaneState[]
  #lanes: readonly Lane[] = []

  constructor(options: LoadOptions) {
    this.#options = options
    this.#clock = options.clock
    this.#loop = new LaneLoop(options, this)
    this.#states = Array.from({ length: options.lanes }, () => ({
      ticket: { floor: 0, overlapping: undefined },
      buffer: options.values.createBuffer(),
      isGet: false,
      key: 0,
      write: 0,
    }))
  }

  run(lanes: readonly Lane[]): Promise<LoadResult> {
    assert(lanes.length === this.#states.length, `${lanes.length} lanes opened, ${this.#states.length} wanted`)
    this.#lanes = lanes
    return this.#loop.run()
  }

  nextIsGet(): boolean {
    return this.#options.source.nextIsGet()
  }

  start(index: number, isGet: boolean): void {
    const { source, ledger, keys, values } = this.#options
    const state = this.#states[index] as LaneState
    const lane = this.#lanes[index] as Lane
    const key = source.nextKey()
    state.key = key
    state.isGet = isGet
    if (isGet) {
      ledger.readStarted(key, state.ticket)
      lane.get(keys.text(key))
    } else {
      state.write = ledger.writeStarted(key)
      values.write(state.buffer, key, state.write)
      lane.put(keys.text(key), state.buffer)
    }
  }

  abandon(lane: number): void {
    this.#lanes[lane]?.abandon()
  }

  putDone(lane: number): void {
    const nowMs = this.#clock.nowMs()
    const state = this.#states[lane] as LaneState
    this.#options.ledger.writeSettled(state.key, state.write, 'applied')
    this.#loop.succeeded(lane, nowMs)
  }

  getDone(lane: number, value: Uint8Array | undefined): void {
    const nowMs = this.#clock.nowMs()
    const state = this.#states[lane] as LaneState
    const { recorder } = this.#loop
    const read = value === undefined ? undefined : this.#options.values.read(value)
    const verdict = this.#options.ledger.readSettled(state.key, state.ticket, read)
    if (verdict !== 'ok') recorder.violations[verdict]++
    if (value === undefined && this.#loop.isMeasured(nowMs)) recorder.absent++
    this.#loop.succeeded(lane, nowMs)
  }

  failed(lane: number, code: string, outcome: WriteOutcome): void {
    const state = this.#states[lane] as LaneState
    if (!state.isGet) {
      this.#options.ledger.writeSettled(state.key, state.write, outcome)
      // The target may still hold the buffer of an abandoned write.
      state.buffer = this.#options.values.createBuffer()
    }
    this.#loop.failed(lane, code, this.#clock.nowMs())
  }
}
