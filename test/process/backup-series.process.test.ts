/** Interrupted restores, corrupt backups, and incremental, pruned and scheduled backups, between two real stores. */

import assert from 'node:assert/strict'
import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { backupsIn } from '../../tools/backup/folders.ts'
import { FolderStorage } from '../../tools/backup/storage/folder-storage.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { ManagedProcess } from '../../tools/dev/cluster/managed-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { run } from '../support/cli/run.ts'
import { FLOTILLA } from '../support/places.ts'
import { ProcessCluster } from '../support/process-cluster.ts'
import { COUNTERS, contentsOf, filesIn, fill, KEYS, killed, succeeded, words } from './backup-steps.ts'

const WAIT_MS = 60_000

let old: ProcessCluster
let fresh: ProcessCluster
let folder: string

function at(name: string): string {
  return path.join(folder, name)
}

before(async () => {
  folder = mkdtempSync(path.join(tmpdir(), 'flotilla-backup-'))
  old = await ProcessCluster.create({ broker: ANY_BROKER, stores: 1 })
  fresh = await ProcessCluster.create({ broker: ANY_BROKER, stores: 1, shards: 3 })
  await Promise.all([old.startAll(), fresh.startAll()])
  await fill(old)
})
after(async () => {
  await Promise.all([old.cleanUp(), fresh.cleanUp()])
  rmSync(folder, { recursive: true })
})

test('a killed restore resumes only on request', async () => {
  const backups = at('backups')
  const saved = JSON.parse((await succeeded(old, 'backup', backups, '--rate', '1MiB')).stdout) as Saved
  const progress = path.join(saved.backup, 'manifest.json.progress')
  await killed(fresh, () => filesIn(saved.backup).includes(path.basename(progress)), 'restore', backups)
  const refused = await run(words(fresh, 'restore', backups))
  assert.equal(refused.exitCode, 2)
  assert.match(refused.stderr, /INVALID_ARGUMENT: .* \d+ %\n {2}try: flotilla restore \S+ --resume/)
  const restored = JSON.parse((await succeeded(fresh, 'restore', backups, '--resume')).stdout) as object
  assert.deepEqual(
    { ...restored, backup: '', takenAt: '' },
    { backup: '', takenAt: '', keys: saved.keys, lost: 0, different: 0, expired: 0 },
  )
  assert.deepEqual(await contentsOf(fresh), await contentsOf(old))
})

test('restore rejects a non-empty cluster unless overridden', async () => {
  const refused = await run(words(fresh, 'restore', at('backups')))
  assert.equal(refused.exitCode, 4)
  assert.match(refused.stderr, /PRECONDITION_FAILED: .*\n {2}try: .* --overwrite/)
  await fresh.put('00', 'changed')
  await fresh.put('mine', 'stays')
  await succeeded(fresh, 'restore', at('backups'), '--overwrite')
  const there = await contentsOf(fresh)
  assert.deepEqual([there['00'], there.mine], ['', 'stays'])
})

