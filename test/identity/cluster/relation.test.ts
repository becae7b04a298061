/** The proofs of membership for stores that have no identity yet. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mayAdopt, type Relation, relationOf } from '../../../src/identity/cluster/relation.ts'
import { type Beacon, decodeBeacon, encodeBeacon } from '../../../src/protocol/index.ts'

function beaconOf(store: string, fields: Partial<Beacon>): Beacon {
  const sender = { store, incarnation: `of-${store}`, session: 1, sequence: 1, initialMembers: '' }
  return {
    ...sender,
    identity: '',
    stage: 'data',
    founders: [],
    members: [],
    hasDriver: false,
    isOutnumbered: false,
    ...fields,
  }
}

function listing(incarnation: string, id = 's1'): Partial<Beacon> {
  return { members: [{ id, incarnation }] }
}

const LED = { identity: 'x', hasDriver: true }
const FOUNDER = { stage: 'founding', founders: ['of-s1', 'of-s3'] } as const

const CASES: readonly [name: string, s1: Partial<Beacon>, s2: Partial<Beacon>, Relation, adopts: boolean][] = [
  ['data that the peer has registered', {}, { ...LED, ...listing('of-s1') }, 'same', true],
  ['data whose map shares a store', listing('of-s3', 's3'), { ...LED, ...listing('of-s3', 's3') }, 'same', true],
  ['data under the id of an absent initial member', {}, { ...LED, ...listing('') }, 'foreign', false],
  ['data that a possibly stale map lacks', {}, { identity: 'x', ...listing('of-s2', 's2') }, 'undecided', false],
  ['maps that share only unregistered stores', listing('', 's3'), listing('', 's3'), 'foreign', false],
  ['upgraded stores without maps', {}, {}, 'presumed', false],
  ['upgraded data and a bootstrap in progress', {}, { stage: 'founding', founders: ['of-s2'] }, 'undecided', false],
  ['founders with overlapping majorities', FOUNDER, { identity: 'x', founders: ['of-s2', 'of-s3'] }, 'same', true],
  ['a founder that the cluster awaits', FOUNDER, { identity: 'x', ...listing('') }, 'same', true],
  ['a founder that has lost its data', FOUNDER, { ...LED, ...listing('lost') }, 'foreign', false],
  ['an empty store and a working cluster', { stage: 'empty' }, LED, 'undecided', true],
  ['an empty store and a leaderless cluster', { stage: 'empty' }, { identity: 'x' }, 'undecided', false],
  ['an empty store and a stray one', { stage: 'empty' }, { ...LED, isOutnumbered: true }, 'undecided', false],
  ['an empty store and a cluster without an identity', { stage: 'empty' }, {}, 'joining', false],
]

for (const [name, own, theirs, relation, adopts] of CASES)
  test(`${name}: ${relation}`, () => {
    const [self, peer] = [beaconOf('s1', own), beaconOf('s2', theirs)]
    assert.deepEqual(
      [relationOf(self, peer), relationOf(peer, self), mayAdopt(self, peer)],
      [relation, relation, adopts],
    )
  })

test('a beacon survives its encoding, unless it would yield an invalid subject', () => {
  const beacon = beaconOf('s1', { ...LED, ...FOUNDER, ...listing('of-s1'), release: '1.2.3' })
  for (const message of [
    { replyTo: '@to-s1', beacon, clientRelease: undefined },
    { replyTo: '@to-client', beacon: undefined, clientRelease: '1.2.3' },
  ])
    assert.deepEqual(decodeBeacon(encodeBeacon(message)), message)
  assert.equal(decodeBeacon(encodeBeacon({ replyTo: 'a b', beacon })), undefined)
  for (const store of ['a.b', ''])
    assert.equal(decodeBeacon(encodeBeacon({ replyTo: '', beacon: { ...beacon, store } })), undefined)
})
