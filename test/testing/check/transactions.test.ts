/** The serializability checker detects the standard anomalies and accepts valid histories. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { SeededRandom } from '../../../src/base/index.ts'
import { checkTransactions, type ListStep, type ListTransaction } from '../../../src/testing/index.ts'

type Written = readonly [called: number, returned: number, steps: string, outcome?: ListTransaction['outcome']]

/**
 * `x` reads list x and finds nothing, `x=ab` finds a and b, `x+c` appends c, `x*` and `x*=ab,z=c` scan all lists from x
 * on. Each transaction has a client of its own.
 */
function stepOf(text: string): ListStep {
  const [, key = '', sign, rest = ''] = /^(\w)([=+*]?)(.*)$/.exec(text) ?? []
  if (sign === '+') return { kind: 'append', key, element: rest }
  if (sign !== '*') return { kind: 'read', key, elements: [...rest] }
  const found =
    rest === '' ? [] : `${key}${rest}`.split(',').map((each) => ({ key: each[0] ?? '', elements: [...each.slice(2)] }))
  return { kind: 'scan', start: key, end: undefined, found }
}

function historyOf(written: readonly Written[]): readonly ListTransaction[] {
  return written.map(([calledMs, returnedMs, steps, outcome = 'committed'], place) => ({
    client: `c${place + 1}`,
    calledMs,
    returnedMs,
    outcome,
    steps: steps.split(' ').map(stepOf),
  }))
}

function reasonOf(written: readonly Written[]): string | undefined {
  const verdict = checkTransactions(historyOf(written))
  return verdict.ok ? undefined : verdict.reason
}

