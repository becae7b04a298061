/** Key sampling and load measurement: bounds, accuracy and behaviour at splits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { middleOfLoad, PLAN_SETTINGS_DEFAULT, type Shard } from '../../../shard-map/index.ts'
import { SeededRandom } from '../../../src/base/index.ts'
import { encodeKvCommand, type KvIdempotentWrite, type KvResult } from '../../../src/machine/index.ts'
import { groupPrefix } from '../../../src/protocol/calls/index.ts'
import { KeySampler } from '../../../src/store/replica/key-sampler.ts'
import { LoadMeter, SamplingThreshold } from '../../../src/store/replica/load-meter.ts'

const SHARD: Shard = { id: 2, start: '', end: undefined, epoch: { membership: 1, range: 1 }, replicas: [] }

const name = (number: number): string => `key${String(number).padStart(6, '0')}`

/** Simulates `seconds` of requests for keys chosen by `draw`. */
function sampled(seed: number, perSecond: number, seconds: number, draw: (random: SeededRandom) => string): KeySampler {
  const random = new SeededRandom(seed)
  const sampler = new KeySampler(random)
  sampler.expect(perSecond)
  for (let i = 0; i < perSecond * seconds; i++) {
    const key = draw(random)
    if (sampler.due() > 0) sampler.take(key, i % 4 === 0 ? 'write' : 'read')
  }
  return sampler
}

test('the sampling rate is independent of load, and at most 256 samples are kept', () => {
  for (const perSecond of [20, 64, 1_000, 50_000]) {
    const sampler = sampled(1, perSecond, 10, (random) => name(random.below(1_000_000)))
    assert.ok(sampler.size <= 256, `${sampler.size} samples`)
    assert.ok(sampler.size >= Math.min(perSecond * 10, 256) / 2, `${sampler.size} of ${perSecond} a second`)
  }
})

test('samples form buckets of similar load whose median halves the load', () => {
  for (let seed = 1; seed <= 20; seed++) {
    // A quadratic distribution: the lower half of the keys receives about 70% of the requests.
    const keyNumber = (random: SeededRandom): number => Math.floor((random.below(1000) * random.below(1000)) / 1000)
    const sampler = sampled(seed, 4_000, 12, (random) => name(keyNumber(random)))
    const parts = sampler.parts(64)
    assert.ok(parts.length > 16 && parts.length <= 34, `seed ${seed}: ${parts.length} parts`)
    assert.deepEqual(
      [...parts].map(({ key }) => key).sort(),
      parts.map(({ key }) => key),
    )
    assert.equal(
      parts.reduce((sum, { hits }) => sum + hits, 0),
      sampler.size,
    )
    const middle = middleOfLoad(SHARD, parts, PLAN_SETTINGS_DEFAULT)
    assert.ok(middle.ok, `seed ${seed}`)
    const random = new SeededRandom(seed + 1000)
    let left = 0
    for (let i = 0; i < 4_000; i++) if (name(keyNumber(random)) < middle.key) left++
    assert.ok(left > 1_400 && left < 2_600, `seed ${seed}: ${left} of 4000 on the left`)
  }
})

test('a bucket starts at the shortest key that divides no further transaction', () => {
  const startsOf = (last: string): string[] => {
    const sampler = new KeySampler(new SeededRandom(1))
    sampler.take('order/17/head', 'write', { first: 'order/17/head', last })
    sampler.take('order/23/lines', 'write')
    return sampler.parts(1).map(({ key }) => key)
  }
  assert.deepEqual(startsOf('order/17/lines'), ['order/17/head', 'order/2'])
  assert.deepEqual(startsOf('order/23/head'), ['order/17/head', 'order/23/l'])
})

test('old samples decay', () => {
  const random = new SeededRandom(3)
  const sampler = new KeySampler(random)
  sampler.expect(1_000)
  for (let i = 0; i < 60_000; i++) if (sampler.due() > 0) sampler.take(i < 30_000 ? 'before' : 'after', 'read')
  const [first, second] = sampler.parts(64)
  assert.equal(first?.key, 'after')
  assert.ok((first?.hits ?? 0) > 250 && (second?.hits ?? 0) < 6)
})

