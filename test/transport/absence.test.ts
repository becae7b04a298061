/** Peer failure detection on virtual time: silence, one-way loss, local pauses and goodbyes. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { askNow, world } from './memory-world.ts'
import { assertSameBytes, echo, number32, pattern, Recorder } from './support.ts'

const LONG_MS = 30_000

describe('absent peers', () => {
  it('a dead peer is absent within two seconds, and its return is detected without application traffic', () => {
    const { clock, hub, open } = world()
    const a = open('a')
    open('b', echo())
    hub.partition(['a'], ['b'])
    const asked = askNow(a, 'b', pattern(1), LONG_MS)
    clock.advance(1_000)
    assert.equal(a.isAbsent('b'), false)
    clock.advance(1_000)
    assert.equal(asked.end, 'no-answer')
    assert.equal(a.isAbsent('b'), true)
    assert.equal(a.isAbsent('c'), false, 'nothing is known of others')
    clock.advance(20_000)
    assert.equal(a.isAbsent('b'), true)
    hub.heal()
    clock.advance(1_000)
    assert.equal(a.isAbsent('b'), false)
  })

  for (const [name, bytes] of Object.entries({ whole: 1, fragmented: 1_200_000 }))
    it(`the time that a ${name} request was queued in a paused sender counts against its timeout`, () => {
      const { clock, open } = world()
      const [a, recorder] = [open('a'), new Recorder()]
      open('b', recorder)
      // Uses up the initial credit, so that the later requests are queued.
      a.request('b', pattern(bytes === 1 ? 1 : 3_000_000), LONG_MS, () => {})
      for (const timeoutMs of [10_000, 2_000]) a.request('b', pattern(bytes), timeoutMs, () => {})
      clock.pause(3_000)
      clock.advance(100)
      const [patient = 0, expired = 0] = recorder.requests.slice(1).map(({ timeoutMs }) => timeoutMs)
      assert.deepEqual([Math.ceil(patient / 100), expired], [70, 0])
    })

  it('a long poll causes few wake-ups and still detects a dead peer quickly', () => {
    const { clock, hub, open } = world()
    const a = open('a')
    open('b', new Recorder())
    const asked = askNow(a, 'b', pattern(1), LONG_MS)
    clock.advance(3_000)
    const firedBefore = clock.fired
    clock.advance(10_000)
    const woke = clock.fired - firedBefore
    // The hub's deliveries also count as timers.
    assert.ok(woke <= 60, `it woke ${woke} times in 10 s`)
    hub.partition(['a'], ['b'])
    clock.advance(1_000)
    assert.equal(asked.end, undefined)
    clock.advance(1_500)
    assert.equal(asked.end, 'no-answer')
  })

  it('a new request is checked at the fast interval while a long poll is pending', () => {
    const { clock, hub, open } = world()
    const a = open('a')
    open('b', new Recorder())
    const long = askNow(a, 'b', pattern(1), LONG_MS)
    clock.advance(10_100)
    const short = askNow(a, 'b', pattern(2), 60)
    clock.advance(59)
    assert.equal(short.end, undefined)
    clock.advance(35)
    assert.equal(short.end, 'no-answer')
    hub.partition(['a'], ['b'])
    const next = askNow(a, 'b', pattern(3), LONG_MS)
    clock.advance(2_000)
    assert.deepEqual([next.end, long.end], ['no-answer', 'no-answer'])
  })

  it('a peer that can send but not receive is absent', () => {
    const { clock, hub, open } = world()
    const a = open('a', new Recorder())
    const b = open('b', echo())
    hub.cut('a', 'b')
    const asked = askNow(a, 'b', pattern(1), LONG_MS)
    for (let beat = 0; beat < 40; beat++) {
      b.send('a', 'raft', number32(beat))
      clock.advance(50)
    }
    assert.equal(asked.end, 'no-answer')
    assert.equal(a.isAbsent('b'), true)
    hub.heal()
    clock.advance(1_000)
    assert.equal(a.isAbsent('b'), false)
  })

  it('isAbsent detects the return of a peer without any request', () => {
    const { clock, open } = world()
    const a = open('a', new Recorder())
    const b = open('b')
    b.send('a', 'raft', number32(1))
    clock.advance(50)
    void b.close()
    clock.advance(50)
    assert.equal(a.isAbsent('b'), true)
    clock.advance(5_000)
    assert.equal(a.isAbsent('b'), true)
    open('b', echo())
    clock.advance(2_000)
    assert.equal(a.isAbsent('b'), false)
  })

  it('a local pause makes no peer absent', () => {
    const { clock, open } = world()
    const a = open('a')
    const atB = new Recorder()
    open('b', atB)
    const asked = askNow(a, 'b', pattern(1), 60_000)
    for (let round = 0; round < 5; round++) {
      clock.advance(300)
      clock.pause(5_000)
      clock.advance(20)
      assert.equal(asked.end, undefined)
      assert.equal(a.isAbsent('b'), false)
    }
    atB.requests[0]?.reply(pattern(2))
    clock.advance(20)
    assertSameBytes(asked.end, pattern(2), 'answer')
  })

  it('a broker outage makes no peer absent', () => {
    const { clock, hub, open } = world()
    const a = open('a')
    open('b', new Recorder())
    const asked = askNow(a, 'b', pattern(1), LONG_MS)
    clock.advance(100)
    hub.stop()
    clock.advance(10_000)
    assert.equal(a.isAbsent('b'), false)
    hub.start()
    clock.advance(1_000)
    assert.equal(asked.end, undefined, 'it lives and may still answer')
    assert.equal(a.isAbsent('b'), false)
  })
})

describe('goodbyes', () => {
  it('a request that arrived after the peer closed fails with not-sent', () => {
    const { clock, hub, open } = world()
    hub.faults = { delayMsMin: 20 }
    const a = open('a')
    const b = open('b', echo())
    const first = askNow(a, 'b', pattern(1), LONG_MS)
    clock.advance(100)
    assertSameBytes(first.end, pattern(1), 'an answer while it runs')
    const late = askNow(a, 'b', pattern(2), LONG_MS)
    clock.advance(10)
    void b.close()
    clock.advance(10)
    assert.equal(late.end, undefined)
    clock.advance(15)
    assert.equal(late.end, 'not-sent')
  })

  it('a received request without a response has an unknown outcome', () => {
    const { clock, open } = world()
    const a = open('a')
    const atB = new Recorder()
    const b = open('b', atB)
    const taken = askNow(a, 'b', pattern(1), LONG_MS)
    clock.advance(10)
    void b.close()
    clock.advance(1)
    assert.equal(taken.end, 'no-answer')
  })

  it('a lost response is not reported as not-sent', () => {
    for (const lost of ['last', 'middle'] as const) {
      const { clock, hub, open } = world()
      const a = open('a')
      const atB = new Recorder()
      const b = open('b', atB)
      const asked = [1, 2, 3].map((size) => askNow(a, 'b', pattern(size), LONG_MS))
      clock.advance(10)
      hub.cut('b', 'a')
      atB.requests[0]?.reply(pattern(4))
      clock.advance(10)
      hub.heal()
      if (lost === 'middle') {
        atB.requests[1]?.reply(pattern(5))
        clock.advance(10)
        assertSameBytes(asked[1]?.end, pattern(5), 'the second answer')
        atB.requests[2]?.reply(pattern(6))
      } else {
        hub.cut('b', 'a')
        for (const request of atB.requests.slice(1)) request.reply(pattern(5))
        clock.advance(10)
        hub.heal()
      }
      clock.advance(10)
      void b.close()
      clock.advance(1)
      assert.equal(asked[0]?.end, 'no-answer', lost)
    }
  })

  it('a peer that left returns with a new instance, but not with late frames of the old one', () => {
    const { clock, hub, open } = world()
    const a = open('a', new Recorder())
    const b = open('b', echo())
    askNow(a, 'b', pattern(1))
    clock.advance(10)
    // Only Raft's frames are slow.
    hub.policy = ({ channel }) => (channel === 'raft' ? [50] : [0])
    b.send('a', 'raft', number32(1))
    clock.advance(1)
    void b.close()
    clock.advance(100)
    assert.equal(a.isAbsent('b'), true)
    assert.equal(askNow(a, 'b', pattern(1)).end, undefined)
    open('b', echo())
    clock.advance(1_000)
    assert.equal(a.isAbsent('b'), false)
  })

  it('a goodbye from an unused peer causes no probing', () => {
    const { clock, open } = world()
    const b = open('b', echo())
    const client = open('client-1')
    const asked = askNow(client, 'b', pattern(1))
    clock.advance(10)
    assertSameBytes(asked.end, pattern(1), 'answer')
    void client.close()
    clock.advance(10)
    const before = b.stats().framesSent
    clock.advance(60_000)
    assert.equal(b.stats().framesSent, before, 'nobody looks for a client')
  })
})
