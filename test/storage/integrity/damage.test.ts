/**
 * Silent engine corruption: a read returns the written value or DAMAGED, and opening reports the groups that lost data.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { expiryRowKey, expiryRowsFrom } from '../../../src/storage/data-keys.ts'
import { type DataStore, DataStoreError, MemoryDisk } from '../../../src/storage/index.ts'
import { ENGINE_KEY, encodeFormatVersion, engineKey, FORMAT_KEY, stateKey } from '../../../src/storage/layout.ts'
import { bytes, text } from '../../support/bytes.ts'
import { scaled } from '../../support/scale.ts'
import { openStore, withCode } from '../../support/storage/data-stores.ts'

const ALL = { start: '', end: undefined }
const PAGE = { ...ALL, reverse: false, itemsMax: 1000, bytesMax: 1 << 20 }

async function filled(disk: MemoryDisk): Promise<DataStore> {
  const store = await openStore({ kind: 'memory', disk })
  for (const key of ['a', 'b', 'c']) store.put(7, key, bytes(`value of ${key}`))
  store.setState(7, bytes('seven'))
  store.put(9, 'x', bytes('stays'))
  store.setState(9, bytes('nine'))
  await store.close()
  // Memory would know what was written lately.
  return await openStore({ kind: 'memory', disk })
}

async function exported(store: DataStore): Promise<void> {
  const snapshot = store.exportSnapshot(7, { start: 'a', end: 'd' })
  for (let chunk = await snapshot.next(); chunk !== undefined; chunk = await snapshot.next());
}

test('a flipped bit in a value is never served, counted or exported', async () => {
  const disk = new MemoryDisk()
  const store = await filled(disk)
  const key = engineKey('b')
  const sound = disk.entries().find((entry) => entry[0] === key)?.[1] ?? assert.fail()
  for (let bit = 0; bit < sound.length * 8; bit++) {
    const changed = Buffer.from(sound)
    changed[bit >> 3] = (changed[bit >> 3] ?? 0) ^ (1 << (bit & 7))
    disk.corrupt(key, changed)
    await assert.rejects(store.getMany(['a', 'b']), withCode('DAMAGED'))
    await assert.rejects(store.scan({ ...PAGE, keysOnly: false }), withCode('DAMAGED'))
  }
  await assert.rejects(store.scan({ ...PAGE, keysOnly: true }), withCode('DAMAGED'))
  await assert.rejects(store.scanSize(ALL, 1, 100), withCode('DAMAGED'))
  await assert.rejects(exported(store), withCode('DAMAGED'))
  assert.deepEqual((await store.getMany(['a', 'c', 'x'])).map(text), ['value of a', 'value of c', 'stays'])
  disk.corrupt(key, sound)
  await exported(store)
  await store.close()
})

test('a sound value under another key is damage', async () => {
  const disk = new MemoryDisk()
  const store = await filled(disk)
  const stored = new Map(disk.entries())
  disk.corrupt(engineKey('b'), stored.get(engineKey('a')) ?? assert.fail())
  await assert.rejects(store.getMany(['b']), withCode('DAMAGED'))
  disk.corrupt(engineKey('bb'), stored.get(engineKey('c')) ?? assert.fail())
  await assert.rejects(store.getMany(['bb']), withCode('DAMAGED'))
  await store.close()
})

test('a damaged or missing state record costs its group, not the others', async () => {
  for (const change of ['damage', 'loss'] as const) {
    const disk = new MemoryDisk()
    await (await filled(disk)).close()
    const state = new Map(disk.entries()).get(stateKey(7)) ?? assert.fail()
    disk.corrupt(stateKey(7), change === 'loss' ? null : Buffer.from(state).fill(0x41, state.length - 1))
    const store = await openStore({ kind: 'memory', disk })
    assert.deepEqual(
      store.damaged().map(({ group }) => group),
      [7],
    )
    assert.equal(store.state(7), undefined)
    assert.equal(text(store.state(9)), 'nine')
    await store.destroyGroup(7, { start: 'a', end: 'd' }, bytes('here lies seven'))
    await store.close()
    const after = await openStore({ kind: 'memory', disk })
    assert.deepEqual(after.damaged(), [])
    assert.equal(text(after.state(7)), 'here lies seven')
    await after.close()
  }
})

test('a quarantined group stays quarantined until rebuilt, even if the engine loses that write', async () => {
  const disk = new MemoryDisk({ losableWrites: 10 })
  await (await filled(disk)).close()
  let store = await openStore({ kind: 'memory', disk })
  for (const group of [7, 9]) store.setLastState(group, bytes('the end'))
  const before = disk.losable
  await store.close()
  disk.loseWrites(before, disk.losable - before)
  const damaged = async (): Promise<number[]> => {
    store = await openStore({ kind: 'memory', disk })
    return store.damaged().map(({ group }) => group)
  }
  assert.deepEqual(await damaged(), [7, 9])
  assert.equal(text(store.state(7)), 'seven', 'the engine knows nothing of it')
  await store.destroyGroup(7, { start: 'a', end: 'd' }, bytes('here lies seven'))
  assert.deepEqual(store.damaged(), [{ group: 9, reason: 'it was found damaged before this start' }])
  // Another replica begins in its place: from then on a start must not take it for the old one.
  store.setState(7, bytes('seven again'))
  await store.close()
  assert.deepEqual(await damaged(), [9])
  await store.destroyGroup(9, { start: 'x', end: 'y' })
  assert.equal(disk.corruption, undefined)
  await store.close()
  assert.deepEqual(await damaged(), [])
  await store.close()
})

test('contents of format 1 are read where an engine began with them, and nowhere else', async () => {
  // As release 0.1.0 puts them: a record of revision 5, a state record.
  const record = Buffer.from([1, 0, 0, 0, 0, 0, 0, 5, 0x76])
  const state = Buffer.from([1, ...new Array(16).fill(0)])
  for (const isOld of [true, false]) {
    const disk = new MemoryDisk()
    if (isOld) disk.corrupt(FORMAT_KEY, encodeFormatVersion(1))
    else await (await openStore({ kind: 'memory', disk })).close()
    disk.corrupt(engineKey('k'), record)
    if (isOld) disk.corrupt(stateKey(7), state)
    let store = await openStore({ kind: 'memory', disk })
    if (!isOld) {
      await assert.rejects(store.getMany(['k']), withCode('DAMAGED'))
      await store.close()
      continue
    }
    assert.deepEqual(store.damaged(), [])
    assert.deepEqual(store.state(7), state)
    assert.deepEqual(await store.getMany(['k']), [record])
    assert.equal(new Map(disk.entries()).get(FORMAT_KEY)?.[1], 2, 'older releases refuse it from here on')
    store.put(7, 'new', bytes('sealed'))
    store.setState(7, state)
    await store.close()
    store = await openStore({ kind: 'memory', disk })
    // Neither becomes the other by one changed byte.
    for (const key of [engineKey('k'), engineKey('new')]) {
      const sound = new Map(disk.entries()).get(key) ?? assert.fail()
      for (const position of [0, 1]) {
        for (let value = 0; value < 256; value++) {
          if (value === sound[position] || (key === engineKey('k') && position === 1 && value <= 0x1f)) continue
          const changed = Buffer.from(sound)
          changed[position] = value
          disk.corrupt(key, changed)
          await assert.rejects(store.getMany([key.slice(1)]), withCode('DAMAGED'))
        }
      }
      disk.corrupt(key, sound)
    }
    await store.close()
  }
})

test('a damaged format version is not taken for another one', async () => {
  const disk = new MemoryDisk()
  await (await filled(disk)).close()
  disk.corrupt(FORMAT_KEY, Buffer.from([0, 6]))
  await (await openStore({ kind: 'memory', disk })).close()
  disk.corrupt(ENGINE_KEY, null)
  await assert.rejects(openStore({ kind: 'memory', disk }), withCode('UNSUPPORTED_VERSION'))
  disk.corrupt(FORMAT_KEY, null)
  const store = await openStore({ kind: 'memory', disk })
  assert.match(store.damaged()[0]?.reason ?? '', /has lost its format version.*put aside/)
  await store.close()
})

/** What a history of flushes, installs and deletions does to one group. */
type Step =
  | { readonly kind: 'flush'; readonly groups: readonly number[] }
  | { readonly kind: 'install'; readonly group: number }
  | { readonly kind: 'destroy'; readonly group: number }

