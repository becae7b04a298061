/** Leases on servers with and without conditional writes, and pruning without a lease. */
import assert from 'node:assert/strict'
import { hostname } from 'node:os'
import { type TestContext, test } from 'node:test'
import { UNFINISHED } from '../../../tools/backup/folders.ts'
import { type Claimant, Lease, requireFreeLease } from '../../../tools/backup/lease.ts'
import { writeManifest } from '../../../tools/backup/manifest.ts'
import { prune } from '../../../tools/backup/retention.ts'
import { newHolder } from '../../../tools/transfer/lease-holder.ts'
import { clock } from '../../support/cli/run.ts'
import { startMockS3 } from './mock-s3.ts'

const CONFLICT = { code: 'OPERATOR_CONFLICT' }
const UNUSED_PID = 2 ** 30

async function setUp(t: TestContext) {
  const s3 = await startMockS3(t)
  const storage = await s3.open()
  const claimant = (changes: Partial<Claimant['clock']> = {}): Claimant => ({
    holder: newHolder(),
    clock: { ...clock, after: () => ({ cancel: () => {} }), ...changes },
    interrupted: () => {},
  })
  return {
    s3,
    storage,
    claimant,
    acquire: (own = claimant()) => Lease.acquire(storage, 'lease', own),
    store: (holder: object) =>
      void s3.objects.set('prod/lease', { body: Buffer.from(JSON.stringify(holder)), modifiedMs: s3.nowMs }),
    stored: () => JSON.parse(String(s3.objects.get('prod/lease')?.body)),
  }
}

test('a delayed creation, takeover, renewal or save does not displace another writer', async (t) => {
  const { s3, acquire, store, stored } = await setUp(t)
  const overtaken = async (work: () => Promise<unknown>) => {
    const other = newHolder()
    s3.beforePut = ({ url }) => (url?.includes('/lease') ? store(other) : undefined)
    await assert.rejects(work(), CONFLICT)
    assert.deepEqual(stored(), other)
    s3.beforePut = () => undefined
    s3.nowMs += 31_000
  }
  await overtaken(acquire)
  await overtaken(acquire)
  const renewed = await acquire()
  await overtaken(() => renewed.renew())
  const saved = await acquire()
  await overtaken(() => saved.save({ done: 1 }))
  await saved.release()
  assert.equal(s3.objects.size, 1)
})

for (const conditions of ['honoured', 'ignored', 'rejected'] as const) {
  test(`one of several writers remains if conditions are ${conditions}`, async (t) => {
    const { s3, acquire } = await setUp(t)
    s3.conditions = conditions
    const acquired = await Promise.allSettled([acquire(), acquire(), acquire()])
    const held = await Promise.allSettled(
      acquired.flatMap((each) => (each.status === 'fulfilled' ? each.value.renew() : [])),
    )
    assert.equal(held.filter(({ status }) => status === 'fulfilled').length, 1)
  })

  test(`a lease survives lost replies, and expires by the server's clock, if conditions are ${conditions}`, async (t) => {
    const { s3, acquire, claimant, stored } = await setUp(t)
    const skewed = (byMs: number) => acquire(claimant({ wallMs: () => s3.nowMs + byMs }))
    Object.assign(s3, { conditions, lostReplies: 1 })
    const lease = await acquire()
    s3.lostReplies = 1
    await lease.save({ done: 1 })
    assert.equal(stored().done, 1)
    for (const skewMs of [60_000, -60_000, 0]) {
      await lease.renew()
      s3.nowMs += 25_000
      await assert.rejects(skewed(skewMs), CONFLICT)
    }
    s3.nowMs += 6_000
    await skewed(-31_000)
    s3.nowMs -= 3_600_000
    await (await acquire()).release()
    assert.equal(s3.objects.size, 0)
  })
}