test('an invalid backup is reported before anything is written', async () => {
  const [name = ''] = readdirSync(at('backups'))
  const broken = at('broken')
  const file = path.join(broken, '000001.ndjson.gz')
  const failure = async (): Promise<string> => {
    const ran = await run(words(fresh, 'restore', broken, '--overwrite'))
    assert.equal(ran.exitCode, 1, ran.stderr)
    return ran.stderr
  }
  const renew = (): Buffer => {
    cpSync(path.join(at('backups'), name), broken, { recursive: true })
    return readFileSync(file)
  }

  const whole = renew()
  writeFileSync(file, Buffer.from(whole).fill(7, whole.length - 1_000, whole.length - 900))
  assert.match(
    await failure(),
    /000001\.ndjson\.gz .*corrupt\D+\d+\D+\d+ keys.*\n {2}try: flotilla restore \S+ --overwrite --salvage/,
  )
  const salvaged = JSON.parse((await succeeded(fresh, 'restore', broken, '--overwrite', '--salvage')).stdout) as {
    keys: number
    lost: number
  }
  assert.ok(salvaged.lost > 0 && salvaged.keys > 0)
  assert.equal(salvaged.keys + salvaged.lost, KEYS + COUNTERS.length)

  renew()
  truncateSync(file, 5_000)
  assert.match(await failure(), /000001\.ndjson\.gz .*truncated.* 5000\b/)
  rmSync(file)
  assert.match(await failure(), /000001\.ndjson\.gz is missing; 0 of its/)
  const manifest = path.join(broken, 'manifest.json')
  writeFileSync(manifest, readFileSync(manifest, 'utf8').replace(/"revision": ./, '"revision": 9'))
  assert.match(await failure(), /manifest\.json .*corrupt.*\n.*flotilla import/)
  rmSync(manifest)
  const nothing = await run(words(fresh, 'restore', broken))
  assert.deepEqual([nothing.exitCode, /try: flotilla backup/.test(nothing.stderr)], [3, true], nothing.stderr)
})

test('old backups are pruned once newer ones are complete', async () => {
  const backups = at('several')
  for (let i = 0; i < 3; i++) await succeeded(old, 'backup', backups, '--keep', '2', '--rate', '1GiB')
  assert.equal(readdirSync(backups).length, 2)
})

interface Saved {
  readonly backup: string
  readonly takenAt: string
  readonly keys: number
  readonly bytes: number
  readonly changes?: number
}

async function incremental(cluster: ProcessCluster, backups: string): Promise<Saved & { readonly warnings: string }> {
  const { stdout, stderr } = await succeeded(
    cluster,
    'backup',
    backups,
    '--incremental',
    '--keep',
    '1',
    '--rate',
    '1GiB',
  )
  return { ...(JSON.parse(stdout) as Saved), warnings: stderr }
}

function formatOf({ backup }: Saved): number {
  return (JSON.parse(readFileSync(path.join(backup, 'manifest.json'), 'utf8')) as { format: number }).format
}

async function changeAll(cluster: ProcessCluster, op: 'put' | 'delete'): Promise<void> {
  const ops = Object.entries(await contentsOf(cluster)).map(([key, value]) => ({
    op,
    key,
    ...(op === 'put' && { value }),
  }))
  while (ops.length > 0) {
    const body = JSON.stringify({ ops: ops.splice(0, 500) })
    assert.equal((await cluster.http('s1', { method: 'POST', path: '/batch', body })).status, 200)
  }
}

test('a resumed incremental backup restores after its base was deleted', async () => {
  const backups = at('incremental')
  const full = await incremental(old, backups)
  assert.deepEqual([formatOf(full), full.changes], [1, undefined])
  const inodeOf = ({ backup }: Saved): number => statSync(path.join(backup, '000001.ndjson.gz')).ino
  const inode = inodeOf(full)
  await old.put('11', 'changed')
  await old.put('added', 'new')
  await succeeded(old, 'touch', '22', '--ttl', '50000')
  for (const key of ['33', 'zfourth']) await succeeded(old, 'del', key)
  const isLinked = (): boolean => filesIn(backups).filter((name) => name.endsWith('.gz')).length > 1
  await killed(old, isLinked, 'backup', backups, '--incremental', '--rate', '1MiB')
  const begun = (await backupsIn(new FolderStorage(backups))).unfinished[0]?.name
  const saved = await incremental(old, backups)
  assert.deepEqual(
    [readdirSync(backups), formatOf(saved), inodeOf(saved), saved.keys],
    [[begun], 2, inode, full.keys - 1],
  )
  // Keys with a TTL differ after a second.
  assert.ok(saved.changes !== undefined && saved.changes >= 5 && saved.changes <= 5 + KEYS / 50, `${saved.changes}`)

  await changeAll(fresh, 'delete')
  await killed(fresh, () => filesIn(saved.backup).includes('manifest.json.progress'), 'restore', backups)
  const { keys, lost, different } = JSON.parse(
    (await succeeded(fresh, 'restore', backups, '--resume')).stdout,
  ) as Record<string, number>
  assert.deepEqual([keys, lost, different], [saved.keys, 0, 0])
  assert.deepEqual(await contentsOf(fresh), await contentsOf(old))
  const touched = await fresh.http('s1', { method: 'GET', path: '/kv/22' })
  assert.ok(Number(touched.headers['flotilla-expires-in']) > 40_000)

  truncateSync(path.join(saved.backup, 'changes-000001.ndjson.gz'), 10)
  assert.match(
    (await run(words(fresh, 'restore', backups, '--overwrite'))).stderr,
    /changes-000001\.ndjson\.gz .*truncated/,
  )
})

