/**
 * Runs a load of optimistic read-modify-write transactions. Conflicts are counted and retried immediately. Throughput
 * counts commits, and latency is measured from the first read.
 *
 * Reads are verified by the ledger. So is each commit, which asserts that the values were still current.
 */
import { assert, type Clock } from '../../src/base/index.ts'
import type { KeySpace } from './key-space.ts'
import { LaneLoop, type LaneWork, type LoopOptions } from './lane-loop.ts'
import type { Ledger, ReadTicket, WriteOutcome } from './ledger.ts'
import type { LoadResult } from './result.ts'
import type { TransactionKeys } from './transaction-keys.ts'
import type { FoundKey, TransactionLane, TransactionObserver, TransactionTarget } from './transaction-target.ts'
import type { ReadValue, ValueCodec } from './value.ts'

export interface TransactionLoadOptions extends LoopOptions {
  readonly chooser: TransactionKeys
  readonly keys: KeySpace
  readonly values: ValueCodec
  /** Verifies reads. All runs on the same data must share it. */
  readonly ledger: Ledger
}

/** The reusable state for one key of a transaction. */
interface Part {
  readonly ticket: ReadTicket
  readonly buffer: Buffer
  key: number
  read: ReadValue | undefined
  revision: number
  write: number
}

interface LaneState {
  readonly parts: readonly Part[]
  readonly buffers: readonly Buffer[]
  texts: readonly string[]
  isCommitting: boolean
}

/** Runs `options` against `target`, which it opens and closes. Rejects only when the target cannot be opened. */
export async function runTransactions(target: TransactionTarget, options: TransactionLoadOptions): Promise<LoadResult> {
  const driver = new TransactionDriver(options)
  const lanes = await target.open(options.lanes, driver)
  try {
    return await driver.run(lanes)
  } finally {
    await target.close()
  }
}

class TransactionDriver implements TransactionObserver, LaneWork {
  readonly #options: TransactionLoadOptions
  readonly #clock: Clock
  readonly #loop: LaneLoop
  readonly #states: readonly LaneState[]
  /** By key, the last revision that a transaction overwrote. */
  readonly #replaced: Float64Array
  #lanes: readonly TransactionLane[] = []

  constructor(options: TransactionLoadOptions) {
    this.#options = options
    this.#clock = options.clock
    this.#loop = new LaneLoop(options, this)
    this.#states = Array.from({ length: options.lanes }, () => {
      const parts = Array.from({ length: options.chooser.size }, () => createPart(options.values))
      return { parts, buffers: parts.map(({ buffer }) => buffer), texts: [], isCommitting: false }
    })
    this.#replaced = new Float64Array(options.keys.count).fill(-1)
  }

  run(lanes: readonly TransactionLane[]): Promise<LoadResult> {
    assert(lanes.length === this.#states.length, `${lanes.length} lanes opened, ${this.#states.length} wanted`)
    this.#lanes = lanes
    return this.#loop.run()
  }

  nextIsGet(): boolean {
    return false
  }

  start(lane: number): void {
    const { chooser, keys } = this.#options
    const state = this.#states[lane] as LaneState
    const chosen = chooser.next(lane)
    state.texts = chosen.map((key) => keys.text(key))
    for (const [i, part] of state.parts.entries()) part.key = chosen[i] as number
    this.#read(lane, state)
  }

  abandon(lane: number): void {
    this.#lanes[lane]?.abandon()
  }

  readDone(lane: number, found: readonly FoundKey[]): void {
    const { ledger, values } = this.#options
    const state = this.#states[lane] as LaneState
    for (const [i, part] of state.parts.entries()) {
      const { revision, value } = found[i] as FoundKey
      part.revision = revision
      part.read = value === undefined ? undefined : values.read(value)
      this.#verify(part)
      // Treat the commit's validation as a read that starts now.
      ledger.readStarted(part.key, part.ticket)
      part.write = ledger.writeStarted(part.key)
      values.write(part.buffer, part.key, part.write)
    }
    state.isCommitting = true
    this.#loop.goesOn(lane, this.#clock.nowMs())
    this.#lanes[lane]?.commit(state.texts, found, state.buffers)
  }

  commitDone(lane: number, succeeded: boolean): void {
    const nowMs = this.#clock.nowMs()
    const state = this.#states[lane] as LaneState
    for (const part of state.parts) {
      if (succeeded) this.#verifyCommit(part)
      this.#options.ledger.writeSettled(part.key, part.write, succeeded ? 'applied' : 'none')
    }
    if (succeeded) {
      this.#loop.succeeded(lane, nowMs)
      return
    }
    if (this.#loop.isMeasured(nowMs)) this.#loop.recorder.conflicts++
    if (this.#loop.isOver) {
      this.#loop.dropped(lane, nowMs)
      return
    }
    this.#loop.goesOn(lane, nowMs)
    this.#read(lane, state)
  }

  failed(lane: number, code: string, outcome: WriteOutcome): void {
    const state = this.#states[lane] as LaneState
    if (state.isCommitting)
      for (const { key, write } of state.parts) this.#options.ledger.writeSettled(key, write, outcome)
    this.#loop.failed(lane, code, this.#clock.nowMs())
  }

  #read(lane: number, state: LaneState): void {
    state.isCommitting = false
    for (const { key, ticket } of state.parts) this.#options.ledger.readStarted(key, ticket)
    this.#lanes[lane]?.read(state.texts)
  }

  #verify({ key, ticket, read }: Part): void {
    const verdict = this.#options.ledger.readSettled(key, ticket, read)
    if (verdict !== 'ok') this.#loop.recorder.violations[verdict]++
  }

  #verifyCommit(part: Part): void {
    this.#verify(part)
    // Two transactions overwrote the same revision: a lost update.
    if (this.#replaced[part.key] === part.revision) this.#loop.recorder.violations.lost++
    this.#replaced[part.key] = part.revision
  }
}

function createPart(values: ValueCodec): Part {
  const ticket = { floor: 0, overlapping: undefined }
  return { ticket, buffer: values.createBuffer(), key: 0, read: undefined, revision: 0, write: 0 }
}
