/**
 * Random histories against a plain sorted map: every read must agree at every moment, whatever is in the overlay, being
 * flushed, or in the engine; and after a crash the store must be where the model was at the last flush.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { METADATA_INTENT, metadataRowOf } from '../../../src/base/index.ts'
import { belongsTo, metadataRowsOf, USER_KEYS_END } from '../../../src/storage/data-keys.ts'
import { type DataStore, MemoryDisk, openDataStore, type ScanOptions } from '../../../src/storage/index.ts'
import { Overlay } from '../../../src/storage/overlay/overlay.ts'
import { OverlayKeys } from '../../../src/storage/overlay/overlay-keys.ts'
import { bytes, text } from '../../support/bytes.ts'
import { testClock } from '../../support/clocks/real-clock.ts'
import { scaled } from '../../support/scale.ts'
import { runOf } from '../../support/storage/data-stores.ts'

const key = fc.string({ unit: fc.constantFrom('a', 'b', '\x00', '\xff'), maxLength: 3 })
/** Few, so that each is put and deleted often, before, during and after flushes. */
const STAGED_ROWS = ['a', 'b\x00'].map((owner) => metadataRowOf(owner, METADATA_INTENT, 'id'))
const row = fc.oneof(key, fc.constantFrom(...STAGED_ROWS))
const end = fc.option(key, { nil: undefined })

type Step =
  | { readonly kind: 'put'; readonly key: string; readonly size: number }
  | { readonly kind: 'delete'; readonly key: string }
  | { readonly kind: 'run'; readonly keys: readonly string[]; readonly isDeletion: boolean }
  | { readonly kind: 'state' }
  | { readonly kind: 'flush' }
  | { readonly kind: 'commit' }
  | { readonly kind: 'scan'; readonly options: ScanOptions }
  | { readonly kind: 'get'; readonly keys: readonly string[] }
  | { readonly kind: 'destroy'; readonly start: string; readonly end: string | undefined }
  | { readonly kind: 'crash' }

const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 12, arbitrary: fc.record({ kind: fc.constant('put'), key: row, size: fc.nat(20) }) },
  { weight: 8, arbitrary: fc.record({ kind: fc.constant('delete'), key: row }) },
  {
    weight: 8,
    arbitrary: fc.record({
      kind: fc.constant('run'),
      keys: fc.uniqueArray(key, { minLength: 1, maxLength: 12 }),
      isDeletion: fc.boolean(),
    }),
  },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant('state') }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('flush') }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('commit') }) },
  {
    weight: 8,
    arbitrary: fc.record({
      kind: fc.constant('scan'),
      options: fc.record({
        start: key,
        end,
        reverse: fc.boolean(),
        itemsMax: fc.integer({ min: 1, max: 6 }),
        bytesMax: fc.integer({ min: 1, max: 60 }),
        keysOnly: fc.boolean(),
      }),
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('get'), keys: fc.array(row, { maxLength: 5 }) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('destroy'), start: key, end }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('crash') }) },
)

const GROUP = 7

function modelScan(model: ReadonlyMap<string, string>, options: ScanOptions): { items: string[]; more: boolean } {
  const keys = [...model.keys()].filter((k) => k >= options.start && k < (options.end ?? USER_KEYS_END)).sort()
  if (options.reverse) keys.reverse()
  const items: string[] = []
  let size = 0
  for (const k of keys) {
    const value = options.keysOnly ? '' : (model.get(k) ?? '')
    size += k.length + value.length
    if (items.length >= options.itemsMax || (items.length > 0 && size > options.bytesMax)) return { items, more: true }
    items.push(`${k}=${value}`)
  }
  return { items, more: false }
}

/** The system under test with its model, and a disk whose commits the history releases one by one. */
class Pair {
  readonly model = new Map<string, string>()
  /** What a state record has covered; the flush under way will make it durable. */
  covered = new Map<string, string>()
  coveredState = ''
  freezing: { readonly data: ReadonlyMap<string, string>; readonly state: string } | undefined
  durable: { readonly data: ReadonlyMap<string, string>; readonly state: string } = { data: new Map(), state: '' }
  readonly pending: (() => void)[] = []
  holding = false
  readonly disk = new MemoryDisk({ schedule: (commit) => (this.holding ? this.pending.push(commit) : commit()) })
  #store: DataStore | undefined
  #writes = 0

