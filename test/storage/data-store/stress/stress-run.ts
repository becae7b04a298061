/**
 * The operations of the stress test. Reads, flushes, installations and compactions run in the background, so they
 * overlap with later operations. The seed determines the operations, but not the timing of the engine's threads.
 */
import assert from 'node:assert/strict'
import { present, SeededRandom } from '../../../../src/base/index.ts'
import { expiryOf, metadataRowsOf } from '../../../../src/storage/data-keys.ts'
import {
  type DataEngine,
  type DataStore,
  EAGER_RANGE_CACHE,
  type PinnedData,
  type ScanOptions,
  type SnapshotExport,
  type SpaceContext,
} from '../../../../src/storage/index.ts'
import { bytes, text } from '../../../support/bytes.ts'
import { openStore } from '../../../support/storage/data-stores.ts'
import { checkExpiryIndex, checkExport, checkGets, checkPage, checkRange, type Model, partOf } from './checks.ts'
import { EVERYTHING, GROUPS, type Group, Inputs, type Span } from './key-space.ts'

const OVERLAY_BYTES = 1 << 20
/** Rounds alternate between small caches that change constantly and the defaults. */
const SMALL_CACHES = { cacheBytes: 2 << 20, rangeCacheLimits: EAGER_RANGE_CACHE }
const VIEWS_MAX = 4
const EXPORTS_MAX = 2
const BACKGROUND_MAX = 8
const REPLACEMENT_STEPS = 30

interface View {
  readonly data: PinnedData
  readonly span: Span
  readonly model: Model
  /** The next page of a scan that lasts for many steps. */
  cursor?: ScanOptions | undefined
}

interface Export {
  readonly source: SnapshotExport
  readonly group: Group
  readonly model: Model
  readonly chunks: Uint8Array[]
}

export class StressRun {
  readonly #engineOf: (round: number) => DataEngine
  readonly #random: SeededRandom
  readonly #inputs: Inputs
  readonly #model = new Map<string, Uint8Array>()
  readonly #states = new Map<number, string>()
  readonly #views: View[] = []
  readonly #exports: Export[] = []
  readonly #background: Promise<unknown>[] = []
  #compactions: Promise<unknown> = Promise.resolve()
  /** The running installation or destruction, whose group must not be used. */
  #replacement: { readonly group: Group; readonly done: Promise<void>; readonly untilStep: number } | undefined
  #opened: DataStore | undefined
  /** Also the clock of the TTLs. */
  #step = 0

