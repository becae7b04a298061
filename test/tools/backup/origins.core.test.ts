/** A repository with the backups of several clusters. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { readManifest, writeManifest } from '../../../tools/backup/manifest.ts'
import { FolderStorage } from '../../../tools/backup/storage/folder-storage.ts'
import { EXIT } from '../../../tools/cli/index.ts'
import { startFlotilla } from '../../support/cli/databases.ts'
import { type RunOptions, run } from '../../support/cli/run.ts'
import { assertExit } from '../../support/cli/transfer-target.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { startProxy } from '../intercepting-proxy.ts'
import { startMockS3 } from './mock-s3.ts'

const FOREIGN = /^warning: .*not this cluster/m

/** One store poses as any cluster. A cluster is written as `NAME:ID,ID`. */
async function setUp(
  t: TestContext,
  store: Awaited<ReturnType<typeof startFlotilla>>,
  location: string,
  variables = {},
) {
  let identity = {}
  const proxy = await startProxy(t, store, (url) => url === '/identity' && { json: identity })
  const env = { ...variables, XDG_STATE_HOME: temporaryDirectory(t) }
  const on = (cluster: string, command: string, flags: readonly string[] = [], options: RunOptions = {}) => {
    const [name, ids = ''] = cluster.split(':')
    identity = { name, incarnations: ids.split(',') }
    return run(['-e', proxy.url, command, location, ...flags], { env, ...options })
  }
  /** Stops a continuous or scheduled backup after its first result. */
  const backup = async (cluster: string, value: string, ...flags: string[]) => {
    await store.put('key', value)
    let stop = (): void => {}
    const ran = await on(cluster, 'backup', flags, {
      onSignal: (handler) => {
        stop = () => handler('SIGINT')
      },
      onOutput: (text) => {
        if (!text.includes(flags.includes('--every') ? '"takenAt"' : '"sequence"')) return
        stop()
        stop = () => {}
      },
    })
    return JSON.parse(ran.stdout.split('\n{')[0] ?? '')
  }
  /** Returns the value that both commands choose and whether they call it foreign, or their exit code. */
  const chosen = async (cluster: string, ...flags: string[]) => {
    await store.put('key', 'now')
    const diff = await on(cluster, 'backup-diff', ['--values', ...flags])
    const restore = await on(cluster, 'restore', ['--overwrite', ...flags])
    assertExit(restore, diff.exitCode)
    assert.equal(FOREIGN.test(restore.stderr), FOREIGN.test(diff.stderr))
    const value = diff.exitCode === 0 ? JSON.parse(diff.stdout).before.value : 'now'
    assert.equal((await store.contents()).key, value)
    return diff.exitCode === 0 ? [value, FOREIGN.test(diff.stderr) ? 'foreign' : 'own'] : diff.exitCode
  }
  return { on, backup, chosen }
}

