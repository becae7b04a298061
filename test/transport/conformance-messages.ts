/** Conformance tests without faults: ordering, batching, sizes, requests and limits. */
import assert from 'node:assert/strict'
import { LIMITS } from '../../src/base/index.ts'
import { readFrame } from '../../src/transport/frame.ts'
import { AUTH_PREFIX_BYTES } from '../../src/transport/frame-authenticator.ts'
import type { RequestFailure } from '../../src/transport/index.ts'
import type { Suite } from './suite.ts'
import { ask, assertSameBytes, echo, number32, pattern, Recorder, readNumber32, until } from './support.ts'

const FRAME = LIMITS.frameBytesMax
/** The first byte of a signed frame. */
const SEALED = 0xc1

export function messageRules(suite: Suite): void {
  suite.test('isTaken is correct for many concurrent queries', async () => {
    const a = await suite.open('a')
    const b = await suite.open('b')
    const asked = ['nobody', 'b', 'a', 'no-one', 'b', 'none']
    const answers = await Promise.all(asked.map((address) => a.isTaken(address)))
    assert.deepEqual(answers, [false, true, true, false, true, false])
    await b.close()
    // A broker may need a moment to see that a connection has ended.
    for (let isTaken = true; isTaken;) isTaken = (await a.isTaken('b')) ?? true
  })

  suite.test('say reaches every instance with the address, including the sender, outside any stream', async () => {
    const [atA, atB] = [new Recorder(), new Recorder()]
    const a = await suite.open('a', atA, { session: 2 ** 52 + 5 })
    await suite.open('b', atB, { session: 2 ** 52 + 7 })
    for (const to of ['a', 'b', 'nobody']) a.announce(to, pattern(20))
    await until('both words', () => atA.words.length === 1 && atB.words.length === 1)
    assertSameBytes(atB.words[0] as Uint8Array, pattern(20), 'word')
    assert.deepEqual([atB.items.length, atB.requests.length], [0, 0])
  })

  suite.test('items of a turn arrive in order, per lane, in one frame', async () => {
    const b = new Recorder()
    const a = await suite.open('a', undefined, { incarnation: 'data-of-a' })
    await suite.open('b', b)
    for (let i = 0; i < 1000; i++) assert.equal(a.send('b', 'raft', number32(i)), true)
    await until('1000 items', () => b.items.length === 1000)
    assert.deepEqual(
      b.items.map(({ bytes }) => readNumber32(bytes)),
      [...Array(1000).keys()],
    )
    assert.ok(
      b.items.every(({ from, lane, incarnation }) => from === 'a' && lane === 'raft' && incarnation === 'data-of-a'),
    )
    assert.deepEqual(b.batches, [1000])
    assert.equal(a.stats().framesSent, 1)
  })

  suite.test('flush sends at once: one frame for each destination and lane', async () => {
    const b = new Recorder()
    const c = new Recorder()
    const a = await suite.open('a')
    await suite.open('b', b)
    await suite.open('c', c)
    for (const to of ['b', 'c']) {
      for (const lane of ['control', 'raft', 'bulk'] as const) {
        a.send(to, lane, number32(1))
        a.send(to, lane, number32(2))
      }
    }
    assert.equal(a.stats().framesSent, 0)
    a.flush()
    assert.equal(a.stats().framesSent, 6)
    a.flush()
    assert.equal(a.stats().framesSent, 6)
    await until('all items', () => b.items.length === 6 && c.items.length === 6)
    assert.deepEqual(new Set(b.items.map(({ lane }) => lane)), new Set(['control', 'raft', 'bulk']))
    assert.deepEqual(b.batches, [2, 2, 2])
  })

  suite.test('requests and responses of a turn share a frame', async () => {
    const a = await suite.open('a')
    const b = await suite.open('b', echo())
    const pending = Array.from({ length: 100 }, (_, i) => ask(a, 'b', number32(i)))
    a.flush()
    assert.equal(a.stats().framesSent, 1)
    const answers = await Promise.all(pending)
    for (const [i, answer] of answers.entries()) assertSameBytes(answer, number32(i), `answer ${i}`)
    // On a slow machine, the peers also exchange a few liveness probes.
    assert(b.stats().framesSent <= 10, `${b.stats().framesSent} frames for 100 responses`)
    assert.equal(a.stats().requestsPending, 0)
  })

  suite.test('Raft and request frames share a message if the peer supports it', async () => {
    const atB = echo()
    const a = await suite.open('a')
    await suite.open('b', atB)
    // A raw subscriber stands in for the peer.
    const spy = await suite.openWire()
    const seen: { r: string[]; q: string[] } = { r: [], q: [] }
    for (const channel of ['r', 'q'] as const)
      spy.subscribe(`flotilla.${suite.clusterId}.${channel}.spy`, (bytes) => {
        const frames = bytes[0] === SEALED ? bytes.subarray(AUTH_PREFIX_BYTES) : bytes
        seen[channel].push(
          readFrame(frames)
            ?.map(({ kind }) => kind)
            .join() ?? 'end',
        )
      })
    // All earlier messages have arrived once this one has.
    const heardAll = async (): Promise<void> => {
      await until('the spy listens', () => {
        for (const channel of ['r', 'q'] as const)
          if (seen[channel].at(-1) !== 'end')
            spy.publish(`flotilla.${suite.clusterId}.${channel}.spy`, Uint8Array.of(0))
        return seen.r.at(-1) === 'end' && seen.q.at(-1) === 'end'
      })
    }
    await heardAll()
    const talk = async (bytes: number): Promise<typeof seen> => {
      Object.assign(seen, { r: [], q: [] })
      a.send('spy', 'raft', pattern(bytes))
      void ask(a, 'spy', pattern(bytes))
      a.send('spy', 'raft', pattern(bytes))
      a.flush()
      await until('both lanes', () => /item.*request/.test([seen.r, seen.q].join()))
      await heardAll()
      // A slow run also sees the probes that a silent peer receives.
      const hasContent = (kinds: string): boolean => /item|request/.test(kinds)
      return { r: seen.r.filter(hasContent), q: seen.q.filter(hasContent) }
    }
    const apart = { r: ['item,item'], q: ['request'] }
    assert.deepEqual(await talk(10), apart)
    a.joinFramesTo('spy')
    assert.deepEqual(await talk(10), { r: ['item,item,request'], q: [] })
    assert.deepEqual(await talk(30_000), apart, 'large ones gain nothing')
    await spy.close()

    a.send('b', 'raft', number32(0))
    a.joinFramesTo('b')
    for (let i = 1; i <= 50; i++) {
      const answer = ask(a, 'b', number32(i))
      a.send('b', 'raft', number32(i))
      if (i % 10 === 0) assertSameBytes(await answer, number32(i), 'answer')
    }
    await until('all items', () => atB.items.length === 51)
    assert.deepEqual(
      atB.items.map(({ bytes }) => readNumber32(bytes)),
      [...Array(51).keys()],
    )
    assert.deepEqual([atB.requests.length, a.stats().malformedFrames], [50, 0])
  })

  suite.test('a request carries its sender and timeout', async () => {
    const b = echo()
    const client = await suite.open('client-7', undefined, { role: 'client', incarnation: '' })
    const store = await suite.open('a', undefined, { incarnation: 'data-of-a' })
    await suite.open('b', b)
    assertSameBytes(await ask(client, 'b', pattern(3), 20_000), pattern(3), 'answer')
    assertSameBytes(await ask(store, 'b', pattern(4), 10 ** 9), pattern(4), 'answer')
    assert.deepEqual(
      b.requests.map(({ from, incarnation }) => ({ from, incarnation })),
      [
        { from: 'client-7', incarnation: '' },
        { from: 'a', incarnation: 'data-of-a' },
      ],
    )
    // The time in the sender's queue has been subtracted.
    const [short = 0, long = 0] = b.requests.map(({ timeoutMs }) => timeoutMs)
    assert(short > 0 && short <= 20_000, `the short timeout is ${short}`)
    assert(long > 20_000 && long <= LIMITS.requestTimeoutMsMax, `the long timeout is ${long}`)
  })

  suite.test('a large turn is split into ordered frames within the size limit', async () => {
    const b = new Recorder()
    const a = await suite.open('a')
    await suite.open('b', b)
    const wire = await suite.openWire()
    const sizes: number[] = []
    wire.subscribe(`flotilla.${suite.clusterId}.r.spy`, (bytes) => sizes.push(bytes.length))
    // A round trip through the broker, after which the subscription is in force.
    await until('the spy listens', () => {
      wire.publish(`flotilla.${suite.clusterId}.r.spy`, new Uint8Array(1))
      return sizes.length > 0
    })
    sizes.length = 0
    for (let i = 0; i < 300; i++) {
      a.send('b', 'raft', pattern(5000, i))
      if (i < 150) a.send('spy', 'raft', pattern(5000, i))
    }
    await until('all items', () => b.items.length === 300)
    await until('the spy saw frames', () => sizes.filter((size) => size > 1).length >= 2)
    for (const [i, { bytes }] of b.items.entries()) assertSameBytes(bytes, pattern(5000, i), `item ${i}`)
    assert.ok(Math.max(...sizes) <= FRAME && Math.max(...sizes) > FRAME / 2)
    await wire.close()
  })

  suite.test('messages of every size arrive unchanged', async () => {
    const b = echo()
    const a = await suite.open('a')
    await suite.open('b', b)
    const sizes = [0, 1, 2, 127, 128, 255, 256, 65_535, 65_536]
    for (const delta of [-400, -300, -289, -288, -287, -256, -64, -33, -32, -1, 0, 1, 400]) sizes.push(FRAME + delta)
    sizes.push(2 * FRAME, 2 * FRAME + 1, 3_000_000, LIMITS.messageBytesMax)
    for (const [i, size] of sizes.entries()) {
      const body = pattern(size, i)
      b.items.length = 0
      assert.equal(a.send('b', i % 2 === 0 ? 'raft' : 'bulk', body), true)
      a.send('b', i % 2 === 0 ? 'raft' : 'bulk', number32(i))
      assertSameBytes(await ask(a, 'b', body), body, `answer of ${size} bytes`)
      await until(`item of ${size} bytes`, () => b.items.length === 2)
      assertSameBytes(b.items[0]?.bytes, body, `item of ${size} bytes`)
      assertSameBytes(b.items[1]?.bytes, number32(i), 'what follows it')
    }
  })

  suite.test('an oversized message is rejected', async () => {
    const a = await suite.open('a')
    await suite.open('b', echo())
    const huge = new Uint8Array(LIMITS.messageBytesMax + 1)
    assert.equal(a.send('b', 'bulk', huge), false)
    assert.equal(await ask(a, 'b', huge), 'not-sent')
    assert.equal(a.stats().itemsDropped, 1)
  })

  suite.test('an unanswered request fails once, and not before its deadline', async () => {
    const b = new Recorder()
    const a = await suite.open('a')
    await suite.open('b', b)
    const startMs = performance.now()
    assert.equal(await ask(a, 'b', pattern(1), 120), 'no-answer')
    assert.ok(performance.now() - startMs >= 119)
    assert.equal(await ask(a, 'nobody', pattern(1), 50), 'no-answer')
    // The late response and its duplicate are dropped.
    b.requests[0]?.reply(pattern(2))
    b.requests[0]?.reply(pattern(3))
    await until('the late answer', () => a.stats().repliesLate === 1)
    assert.equal(a.stats().requestsPending, 0)
  })

  suite.test('done is never called before request returned', async () => {
    const a = await suite.open('a')
    let isIn = true
    const ended = new Promise<RequestFailure | Uint8Array>((resolve) => {
      a.request('b', new Uint8Array(LIMITS.messageBytesMax + 1), 50, (answer) => {
        assert.equal(isIn, false)
        resolve(answer)
      })
    })
    isIn = false
    assert.equal(await ended, 'not-sent')
  })

  suite.test('requests beyond the in-flight limit are rejected', async () => {
    const b = new Recorder()
    const a = await suite.open('a')
    await suite.open('b', b)
    const answers = Array.from({ length: LIMITS.inflightRequestsMax }, (_, i) => ask(a, 'b', number32(i), 60_000))
    await until('all requests arrived', () => b.requests.length === LIMITS.inflightRequestsMax)
    assert.equal(a.stats().requestsPending, LIMITS.inflightRequestsMax)
    assert.equal(await ask(a, 'b', pattern(1)), 'not-sent')
    for (const request of [...b.requests].reverse()) request.reply(request.body)
    for (const [i, answer] of (await Promise.all(answers)).entries())
      assertSameBytes(answer, number32(i), `answer ${i}`)
    b.respond = (request) => request.body
    assertSameBytes(await ask(a, 'b', pattern(9)), pattern(9), 'afterwards')
  })

  suite.test('heavy bidirectional traffic is ordered and complete', async () => {
    const recorders = { a: echo(), b: echo() }
    const a = await suite.open('a', recorders.a)
    const b = await suite.open('b', recorders.b)
    const total = 3000
    let sent = 0
    const asked: Promise<unknown>[] = []
    while (sent < total) {
      for (let i = 0; i < 100; i++, sent++) {
        const item = pattern(4 + (sent % 5000), sent)
        item.set(number32(sent))
        assert.equal(a.send('b', 'raft', item), true)
        assert.equal(b.send('a', 'raft', item), true)
        if (i % 10 === 0) asked.push(ask(a, 'b', item), ask(b, 'a', item))
      }
      const goal = sent - 500
      await until('the other side keeps up', () => recorders.b.items.length >= goal && recorders.a.items.length >= goal)
    }
    await until('all items', () => recorders.a.items.length === total && recorders.b.items.length === total)
    for (const { items } of Object.values(recorders)) {
      for (const [i, { bytes }] of items.entries()) assert.equal(readNumber32(bytes), i)
    }
    for (const answer of await Promise.all(asked)) assert.ok(answer instanceof Uint8Array, String(answer))
  })
}