  get store(): DataStore {
    assert.ok(this.#store !== undefined)
    return this.#store
  }

  async open(): Promise<void> {
    this.holding = false
    const engine = { kind: 'memory', disk: this.disk } as const
    const onFatal = (error: Error): never => {
      throw error
    }
    this.#store = await openDataStore({ engine, overlayBytes: 1 << 20, runKeysMin: 2, clock: testClock, onFatal })
    this.holding = true
  }

  async apply(step: Step): Promise<void> {
    switch (step.kind) {
      case 'put': {
        const value = `${this.#writes++}${'x'.repeat(step.size)}`
        this.store.put(GROUP, step.key, bytes(value))
        this.model.set(step.key, value)
        return
      }
      case 'delete':
        this.store.delete(GROUP, step.key)
        this.model.delete(step.key)
        return
      case 'run': {
        const keys = step.keys.toSorted()
        const values = keys.map(() => (step.isDeletion ? null : String(this.#writes++)))
        this.store.writeRun(GROUP, runOf(keys, values))
        for (const [i, k] of keys.entries()) {
          const value = values[i]
          if (typeof value === 'string') this.model.set(k, value)
          else this.model.delete(k)
        }
        return
      }
      case 'state': {
        this.coveredState = String(this.#writes++)
        const state = bytes(this.coveredState)
        this.store.setState(GROUP, this.#writes % 2 === 0 ? state : () => state)
        assert.deepEqual(this.store.state(GROUP), state)
        this.covered = new Map(this.model)
        return
      }
      case 'flush':
        // A second one would queue behind the first; the model follows one at a time.
        if (this.freezing !== undefined || this.coveredState === this.durable.state) return
        this.freezing = { data: this.covered, state: this.coveredState }
        this.store.flush().catch(() => {})
        return
      case 'commit':
        await this.commit()
        return
      case 'scan': {
        const scanning = this.store.scan(step.options)
        const expected = modelScan(this.model, step.options)
        // Whatever happens after the call must not show.
        this.store.put(GROUP, step.options.start, bytes('later'))
        this.model.set(step.options.start, 'later')
        const page = await scanning
        const items = page.items.map((item) => `${item.key}=${text(item.value)}`)
        assert.deepEqual({ items, more: page.more }, expected)
        return
      }
      case 'get': {
        const values = await this.store.getMany(step.keys)
        assert.deepEqual(
          values.map(text),
          step.keys.map((k) => this.model.get(k)),
        )
        for (const k of step.keys) {
          const known = this.store.peek(k)
          if (known !== undefined) assert.equal(text(known), this.model.get(k))
        }
        return
      }
      case 'destroy':
        await this.destroy(step.start, step.end)
        return
      case 'crash':
        await this.crash()
    }
  }

  async commit(): Promise<void> {
    if (this.freezing === undefined) return
    while (this.pending.length === 0) await new Promise(setImmediate)
    this.pending.shift()?.()
    this.durable = this.freezing
    this.freezing = undefined
    await new Promise(setImmediate)
    assert.equal(text(this.store.durableState(GROUP)), this.durable.state)
  }

  async destroy(start: string, end: string | undefined): Promise<void> {
    await this.commit()
    this.holding = false
    await this.store.destroyGroup(GROUP, { start, end })
    this.holding = true
    // What the group wrote outside the range and nothing covered goes back to what was covered.
    const inside = (k: string): boolean => belongsTo(k, { start, end })
    const left = [...this.covered].filter(([k]) => !inside(k))
    this.model.clear()
    for (const [k, value] of left) this.model.set(k, value)
    this.covered = new Map(this.model)
    this.coveredState = ''
    this.durable = { data: new Map([...this.durable.data].filter(([k]) => !inside(k))), state: '' }
    assert.equal(this.store.state(GROUP), undefined)
    // The rest of the overlay was covered by the record that is gone; a new one covers it again.
    await this.apply({ kind: 'state' })
  }

  async crash(): Promise<void> {
    this.disk.crash()
    this.pending.length = 0
    this.freezing = undefined
    await this.open()
    this.model.clear()
    for (const [k, value] of this.durable.data) this.model.set(k, value)
    this.covered = new Map(this.model)
    this.coveredState = this.durable.state
    assert.equal(text(this.store.state(GROUP)) ?? '', this.durable.state)
  }
}

test('every read agrees with a sorted map, across flushes, crashes and destructions', async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 30, maxLength: 80, size: 'max' }), async (steps) => {
      const pair = new Pair()
      await pair.open()
      const everything: ScanOptions = {
        start: '',
        end: undefined,
        reverse: false,
        itemsMax: 1000,
        bytesMax: 1 << 20,
        keysOnly: false,
      }
      for (const current of steps) {
        await pair.apply(current)
        for (const options of [everything, { ...everything, ...metadataRowsOf(everything) }]) {
          const page = await pair.store.scan(options)
          assert.deepEqual(
            page.items.map((item) => `${item.key}=${text(item.value)}`),
            modelScan(pair.model, options).items,
          )
        }
      }
      await pair.crash()
      const page = await pair.store.scan(everything)
      assert.deepEqual(
        page.items.map((item) => `${item.key}=${text(item.value)}`),
        modelScan(pair.durable.data, everything).items,
      )
    }),
    { numRuns: scaled(30) },
  )
})

test('the lazily sorted keys of the overlay are sorted, complete, and few runs', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.integer({ min: 1, max: 900 }), { minLength: 1, maxLength: 12 }),
      fc.boolean(),
      (rounds, eager) => {
        const keys = new OverlayKeys(eager)
        const all: string[] = []
        for (const count of rounds) {
          for (let i = 0; i < count; i++) {
            const added = String((all.length * 7919) % 100_003)
            keys.add(added)
            all.push(added)
          }
          const below = all.filter((key) => key >= '2' && key < '5').length
          const estimate = keys.estimateCount('2', '5')
          assert.ok(Math.abs(estimate - below) <= all.length / 4, `${estimate} estimated for ${below} of ${all.length}`)
          const runs = keys.runs()
          assert.equal(keys.estimateCount('2', '5'), below)
          for (const run of runs) assert.deepEqual(run, [...run].sort())
          assert.deepEqual(runs.flat().sort(), [...all].sort())
          assert.ok(runs.length <= 2 + Math.log2(all.length), `${runs.length} runs for ${all.length} keys`)
        }
      },
    ),
    { numRuns: scaled(5) },
  )
})