const group = fc.constantFrom(1, 2, 3)
const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 6, arbitrary: fc.record({ kind: fc.constant('flush'), groups: fc.uniqueArray(group, { minLength: 1 }) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('install'), group }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('destroy'), group }) },
)

/** Each group writes the number of its round to keys that come and go, and into its state. */
class History {
  readonly rounds = new Map<number, number>()
  readonly store: DataStore

  constructor(store: DataStore) {
    this.store = store
  }

  next(group: number): number {
    const round = (this.rounds.get(group) ?? 0) + 1
    this.rounds.set(group, round)
    return round
  }

  async play(step: Step): Promise<void> {
    switch (step.kind) {
      case 'flush':
        for (const each of step.groups) {
          const round = this.next(each)
          this.store.put(each, `${each}-round`, bytes(String(round)))
          this.store.put(each, `${each}-${round}`, bytes(String(round)))
          this.store.delete(each, `${each}-${round - 2}`)
          this.store.setState(each, bytes(String(round)))
        }
        await this.store.flush()
        return
      case 'install': {
        const round = this.next(step.group)
        const chunks = await snapshotOf(step.group, round)
        const receiving = this.store.importSnapshot(step.group)
        for (const chunk of chunks) await receiving.write(chunk)
        await receiving.finish()
        await receiving.install(rangeOf(step.group), bytes(String(round)))
        return
      }
      case 'destroy':
        await this.store.destroyGroup(step.group, rangeOf(step.group), bytes('gone'))
        this.rounds.delete(step.group)
    }
  }
}