test('hot keys are reported with their rates, and scan start keys are not hot', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = new SeededRandom(seed)
    const sampler = new KeySampler(random)
    sampler.expect(2_000)
    for (let i = 0; i < 24_000; i++) {
      if (sampler.due() === 0) continue
      const place = random.below(10)
      if (place < 4) sampler.take('hot', 'read')
      else if (place < 6) sampler.take(name(random.below(10_000)), 'write')
      else if (place < 7) sampler.take('first', 'scan')
      else sampler.take(name(random.below(10_000)), 'read')
    }
    const hot = sampler.hotKeys({ readsPerSecond: 1_600, writesPerSecond: 400 })
    assert.deepEqual(
      hot.map(({ key }) => key),
      ['hot'],
      `seed ${seed}`,
    )
    // 4 of 8 reads.
    const { readsPerSecond = 0, writesPerSecond = 0 } = hot[0] ?? {}
    assert.ok(readsPerSecond > 560 && readsPerSecond < 1_040, `seed ${seed}: ${readsPerSecond}`)
    assert.equal(writesPerSecond, 0)
  }
})

test('load on a single key yields no split key', () => {
  const sampler = sampled(5, 3_000, 5, (random) => (random.below(10) === 0 ? name(random.below(100)) : 'hot'))
  const middle = middleOfLoad(SHARD, sampler.parts(64), PLAN_SETTINGS_DEFAULT)
  assert.equal(middle.ok ? '' : middle.code, 'single-hot-key')
})

test('split keys avoid creating cross-shard transactions', () => {
  const meter = (written: (random: SeededRandom) => readonly string[]): LoadMeter => {
    const random = new SeededRandom(6)
    const busy = new LoadMeter(random)
    for (let second = 0; second < 20; second++) {
      for (let i = 0; i < 500; i++) {
        const keys = written(random)
        busy.read(keys)
        busy.wrote(transaction(keys), applied(keys.length))
      }
      busy.roll(1_000)
    }
    return busy
  }
  const cutOf = (busy: LoadMeter) => middleOfLoad(SHARD, busy.sampler?.stableParts() ?? [], PLAN_SETTINGS_DEFAULT)
  const account = (random: SeededRandom): string => name(random.below(1_000))
  const central = cutOf(meter((random) => [name(0), account(random)]))
  assert.equal(central.ok ? central.key : central.code, 'single-hot-key')
  const among = cutOf(meter((random) => [account(random), account(random)]))
  assert.equal(among.ok ? among.key : among.code, 'single-hot-key')
  const neighbours = cutOf(
    meter((random) => {
      const first = random.below(990)
      return [name(first), name(first + 9)]
    }),
  )
  assert.ok(neighbours.ok && neighbours.leftShare > 0.4 && neighbours.leftShare < 0.6, JSON.stringify(neighbours))
})

test('a split may divide a group of transactions, but none of its members', () => {
  const keys = ['a', 'b', 'c', 'd'].flatMap((tenant) => [`p/${tenant}/id/1`, `p/${tenant}/index`])
  const samplerOf = (key: string): KeySampler => {
    const meter = new LoadMeter(new SeededRandom(1))
    const once = { key, fingerprint: 1, askedMs: 1, positions: [] }
    const command = encodeKvCommand({ kind: 'once', rangeEpoch: 1, once, proposedMs: 1, command: transactionOf(keys) })
    for (let second = 0; second < 20; second++) {
      for (let i = 0; i < 50; i++) meter.wrote(command, applied(keys.length))
      meter.roll(1_000)
    }
    return meter.sampler ?? assert.fail()
  }
  const grouped = samplerOf(`${groupPrefix(2)}x`)
  const middle = middleOfLoad(SHARD, grouped.stableParts(), PLAN_SETTINGS_DEFAULT)
  assert.equal(middle.ok && middle.key, 'p/c')
  assert.deepEqual(grouped.alternativesTo('p/b/index'), ['p/b', 'p/c'])
  assert.equal(middleOfLoad(SHARD, samplerOf('x').stableParts(), PLAN_SETTINGS_DEFAULT).ok, false)
})

/** Samples the writes of tenants with these weights. Each spans its tenant's definition and one record. */
function tenants(
  seed: number,
  weights: Readonly<Record<string, number>>,
  readShare = 0,
  infix = '/a-partition/',
): KeySampler {
  const random = new SeededRandom(seed)
  const draws = Object.entries(weights).flatMap(([tenant, weight]) => Array<string>(weight).fill(tenant))
  const sampler = new KeySampler(random)
  for (let i = 0; i < 1_000; i++) {
    const prefix = `${draws[random.below(draws.length)]}${infix}`
    const record = prefix + name(random.below(1_000_000))
    if (random.below(100) < 100 * readShare) sampler.take(record, 'read')
    else sampler.take(i % 2 === 0 ? record : `${prefix}index`, 'write', { first: `${prefix}definition`, last: record })
  }
  return sampler
}

