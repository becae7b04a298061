/** `flotilla backup` of three real stores under load, and `restore` into a single store after their loss. */

import assert from 'node:assert/strict'
import { getPriority } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { ProcessCluster } from '../support/process-cluster.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { COUNTERS, contentsOf, filesIn, fill, KEYS, killed, succeeded } from './backup-steps.ts'

async function revisionOf(cluster: ProcessCluster): Promise<number> {
  const { headers } = await cluster.http('s1', { method: 'GET', path: '/kv/0first' })
  return Number(headers['flotilla-revision'])
}

test('a backup under load survives a kill, is consistent, and restores into another cluster', async (t) => {
  const old = await ProcessCluster.create({ broker: ANY_BROKER })
  t.after(() => old.cleanUp())
  await old.startAll()
  await fill(old)
  let isOver = false
  const writing = (async () => {
    for (let round = 1; !isOver; round++) for (const key of COUNTERS) await old.put(key, `${round}`)
  })()
  const backups = temporaryDirectory(t)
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
  const now = await contentsOf(old)
  const oldRevision = await revisionOf(old)
  await old.kill9(...old.ids)

  const fresh = await ProcessCluster.create({ broker: ANY_BROKER, stores: 1, shards: 3 })
  t.after(() => fresh.cleanUp())
  await fresh.startAll()
  const restored = JSON.parse((await succeeded(fresh, 'restore', backups)).stdout) as object
  assert.deepEqual(
    { ...restored, backup: '', takenAt: '' },
    { backup: '', takenAt: '', keys: saved.keys, lost: 0, different: 0, expired: 0 },
  )

  const there = await contentsOf(fresh)
  const counters = COUNTERS.map((key) => Number(there[key]))
  const [highest = 0] = counters
  const steps = counters.map((value) => highest - value)
  assert.ok(
    steps.every((step, i) => step >= (steps[i - 1] ?? 0) && step <= 1),
    `several moments: ${counters}`,
  )
  for (const key of COUNTERS) {
    delete there[key]
    delete now[key]
  }
  assert.deepEqual(there, now)

  // A revision from the old cluster must not match a key in the new one.
  const newRevision = await revisionOf(fresh)
  assert.ok(oldRevision < 2 ** 40 && newRevision > 2 ** 40, `${oldRevision}, ${newRevision}`)
  const limited = await fresh.http('s1', { method: 'GET', path: '/kv/00' })
  assert.ok(Number(limited.headers['flotilla-expires-in']) > 90_000, 'lifetimes are kept')
})
