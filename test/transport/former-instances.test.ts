/** Frames of an earlier instance that arrive after those of its successor. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryWire } from '../../src/transport/memory/memory-wire.ts'
import { admitLater, Peer } from '../../src/transport/peer.ts'
import { askNow, world } from './memory-world.ts'
import { pattern, Recorder } from './support.ts'

test('frames of a replaced instance are dropped, so its requests do not run twice', () => {
  const { clock, hub, open } = world()
  const atB = new Recorder()
  open('b', atB)
  const frames: Uint8Array[] = []
  hub.policy = ({ to, bytes }) => {
    if (to === 'b') frames.push(bytes.slice())
    return [0]
  }
  const first = open('a')
  askNow(first, 'b', pattern(1))
  clock.advance(50)
  const [late] = frames
  assert(late !== undefined && atB.requests.length === 1)
  void first.close()
  const second = open('a')
  askNow(second, 'b', pattern(2))
  clock.advance(50)
  assert.equal(atB.requests.length, 2)
  new MemoryWire(hub, 'late').publish('flotilla.c.q.b', late)
  clock.advance(50)
  assert.equal(atB.requests.length, 2)
  askNow(second, 'b', pattern(3))
  clock.advance(50)
  assert.equal(atB.requests.length, 3, 'its successor is heard as before')
})

const STAMPED = 2 ** 52
const LATER = STAMPED + 2 ** 20

test('an older instance does not replace the current one', () => {
  const peer = new Peer('s1', 0)
  peer.begin(LATER + 7, 0)
  for (const newcomer of [77, STAMPED + 9]) {
    const admission = admitLater(peer.session, newcomer)
    assert.equal(peer.admits(newcomer, admission, 100), false, `${newcomer} while the other speaks`)
    assert.equal(peer.admits(newcomer, admission, 10_000), true, `${newcomer} when the other was silent for long`)
  }
  assert.equal(peer.admits(LATER + 2 ** 20, admitLater(peer.session, LATER + 2 ** 20), 100), true, 'its successor')
})

test('announced capabilities do not carry over to the next instance', () => {
  const peer = new Peer('s1', 0)
  peer.begin(77, 0)
  peer.readsJoined = true
  peer.begin(78, 100)
  assert.equal(peer.readsJoined, false)
})

test('a replaced instance is admitted again after its replacement is gone', () => {
  const peer = new Peer('s1', 0)
  peer.begin(77, 0)
  peer.begin(78, 100)
  assert.equal(peer.admits(77, admitLater(78, 77), 200), false, 'what was under way')
  peer.lastFrameMs = 200
  assert.equal(peer.admits(77, admitLater(78, 77), 5_000), true)
})