/** Applies the steps to one write intent, once the Bloom filter is built. */
async function afterSteps(...kinds: readonly ('put' | 'delete' | 'state' | 'flush' | 'commit')[]): Promise<Pair> {
  const pair = new Pair()
  await pair.open()
  const [key = ''] = STAGED_ROWS
  while (pair.store.peek(key) === undefined) await new Promise(setImmediate)
  for (const kind of kinds) await pair.apply({ kind, key, size: 1 })
  return pair
}

test('an intent written and deleted between flushes leaves nothing in memory', async () => {
  const [without, { store }] = [(await afterSteps()).store, await afterSteps('put', 'state', 'delete')]
  for (const each of [without, store]) each.setState(GROUP, bytes('state'))
  assert.equal(store.overlayBytes, without.overlayBytes)
})

test('a flushed intent stays deleted', async () => {
  const histories = [
    ['put', 'state', 'delete', 'flush', 'commit', 'state'],
    ['put', 'state', 'flush', 'put', 'delete', 'state', 'commit'],
    ['put', 'state', 'flush', 'commit', 'put', 'delete', 'state'],
  ] as const
  for (const history of histories) {
    const pair = await afterSteps(...history, 'flush', 'commit')
    await pair.crash()
    assert.deepEqual(await pair.store.getMany(STAGED_ROWS), [undefined, undefined], history.join())
  }
})

test('an intent that is frozen but not yet flushed stays deleted', async () => {
  const [key = ''] = STAGED_ROWS
  const pair = await afterSteps('put', 'state')
  // In one turn: a flush goes through its rows in slices.
  const steps = ['flush', 'put', 'delete', 'state'] as const
  await Promise.all(steps.map((kind) => pair.apply({ kind, key, size: 1 })))
  await pair.commit()
  assert.deepEqual(await pair.store.getMany([key]), [undefined])
})

test('the tombstone of a frozen intent is kept before the flush has reached that intent', () => {
  const [key = ''] = STAGED_ROWS
  const overlay = new Overlay(() => true)
  overlay.put(1, key, bytes('first'))
  overlay.setState(1, bytes('state'))
  overlay.freeze()
  overlay.put(1, key, bytes('second'))
  overlay.delete(1, key)
  overlay.setState(1, bytes('state'))
  assert.equal(overlay.pending(key), null)
})
