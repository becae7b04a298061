/** `flotilla restore --to-dir`. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { openStore } from '../../../../src/index.ts'
import { Collection } from '../../../../src/recipes/index.ts'
import { readManifest, writeManifest } from '../../../../tools/backup/manifest.ts'
import { FolderStorage } from '../../../../tools/backup/storage/folder-storage.ts'
import { EXIT } from '../../../../tools/cli/index.ts'
import { type RunOptions, run } from '../../../support/cli/run.ts'
import { assertExit } from '../../../support/cli/transfer-target.ts'
import { ROOT } from '../../../support/places.ts'
import { newDirectory } from '../../../support/storage/directories.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'
import { COPY, put, startLog } from '../log-fixture.ts'
import { startMockS3 } from '../mock-s3.ts'

const FIXTURES = path.join(ROOT, 'test/tools/backup/fixtures')
const FORMAT_1 = path.join(FIXTURES, 'backup-format-1')

/** Restores into a new directory, and returns the result with the directory's records. */
async function restore(location: string, flags: readonly string[] = [], options: RunOptions = {}) {
  const dir = newDirectory()
  const ran = await run(['restore', location, '--to-dir', dir, ...flags], options)
  assertExit(ran, 0)
  await using db = await openStore(dir)
  const entries = await Array.fromAsync(db.scan())
  const text = (bytes: Uint8Array) => Buffer.from(bytes).toString('latin1')
  const contents = Object.fromEntries(entries.map(({ key, value }) => [text(key), text(value)]))
  return { ...ran, entries, contents }
}

/** Returns standard error, after checking that nothing was left. */
async function refused(exitCode: number, location: string, flags: readonly string[] = [], options: RunOptions = {}) {
  const dir = newDirectory()
  const ran = await run(['restore', location, '--to-dir', dir, ...flags], options)
  assertExit(ran, exitCode)
  assert.deepEqual(fs.readdirSync(path.dirname(dir)), [])
  return ran.stderr
}

test('the backups of every release restore as they do into a cluster', async (t) => {
  const { store } = await startLog(t)
  const env = { XDG_STATE_HOME: temporaryDirectory(t) }
  for (const name of ['backup-format-1', 'backup-format-2', 'backup-format-3', 'log-format-1', 'repository-0.6.0']) {
    const location = temporaryDirectory(t)
    fs.cpSync(path.join(FIXTURES, name), location, { recursive: true })
    await store.client.deleteRange({ start: '\0' })
    const online = await run(['-e', store.url, 'restore', location], { env })
    const { contents, stdout } = await restore(location)
    assert.deepEqual(contents, await store.contents(), name)
    assert.partialDeepStrictEqual(JSON.parse(stdout), JSON.parse(online.stdout))
  }
})

test('a restore point in S3 restores by time and prefix, with TTLs and above earlier revisions', async (t) => {
  const s3 = { url: 's3://bucket/prod', env: (await startMockS3(t)).env }
  const { store, open, publish, nowMs } = await startLog(t, s3)
  const { revision } = await store.client.put('t/a', '1')
  await store.put('u', '1')
  const writer = await open()
  await writer.takeBase(COPY)
  const first = await publish(writer, put('t/b', '2', nowMs() + 2_000_000))
  await publish(writer, put('t/a', '3'))
  const { env } = s3
  const whole = await restore(s3.url, [], { env })
  assert.deepEqual([whole.contents['t/a'], whole.contents.u], ['3', '1'])
  const part = await restore(s3.url, ['--at', first, '--prefix', 't/', '--into', 'x/'], { env })
  assert.deepEqual(part.contents, { 'x/a': '1', 'x/b': '2' })
  const expiresIn = part.entries[1]?.expiresIn ?? 0
  assert.ok(expiresIn > 900 && expiresIn <= 1002, `x/b expires in ${expiresIn} s`)
  const revisionsOf = ({ entries }: typeof whole) => entries.map((entry) => entry.revision)
  assert.ok(Math.min(...revisionsOf(whole)) > revision)
  assert.ok(Math.min(...revisionsOf(part)) > Math.max(...revisionsOf(whole)))
})

test('the status of backups is omitted, and a part of a collection causes a warning', async (t) => {
  const { store, flotilla } = await startLog(t)
  await new Collection(store.client, 'orders', { indexes: { price: { fields: ['price'] } } }).put('1', { price: 1 })
  await store.put('flotilla/backups/nightly', '{}')
  const { backup } = await flotilla('backup')
  const whole = await restore(backup, [], { isTerminal: true })
  assert.deepEqual(whole.contents, await store.contents())
  assert.match(whole.stderr, /100 % restored \d+ keys[\s\S]*one copy/)
  const { changedIndexes } = JSON.parse((await restore(backup, ['--prefix', 'orders/id/'])).stdout)
  assert.deepEqual(changedIndexes, [{ name: 'orders', toBuild: ['price'], toDrop: [] }])
})

test('a corrupt backup leaves no directory, unless it is salvaged', async (t) => {
  const location = temporaryDirectory(t)
  fs.cpSync(FORMAT_1, location, { recursive: true })
  const storage = new FolderStorage(location)
  const manifest = await readManifest(storage)
  await writeManifest(storage, { ...manifest, keys: 5 })
  await refused(EXIT.failed, location)
  await writeManifest(storage, manifest)
  fs.truncateSync(path.join(location, '000002.ndjson.gz'), 50)
  assert.match(await refused(EXIT.failed, location), /--to-dir \S+ --salvage/)
  const { stdout, entries } = await restore(location, ['--salvage'])
  assert.partialDeepStrictEqual(JSON.parse(stdout), { keys: 3, lost: 1 })
  assert.equal(entries.length, 3)
})

test('the backups of several clusters, or of a cluster and its copy, need --from-cluster', async (t) => {
  for (const cluster of [['id2'], ['id1']]) {
    const location = temporaryDirectory(t)
    for (const [sequence, fixture, origin] of [
      [1, 'backup-format-1', { cluster: ['id1'], clusterName: 'shop' }],
      [2, 'backup-format-3', { cluster, clusterName: 'staging' }],
    ] as const) {
      const storage = new FolderStorage(path.join(location, `2027010${sequence}T000000Z`))
      fs.cpSync(path.join(FIXTURES, fixture), storage.location, { recursive: true })
      await writeManifest(storage, { ...(await readManifest(storage)), ...origin, sequence })
    }
    await refused(EXIT.precondition, location)
    assert.equal((await restore(location, ['--from-cluster', 'shop'])).contents['account/ann'], '70')
  }
})

test('an interruption, an occupied directory and the options of a cluster change nothing', async (t) => {
  await refused(EXIT.interrupted, FORMAT_1, [], { onSignal: (handler) => handler('SIGINT') })
  for (const flags of [
    '--if-absent',
    '--overwrite',
    '--replace --prefix a',
    '--dry-run',
    '--resume',
    '--concurrency 2',
  ])
    await refused(EXIT.usage, FORMAT_1, flags.split(' '))
  for (const flags of [
    ['--to-dir', ''],
    ['--to-dir', 's3://bucket'],
    ['--engine', 'rocksdb'],
  ])
    assertExit(await run(['restore', FORMAT_1, ...flags]), EXIT.usage)
  const occupied = temporaryDirectory(t)
  fs.writeFileSync(path.join(occupied, 'log'), '')
  assertExit(await run(['restore', FORMAT_1, '--to-dir', occupied]), EXIT.precondition)
  assert.deepEqual(fs.readdirSync(occupied), ['log'])
})
