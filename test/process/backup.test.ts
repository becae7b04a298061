/** `flotilla backup` and `restore` on real clusters: point-in-time consistency, different cluster sizes and crashes. */

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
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
import { getPriority, tmpdir } from 'node:os'
import path from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { backupsIn } from '../../tools/backup/folders.ts'
import { FolderStorage } from '../../tools/backup/storage/folder-storage.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { ManagedProcess } from '../../tools/dev/cluster/managed-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { FLOTILLA } from '../support/places.ts'
import { ProcessCluster } from '../support/process-cluster.ts'
import { type Ran, run } from '../tools/run.ts'

/** Enough for several files at the lowest read rate. */
const KEYS = 3_000
const COUNTERS = ['0first', 'Zsecond', 'kthird', 'zfourth']
const WAIT_MS = 60_000

let old: ProcessCluster
let fresh: ProcessCluster
let folder: string

function at(name: string): string {
  return path.join(folder, name)
}

function words(cluster: ProcessCluster, ...rest: readonly string[]): string[] {
  return ['-e', cluster.ids.map((id) => `http://${cluster.address(id)}`).join(','), ...rest]
}

async function succeeded(cluster: ProcessCluster, ...rest: readonly string[]): Promise<Ran> {
  const ran = await run(words(cluster, ...rest), { env: { XDG_STATE_HOME: at('state') } })
  assert.equal(ran.exitCode, 0, ran.stderr)
  return ran
}

/** Runs a command as a process of its own and kills it once `isUnderWay`. */
async function killed(
  cluster: ProcessCluster,
  isUnderWay: (pid: number) => boolean,
  ...rest: readonly string[]
): Promise<void> {
  const child: ChildProcess = spawn(process.execPath, [...FLOTILLA, ...words(cluster, ...rest)], { stdio: 'ignore' })
  const ended = once(child, 'exit')
  while (child.exitCode === null && !isUnderWay(child.pid ?? 0)) await delay(1)
  assert.equal(child.exitCode, null, 'it has ended before it could be killed')
  child.kill('SIGKILL')
  await ended
}

/** All files below a folder, with their sizes. */
function filesIn(place: string): string[] {
  try {
    return readdirSync(place, { recursive: true }).map(String)
  } catch {
    // It does not exist yet.
    return []
  }
}

async function put(cluster: ProcessCluster, key: string, value: string): Promise<void> {
  const answer = await cluster.http('s1', { method: 'PUT', path: `/kv/${key}`, body: value })
  assert.equal(answer.status, 204, answer.body.toString())
}

async function contentsOf(cluster: ProcessCluster): Promise<Record<string, string>> {
  const { stdout } = await succeeded(cluster, 'export')
  return Object.fromEntries(
    stdout
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as { key: string; value: string })
      .map(({ key, value }) => [key, value]),
  )
}

before(async () => {
  folder = mkdtempSync(path.join(tmpdir(), 'flotilla-backup-'))
  old = await ProcessCluster.create({ broker: ANY_BROKER })
  fresh = await ProcessCluster.create({ broker: ANY_BROKER, stores: 1, shards: 3 })
  await Promise.all([old.startAll(), fresh.startAll()])
  const lines = Array.from({ length: KEYS }, (_, i) => {
    const key = `${String.fromCharCode(48 + (i % 75))}${i}`
    return JSON.stringify({ key, value: `${i} `.repeat(i % 700), ...(i % 50 === 0 ? { expiresIn: 100_000 } : {}) })
  })
  writeFileSync(at('data.ndjson'), lines.join('\n'))
  await succeeded(old, 'import', at('data.ndjson'))
})
after(async () => {
  await Promise.all([old.cleanUp(), fresh.cleanUp()])
  rmSync(folder, { recursive: true })
})

