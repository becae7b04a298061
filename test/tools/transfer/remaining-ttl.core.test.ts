/** `restore` and `import` count TTLs from one instant. Only the command's clock pauses, so later TTLs look shorter. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { LIMITS } from '../../../src/base/index.ts'
import { Collection, Queue } from '../../../src/recipes/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { BATCH_OPS_MAX } from '../../../tools/transfer/batches.ts'
import { type Ran, type RunOptions, run } from '../../support/cli/run.ts'
import { assertExit, startTarget } from '../../support/cli/transfer-target.ts'
import { ROOT } from '../../support/places.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { COPY, put, STEP_MS, startLog } from '../backup/log-fixture.ts'
import { startProxy } from '../intercepting-proxy.ts'

const PAUSE_SECONDS = 1_000
const START = { wallMs: () => 1_800_000_000_000 }
const LATER = { wallMs: () => START.wallMs() + PAUSE_SECONDS * 1000 }
const INTERRUPTED: RunOptions = { ...START, onSignal: (stop) => stop('SIGINT') }
const OUTAGE = { problem: { status: 503, code: 'NOT_READY', retryable: true } }
const FILLER = 'x'.repeat(LIMITS.valueBytesMax)
const ENTRY_SECONDS = 5_060

function summaryOf(ran: Ran) {
  assertExit(ran, 0)
  return JSON.parse(ran.stdout)
}

const isWrite = (target: string, body: Buffer): boolean =>
  target.startsWith('/ingest') || (target.startsWith('/batch') && body.includes('"put"'))

/** A collection whose entry and record are in different chunks and batches, followed by a key that outlasts no pause. */
async function startOrders(t: TestContext) {
  const log = await startLog(t)
  const { store } = log
  const orders = new Collection(store.client.namespace('t/'), 'orders', { indexes: { price: { fields: ['price'] } } })
  await orders.put('1', { price: 1 }, { ttl: 5_000 })
  await store.put('t/orders/filler', FILLER)
  await store.put('t/short', 'old', PAUSE_SECONDS)
  const [entry = ''] = Object.keys(await store.contents()).filter((key) => /_ix\/(?!definition)/.test(key))
  /** Removes everything but a newer value of `t/short`, if one is given. */
  const reset = async (short?: string) => {
    await store.client.deleteRange({ prefix: 't/' })
    if (short !== undefined) await store.put('t/short', short)
  }
  const assertPaused = async (short: string | undefined, entrySeconds = ENTRY_SECONDS) => {
    await store.assertTtl(entry, entrySeconds)
    await store.assertTtl('t/orders/id/1', 5_000 - PAUSE_SECONDS)
    assert.equal(await store.client.text().get('t/short'), short)
  }
  /** The clock advances during the first write, which receives `action`. */
  const pausing = async (action?: object) => {
    let writes = 0
    const { url } = await startProxy(t, store, (target, body) => isWrite(target, body) && writes++ === 0 && action)
    return { url, wallMs: () => (writes === 0 ? START : LATER).wallMs() }
  }
  return { ...log, reset, assertPaused, pausing }
}

test('each mode of a restore counts TTLs from its start, and treats a key that ran out as absent', async (t) => {
  const { attempt, flotilla, reset, assertPaused, pausing } = await startOrders(t)
  await flotilla('backup')
  for (const [flags, before, after, counts] of [
    ['--concurrency 1', undefined, undefined, { different: 0 }],
    ['--prefix t/ --if-absent', 'new', 'new', { created: 4, kept: 0, keptDifferent: 0 }],
    ['--prefix t/ --overwrite', 'new', 'new', { different: 0 }],
    ['--prefix t/ --replace', 'new', undefined, { deleted: 1 }],
  ] as const) {
    await reset(before)
    const { url, wallMs } = await pausing()
    const summary = summaryOf(await attempt('restore', [...flags.split(' '), '-e', url], { wallMs }))
    assert.deepEqual(summary, { ...summary, ...counts, keys: 4, expired: 1 }, flags)
    await assertPaused(after)
  }
})

test('--replace keeps a key that it restored in time, and that was then renewed', async (t) => {
  const { store, attempt, flotilla } = await startLog(t)
  await store.put('t/renewed', 'old', PAUSE_SECONDS)
  await flotilla('backup')
  let phase = 'before'
  const { url } = await startProxy(t, store, async (target, body) => {
    if (phase === 'written') await store.put('t/renewed', 'old', 9_000)
    phase = phase !== 'before' ? 'renewed' : isWrite(target, body) ? 'written' : phase
    return false
  })
  const wallMs = () => (phase === 'renewed' ? LATER : START).wallMs()
  const { deleted } = summaryOf(await attempt('restore', ['--prefix', 't/', '--replace', '-e', url], { wallMs }))
  assert.deepEqual([deleted, await store.client.text().get('t/renewed')], [0, 'old'])
})

test('a retry sends the TTLs that are left', async (t) => {
  const { attempt, flotilla, reset, assertPaused, pausing } = await startOrders(t)
  await flotilla('backup')
  for (const mode of ['--overwrite', '--if-absent']) {
    await reset()
    const { url, wallMs } = await pausing(OUTAGE)
    const { stdout } = await attempt('restore', ['--prefix', 't/', mode, '-e', url], { wallMs, isTerminal: true })
    assert.match(stdout, /restored 4 keys .*; 1 expired/)
    await assertPaused(undefined, ENTRY_SECONDS - PAUSE_SECONDS)
  }
})

