/** Store identity: the startup claim, and the resolution of duplicate instances. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_MAP, planBootstrap, type StoreInfo } from '../../../shard-map/index.ts'
import { SeededRandom, silentLogger } from '../../../src/base/index.ts'
import { type ClaimVerdict, claim } from '../../../src/identity/store/claim.ts'
import { writeGenerations } from '../../../src/identity/store/generation-record.ts'
import { IdentityGuard } from '../../../src/identity/store/identity-guard.ts'
import { InstanceRegistry } from '../../../src/identity/store/instance-registry.ts'
import {
  decodeRequest,
  encodeReply,
  type Reply,
  type Request,
  type StoreInstance,
} from '../../../src/protocol/index.ts'
import type { SmallRecord } from '../../../src/storage/index.ts'
import type { RequestFailure, Transport } from '../../../src/transport/index.ts'
import { VirtualClock } from '../../support/clocks/virtual-clock.ts'

type Peer = (request: Request) => Reply | RequestFailure

function lifeOf(more: Partial<StoreInstance> = {}): StoreInstance {
  const processInfo = { host: 'host-a', directory: '/data/s1', pid: 7, sinceMs: 0 }
  return { store: 's1', incarnation: 'mine', session: 2 ** 52 + 1, generation: 5, hasData: true, processInfo, ...more }
}

/** A peer that returns its record of s1, and a map in which s1 has `incarnation`. */
function remembering(instance: StoreInstance | undefined, incarnation = 'mine'): Peer {
  const info = (id: string): StoreInfo => {
    const own = id === 's1' ? incarnation : `of-${id}`
    return { id, address: '', labels: {}, incarnation: own, version: '1', state: 'up' }
  }
  const { change } = planBootstrap({ stores: ['s1', 's2', 's3'].map(info), replicas: 3, shards: 1 })
  const map = { ...EMPTY_MAP, version: 1, shards: change.shards, stores: change.stores }
  return ({ kind }) => (kind === 'identify' ? { kind: 'identity', instance } : { kind: 'map', map, leaders: {} })
}

const SILENT: Peer = () => 'no-answer'
const REJECTING: Peer = ({ kind }) =>
  kind === 'map'
    ? { kind: 'map', map: undefined, leaders: {} }
    : { kind: 'error', error: { code: 'INVALID_ARGUMENT', message: '', outcome: 'none', retryable: false } }

/** Runs a claim for `self`. `peers` are the subscribed addresses. */
async function judge(peers: Readonly<Record<string, Peer>>, self = lifeOf()): Promise<[ClaimVerdict, number]> {
  const clock = new VirtualClock()
  const probeTransport = {
    state: 'open',
    isTaken: async (address: string) => address in peers,
    request(to: string, body: Uint8Array, timeoutMs: number, done: (answer: Uint8Array | RequestFailure) => void) {
      const request = decodeRequest(body)
      assert(request.ok)
      const reply = (peers[to] ?? SILENT)(request.value)
      const isSilent = typeof reply === 'string'
      clock.after(isSilent ? timeoutMs : 1, () => done(isSilent ? reply : encodeReply(reply)))
    },
    flush: () => {},
  } as unknown as Transport
  let verdict: ClaimVerdict | undefined
  void claim({ clock, probeTransport, cluster: 'c', self, others: ['s1', 's2', 's3'] }).then((answer) => {
    verdict = answer
  })
  while (verdict === undefined) {
    clock.advance(1)
    await new Promise((resolve) => setImmediate(resolve))
    assert(clock.nowMs() < 60_000, 'it never ends')
  }
  return [verdict, clock.nowMs()]
}

test('grants an unused id immediately, even with peers that are unreachable or reject the request', async () => {
  for (const peers of [
    {},
    { s2: REJECTING },
    { s2: remembering(undefined), s3: remembering(lifeOf({ generation: 4 })) },
  ]) {
    const [verdict, tookMs] = await judge(peers)
    assert.deepEqual(verdict, { kind: 'granted' })
    assert(tookMs < 10, `${tookMs} ms`)
  }
  const [verdict, tookMs] = await judge({ s2: SILENT, s3: SILENT })
  assert.deepEqual(verdict, { kind: 'granted' })
  assert(tookMs < 2_000, `frozen neighbours hold it up for ${tookMs} ms`)
})