test('a corrupt, missing or mostly outdated base causes a full backup', async () => {
  const backups = at('bases')
  const baseOf = ({ backup }: Saved): string => path.join(backup, '000001.ndjson.gz')
  truncateSync(baseOf(await incremental(old, backups)), 5_000)
  const afterDamage = await incremental(old, backups)
  assert.match(afterDamage.warnings, /warning: \S+\.ndjson\.gz .*corrupt/)
  assert.equal(formatOf(afterDamage), 1)
  rmSync(baseOf(afterDamage))
  const afterLoss = await incremental(old, backups)
  assert.match(afterLoss.warnings, /warning: .*hard link/)
  assert.equal(formatOf(afterLoss), 1)
  assert.equal(formatOf(await incremental(fresh, backups)), 1, "another cluster's backup is no base")
  await changeAll(fresh, 'put')
  const outdated = await incremental(fresh, backups)
  assert.equal(outdated.changes, outdated.keys)
  assert.equal(formatOf(await incremental(fresh, backups)), 1)
  assert.equal(readdirSync(backups).length, 2, 'one backup of each cluster')
})

test('a backup dated in the future does not displace the new one', async () => {
  const backups = at('future')
  renameSync((await incremental(old, backups)).backup, path.join(backups, '29990101T000000Z'))
  const { backup } = await incremental(old, backups)
  assert.deepEqual(readdirSync(backups), [path.basename(backup)])
})

test('scheduled backups survive a cluster outage, and a restart adds none', async (t) => {
  const backups = at('scheduled')
  const start = (every: string): ManagedProcess => {
    const options = words(
      fresh,
      'backup',
      backups,
      '--every',
      every,
      '--keep',
      '2',
      '--rate',
      '1GiB',
      '--timeout',
      '5s',
    )
    const child = new ManagedProcess('backup', [process.execPath, ...FLOTILLA, ...options])
    t.after(() => child.kill())
    return child
  }
  const often = start('1s')
  const made = (): Saved[] =>
    often.lines.filter((line) => line.startsWith('{')).map((line) => JSON.parse(line) as Saved)
  await poll('two backups', WAIT_MS, () => made().length >= 2)
  await fresh.kill9('s1')
  await poll('a warning', WAIT_MS, () => often.lines.some((line) => line.startsWith('warning: the backup failed')))
  const count = made().length
  await fresh.restart('s1')
  await poll('another backup', WAIT_MS, () => made().length > count)
  often.signal('SIGTERM')
  assert.equal((await often.ended(WAIT_MS)).code, 130)
  const newest = made().slice(-2)
  assert.deepEqual(
    (await backupsIn(new FolderStorage(backups))).finished.map(({ backup }) => backup.location),
    newest.map(({ backup }) => backup),
  )

  const daily = start('1d')
  const due = new Date(Date.parse(newest[1]?.takenAt ?? '') + 86_400_000).toISOString()
  assert.equal(await poll('a line', WAIT_MS, () => daily.lines[0]), `the next backup begins at ${due}`)
  daily.signal('SIGTERM')
  assert.equal((await daily.ended(WAIT_MS)).code, 130)
})