test('a resumed restore and its preview count from the first attempt', async (t) => {
  const { store, attempt, flotilla, reset, assertPaused } = await startOrders(t)
  await store.put('t/early', 'old', PAUSE_SECONDS)
  await flotilla('backup')
  for (const [mode, short, counts] of [
    ['--replace', undefined, { deleted: 2, newer: 0 }],
    ['--if-absent', 'new', { deleted: 0, newer: 2 }],
  ] as const) {
    await reset('new')
    const flags = ['--prefix', 't/', mode]
    assertExit(await attempt('restore', flags, INTERRUPTED), 130)
    const preview = summaryOf(await attempt('restore', [...flags, '--resume', '--dry-run'], LATER))
    assert.deepEqual(preview, { ...preview, ...counts, created: 1, keys: 4, expired: 2 })
    const { keys, expired } = summaryOf(await attempt('restore', [...flags, '--resume'], LATER))
    assert.deepEqual([keys, expired], [4, 2])
    await assertPaused(short)
  }
})

test('the newest change in a log decides whether a key has run out', async (t) => {
  const { store, attempt, open, publish, nowMs, reset, assertPaused, pausing } = await startOrders(t)
  await store.put('t/touched', 'base', PAUSE_SECONDS)
  await store.put('t/was-permanent', 'base')
  const writer = await open()
  await writer.takeBase(COPY)
  const after = (seconds: number) => nowMs() + STEP_MS + seconds * 1000
  await publish(
    writer,
    { kind: 'touch', key: 't/touched', expiresAtMs: after(3_000) },
    put('t/orders/id/1', '{"price":1}', after(5_000)),
    put('t/was-permanent', 'log', after(10)),
  )
  await reset()
  const { url, wallMs } = await pausing()
  assert.equal(summaryOf(await attempt('restore', ['-e', url], { wallMs })).expired, 2)
  await assertPaused(undefined, ENTRY_SECONDS - STEP_MS / 1000)
  await store.assertTtl('t/touched', 3_000 - PAUSE_SECONDS)
  assert.equal(await store.client.get('t/was-permanent'), undefined)
})

test('an import counts expiresIn from its start, also when it resumes, and ttl from the write', async (t) => {
  const { store, reset, assertPaused, pausing } = await startOrders(t)
  const stdin = `${(await run(['export', '-e', store.url])).stdout}{"key":"t/ttl","value":"","ttl":500}\n`
  const file = path.join(temporaryDirectory(t), 'all.ndjson')
  const streamed = async () => {
    const { url, wallMs } = await pausing()
    return await run(['import', '-', '-e', url], { stdin, wallMs })
  }
  const resumed = async (text: string) => {
    writeFileSync(file, text)
    assertExit(await run(['import', file, '-e', store.url], INTERRUPTED), 130)
    return await run(['import', file, '--resume', '-e', store.url], LATER)
  }
  // A file of 16 MiB is ingested.
  for (const load of [streamed, () => resumed(stdin), () => resumed(stdin + `${' '.repeat(2 ** 20)}\n`.repeat(16))]) {
    await reset('new')
    const { skipped, expired } = summaryOf(await load())
    assert.deepEqual([skipped, expired], [0, 1])
    await poll(
      'the expiry of the superseded key',
      20_000,
      async () => (await store.client.get('t/short')) === undefined,
    )
    await assertPaused(undefined)
    await store.assertTtl('t/ttl', 500)
  }
})

// Never regenerate these fixtures. The tests replace only the fields that name the cluster and the backup.
test('checkpoints of release 0.7.0 resume', async (t) => {
  const { store, attempt, flotilla } = await startLog(t)
  const read = (file: string) => JSON.parse(readFileSync(file, 'utf8'))
  const fixture = (name: string) => read(path.join(ROOT, 'test/tools/backup/fixtures/checkpoints-0.7.0', name))
  await store.put('a', '1')
  // The checkpoint has the number of keys, and 0.7.0 kept no catalog. After a push, a store restores that in the background.
  const source = await startTarget(t)
  await new Queue(source.client, 'jobs').push('job')
  for await (const { key, value } of source.client.scan({ prefix: 'jobs/' })) await store.client.put(key, value)
  const { backup, takenAt, keys } = await flotilla('backup')
  assertExit(await attempt('restore', ['--overwrite'], INTERRUPTED), 130)
  const progress = path.join(backup, 'manifest.json.progress')
  const { cluster } = read(progress)
  writeFileSync(progress, JSON.stringify({ ...fixture('restore.progress'), cluster, takenAt }))
  await store.put('a', '2')
  const restored = await flotilla('restore', '--overwrite', '--resume')
  assert.deepEqual([restored.keys, restored.expired, await store.client.text().get('a')], [keys, 0, '2'])

  const file = path.join(temporaryDirectory(t), 'all.ndjson')
  const lines = Array.from({ length: BATCH_OPS_MAX + 1 }, (_, i) => `{"key":"k${i}","value":"","expiresIn":600}\n`)
  writeFileSync(file, lines.join(''))
  writeFileSync(`${file}.progress`, JSON.stringify({ ...fixture('import.progress'), cluster }))
  assert.equal(summaryOf(await run(['import', file, '--resume', '-e', store.url])).keys, 1)
  await store.assertTtl(`k${BATCH_OPS_MAX}`, 600)
})