test('a repository of several clusters', async (t) => {
  const store = await startFlotilla(t)

  for (const kind of ['folder', 'bucket'])
    await t.test(`in a ${kind} yields the target's own backups, and never a guess`, async (t) => {
      const s3 = kind === 'bucket' ? await startMockS3(t) : undefined
      const location = s3 === undefined ? temporaryDirectory(t) : 's3://bucket/prod'
      const { on, backup, chosen } = await setUp(t, store, location, s3?.env)
      await backup('prod:a', 'prod')
      assert.deepEqual(await chosen('new:n'), ['prod', 'foreign'])
      const { takenAt } = await backup('staging:s', 'staging')
      assert.deepEqual(await chosen('prod:a'), ['prod', 'own'])
      assert.doesNotMatch((await on('prod:a', 'restore', ['--overwrite'])).stderr, /warning/)
      assert.deepEqual(await chosen('prod:a', '--at', takenAt), ['prod', 'own'])
      assert.deepEqual(await chosen('prod:a', '--from-cluster', 'staging'), ['staging', 'foreign'])
      assert.deepEqual(await chosen('prod:n'), ['prod', 'foreign'])
      assert.equal(await chosen('new:n'), EXIT.precondition)
      assert.equal(await chosen('new:n', '--from-cluster', 'typo'), EXIT.notFound)
    })

  await t.test('tells clusters of one name apart, and follows a cluster whose stores were replaced', async (t) => {
    const { on, backup, chosen } = await setUp(t, store, temporaryDirectory(t))
    const { takenAt } = await backup('prod:a', 'first')
    await backup('prod:a,b', 'second')
    await backup('prod:x', 'other')
    assert.deepEqual(await chosen('prod:b,c', '--at', takenAt), ['first', 'own'])
    assert.equal(await chosen('prod:x', '--at', takenAt), EXIT.notFound)
    for (const flags of [[], ['--from-cluster', 'prod']])
      assert.equal(await chosen('prod:n', ...flags), EXIT.precondition)
    const { clusterId } = JSON.parse((await on('prod:n', 'backup-list')).stdout).backups[0]
    assert.deepEqual(await chosen('prod:n', '--from-cluster', clusterId), ['second', 'foreign'])
    assert.match((await on('prod:x', 'restore', ['--overwrite'])).stderr, /use --from-cluster b$/m)
  })

  await t.test('suggests the predecessor of the same name, but no unrelated standalone store', async (t) => {
    const store = await startFlotilla(t)
    const { on, backup, chosen } = await setUp(t, store, temporaryDirectory(t))
    const hintFor = async (cluster: string) => {
      const restored = await on(cluster, 'restore', ['--overwrite'])
      assertExit(restored, 0)
      return /keys from cluster (\S+) .* --from-cluster (\S+)$/m.exec(restored.stderr)?.slice(1)
    }
    await backup('prod:a', 'lost')
    await backup('staging:s', 'staging')
    await store.delete('key')
    for (const cluster of ['prod:n', 'renamed:r']) assertExit(await on(cluster, 'backup'), 0)
    assert.deepEqual(await hintFor('prod:n'), ['prod', 'a'])
    assert.deepEqual(await hintFor('renamed:r'), ['staging', 's'])
    assert.deepEqual(await chosen('prod:n', '--from-cluster', 'a'), ['lost', 'foreign'])
    await backup('embedded:e', 'one')
    await backup('embedded:f', 'other')
    assert.equal(await hintFor('embedded:e'), undefined)
  })

  await t.test('does not choose by name beside a cluster whose name is unknown', async (t) => {
    const { backup, chosen } = await setUp(t, store, temporaryDirectory(t))
    await backup('prod:a', 'named')
    const unnamed = new FolderStorage((await backup('other:b', 'unnamed')).backup)
    await writeManifest(unnamed, { ...(await readManifest(unnamed)), clusterName: undefined })
    assert.equal(await chosen('prod:n'), EXIT.precondition)
  })

  await t.test('prefers the original to a copy that has adopted the folder', async (t) => {
    const { backup, chosen } = await setUp(t, store, temporaryDirectory(t))
    await backup('prod:a', 'prod')
    await backup('copy:a', 'copy', '--adopt', 'prod')
    assert.deepEqual(
      [await chosen('prod:a'), await chosen('copy:a')],
      [
        ['prod', 'own'],
        ['copy', 'own'],
      ],
    )
  })

  await t.test("keeps one cluster's restore points apart from another's backups", async (t) => {
    const { backup, chosen } = await setUp(t, store, temporaryDirectory(t))
    await backup('prod:a', 'prod')
    await backup('staging:s', 'point', '--continuous')
    assert.deepEqual(await chosen('prod:a'), ['prod', 'own'])
    await backup('prod:a', 'later')
    assert.deepEqual(await chosen('staging:s'), ['point', 'own'])
    assert.deepEqual(await chosen('new:n', '--from-cluster', 'staging'), ['point', 'foreign'])
  })

  await t.test('resumes the restore of a lost cluster after its replacement has been backed up', async (t) => {
    const { on, backup, chosen } = await setUp(t, store, temporaryDirectory(t))
    await backup('prod:a', 'lost')
    assertExit(await on('prod:n', 'restore', ['--overwrite'], { onSignal: (stop) => stop('SIGINT') }), EXIT.interrupted)
    const { takenAt } = await backup('prod:n', 'partial')
    await store.put('key', 'lost')
    const resumed = await on('prod:n', 'restore', ['--overwrite', '--resume'])
    assertExit(resumed, 0)
    assert.ok(JSON.parse(resumed.stdout).takenAt < takenAt)
    assert.deepEqual(await chosen('prod:n'), ['partial', 'own'])
  })

  await t.test(
    "neither postpones a schedule for another cluster's backup, nor builds on it",
    { timeout: 120_000 },
    async (t) => {
      const { backup } = await setUp(t, await startFlotilla(t), temporaryDirectory(t))
      const first = await backup('prod:a', 'same')
      assert.equal((await backup('prod:b', 'other', '--every', '1d', '--incremental')).changes, undefined)
      const second = await backup('prod:a', 'same', '--incremental')
      const filesOf = async (folder: string) => (await readManifest(new FolderStorage(folder))).files
      assert.deepEqual(await filesOf(second.backup), await filesOf(first.backup))
    },
  )
})
