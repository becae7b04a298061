/**
 * Taking and reading snapshots with scripted stores. `test/store/read-snapshots/pinned-views.test.ts` uses real ones.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { LIMITS } from '../../../src/base/index.ts'
import { errorValue, type Reply, type Request } from '../../../src/protocol/index.ts'
import { decodeSnapshotId, encodeSnapshotId } from '../../../src/router/read-snapshots/snapshot-id.ts'
import { answer, failure, makeRouter } from '../answering.ts'

const ALL = { start: '', end: undefined }
const PAGE = { ...ALL, reverse: false, keysOnly: false, itemsMax: 10 }
const DONE: Reply = { kind: 'done' }
const PINNED: Reply = { kind: 'pinned', view: 7, revision: 3, spans: [ALL] }

function steps(request: Request): string {
  return request.kind === 'view' ? request.step : request.kind
}

test('a store that lacks a step of a snapshot is named, and the step is neither repeated nor skipped', async () => {
  const asked: string[] = []
  const { router, clock } = makeRouter((request) => {
    asked.push(request.kind)
    if (asked.length === 2) return PINNED
    return { kind: 'error', error: errorValue('INVALID_ARGUMENT', 'unknown kind', { reason: 'upgrade-required' }) }
  })
  const { error } = await failure(clock, router.snapshot(ALL))
  assert.deepEqual([error.code, error.reason, asked], ['NOT_READY', 'upgrade-required', ['pin']])
  assert.match(error.message, /s1 .*older release/)
  const snapshot = await answer(clock, router.snapshot(ALL))
  assert.equal((await failure(clock, snapshot.discard(ALL, { timeoutMs: 1 }))).error.reason, 'upgrade-required')
})

test('the id of a closed snapshot is reported as lost, as by any other router', async () => {
  const { router, clock } = makeRouter((request) => (request.kind === 'pin' ? PINNED : DONE))
  const snapshot = await answer(clock, router.snapshot(ALL))
  assert.equal(await router.findSnapshot(snapshot.id), snapshot)
  await snapshot.close()
  await assert.rejects(router.findSnapshot(snapshot.id), { code: 'SNAPSHOT_LOST', outcome: 'none' })
})

test('if a barrier fails, the views are closed and the snapshot is tried five times', async () => {
  const asked: string[] = []
  const rests: number[] = []
  const { router, clock } = makeRouter((request) => {
    asked.push(steps(request))
    if (request.kind === 'pin') rests.push(request.restMs)
    if (request.kind === 'pin' && request.restMs > 0) return PINNED
    const isRefused = request.kind === 'pin' || (request.kind === 'view' && request.step === 'release')
    if (!isRefused) return DONE
    return { kind: 'error', error: errorValue('NOT_READY', 'shard 2 has changed while others were pinned') }
  })
  const { error } = await failure(clock, router.snapshot(ALL))
  assert.match(error.message, /no snapshot could be taken: shard 2 has changed/)
  assert.equal(error.retryable, true)
  const once = ['admit-barrier', 'drain', 'pin', 'release', 'close']
  // A store that leads the whole range is first asked to pin without a barrier.
  assert.deepEqual(asked, ['pin', ...once, ...once, ...once, ...once])
  assert.deepEqual([rests[0], rests.at(-1)], [0, LIMITS.restMsMax])
})

test('shards that have changed their range are asked for as they are now', async () => {
  const epochs: number[] = []
  const { router, clock, map } = makeRouter((request) => {
    if (request.kind !== 'pin') return DONE
    const epoch = request.shards[0]?.rangeEpoch ?? 0
    epochs.push(epoch)
    const shards = map.shards.map((shard) => ({ ...shard, epoch: { ...shard.epoch, range: 9 } }))
    return epoch === 9 ? PINNED : { kind: 'error', error: errorValue('STALE_EPOCH', 'changed', { shards }) }
  })
  const snapshot = await answer(clock, router.snapshot(ALL))
  assert.deepEqual(epochs, [1, 9])
  assert.equal(snapshot.revision, 3)
})

test('an uncovered range is not skipped', async () => {
  const { router, clock } = makeRouter((request) =>
    request.kind === 'pin' ? { ...PINNED, spans: [{ start: '', end: 'k' }] } : DONE,
  )
  const { error } = await failure(clock, router.snapshot(ALL))
  assert.match(error.message, /changing their ranges/)
})

test('a read is asked again where no answer comes, and a lost snapshot stays lost', async () => {
  let reads = 0
  const { router, clock } = makeRouter((request) => {
    if (request.kind === 'pin') return PINNED
    if (request.kind !== 'scan-view') return DONE
    reads++
    if (reads === 1) return undefined
    if (reads > 2) return { kind: 'error', error: errorValue('SNAPSHOT_LOST', 'store s1 was restarted') }
    return { kind: 'view-items', items: [{ key: 'a', value: Buffer.from('1'), revision: 1 }], more: false }
  })
  const snapshot = await answer(clock, router.snapshot(ALL))
  const page = await answer(clock, snapshot.scan(PAGE, {}))
  assert.deepEqual([page.items.length, page.next, reads], [1, undefined, 2])
  for (let i = 0; i < 2; i++) assert.equal((await failure(clock, snapshot.scan(PAGE, {}))).error.code, 'SNAPSHOT_LOST')
  assert.equal(reads, 3, 'nobody is asked for what is lost')
})

test('a snapshot id encodes its stores, and invalid ids are rejected', async () => {
  const views = fc.array(
    fc.record({
      store: fc.stringMatching(/^[a-z0-9-]{1,64}$/),
      view: fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
    }),
    { minLength: 1, maxLength: 20 },
  )
  await fc.assert(
    fc.property(views, (list) =>
      assert.deepEqual(
        decodeSnapshotId(encodeSnapshotId(list)),
        list.map((view) => ({ ...view })),
      ),
    ),
  )
  const id = encodeSnapshotId([{ store: 's1', view: 5 }])
  for (const wrong of ['', 'AAAA', `${id}A`, id.slice(1), `${id.slice(0, -2)}AA`, 'ä'])
    assert.equal(decodeSnapshotId(wrong), undefined, wrong)
})