test('a lease is free for its own run, after it was vacated, and when it expires in a full bucket', async (t) => {
  const { s3, storage, acquire, claimant, stored } = await setUp(t)
  const lease = await acquire((await acquire()).claimant)
  await lease.save({ done: 1 })
  await lease.vacate()
  assert.equal(stored().done, 1)
  await acquire()
  s3.beforePut = () => [403, 'QuotaExceeded']
  await requireFreeLease(storage, 'lease', claimant({ wallMs: () => s3.nowMs + 31_000 }))
})

test('a pid frees a lease only in its own namespace; otherwise a renewal or the expiry is awaited', async (t) => {
  const { s3, storage, claimant, acquire, store, stored } = await setUp(t)
  const wait = (meanwhile: () => void) => {
    const after = (delayMs: number, run: () => void) => {
      s3.nowMs += delayMs
      meanwhile()
      return clock.after(0, run)
    }
    return requireFreeLease(storage, 'lease', claimant({ after }))
  }
  const holder = newHolder()
  const exited = { ...holder, owner: { ...holder.owner, pid: UNUSED_PID } }
  const earlierRelease = { pid: process.pid, host: hostname() }
  for (const held of [
    { ...exited, owner: { ...exited.owner, namespace: 'another' } },
    earlierRelease,
    { ...earlierRelease, pid: UNUSED_PID },
    { ...exited, ...earlierRelease },
  ]) {
    store(held)
    await assert.rejects(
      wait(() => store(held)),
      CONFLICT,
    )
    const killedMs = s3.nowMs
    s3.nowMs += 28_000
    await wait(() => {})
    assert.equal(s3.nowMs - killedMs, 31_000)
  }
  store({ pid: 1, host: 'another' })
  await assert.rejects(wait(assert.fail), CONFLICT)
  store(exited)
  await acquire()
  assert.notEqual(stored().host, hostname(), 'the host name is followed by the id of the run')
})

test('a lease is released and expires in a bucket that denies deletions, and one probe remains', async (t) => {
  const { s3, acquire } = await setUp(t)
  s3.isDenied = (method) => method === 'DELETE'
  await (await acquire()).release()
  await acquire()
  await assert.rejects(acquire(), CONFLICT)
  s3.nowMs += 31_000
  await acquire()
  assert.deepEqual([...s3.objects.keys()], ['prod/lease', 'prod/clock-shared'])
})

test('a denied read counts as a missing file only if a listing confirms that', async (t) => {
  const { s3, storage, acquire } = await setUp(t)
  s3.isDenied = (method, key) => method === 'GET' && key !== '' && !s3.objects.has(key)
  await acquire()
  s3.isDenied = (_, key) => key !== ''
  await assert.rejects(storage.read('lease'), { code: 'PERMISSION_DENIED' })
  s3.isDenied = () => true
  await assert.rejects(storage.read('absent'), { code: 'PERMISSION_DENIED' })
})

test('pruning spares concurrent and later backups, and the possible bases of a running one', async (t) => {
  const { storage } = await setUp(t)
  const complete = async (second: number, sequence: number) => {
    const backup = storage.at(`20260101T00000${second}Z`)
    const manifest = { version: '', sequence, takenAt: '', revision: 1, cluster: ['id'], keys: 0, files: [] }
    await writeManifest(backup, manifest)
    return { backup, manifest }
  }
  const [old, ...concurrent] = await Promise.all([complete(0, 1), complete(1, 2), complete(2, 2)])
  assert.equal((await prune(storage, old, 1)).removed, 0)
  const running = storage.at('20260101T000003Z')
  await running.write(UNFINISHED, '{}')
  assert.equal((await prune(storage, concurrent[0], 1)).removed, 0)
  await running.removeAll()
  await Promise.all(concurrent.map((made) => prune(storage, made, 1)))
  assert.deepEqual(
    await storage.list(),
    concurrent.map(({ backup }) => backup.name),
  )
  await assert.rejects(prune(storage, old, 1), CONFLICT)
})