test('any response from the id rejects the claim, naming the holder if possible', async () => {
  const holder = lifeOf({ processInfo: { host: 'host-b', directory: '/copy', pid: 9, sinceMs: 0 } })
  for (const [peer, pattern] of [
    [remembering(holder), /process 9 on host-b, .* \/copy.*process 7 on host-a, .* \/data\/s1/],
    [REJECTING, /a process that did not identify itself/],
  ] as const) {
    // This reason takes priority over a peer's rejection.
    const [verdict] = await judge({ s1: peer, s2: remembering(undefined, 'other data') })
    assert(verdict.kind === 'refused' && verdict.refusal.code === 'STORE_LOCKED')
    assert.match(verdict.refusal.message, pattern)
  }
})

test('waits a limited time for an unresponsive holder', async () => {
  const [verdict, tookMs] = await judge({ s1: SILENT })
  assert.deepEqual(verdict, { kind: 'granted' })
  assert(tookMs >= 10_000 && tookMs < 12_000, `${tookMs} ms`)
})

test('rejects a different incarnation', async () => {
  const [verdict] = await judge({ s3: remembering(undefined, 'other data') })
  assert(verdict.kind === 'refused' && verdict.refusal.code === 'STORE_MISMATCH')
})

test('detects a rollback if any peer has seen a newer generation', async () => {
  for (const [heard, isOld] of [
    [4, false],
    [5, true],
    [900, true],
  ] as const) {
    const [verdict] = await judge({
      s2: remembering(lifeOf({ generation: 2 })),
      s3: remembering(lifeOf({ generation: heard })),
    })
    assert.equal(verdict.kind, isOld ? 'rolled-back' : 'granted', `generation ${heard}`)
    if (verdict.kind === 'rolled-back') assert.equal(verdict.newest.generation, heard)
  }
})

test('all stores that know two instances choose the same one', () => {
  const [older, later] = [
    lifeOf({ generation: 5, session: 2 ** 52 + 5 * 2 ** 20 }),
    lifeOf({ generation: 9, session: 2 ** 52 + 9 * 2 ** 20 }),
  ]
  for (const order of [
    [older, later],
    [later, older],
  ]) {
    const lives = new InstanceRegistry(() => 'mine')
    for (const instance of order) lives.record(instance)
    assert.equal(lives.of('s1')?.generation, 9)
    assert.equal(lives.admit('s1', 'mine', older.session), 'never')
    assert.equal(lives.admit('s1', 'mine', later.session), 'now')
    assert.equal(lives.admit('s1', 'other data', later.session), 'when-gone')
  }
})

/** An instance of s1 with this generation, whose announcements reach all of `everybody`. */
function begin(
  clock: VirtualClock,
  everybody: IdentityGuard[],
  stamp: number,
  seed: number,
  defeats: string[],
): IdentityGuard {
  const name = `process ${seed}`
  const record: SmallRecord = {
    read: () => writeGenerations({ stamp, stores: [], setBack: undefined }),
    write: async () => {},
  }
  const guard = new IdentityGuard({
    id: 's1',
    incarnation: 'mine',
    release: '1.0.0',
    cluster: 'c',
    processInfo: { host: name, directory: `/data/${seed}`, pid: seed, sinceMs: 0 },
    clock,
    random: new SeededRandom(seed),
    logger: silentLogger,
    record,
    transport: {
      announce: (_, word) => clock.after(1, () => everybody.forEach((each) => void each.onAnnouncement(word))),
    },
    registeredAs: () => 'mine',
    stores: () => ['s1'],
    hasData: () => true,
    promises: () => 0,
    onSuperseded: ({ message }) => defeats.push(`${name}: ${message}`),
  })
  everybody.push(guard)
  return guard
}

test('exactly one of two simultaneously started copies exits during startup', async () => {
  for (const [first, second] of [
    [3, 3],
    [3, 8],
    [8, 3],
  ] as const) {
    const clock = new VirtualClock()
    const defeats: string[] = []
    const everybody: IdentityGuard[] = []
    const both = [begin(clock, everybody, first, 1, defeats), begin(clock, everybody, second, 2, defeats)]
    // Whether each was defeated before its startup completed.
    const ended = Promise.all(
      both.map((each, i) =>
        each.confirmUnique().then(
          () => false,
          (reason: Error) => defeats.includes(`process ${i + 1}: ${reason.message}`),
        ),
      ),
    )
    for (let i = 0; i < 20; i++) {
      clock.advance(1)
      await new Promise((resolve) => setImmediate(resolve))
    }
    assert.deepEqual((await ended).sort(), [false, true])
    assert.equal(defeats.length, 1, defeats.join('\n'))
    assert.match(
      defeats[0] ?? '',
      /two processes ran as store s1 .*process 1 on.*process 2 on|.*process 2 on.*process 1 on/,
    )
    if (first !== second) assert(defeats[0]?.startsWith(`process ${first < second ? 1 : 2}:`), defeats[0])
  }
})
