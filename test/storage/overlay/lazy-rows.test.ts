/** Lazy write intents behave like ordinary rows and are encoded only on demand. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { METADATA_INTENT, metadataRowOf } from '../../../src/base/index.ts'
import { EXPIRY_INDEX, metadataRowsOf } from '../../../src/storage/data-keys.ts'
import { type DataStore, type KeyRange, type LazyPut, MemoryDisk, openDataStore } from '../../../src/storage/index.ts'
import { bytes, text } from '../../support/bytes.ts'
import { testClock } from '../../support/clocks/real-clock.ts'
import { scaled } from '../../support/scale.ts'

const EVERYTHING = { start: '', end: undefined }
const WHOLE = { reverse: false, itemsMax: 1000, bytesMax: 1 << 20, keysOnly: false }
/** Group 1 has the keys from `1` on, group 2 those from `2` on. */
const GROUPS = [1, 2]

/** A data store that gets its staged rows lazily, or by `put` and `delete`. */
class Subject {
  readonly #disk = new MemoryDisk()
  readonly #isLazy: boolean
  readonly #puts = new Map<string, LazyPut>()
  #store: DataStore | undefined
  built = 0

  constructor(isLazy: boolean) {
    this.#isLazy = isLazy
  }

  get store(): DataStore {
    return this.#store ?? assert.fail('not open')
  }

  async restart(): Promise<this> {
    if (this.#store !== undefined) this.#disk.crash()
    const engine = { kind: 'memory', disk: this.#disk } as const
    this.#store = await openDataStore({ engine, overlayBytes: 1 << 20, clock: testClock, onFatal: assert.ifError })
    this.#puts.clear()
    return this
  }

  put(group: number, name: string): void {
    const encode = (): Uint8Array => {
      this.built++
      return valueOfRow(name)
    }
    if (this.#isLazy) this.#puts.set(name, this.store.putLazily(group, { name, bytes: 100, encode }))
    else this.store.put(group, name, encode())
  }

  /** `byName`: as a replica does that has lost its copy of the record. */
  delete(group: number, name: string, byName = false): void {
    const put = this.#puts.get(name)
    if (put === undefined || byName) this.store.delete(group, name)
    else this.store.deleteLazily(group, put)
  }

  cover(group: number): void {
    this.store.setState(group, bytes('state'))
  }

  async keys(range: KeyRange): Promise<string[]> {
    const { items } = await this.store.scan({ ...range, ...WHOLE })
    for (const { key, value } of items) assert.deepEqual(text(value), text(valueOfRow(key)))
    return items.map(({ key }) => key)
  }
}

function rowOf(group: number, id: number): string {
  return metadataRowOf(String(group), METADATA_INTENT, `id${id}`)
}

function valueOfRow(name: string): Uint8Array {
  return bytes(`of ${name.slice(name.lastIndexOf('id'))}`)
}

const KINDS = {
  put: 8,
  delete: 6,
  'delete by name': 1,
  cover: 6,
  flush: 2,
  'begin a flush': 1,
  get: 1,
  scan: 1,
  destroy: 1,
  crash: 1,
}
const step = fc.record({
  kind: fc.oneof(...Object.entries(KINDS).map(([kind, weight]) => ({ weight, arbitrary: fc.constant(kind) }))),
  group: fc.constantFrom(...GROUPS),
  choice: fc.nat(),
})

/** Everything that readers saw, and what each crash left. */
async function play(isLazy: boolean, steps: readonly { kind: string; group: number; choice: number }[]) {
  const subject = await new Subject(isLazy).restart()
  const seen: unknown[] = []
  const live = new Map<number, string[]>(GROUPS.map((group) => [group, []]))
  const flushes: Promise<void>[] = []
  const crash = async (): Promise<void> => {
    await Promise.all(flushes)
    await subject.restart()
    seen.push(await subject.keys(metadataRowsOf(EVERYTHING)))
  }
  for (const [id, { kind, group, choice }] of steps.entries()) {
    const rows = live.get(group) ?? []
    if (kind === 'put') {
      rows.push(rowOf(group, id))
      subject.put(group, rowOf(group, id))
    } else if (kind.startsWith('delete')) {
      for (const row of rows.splice(choice % rows.length, 1)) subject.delete(group, row, kind !== 'delete')
    } else if (kind === 'cover') subject.cover(group)
    else if (kind === 'get') seen.push((await subject.store.getMany(steps.map((_, i) => rowOf(group, i)))).map(text))
    else if (kind === 'scan') seen.push(await subject.keys(metadataRowsOf(EVERYTHING)))
    else if (kind === 'crash') await crash()
    else {
      // One at a time, so that both stores freeze at the same step.
      await Promise.all(flushes)
      if (kind === 'destroy') await subject.store.destroyGroup(group, { start: `${group}`, end: `${group + 1}` })
      else if (kind === 'flush') await subject.store.flush()
      else flushes.push(subject.store.flush())
    }
  }
  await Promise.all(flushes)
  await subject.store.flush()
  await crash()
  return seen
}

test('lazy rows are read, flushed and lost in a crash exactly like plain ones', async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 10, maxLength: 60, size: 'max' }), async (steps) => {
      assert.deepEqual(await play(true, steps), await play(false, steps))
    }),
    { numRuns: scaled(30) },
  )
})

test('a flush between the delete of a lazy row and its state record writes the row', async () => {
  const subject = await new Subject(true).restart()
  subject.put(1, rowOf(1, 0))
  subject.cover(1)
  subject.delete(1, rowOf(1, 0))
  subject.cover(2)
  await subject.store.flush()
  await subject.restart()
  assert.deepEqual(await subject.keys(metadataRowsOf(EVERYTHING)), [rowOf(1, 0)])
})

test('a lazy row counts as memory until its delete is covered, and other reads do not build it', async () => {
  const subject = await new Subject(true).restart()
  const { store } = subject
  subject.cover(1)
  const before = store.overlayBytes
  subject.put(1, rowOf(1, 0))
  subject.cover(1)
  assert.equal(store.overlayBytes, before + 100)
  await Promise.all([subject.keys(EVERYTHING), subject.keys(EXPIRY_INDEX), store.getMany(['1'])])
  await store.scanSize(EVERYTHING, 1, 100)
  subject.delete(1, rowOf(1, 0))
  subject.cover(1)
  assert.equal(store.overlayBytes, before)
  await store.flush()
  assert.equal(subject.built, 0)
})

test('deleting a row that a flush has built builds no other', async () => {
  const subject = await new Subject(true).restart()
  subject.put(1, rowOf(1, 0))
  subject.cover(1)
  await subject.store.flush()
  subject.put(1, rowOf(1, 1))
  subject.delete(1, rowOf(1, 0))
  assert.equal(subject.built, 1)
})