test('the split key lies between tenants, although one within the middle tenant is more even and cuts little', () => {
  // With short keys, only the sampled transactions tell. With few writes, only the length of the key does.
  for (const [readShare, infix] of [
    [0, ''],
    [0.9, '/a-partition/'],
  ] as const) {
    const keys = new Set<string>()
    for (let seed = 1; seed <= 40; seed++) {
      const sampler = tenants(seed, { a: 46, b: 8, c: 46 }, readShare, infix)
      for (const parts of [sampler.parts(1), sampler.stableParts()]) {
        const middle = middleOfLoad(SHARD, parts, PLAN_SETTINGS_DEFAULT)
        if (middle.ok) keys.add(middle.key)
      }
    }
    assert.deepEqual(keys, new Set(['b', 'c']))
  }
})

test('the alternatives to a key are the nearest that cut far fewer transactions', () => {
  const sampler = tenants(1, { a: 1, b: 1, c: 2, d: 1, e: 1 })
  assert.deepEqual(sampler.alternativesTo('c/a-partition/index'), ['c', 'd'])
  assert.deepEqual(sampler.alternativesTo('a/a-partition/index'), ['b'])
  assert.deepEqual(sampler.alternativesTo('c'), [])
})

test('too few samples yield no buckets', () => {
  const sampler = new KeySampler(new SeededRandom(1))
  for (let i = 0; i < 63; i++) sampler.take(name(i), 'read')
  assert.deepEqual(sampler.parts(64), [])
  assert.deepEqual(sampler.hotKeys({ readsPerSecond: 1, writesPerSecond: 1 }), [])
  assert.ok(sampler.parts(1).length > 0)
})

const applied = (puts: number): KvResult => ({
  kind: 'operations',
  results: Array(puts).fill({ kind: 'put', revision: 1 }),
})

const put = (key: string): Uint8Array =>
  encodeKvCommand({
    kind: 'operations',
    rangeEpoch: 1,
    atomic: false,
    operations: [{ kind: 'put', key, value: new Uint8Array(1), condition: { kind: 'none' } }],
  })

const transaction = (keys: readonly string[]): Uint8Array => encodeKvCommand(transactionOf(keys))

const transactionOf = (keys: readonly string[]): KvIdempotentWrite => ({
  kind: 'transaction',
  rangeEpoch: 1,
  checks: keys.map((key) => ({ key, revision: 1 })),
  ranges: [],
  operations: keys.map((key) => ({ kind: 'put', key, value: new Uint8Array(1), condition: { kind: 'none' } })),
})

/** A meter after `seconds` of `reads` and `writes` a second. */
function busy(meter: LoadMeter, random: SeededRandom, seconds: number, reads: number, writes: number): void {
  for (let second = 0; second < seconds; second++) {
    for (let i = 0; i < reads; i++) meter.read([name(random.below(100))])
    for (let i = 0; i < writes; i++) meter.wrote(put(name(random.below(100))), applied(1))
    meter.roll(1_000)
  }
}

test('a meter samples only while its shard is busy', () => {
  const random = new SeededRandom(9)
  const meter = new LoadMeter(random)
  const sampled = (): number => meter.sampler?.size ?? 0
  busy(meter, random, 3, 2, 1)
  assert.equal(sampled(), 0)
  busy(meter, random, 20, 90, 30)
  const { readsPerSecond, writesPerSecond } = meter.rates
  assert.ok(Math.abs(readsPerSecond - 90) < 3 && Math.abs(writesPerSecond - 30) < 2)
  assert.ok(sampled() > 200)
  busy(meter, random, 30, 0, 0)
  assert.equal(meter.sampler, undefined)
  assert.deepEqual(meter.rates, { readsPerSecond: 0, writesPerSecond: 0 })
})

