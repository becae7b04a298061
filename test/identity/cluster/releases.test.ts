/** Stores of other releases, imitated by transports that answer a few requests. */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type EventRecord, SeededRandom, silentEvents } from '../../../src/base/index.ts'
import { checkReleases } from '../../../src/node/release-check.ts'
import {
  BEACON_TOPICS,
  decodeBeacon,
  decodeRequest,
  encodeReply,
  encodeRequest,
  type Reply,
} from '../../../src/protocol/index.ts'
import { LOG_DIRECTORY } from '../../../src/storage/index.ts'
import { describeAll } from '../../../src/store/requests/describe.ts'
import { systemClock as clock, uniqueName } from '../../../src/system/adapters.ts'
import { VERSION } from '../../../src/system/index.ts'
import { sessionForGeneration } from '../../../src/transport/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { conditionOf, ready, Site, type Started, stop, THREE } from './site.ts'

/** Replaces a stopped store with a process of another release, which sends no beacons. */
function imitate(site: Site, { id, disk, store }: Started, version: string) {
  const description = describeAll(store, { kind: 'describe', shards: [] })
  assert(description.kind === 'describe', 'a description')
  const info = { ...description.store.info, version }
  const replies: Partial<Record<string, Reply>> = {
    describe: { ...description, store: { ...description.store, info } },
    map: { kind: 'map', map: store.map.map, leaders: {} },
  }
  const session = sessionForGeneration(100, new SeededRandom(1))
  const transport = site.connect(id, { incarnation: disk.incarnation, session })
  const received = { items: 0 }
  transport.start({
    onItems: (_from, _lane, items) => {
      received.items += items.length
    },
    onState: () => {},
    onRequest: (request) => {
      const decoded = decodeRequest(request.body)
      const reply = decoded.ok ? replies[decoded.value.kind] : undefined
      if (reply !== undefined) request.reply(encodeReply(reply))
    },
  })
  return { transport, received }
}

function directoryWithData(t: TestContext): string {
  const dir = temporaryDirectory(t)
  mkdirSync(path.join(dir, LOG_DIRECTORY))
  return dir
}

/** Without `dir`, the store has no data. */
async function checkStart(site: Site, stores: readonly string[], dir?: string): Promise<void> {
  const options = { id: 's1', clock, dir, bootstrap: { stores } } as Parameters<typeof checkReleases>[0]
  const processInfo = { host: 's1', directory: dir ?? '', pid: 1, sinceMs: 0 }
  await checkReleases(options, {
    cluster: 'shop',
    processInfo,
    openProbeTransport: async () => site.connect(uniqueName()),
  })
}

for (const [version, isSupported] of [
  // An application's bundle of a release up to 0.7.0 reports 0.0.0.
  ['0.0.0', false],
  ['0.1.0', false],
  ['0.7.0', false],
  ['0.8.0', true],
  ['0.10.0-rc.1', true],
] as const) {
  test(`a store of ${version} that returns ${isSupported ? 'takes part' : 'is ignored and reported'}`, (t) =>
    Site.run(async (site) => {
      const first = await site.startAll(['s1', 's2', 's3'])
      await stop(...first)
      const events: unknown[] = []
      const emit = ({ type, peer }: EventRecord): void => void (type === 'store_outdated' && events.push(peer))
      site.options = { events: { ...silentEvents, emit } }
      const [s1, s2] = await Promise.all([
        site.start('s1', THREE, first[0].disk),
        site.start('s2', THREE, first[1].disk),
      ])
      await ready(s1, s2)
      const delivered = t.mock.method(s1.store, 'onItems')
      const { transport, received } = imitate(site, first[2], version)
      let response: unknown
      for (let round = 0; round < 10; round++) {
        for (const to of ['s1', 's2']) transport.send(to, 'raft', Uint8Array.of(255))
        transport.request('s1', encodeRequest({ kind: 'map', since: 0 }), 400, (result) => {
          response = result
        })
        await s1.db.put('key', `${round}`)
        await sleep(500)
      }
      const isHeard = delivered.mock.calls.some((call) => call.arguments[0] === 's3')
      const observed = [received.items > 0, isHeard, response instanceof Uint8Array]
      assert.deepEqual(observed, [isSupported, isSupported, isSupported])
      assert.deepEqual(events, isSupported ? [] : ['s3', 's3'])
      assert.equal(conditionOf(s1, 'store-outdated')?.startsWith('s3 '), isSupported ? undefined : true)

      await transport.close()
      await sleep(20_000)
      assert.equal(conditionOf(s1, 'store-outdated'), undefined)
    }))

  test(`a start beside a store of ${version} is ${isSupported ? 'allowed' : 'refused'}`, () =>
    Site.run(async (site) => {
      const [s1, , s3] = await site.startAll(['s1', 's2', 's3'])
      await stop(s1, s3)
      imitate(site, s3, version)
      // Only the map of s2 names s3.
      const checked = checkStart(site, ['s2'])
      await (isSupported ? checked : assert.rejects(checked, { code: 'STORE_MISMATCH', message: /s3 \(/ }))
    }))
}

test('a start with data is refused beside an outdated store that is still reconnecting', (t) =>
  Site.run(async (site) => {
    const [s1, s2, s3] = await site.startAll(['s1', 's2', 's3'])
    await stop(s1, s2, s3)
    clock.after(1_500, () => imitate(site, s3, '0.7.0'))
    await assert.rejects(checkStart(site, THREE, directoryWithData(t)), { code: 'STORE_MISMATCH' })
  }))

test('a start waits for no store if it has no data, knows no other, or has heard from all', (t) =>
  Site.run(async (site) => {
    const isPrompt = (check: Promise<void>) => Promise.race([check.then(() => true), sleep(1_000, false)])
    assert.equal(await isPrompt(checkStart(site, THREE)), true)
    assert.equal(await isPrompt(checkStart(site, ['s1'], directoryWithData(t))), true)
    const [s1] = await site.startAll(['s1', 's2', 's3'])
    await stop(s1)
    assert.equal(await isPrompt(checkStart(site, THREE, directoryWithData(t))), true)
  }))

test('an outdated store that only responds to pings refuses a start, and prevents a bootstrap', () =>
  Site.run(async (site) => {
    const [s4] = await site.startAll(['s4'])
    await stop(s4)
    imitate(site, s4, '0.5.0')
    site.pinged = ['s4']
    await assert.rejects(checkStart(site, ['s1']), { code: 'STORE_MISMATCH' })
    await assert.rejects(site.start('s1', ['s1']), { code: 'STORE_MISMATCH' })
  }))

test('a store of an unknown release that responds to pings prevents a bootstrap', () =>
  Site.run(async (site) => {
    site.connect('s4')
    site.pinged = ['s4']
    const s1 = await site.start('s1', ['s1'])
    await sleep(20_000)
    assert.equal(s1.store.replicas.size, 0)
  }))

test('stores and clients state their release', () =>
  Site.run(async (site) => {
    const releases = new Set<string>()
    site.connect('observer').listen(BEACON_TOPICS.stores, (bytes) => {
      const { beacon, clientRelease } = decodeBeacon(bytes) ?? {}
      releases.add(beacon === undefined ? `client ${clientRelease}` : `store ${beacon.release}`)
    })
    await site.startAll(['s1'])
    await site.client()
    assert.deepEqual([...releases], [`store ${VERSION}`, `client ${VERSION}`])
  }))
