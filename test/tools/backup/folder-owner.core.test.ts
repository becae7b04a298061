/** A renamed copy of a cluster, which has the ids of the original, beside the original's backups. */
import assert from 'node:assert/strict'
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { readCatalog } from '../../../tools/backup/catalog.ts'
import { openStorage } from '../../../tools/backup/storage/open-storage.ts'
import { EXIT } from '../../../tools/cli/index.ts'
import { startFlotilla } from '../../support/cli/databases.ts'
import { clock, type RunOptions, run } from '../../support/cli/run.ts'
import { assertExit } from '../../support/cli/transfer-target.ts'
import { startStore } from '../../support/cluster/running-store.ts'
import { ROOT } from '../../support/places.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { startProxy } from '../intercepting-proxy.ts'
import { startMockS3 } from './mock-s3.ts'

function filesIn(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort()
}

/** Runs `backup` against one store, under any name and ids. A continuous backup stops after its first point. */
async function setUp(t: TestContext, source: { url: string }, location: string, env: Record<string, string> = {}) {
  const identity = { name: undefined as string | undefined, incarnations: ['original'] }
  const proxy = await startProxy(t, source, (url) => url === '/identity' && { json: identity })
  const backup = async (name: string | undefined, ...flags: string[]): Promise<number> => {
    identity.name = name
    let stop = (): void => {}
    const { exitCode } = await run(['-e', proxy.url, 'backup', location, ...flags], {
      env,
      onSignal: (handler) => {
        stop = () => handler('SIGINT')
      },
      onOutput: (text) => text.includes('"sequence"') && stop(),
    })
    return exitCode
  }
  const catalog = async () => readCatalog(await openStorage(location, { env, clock }))
  const names = async () => (await catalog()).finished.map(({ manifest }) => manifest.clusterName)
  return { identity, backup, catalog, names }
}

test('a renamed copy of a data directory changes nothing in the folder until it adopts it', async (t) => {
  const [folder, copied] = [temporaryDirectory(t), temporaryDirectory(t)]
  const original = await startStore(t, { 'cluster.id': 'prod' })
  for (let round = 0; round < 2; round++) assertExit(await run(['-e', original.base, 'backup', folder]), 0)
  await original.node.stop()
  cpSync(original.dir, copied, { recursive: true })
  const file = `${copied}/flotilla.json`
  writeFileSync(file, readFileSync(file, 'utf8').replace('"prod"', '"staging"'))
  const copy = await startStore(t, { 'cluster.id': 'staging', 'store.dir': copied })
  const before = filesIn(folder)
  for (const flags of [[], ['--keep', '1'], ['--continuous'], ['--every', '1h'], ['--adopt', 'other']]) {
    const ran = await run(['-e', copy.base, 'backup', folder, ...flags])
    assertExit(ran, EXIT.precondition)
    assert.match(ran.stderr, /--adopt prod\b/)
    assert.deepEqual(filesIn(folder), before)
  }
  const adopting = await run(['-e', copy.base, 'backup', folder, '--adopt', 'prod', '--keep', '1'])
  assert.equal(JSON.parse(adopting.stdout).removed, 0)
  assert.equal(JSON.parse((await run(['-e', copy.base, 'backup', folder, '--keep', '1'])).stdout).removed, 3)
  await copy.node.stop()
})

test('a backup under another name is neither reported nor silently restored as its own', async (t) => {
  const source = await startFlotilla(t)
  await source.put('key', 'value')
  const folder = temporaryDirectory(t)
  const identity = (await (await fetch(`${source.url}/identity`)).json()) as { name: string }
  let isFailing = false
  const proxy = await startProxy(t, source, (url) =>
    url === '/identity' ? { json: identity } : isFailing && url.includes('snapshot') && 'deny',
  )
  const runAs = (name: string, command: string, flags: string, options: RunOptions = {}) => {
    identity.name = name
    return run(['-e', proxy.url, command, folder, ...flags.split(' ')], options)
  }
  const isStale = async () => (await (await fetch(`${source.url}/admin/status`)).text()).includes('backup-stale')

  assertExit(await runAs('copy', 'backup', '--keep 1'), 0)
  isFailing = true
  assertExit(await runAs('prod', 'backup', '--report 1d --adopt copy'), EXIT.failed)
  assert.equal(await isStale(), true)
  isFailing = false
  // A copy of a cluster also holds the original's report.
  for (const flags of ['--report 1d', '--every 1d --report']) {
    assertExit(await runAs('copy', 'backup', '--report 1d'), 0)
    assert.equal(await isStale(), false)
    assertExit(await runAs('prod', 'backup', flags), EXIT.precondition)
    assert.equal(await isStale(), true)
  }

  const restore = async (name: string) => (await runAs(name, 'restore', '--overwrite --dry-run')).stderr
  assert.match(await restore('prod'), /^warning: .*cluster copy.*named prod/)
  assert.equal(await restore('copy'), '')

  let stop = (): void => {}
  const adopted = await runAs('prod', 'backup', '--every 1d --report --adopt copy', {
    onSignal: (handler) => {
      stop = () => handler('SIGINT')
    },
    onOutput: () => {
      stop()
      stop = () => {}
    },
  })
  assertExit(adopted, EXIT.interrupted)
  assert.deepEqual([await isStale(), await restore('prod')], [false, ''])
})