test('only the busiest shards are sampled', () => {
  const random = new SeededRandom(4)
  const threshold = new SamplingThreshold()
  const meters = Array.from({ length: 400 }, () => new LoadMeter(random))
  for (let second = 0; second < 40; second++) {
    for (const [i, meter] of meters.entries()) {
      for (let request = 0; request < 15 + (i < 20 ? 200 : 0); request++) meter.read(['a'])
      meter.roll(1_000, threshold.requestsPerSecond)
    }
    threshold.adapt(meters.filter(({ sampler }) => sampler !== undefined).length)
  }
  assert.deepEqual(
    meters.flatMap(({ sampler }, i) => (sampler === undefined ? [] : [i])),
    Array.from({ length: 20 }, (_, i) => i),
  )
  const quiet = new SamplingThreshold()
  quiet.adapt(65)
  assert.equal(quiet.requestsPerSecond, 20)
  quiet.adapt(0)
  quiet.adapt(0)
  assert.equal(quiet.requestsPerSecond, 10)
})

test('empty scans and range deletes are sampled by start key, batches by a random key', () => {
  const meter = new LoadMeter(new SeededRandom(2))
  const range = encodeKvCommand({ kind: 'delete-range', rangeEpoch: 1, start: 'm', end: undefined, keysMax: 5 })
  for (let second = 0; second < 10; second++) {
    for (let i = 0; i < 10; i++) {
      meter.scanned({ start: 's', end: undefined, reverse: false }, [], 0)
      meter.wrote(range, { kind: 'delete-range', deleted: 5, more: false })
      meter.read(['x', 'y', 'z'])
      meter.wrote(new Uint8Array([9, 9]), { kind: 'malformed', reason: '' })
    }
    meter.roll(1_000)
  }
  const keys = meter.sampler?.parts(1).map(({ key }) => key) ?? []
  assert.deepEqual(keys, ['m', 's', 'x', 'y', 'z'])
})

test('a split divides rates and samples in proportion to the load', () => {
  const random = new SeededRandom(11)
  const meter = new LoadMeter(random)
  busy(meter, random, 20, 900, 100)
  const before = meter.rates
  const [middle, right] = meter.divide([name(25), name(75)])
  assert.ok(middle !== undefined && right !== undefined)
  for (const [part, share] of [
    [meter, 0.25],
    [middle, 0.5],
    [right, 0.25],
  ] as const) {
    assert.ok(Math.abs(part.rates.readsPerSecond - before.readsPerSecond * share) < 110, JSON.stringify(part.rates))
  }
  const sum = [meter, middle, right].reduce((all, part) => all + part.rates.readsPerSecond, 0)
  assert.ok(Math.abs(sum - before.readsPerSecond) <= 2)
  assert.ok(meter.sampler?.parts(1).every(({ key }) => key < name(25)))
  assert.ok(right.sampler?.parts(1).every(({ key }) => key >= name(75)))
})

test('an idle period makes a shard cold, but a process stall of equal length does not', () => {
  const coldMax = PLAN_SETTINGS_DEFAULT.merge.opsPerSecond
  const busy = (): LoadMeter => {
    const meter = new LoadMeter(new SeededRandom(1))
    for (let second = 0; second < 60; second++) {
      for (let i = 0; i < 500; i++) meter.read([name(i)])
      meter.roll(1_000)
    }
    return meter
  }
  const stalled = busy()
  assert.equal(stalled.rates.readsPerSecond, 500)
  stalled.roll(20_000)
  assert.equal(stalled.rates.readsPerSecond, 350)
  const quiet = busy()
  for (let second = 0; second < 20; second++) quiet.roll(1_000)
  assert.ok(quiet.rates.readsPerSecond < coldMax)
})

test('an overloaded store with late timers reports its actual rate', () => {
  const meter = new LoadMeter(new SeededRandom(1))
  for (let roll = 0; roll < 30; roll++) {
    for (let i = 0; i < 1_500; i++) meter.read([name(i)])
    meter.roll(3_000)
  }
  assert.equal(meter.rates.readsPerSecond, 500)
})

test('keys are sampled in proportion to their operations, across and within requests', () => {
  const meter = new LoadMeter(new SeededRandom(1))
  const batch = Array.from({ length: 6_000 }, (_, i) => `a${i}`)
  const large = { revision: 1, value: new Uint8Array(250 * 4096) }
  for (let second = 0; second < 30; second++) {
    for (let i = 0; i < 2; i++) meter.read(batch)
    for (let i = 0; i < 1_000; i++) meter.read([`b${i}`])
    for (let i = 0; i < 4; i++) meter.read(['c', 'd'], 0, [large, undefined])
    meter.roll(1_000)
  }
  const thirds = meter.sampler?.divided(['b', 'c', 'd']).map(({ size }) => Math.round(size / (256 / 3)))
  assert.deepEqual(thirds, [1, 1, 1, 0])
})