const WRONGS: Readonly<Record<string, readonly [RegExp, readonly Written[]]>> = {
  'lost update, never read': [
    /^lost update: 2 transactions/,
    [
      [0, 9, 'x x+a'],
      [0, 9, 'x x+b'],
    ],
  ],
  'lost update, seen later': [
    /^lost update/,
    [
      [0, 9, 'x x+a'],
      [0, 9, 'x x+b'],
      [10, 11, 'x=ab'],
    ],
  ],
  'an update that replaced another one': [
    /element 1 was lost or replaced: \[a\] was read, and \[b\]/,
    [
      [0, 9, 'x x+a'],
      [1, 2, 'x=a'],
      [0, 9, 'x x+b'],
      [10, 11, 'x=b'],
    ],
  ],
  'write skew': [
    /^write skew: 2 transactions/,
    [
      [0, 9, 'x y x+a'],
      [0, 9, 'x y y+b'],
    ],
  ],
  'write skew over three lists': [
    /^no order: 3 transactions/,
    [
      [0, 9, 'x y+a'],
      [0, 9, 'y z+b'],
      [0, 9, 'z x+c'],
    ],
  ],
  'long fork': [
    /^long fork: 4 transactions/,
    [
      [0, 99, 'x+a'],
      [0, 99, 'y+b'],
      [0, 99, 'x=a y'],
      [0, 99, 'x y=b'],
    ],
  ],
  'phantom in a scan': [
    /^write skew/,
    [
      [0, 9, 'x* y+a'],
      [0, 9, 'x* z+b'],
    ],
  ],
  'a key that a scan passed over': [
    /^stale read/,
    [
      [0, 9, 'y+a'],
      [10, 19, 'x*'],
    ],
  ],
  'dirty read': [
    /a was read, and the transaction that appended it was aborted/,
    [
      [0, 9, 'x+a', 'aborted'],
      [0, 9, 'x=a'],
    ],
  ],
  'stale read': [
    /^stale read: 2 .*\n.*\n.*\nT1 must come before T2: .*\nT2 must come before T1: T2 had returned at 9, and T1 was called at 10$/,
    [
      [0, 9, 'x+a'],
      [10, 19, 'x'],
    ],
  ],
  'stale read by way of another list': [
    /^stale read: 3/,
    [
      [0, 5, 'x+a'],
      [6, 9, 'y+c'],
      [0, 30, 'x y=c'],
    ],
  ],
  'an order of appends against time': [
    /^order against time/,
    [
      [0, 9, 'x+a'],
      [10, 19, 'x+b'],
      [0, 30, 'x=ba'],
    ],
  ],
  'half a transaction': [
    /^half a transaction: 2/,
    [
      [0, 9, 'x+a y+b'],
      [0, 9, 'x=a y'],
    ],
  ],
  'half of one that nobody knew of': [
    /^half a transaction: 2/,
    [
      [0, 9, 'x+a y+b', 'unknown'],
      [50, 60, 'x=a y'],
    ],
  ],
  'half a list': [
    /only half of it had happened/,
    [
      [0, 9, 'x+a x+b'],
      [0, 9, 'x=a'],
      [0, 9, 'x=ab'],
    ],
  ],
  'half a list that nobody read whole': [
    /only half of it had happened/,
    [
      [0, 9, 'x+a x+b'],
      [0, 9, 'x=a'],
    ],
  ],
  'an append between two of one transaction': [
    /^no order: 2/,
    [
      [0, 9, 'x+a x+b'],
      [0, 9, 'x+c'],
      [0, 9, 'x=acb'],
    ],
  ],
  'what was appended twice': [
    /a is there twice/,
    [
      [0, 9, 'x+a'],
      [0, 9, 'x=aa'],
    ],
  ],
  'an element that was never appended': [
    /b was read, but no client appended it/,
    [
      [0, 9, 'x+a'],
      [0, 9, 'x=ab'],
    ],
  ],
  'what comes later in the same transaction': [/what it appends only afterwards/, [[0, 9, 'x=a x+a']]],
  'the same, where others have read it': [
    /what it appends only afterwards/,
    [
      [0, 9, 'x=a'],
      [0, 9, 'x=a x+a'],
    ],
  ],
  'what a transaction forgot': [/does not find what it has appended itself/, [[0, 9, 'x+a x']]],
  'two answers in one transaction': [
    /reads the same list twice and finds two/,
    [
      [0, 9, 'x+a'],
      [0, 9, 'x x=a'],
    ],
  ],
  'an unknown one that read what was over': [
    /^stale read/,
    [
      [0, 9, 'x+a'],
      [10, 0, 'x y+b', 'unknown'],
      [20, 30, 'y=b'],
    ],
  ],
}

for (const [name, [reason, written]] of Object.entries(WRONGS))
  test(`refused: ${name}`, () => assert.match(reasonOf(written) ?? 'nothing', reason))

test('valid histories pass', () => {
  const histories: Readonly<Record<string, readonly Written[]>> = {
    'nothing at all': [],
    'one after the other': [
      [0, 9, 'x x+a'],
      [10, 19, 'x=a x+b'],
      [20, 29, 'x=ab'],
    ],
    'at once, in either order': [
      [0, 9, 'x+a'],
      [0, 9, 'x+b'],
      [10, 19, 'x=ba'],
    ],
    'a read beside an append': [
      [0, 9, 'x+a'],
      [0, 9, 'x'],
      [0, 9, 'x=a'],
    ],
    'moments that are equal overlap': [
      [0, 9, 'x+a'],
      [9, 19, 'x'],
    ],
    'an aborted one that read what it liked': [
      [0, 9, 'x+a'],
      [10, 19, 'x y+b', 'aborted'],
      [20, 29, 'x=a y'],
    ],
    'an unknown one that never happened': [
      [0, 9, 'x+a', 'unknown'],
      [10, 19, 'x'],
      [20, 29, 'x'],
    ],
    'an unknown one that happened late': [
      [0, 0, 'x+a y+b', 'unknown'],
      [10, 19, 'x y'],
      [20, 29, 'x=a y=b'],
    ],
    'own appends are found': [
      [0, 9, 'x+a x=a x+b x=ab'],
      [10, 19, 'x=ab'],
    ],
    'one reads and appends, and nobody looks': [
      [0, 9, 'x+a'],
      [10, 19, 'x=a x+b'],
      [0, 30, 'x=a'],
    ],
    'a scan that finds all': [
      [0, 9, 'x+a z+b'],
      [10, 19, 'x*=a,z=b y+c'],
    ],
    'appends that nobody reads': [
      [0, 9, 'x+a'],
      [0, 9, 'x+b'],
      [0, 9, 'x y+c'],
      [0, 9, 'x'],
    ],
  }
  for (const [name, written] of Object.entries(histories)) assert.equal(reasonOf(written), undefined, name)
})

