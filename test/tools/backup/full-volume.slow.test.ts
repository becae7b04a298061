/** Backups to a volume that fills up. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { mkdtempSync, readdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { type TestContext, test } from 'node:test'
import { EXIT } from '../../../tools/cli/index.ts'
import { startFlotilla } from '../../support/cli/databases.ts'
import { type Ran, type RunOptions, run } from '../../support/cli/run.ts'
import { assertExit } from '../../support/cli/transfer-target.ts'
import { startStore } from '../../support/cluster/running-store.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { startProxy } from '../intercepting-proxy.ts'

const BACKUP_BYTES = 300_000
const LOST = { problem: { status: 410, code: 'SNAPSHOT_LOST' } }

/** Returns a volume with room for three backups, or skips the test. */
function smallVolume(t: TestContext, size = '1m'): string | undefined {
  const folder = mkdtempSync(`${tmpdir()}/flotilla-volume-`)
  t.after(() => {
    spawnSync('umount', [folder])
    rmSync(folder, { recursive: true })
  })
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${size}`, 'tmpfs', folder]).status === 0) return folder
  t.skip('this user may not mount a tmpfs, so no disk can be filled')
  return undefined
}

function fill(folder: string, leftBytes = 0): void {
  const { bavail, bsize } = statfsSync(folder)
  writeFileSync(`${folder}/filler`, Buffer.alloc(bavail * bsize - leftBytes))
}

async function assertNothingDeleted(folder: string, backup: () => Promise<Ran>): Promise<string> {
  const before = readdirSync(folder)
  const { stderr } = await backup()
  assert.match(stderr, /^error: DISK_FULL/)
  assert.doesNotMatch(stderr, /--keep/)
  assert.deepEqual(readdirSync(folder), before)
  return stderr
}

test("backups leave a floor of free space on a store's disk", async (t) => {
  const volume = smallVolume(t, '40m')
  if (volume === undefined) return
  await t.test('in segments, and delete nothing if that cannot reach it', async (t) => {
    const [token, hash] = ['backup-token', createHash('sha256').update('backup-token').digest('hex')]
    const tokens = JSON.stringify([{ name: 'backup', role: 'write', hash: `sha256:${hash}` }])
    const { base } = await startStore(t, { 'store.dir': `${volume}/store`, 'gateway.tokens': tokens })
    const put = async (body: string | Buffer): Promise<void> => {
      const response = await fetch(`${base}/kv/key`, {
        method: 'PUT',
        body,
        headers: { Authorization: `Bearer ${token}` },
      })
      assert.ok(response.ok, await response.text())
    }
    await put('value')
    const folder = `${volume}/backups`
    const backup = (flags: readonly string[] = [], options: RunOptions = {}) =>
      run(['-e', base, 'backup', folder, ...flags], { ...options, env: { FLOTILLA_TOKEN: token } })
    const logUntilFirstPoint = (): Promise<Ran> => {
      let stop = (): void => {}
      return backup(['--continuous'], {
        onSignal: (handler) => {
          stop = () => handler('SIGINT')
        },
        onOutput: (text) => text.includes('"sequence"') && stop(),
      })
    }
    for (let round = 0; round < 3; round++) assertExit(await backup(), 0)
    assertExit(await logUntilFirstPoint(), EXIT.interrupted)
    await put(randomBytes(BACKUP_BYTES))
    fill(volume, 5 * 2 ** 20 + BACKUP_BYTES / 2)
    const floor = /leaves 5(\.0)? ?MiB free/
    assert.match((await logUntilFirstPoint()).stderr, floor)
    assert.match(await assertNothingDeleted(folder, () => backup(['--keep', '1'])), floor)
    await put('above the reserve')
  })
})

test('a backup that runs out of space', async (t) => {
  const source = await startFlotilla(t)
  await source.client.put('key', randomBytes(BACKUP_BYTES))
  const backup = (location: string, flags: readonly string[] = [], options = {}) =>
    run(['-e', source.url, 'backup', location, '--format', 'binary', ...flags], options)

  await t.test('deletes its files, lists the backups, and suggests a command that makes room', async (t) => {
    const folder = smallVolume(t)
    if (folder === undefined) return
    for (let round = 0; round < 3; round++) assertExit(await backup(folder, ['--keep', '7']), 0)
    const before = readdirSync(folder)
    const flags = '--timeout 20s --rate 1GiB --concurrency 2 --report 1d --adopt former'
    const failed = await backup(folder, ['--keep', '7', ...flags.split(' ')])
    assertExit(failed, EXIT.failed)
    assert.deepEqual(readdirSync(folder), before)
    for (const text of ['DISK_FULL', ...before]) assert.ok(failed.stderr.includes(text), failed.stderr)
    const suggested = /try: flotilla (backup .*?) {4}/.exec(failed.stderr)?.[1] ?? ''
    const repeated = '--timeout 20s --rate 1GiB --format binary --concurrency 2 --report 1d --adopt former'
    assert.equal(suggested, `backup ${folder} ${repeated} --keep 2 -e ${source.url}`)
    const retried = await run(suggested.split(' '))
    assert.equal(JSON.parse(retried.stdout).removed, 2)
    assert.match(retried.stderr, /deleted 1 backup beyond/)
    assertExit(await backup(folder), 0)
    fill(folder)
    assert.equal(JSON.parse((await backup(folder, ['--keep', '1'])).stdout).removed, 3)
    assertExit(await run(['backup-verify', folder]), 0)
  })

  await t.test('leaves no empty folder, and never deletes the only backup', async (t) => {
    const folder = smallVolume(t)
    if (folder === undefined) return
    assertExit(await backup(folder), 0)
    for (const pages of [0, 1, 2, 3]) {
      rmSync(`${folder}/filler`, { force: true })
      fill(folder, pages * statfsSync(folder).bsize)
      const before: string[] = readdirSync(folder)
      assertExit(await backup(folder, ['--keep', '1']), EXIT.failed)
      assert.deepEqual(readdirSync(folder), before)
    }
    assertExit(await run(['backup-verify', folder]), 0)
  })

  await t.test('is deleted after any failure below the reserve of a store, and warns after a success', async (t) => {
    const folder = smallVolume(t)
    if (folder === undefined) return
    fill(folder, BACKUP_BYTES + 50_000)
    assertExit(
      await backup(folder, [], { onSignal: (stop: (signal: string) => void) => stop('SIGINT') }),
      EXIT.interrupted,
    )
    assert.deepEqual(readdirSync(folder), ['filler'])
    const complete = await backup(folder)
    assertExit(complete, 0)
    assert.match(complete.stderr, /^warning: /)
  })

  await t.test('may use the last free space of a volume without a store', async (t) => {
    const folder = smallVolume(t)
    if (folder === undefined) return
    fill(folder, BACKUP_BYTES + 24_000)
    assertExit(await backup(folder), 0)
  })

  await t.test('keeps older backups whose shared files would stay', async (t) => {
    const folder = smallVolume(t)
    if (folder === undefined) return
    for (let round = 0; round < 3; round++) assertExit(await backup(folder, ['--incremental']), 0)
    fill(folder, BACKUP_BYTES / 2)
    await assertNothingDeleted(folder, () => backup(folder, ['--keep', '1']))
  })

  await t.test('keeps incremental backups that hold little besides their base, and lists their size', async (t) => {
    const folder = smallVolume(t)
    if (folder === undefined) return
    const growing = await startFlotilla(t)
    await growing.client.put('key', randomBytes(BACKUP_BYTES))
    const incremental = (keep: string) => run(['-e', growing.url, 'backup', folder, '--incremental', '--keep', keep])
    for (let round = 0; round < 4; round++) {
      await growing.put('round', `${round}`)
      assertExit(await incremental('7'), 0)
    }
    for (const key of ['a', 'b', 'c']) await growing.client.put(key, randomBytes(BACKUP_BYTES))
    for (const keep of ['7', '1']) {
      const stderr = await assertNothingDeleted(folder, () => incremental(keep))
      assert.equal(stderr.match(/\(\d{3}(\.\d)? KiB/g)?.length, 4, stderr)
    }
  })

  await t.test('suggests backup-verify instead of --keep if the newest backup is corrupt', async (t) => {
    const folder = smallVolume(t)
    if (folder === undefined) return
    for (let round = 0; round < 3; round++) assertExit(await backup(folder), 0)
    const newest = `${folder}/${readdirSync(folder).sort().at(-1)}`
    const file = readdirSync(newest).find((name) => name.endsWith('.chunks'))
    writeFileSync(`${newest}/${file}`, 'corrupt', { flag: 'r+' })
    for (const keep of ['7', '1'])
      assert.match(
        await assertNothingDeleted(folder, () => backup(folder, ['--keep', keep])),
        /try: flotilla backup-verify/,
      )
  })

  await t.test('does not blame a nearly full volume for another failure', async (t) => {
    const folder = smallVolume(t)
    if (folder === undefined) return
    for (let round = 0; round < 3; round++) assertExit(await backup(folder), 0)
    fill(folder, 50_000)
    const proxy = await startProxy(t, source, (url) => url.includes('/chunk') && 'deny')
    const failed = await run(['-e', proxy.url, 'backup', folder, '--keep', '7'])
    assert.match(failed.stderr, /^error: PERMISSION_DENIED/)
    assert.doesNotMatch(failed.stderr, /volume|--keep/)
  })

  await t.test('deletes an unfinished base', async (t) => {
    const folder = smallVolume(t)
    if (folder === undefined) return
    fill(folder, BACKUP_BYTES / 2)
    const failed = await backup(folder, ['--continuous'])
    assertExit(failed, EXIT.failed)
    assert.match(failed.stderr, /DISK_FULL.*--retain/s)
    assert.deepEqual(readdirSync(`${folder}/continuous`, { recursive: true }), ['bases'])
  })

  await t.test('is deleted like one that has lost its last snapshot', async (t) => {
    const folder = temporaryDirectory(t)
    const proxy = await startProxy(t, source, (url) => url.includes('/chunk') && LOST)
    const failed = await run(['-e', proxy.url, 'backup', folder])
    assert.match(failed.stderr, /^warning: .*SNAPSHOT_LOST.*restarting/m)
    assert.match(failed.stderr, /^error: SNAPSHOT_LOST/m)
    assert.deepEqual(readdirSync(folder), [])
  })
})