test('a few paging readers count one operation per request, and hide no other load', () => {
  const hundredsOf = (readers: number, reverse: boolean, gets = 0): number => {
    const meter = new LoadMeter(new SeededRandom(readers))
    for (let page = 0; page < 3_000; page++) {
      // Each reader passes its own 1,000 keys again and again, and looks up those of each page.
      const [reader, step] = [page % readers, Math.floor(page / readers) % 10]
      const from = 1_000 * reader + 100 * (reverse ? 9 - step : step)
      const keys = Array.from({ length: 100 }, (_, i) => name(from + i))
      const range = reverse
        ? { start: '', end: name(from + 100) + (step === 0 ? '-' : '') }
        : { start: step === 0 ? name(from) : `${name(from - 1)}\0`, end: undefined }
      const items = (reverse ? keys.toReversed() : keys).map((key) => ({ key }))
      meter.scanned({ ...range, reverse }, items, 0)
      for (let i = 0; i < gets; i++) meter.read([name(i)])
      meter.read(keys)
      if (page % 100 === 99) meter.roll(1_000)
    }
    return Math.round(meter.rates.readsPerSecond / 100)
  }
  for (const reverse of [false, true]) {
    assert.deepEqual([hundredsOf(1, reverse), hundredsOf(3, reverse), hundredsOf(8, reverse)], [2, 2, 18])
    assert.equal(hundredsOf(1, reverse, 5), 7)
  }
})

test('the lookups of a paging reader count one operation, however large the records are', () => {
  const meter = new LoadMeter(new SeededRandom(1))
  const pageFrom = (from: number, start: string): number => {
    const keys = Array.from({ length: 100 }, (_, i) => name(from + i))
    const items = keys.map((key) => ({ key }))
    const records = keys.map(() => ({ value: new Uint8Array(4_096), revision: 1 }))
    return meter.scanned({ start, end: undefined, reverse: false }, items, 0) + meter.read(keys, 0, records)
  }
  assert.deepEqual([pageFrom(0, ''), pageFrom(100, `${name(99)}\0`)], [109, 2])
})

test('independent scans within an earlier page count their cost', () => {
  const meter = new LoadMeter(new SeededRandom(1))
  const scan = (from: number, length: number): number => {
    const items = Array.from({ length }, (_, i) => ({ key: name(from + i) }))
    return meter.scanned({ start: name(from), end: name(from + length), reverse: false }, items, 0)
  }
  scan(0, 1_000)
  assert.deepEqual([scan(100, 120), scan(500, 120), scan(110, 120), scan(100, 120)], [10, 10, 10, 10])
})

test('sequential keys yield no split key, except between two sequences', () => {
  /** The outcome of each second. */
  const cuts = (batchKeys: number, keyOf: (count: number) => string): string[] => {
    const meter = new LoadMeter(new SeededRandom(batchKeys))
    let count = 0
    return Array.from({ length: 20 }, () => {
      for (let i = 0; i < 1_000; i += batchKeys) meter.read(Array.from({ length: batchKeys }, () => keyOf(count++)))
      meter.roll(1_000)
      const middle = middleOfLoad(SHARD, meter.sampler?.stableParts() ?? [], PLAN_SETTINGS_DEFAULT)
      return middle.ok ? middle.key.charAt(0) : middle.code
    })
  }
  for (const batchKeys of [1, 50, 1_000]) {
    assert.deepEqual(new Set(cuts(batchKeys, name)), new Set(['no-samples']))
    assert.deepEqual(new Set(cuts(batchKeys, (count) => name(999_999 - count))), new Set(['no-samples']))
    const two = cuts(batchKeys, (count) => (count % 7 < 4 ? 'a' : 'b') + name(count))
    assert.deepEqual(new Set(two), new Set(['no-samples', 'b']))
  }
})

test('ascending writes have no split key, although the reads beside them have one', () => {
  const offers = (kind?: 'write'): number => {
    const random = new SeededRandom(3)
    const sampler = new KeySampler(random)
    let count = 0
    for (let i = 1_000; i < 5_000; i++) {
      if (i % 4 === 0) sampler.take(name(random.below(i)), 'read')
      else sampler.take(name(i), 'write')
      if (i % 100 === 0 && middleOfLoad(SHARD, sampler.stableParts(kind), PLAN_SETTINGS_DEFAULT).ok) count++
    }
    return count
  }
  assert.deepEqual([offers() > 0, offers('write')], [true, 0])
})