test('a history with a duplicate append is undecided', () => {
  const verdict = checkTransactions(
    historyOf([
      [0, 9, 'x+a'],
      [0, 9, 'x+a'],
    ]),
  )
  assert(!verdict.ok && verdict.kind === 'undecided')
  assert.match(verdict.reason, /appends a twice/)
})

test('a violation names the transactions and their dependencies', () => {
  assert.equal(
    reasonOf([
      [0, 9, 'x y x+a'],
      [3, 12.25, 'x y y+b'],
      [20, 21, 'x=a y=b'],
    ]),
    [
      'write skew: 2 transactions have no order',
      'T1  [0 - 9] c1: read x [], read y [], append a to x -> committed',
      'T2  [3 - 12.3] c2: read x [], read y [], append b to y -> committed',
      'T1 must come before T2: T1 did not find b in y, which T2 appended',
      'T2 must come before T1: T2 did not find a in x, which T1 appended',
    ].join('\n'),
  )
})

/** Plays transactions one after the other at their moments, so that their order is right by construction. */
function play(random: SeededRandom, count: number, keys: number, lengthMax: number): ListTransaction[] {
  const lists = new Map<string, readonly string[]>()
  const history: ListTransaction[] = []
  for (let place = 0; place < count; place++) {
    const steps: ListStep[] = []
    const appended = new Map<string, readonly string[]>()
    // A list that has grown long is left, and another one begun.
    for (let step = random.between(1, 4); step > 0; step--) {
      const key = `${random.below(keys)}.${Math.floor(place / (keys * lengthMax))}`
      const elements = appended.get(key) ?? lists.get(key) ?? []
      if (random.chance(500)) steps.push({ kind: 'read', key, elements })
      else {
        const element = `${place}.${step}`
        steps.push({ kind: 'append', key, element })
        appended.set(key, [...elements, element])
      }
    }
    const roll = random.below(100)
    const outcome = roll < 90 ? 'committed' : roll < 95 ? 'unknown' : 'aborted'
    if (outcome === 'committed' || (outcome === 'unknown' && random.chance(500)))
      for (const [key, elements] of appended) lists.set(key, elements)
    history.push({
      client: `c${place % 20}`,
      steps,
      calledMs: place - random.below(20),
      returnedMs: place + random.below(20),
      outcome,
    })
  }
  return history
}

test('any serially executed history passes', async () => {
  await fc.assert(
    fc.property(fc.nat(), fc.integer({ min: 1, max: 6 }), (seed, keys) => {
      const verdict = checkTransactions(play(new SeededRandom(seed, 'transactions'), 60, keys, 20))
      assert(verdict.ok, verdict.ok ? '' : verdict.reason)
    }),
  )
})

test('valid and invalid histories of 20,000 transactions are checked', () => {
  const history = play(new SeededRandom(1, 'transactions'), 20_000, 10, 100)
  assert.equal(checkTransactions(history).ok, true)
  // All transactions then form one strongly connected component.
  const late = history.map((each) => ({
    ...each,
    calledMs: 40_000 - each.calledMs,
    returnedMs: 40_000 - each.calledMs,
  }))
  const verdict = checkTransactions(late)
  assert(!verdict.ok)
  assert.match(verdict.reason, /^\w+ .*: 2 transactions/)
})