test('a backup under load survives a kill, is consistent, and restores into another cluster', async () => {
  let isOver = false
  // These keys exist at any time that the snapshot can have.
  for (const key of COUNTERS) await put(old, key, '0')
  const writing = (async () => {
    for (let round = 1; !isOver; round++) for (const key of COUNTERS) await put(old, key, `${round}`)
  })()
  const backups = at('backups')
  const hasRecords = (): boolean => filesIn(backups).some((name) => name.endsWith('.gz'))
  let priority = 0
  const isSaving = (pid: number): boolean => {
    priority = getPriority(pid)
    return hasRecords()
  }
  await killed(old, isSaving, 'backup', backups, '--rate', '1MiB')
  assert.ok(priority > 0, 'whoever serves requests comes first')
  const [first] = filesIn(backups)
  const saved = JSON.parse((await succeeded(old, 'backup', backups)).stdout) as { backup: string; keys: number }
  isOver = true
  await writing
  assert.equal(path.basename(saved.backup), first, 'it went on with what was there')
  assert.equal(saved.keys, KEYS + COUNTERS.length)

  const progress = path.join(saved.backup, 'manifest.json.progress')
  await killed(fresh, () => filesIn(saved.backup).includes(path.basename(progress)), 'restore', backups)
  const refused = await run(words(fresh, 'restore', backups))
  assert.equal(refused.exitCode, 2)
  assert.match(refused.stderr, /INVALID_ARGUMENT: .* \d+ %\n {2}try: flotilla restore \S+ --resume/)
  const restored = JSON.parse((await succeeded(fresh, 'restore', backups, '--resume')).stdout) as object
  assert.deepEqual(
    { ...restored, backup: '', takenAt: '' },
    { backup: '', takenAt: '', keys: saved.keys, lost: 0, different: 0 },
  )

  const there = await contentsOf(fresh)
  const counters = COUNTERS.map((key) => Number(there[key]))
  const [highest = 0] = counters
  const steps = counters.map((value) => highest - value)
  assert.ok(
    steps.every((step, i) => step >= (steps[i - 1] ?? 0) && step <= 1),
    `several moments: ${counters}`,
  )
  const now = await contentsOf(old)
  for (const key of COUNTERS) {
    delete there[key]
    delete now[key]
  }
  assert.deepEqual(there, now)

  // A revision from the old cluster must not match a key in the new one.
  const revisions = await Promise.all(
    [old, fresh].map(async (cluster) => {
      const answer = await cluster.http('s1', { method: 'GET', path: '/kv/0first' })
      return Number(answer.headers['flotilla-revision'])
    }),
  )
  assert.ok((revisions[0] ?? 0) < 2 ** 40 && (revisions[1] ?? 0) > 2 ** 40, `${revisions}`)
  const limited = await fresh.http('s1', { method: 'GET', path: '/kv/00' })
  assert.ok(Number(limited.headers['flotilla-expires-in']) > 90_000, 'lifetimes are kept')
})

test('restore rejects a non-empty cluster unless overridden', async () => {
  const refused = await run(words(fresh, 'restore', at('backups')))
  assert.equal(refused.exitCode, 4)
  assert.match(refused.stderr, /PRECONDITION_FAILED: .*\n {2}try: .* --overwrite/)
  await put(fresh, '00', 'changed')
  await put(fresh, 'mine', 'stays')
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

async function clear(cluster: ProcessCluster): Promise<void> {
  const keys = Object.keys(await contentsOf(cluster))
  while (keys.length > 0) {
    const body = JSON.stringify({ ops: keys.splice(0, 500).map((key) => ({ op: 'delete', key })) })
    assert.equal((await cluster.http('s1', { method: 'POST', path: '/batch', body })).status, 200)
  }
}

test('a resumed incremental backup restores after its base was deleted', async () => {
  const backups = at('incremental')
  const full = await incremental(old, backups)
  assert.deepEqual([formatOf(full), full.changes], [1, undefined])
  const inodeOf = ({ backup }: Saved): number => statSync(path.join(backup, '000001.ndjson.gz')).ino
  const inode = inodeOf(full)
  await put(old, '11', 'changed')
  await put(old, 'added', 'new')
  await succeeded(old, 'touch', '22', '--ttl', '50000')
  for (const key of ['33', 'zfourth']) await succeeded(old, 'del', key)
  const isLinked = (): boolean => filesIn(backups).filter((name) => name.endsWith('.gz')).length > 1
  await killed(old, isLinked, 'backup', backups, '--incremental', '--rate', '1MiB')
  const begun = readdirSync(backups).sort().at(-1)
  const saved = await incremental(old, backups)
  assert.deepEqual(
    [readdirSync(backups), formatOf(saved), inodeOf(saved), saved.keys],
    [[begun], 2, inode, full.keys - 1],
  )
  // Keys with a TTL differ after a second.
  assert.ok(saved.changes !== undefined && saved.changes >= 5 && saved.changes <= 5 + KEYS / 50, `${saved.changes}`)

  await clear(fresh)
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
  // The other cluster has other revisions.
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