test('the owner of a repository', async (t) => {
  const source = await startFlotilla(t)
  await source.put('key', 'value')

  await t.test('is the newest recorded name, which another cluster does not change', async (t) => {
    const { identity, backup, names } = await setUp(t, source, temporaryDirectory(t))
    assert.deepEqual(
      [await backup('prod'), await backup(undefined, '--keep', '1'), await names()],
      [0, EXIT.failed, ['prod']],
    )
    identity.incarnations = ['unrelated']
    assert.equal(await backup('copy', '--keep', '1'), 0)
    identity.incarnations = ['original']
    assert.deepEqual([await backup('copy', '--keep', '1'), await names()], [EXIT.precondition, ['prod', 'copy']])
    assert.deepEqual([await backup('shop', '--adopt', 'prod'), await backup('prod')], [0, EXIT.precondition])
    assert.equal(await backup('copy', '--adopt', 'prod'), EXIT.precondition)
  })

  await t.test('may be a grown standalone store, but not a copy that was opened as one', async (t) => {
    const { backup, names } = await setUp(t, source, temporaryDirectory(t))
    assert.deepEqual([await backup('embedded'), await backup('shop', '--keep', '1')], [0, 0])
    assert.deepEqual([await backup('embedded', '--keep', '1'), await names()], [EXIT.precondition, ['shop']])
  })

  await t.test('is recorded by an unfinished backup', async (t) => {
    const folder = temporaryDirectory(t)
    const proxy = await startProxy(
      t,
      source,
      (url) => url === '/identity' && { json: { name: 'prod', incarnations: ['original'] } },
    )
    assertExit(await run(['-e', proxy.url, 'backup', folder], { onSignal: (stop) => stop('SIGINT') }), EXIT.interrupted)
    const before = filesIn(folder)
    assert.deepEqual(
      [await (await setUp(t, source, folder)).backup('copy'), filesIn(folder)],
      [EXIT.precondition, before],
    )
  })

  await t.test('is shared by the backups and the log, also in S3', async (t) => {
    const s3 = await startMockS3(t)
    const { backup, catalog } = await setUp(t, source, 's3://bucket/prod', s3.env)
    assert.equal(await backup('prod', '--continuous'), EXIT.interrupted)
    const before = new Map(s3.objects)
    assert.deepEqual(
      [await backup('copy', '--continuous'), await backup('copy')],
      [EXIT.precondition, EXIT.precondition],
    )
    assert.deepEqual(s3.objects, before)
    assert.equal(await backup('shop', '--continuous', '--adopt', 'prod'), EXIT.interrupted)
    assert.deepEqual(
      [(await catalog()).points.length, await backup('prod'), await backup('shop')],
      [2, EXIT.precondition, 0],
    )
  })

  await t.test('is checked again before each restore point', async (t) => {
    let name = 'prod'
    const proxy = await startProxy(
      t,
      source,
      (url) => url === '/identity' && { json: { name, incarnations: ['original'] } },
    )
    const ran = await run(['-e', proxy.url, 'backup', temporaryDirectory(t), '--continuous', '--interval', '1s'], {
      onOutput: (text) => {
        assert.ok(name === 'prod' || !text.includes('"sequence"'))
        name = 'copy'
        void source.put('key', 'changed')
      },
    })
    assertExit(ran, EXIT.precondition)
  })

  await t.test('is unknown if release 0.6.0 wrote it, so that any name continues it', async (t) => {
    const folder = temporaryDirectory(t)
    cpSync(`${ROOT}/test/tools/backup/fixtures/repository-0.6.0`, folder, { recursive: true })
    const { identity, backup, catalog, names } = await setUp(t, source, folder)
    identity.incarnations = [...((await catalog()).finished[0]?.manifest.cluster ?? [])]
    const restored = await startFlotilla(t)
    assertExit(
      await run(['-e', restored.url, 'restore', folder], { env: { XDG_STATE_HOME: temporaryDirectory(t) } }),
      0,
    )
    assert.deepEqual([await restored.contents(), await names()], [{ first: '1', second: '2' }, [undefined]])
    assert.deepEqual([await backup('shop', '--keep', '1'), await names()], [0, ['shop']])
    assertExit(await run(['backup-verify', folder]), 0)
  })
})