function rangeOf(group: number): { start: string; end: string } {
  return { start: `${group}-`, end: `${group}.` }
}

function keysAt(group: number, round: number): Record<string, string> {
  const keys: Record<string, string> = { [`${group}-round`]: String(round), [`${group}-${round}`]: String(round) }
  if (round > 1) keys[`${group}-${round - 1}`] = String(round - 1)
  return keys
}

async function snapshotOf(group: number, round: number): Promise<Uint8Array[]> {
  const store = await openStore({ kind: 'memory', disk: new MemoryDisk() })
  for (const [key, value] of Object.entries(keysAt(group, round))) store.put(group, key, bytes(value))
  store.setState(group, bytes(String(round)))
  const snapshot = store.exportSnapshot(group, rangeOf(group))
  const chunks: Uint8Array[] = []
  for (let chunk = await snapshot.next(); chunk !== undefined; chunk = await snapshot.next()) chunks.push(chunk)
  await store.close()
  return chunks
}

test('after any lost batch, a group is consistent or reported as corrupt', async () => {
  let named = 0
  await fc.assert(
    fc.property(fc.array(step, { minLength: 3, maxLength: 9 }), fc.nat(), fc.nat(3), async (steps, where, more) => {
      const disk = new MemoryDisk({ losableWrites: 100 })
      const before = await openStore({ kind: 'memory', disk })
      const history = new History(before)
      // The write that says what the engine is comes first, and is not at stake here.
      const first = disk.losable
      for (const each of steps) await history.play(each)
      await before.close()
      const writes = disk.losable - first
      disk.loseWrites(first + (where % writes), 1 + more)
      const store = await openStore({ kind: 'memory', disk }).catch((error: unknown) => {
        assert.ok(error instanceof DataStoreError, String(error))
        throw error
      })
      const damaged = new Set(store.damaged().map((each) => each.group))
      named += damaged.size
      for (const each of [1, 2, 3]) {
        if (damaged.has(each)) continue
        const page = await store.scan({ ...PAGE, ...rangeOf(each), keysOnly: false })
        const found = Object.fromEntries(page.items.map(({ key, value }) => [key, text(value)]))
        const state = text(store.state(each))
        const round = Number(state)
        assert.deepEqual(found, state === undefined || state === 'gone' ? {} : keysAt(each, round), `group ${each}`)
      }
      await store.close()
    }),
    {
      numRuns: 30 + scaled(50),
      examples: [
        // The first writes of a group, and several later ones stand.
        [
          [
            { kind: 'install', group: 1 },
            { kind: 'flush', groups: [1] },
            { kind: 'destroy', group: 2 },
          ],
          0,
          1,
        ],
        // What deletes the note of a deletion, and the group has begun again.
        [[{ kind: 'destroy', group: 1 }, ...new Array(3).fill({ kind: 'flush', groups: [1] })], 1, 0],
      ],
    },
  )
  assert.ok(named > scaled(10), `${named} groups were named`)
})

/** Group 1 writes a record, which a split or a merge then hands to group 2. */
async function handOver(losable: MemoryDisk, hadBefore: boolean): Promise<number> {
  const store = await openStore({ kind: 'memory', disk: losable })
  const first = losable.losable
  if (hadBefore) {
    store.setState(2, bytes('two'))
    await store.flush()
  }
  store.put(1, 'k', bytes('from one'))
  store.setState(1, bytes('one'))
  await store.flush()
  store.setState(1, bytes('one without k'))
  store.setState(2, bytes('two with k'))
  store.passOn()
  await store.flush()
  for (const state of ['later', 'latest']) {
    store.setState(2, bytes(state))
    await store.flush()
  }
  await store.close()
  return first
}

test('after any lost batch, a group has its transferred records or is reported as corrupt', async () => {
  for (const hadBefore of [false, true]) {
    for (let lost = 0; lost < 5; lost++) {
      const disk = new MemoryDisk({ losableWrites: 100 })
      const first = await handOver(disk, hadBefore)
      disk.loseWrites(first + lost, 1)
      const store = await openStore({ kind: 'memory', disk })
      const isNamed = store.damaged().some(({ group }) => group === 2)
      const [found] = await store.getMany(['k'])
      assert.ok(isNamed || text(found) === 'from one', `had before: ${hadBefore}, write ${lost} is missing`)
      await store.close()
    }
  }
})

test('corruption in the expiry index does not prevent reading it', async () => {
  const disk = new MemoryDisk()
  const store = await openStore({ kind: 'memory', disk })
  const rows = [expiryRowKey(5, 'a'), expiryRowKey(6, 'b')]
  for (const row of rows) store.put(7, row, new Uint8Array())
  store.setState(7, bytes('seven'))
  await store.flush()
  disk.corrupt(engineKey(rows[0] ?? ''), bytes('not what was written'))
  const page = await store.scan({ ...PAGE, ...expiryRowsFrom(0), keysOnly: true })
  assert.deepEqual(
    page.items.map(({ key }) => key),
    rows,
  )
  await store.close()
})