  /** How often each operation occurs in a round. Only their order is random, so every seed covers all of them. */
  readonly #mix: readonly (readonly [count: number, operation: () => unknown])[] = [
    [300, () => this.#overwrite()],
    [40, () => this.#delete()],
    [8, () => this.#writeRun(false)],
    [8, () => this.#writeRun(true)],
    [10, () => this.#expire()],
    [4, () => this.#store.pruneExpiryIndex()],
    [40, () => this.#start(this.#store.flush())],
    [120, () => this.#get()],
    [80, () => this.#start(checkPage(this.#store, this.#model, this.#inputs.scan(this.#readableSpan())))],
    [60, () => this.#consume()],
    [8, () => this.#pin()],
    [80, () => this.#readView()],
    [3, () => this.#export()],
    [20, () => this.#readChunk()],
    [2, () => this.#install()],
    [1, () => this.#destroy()],
    [1, () => this.#compact()],
    [10, () => this.#store.reclaim(this.#spaceContext())],
    [4, () => this.#checkEveryKey()],
  ]

  constructor(engineOf: (round: number) => DataEngine, seed: number) {
    this.#engineOf = engineOf
    this.#random = new SeededRandom(seed)
    this.#inputs = new Inputs(this.#random)
  }

  /** Each round opens and closes the store. */
  async run(rounds: number): Promise<void> {
    for (let round = 0; round <= rounds; round++) {
      this.#opened = await openStore(this.#engineOf(round), OVERLAY_BYTES, round % 2 === 0 ? SMALL_CACHES : {})
      try {
        await this.#checkEverything()
        if (round < rounds) await this.#round()
      } finally {
        await this.#store.close()
      }
    }
  }

  async #round(): Promise<void> {
    for (const group of GROUPS) await this.#refill(group)
    const operations = this.#mix.flatMap(([count, operation]) => new Array<() => unknown>(count).fill(operation))
    for (const operation of this.#random.shuffled(operations)) {
      if (++this.#step === this.#replacement?.untilStep) await this.#finishReplacement()
      await operation()
      if (this.#store.overFull) await this.#store.flush()
      while (this.#background.length > BACKGROUND_MAX) await this.#background.shift()
    }
    await Promise.all(this.#background.splice(0))
    for (const view of this.#views.splice(0)) await closeView(view)
    for (const running of this.#exports.splice(0)) await finishExport(running)
    await this.#compactions
    await this.#checkEverything()
  }

  get #store(): DataStore {
    return present(this.#opened, 'the store')
  }

  #start(work: Promise<unknown>): void {
    this.#background.push(awaitedLater(work))
  }

  #group(): Group {
    return present(this.#random.pick(GROUPS.filter((group) => group !== this.#replacement?.group)), 'a group')
  }

  #readableSpan(): Span {
    return this.#replacement === undefined && this.#random.chance(300) ? EVERYTHING : this.#group()
  }

  // Writes

  #nextState({ id }: Group): Uint8Array {
    const state = `step ${this.#step}`
    this.#states.set(id, state)
    return bytes(state)
  }

  #value(): Uint8Array {
    return this.#inputs.value(this.#random.chance(150) ? this.#step + this.#random.between(1, 1_000) : undefined)
  }

  #record(key: string, value: Uint8Array | null): void {
    if (value === null) this.#model.delete(key)
    else this.#model.set(key, value)
  }

  #write(group: Group, keys: readonly string[], isDeletion: boolean): void {
    for (const key of keys) {
      const value = isDeletion ? null : this.#value()
      if (value === null) this.#store.delete(group.id, key)
      else this.#store.put(group.id, key, value)
      this.#record(key, value)
    }
    this.#store.setState(group.id, this.#nextState(group))
  }

  /** Writes most of the missing keys, so that the data does not shrink from round to round. */
  async #refill(group: Group): Promise<void> {
    const missing = this.#random.sample(
      group.keys.filter((key) => !this.#model.has(key)),
      800,
    )
    while (missing.length > 0) {
      this.#write(group, missing.splice(0, 100), false)
      await this.#store.flush()
    }
  }

  #overwrite(): void {
    const group = this.#group()
    // Writes to a narrow range make the engine compact some tables of a level without their neighbours.
    const keys = this.#random.chance(300) ? [...group.keys, ...group.metadataRows] : this.#inputs.part(group, 60).keys
    this.#write(group, this.#inputs.some(keys, 40), false)
  }

  #delete(): void {
    const group = this.#group()
    this.#write(group, this.#inputs.some([...group.keys, ...group.metadataRows], 30), true)
  }

  /** A range delete or an ingest, as the state machine writes them. */
  #writeRun(isDeletion: boolean): void {
    const group = this.#group()
    const { keys } = this.#inputs.part(group, 300)
    const values = keys.map(() => (isDeletion ? null : this.#value()))
    const valueAt = (index: number): Uint8Array | null => values[index] ?? null
    const size = values.reduce((sum, value) => sum + (value?.length ?? 0), keys.join('').length)
    this.#store.writeRun(group.id, { keys, bytes: size, mayExpire: !isDeletion, valueAt })
    for (const [i, key] of keys.entries()) this.#record(key, valueAt(i))
    this.#store.setState(group.id, this.#nextState(group))
  }

  #expire(): void {
    const group = this.#group()
    for (const [key, value] of partOf(this.#model, group.range)) {
      const dueMs = expiryOf(key, value)
      if (dueMs === undefined || dueMs > this.#step) continue
      this.#store.forgetDue(group.id, key, dueMs)
      this.#write(group, [key], true)
    }
  }

  // Reads

  #get(): void {
    const random = this.#random
    const bounds = { bytesMax: 2 ** random.between(14, 22), sliceKeys: random.between(1, 16) }
    const keys = this.#inputs.some(this.#readableSpan().keys, 100)
    this.#start(checkGets(this.#store, this.#model, keys, random.chance(500) ? bounds : undefined))
  }

  /** Uses one end of a group as a queue: scans its first page, and meanwhile deletes from it or puts a key before it. */
  #consume(): void {
    const random = this.#random
    const group = this.#group()
    const reverse = group.id % 2 === 1
    const limits = { itemsMax: random.between(1, 20), bytesMax: 1 << 20 }
    this.#start(checkPage(this.#store, this.#model, { ...group.range, ...limits, reverse, keysOnly: false }))
    const keys = reverse ? group.keys.toReversed() : group.keys
    const live = keys.filter((key) => this.#model.has(key))
    if (random.chance(700)) this.#write(group, live.slice(random.below(2), random.between(1, 60)), true)
    else this.#write(group, this.#inputs.some(keys.slice(0, 100), 3), false)
  }

  async #checkEveryKey(): Promise<void> {
    await this.#finishReplacement()
    for (const { keys, metadataRows } of GROUPS) await checkGets(this.#store, this.#model, [...keys, ...metadataRows])
  }

  async #checkEverything(): Promise<void> {
    await this.#checkEveryKey()
    for (const range of [EVERYTHING.range, metadataRowsOf(EVERYTHING.range)])
      await checkRange(this.#store, this.#model, range)
    await checkExpiryIndex(this.#store, this.#model)
    for (const { id } of GROUPS) assert.equal(text(this.#store.state(id)), this.#states.get(id))
    assert.deepEqual(this.#store.damaged(), [])
  }

  /** Views that are pinned in one turn see the same state of the engine, but close at different times. */
  #pin(): void {
    for (let count = this.#random.between(1, 2); count > 0; count--) {
      if (this.#views.length === VIEWS_MAX)
        for (const view of this.#views.splice(this.#random.below(VIEWS_MAX), 1)) this.#start(closeView(view))
      const span = this.#readableSpan()
      this.#views.push({ span, data: this.#store.pin(span.range), model: partOf(this.#model, span.range) })
    }
  }

  async #readView(): Promise<void> {
    const view = this.#random.pick(this.#views)
    if (view === undefined) return
    const { data, model, span } = view
    const fresh = this.#inputs.scan(span)
    if (this.#random.chance(300)) this.#start(checkGets(data, model, this.#inputs.some(span.keys, 50)))
    else if (this.#random.chance(400)) this.#start(checkPage(data, model, fresh))
    else view.cursor = await checkPage(data, model, view.cursor ?? fresh)
  }

  // Raft snapshots and compactions

  async #export(): Promise<void> {
    if (this.#exports.length === EXPORTS_MAX) this.#exports.pop()?.source.cancel()
    const group = this.#group()
    const source = this.#store.exportSnapshot(group.id, group.range)
    assert.equal(text(await source.state), this.#states.get(group.id))
    this.#exports.push({ source, group, model: partOf(this.#model, group.range), chunks: [] })
  }

  async #readChunk(): Promise<void> {
    const running = this.#random.pick(this.#exports)
    const chunk = await running?.source.next()
    if (chunk !== undefined) running?.chunks.push(chunk)
  }

  /** Returns a group to the time of its oldest export. */
  async #install(): Promise<void> {
    await this.#finishReplacement()
    if (this.#exports.length === 0) await this.#export()
    const oldest = present(this.#exports.shift(), 'an export')
    await finishExport(oldest)
    const { group, chunks, model } = oldest
    const receiver = this.#store.importSnapshot(group.id)
    for (const chunk of chunks) await receiver.write(chunk)
    await receiver.finish()
    this.#replace(group, model, receiver.install(group.range, this.#nextState(group)))
  }

  async #destroy(): Promise<void> {
    await this.#finishReplacement()
    const group = this.#group()
    this.#replace(group, new Map(), this.#store.destroyGroup(group.id, group.range, this.#nextState(group)))
  }

  #replace(group: Group, contents: Model, done: Promise<void>): void {
    for (const key of [...group.keys, ...group.metadataRows]) this.#record(key, contents.get(key) ?? null)
    this.#replacement = { group, done: awaitedLater(done), untilStep: this.#step + REPLACEMENT_STEPS }
  }

  async #finishReplacement(): Promise<void> {
    await this.#replacement?.done
    this.#replacement = undefined
  }

  /** Only the end of the round waits for it, because it may itself wait for an export. */
  #compact(): void {
    this.#compactions = awaitedLater(this.#compactions.then(() => this.#store.compact(this.#spaceContext())))
  }

  #spaceContext(): SpaceContext {
    return {
      disk: () => undefined,
      ranges: () => GROUPS.map(({ range }) => range),
      hasDamagedReplicas: () => false,
    }
  }
}

async function closeView({ data, model, span }: View): Promise<void> {
  await checkGets(data, model, span.keys)
  for (const range of [span.range, metadataRowsOf(span.range)]) await checkRange(data, model, range)
  await data.close()
}

async function finishExport({ source, chunks, model }: Export): Promise<void> {
  for (let chunk = await source.next(); chunk !== undefined; chunk = await source.next()) chunks.push(chunk)
  source.cancel()
  checkExport(chunks, model)
}

/** Prevents an unhandled rejection until the caller awaits the promise. */
function awaitedLater<T>(work: Promise<T>): Promise<T> {
  work.catch(() => {})
  return work
}
