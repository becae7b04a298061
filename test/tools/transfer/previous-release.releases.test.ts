/** The CLI beside the previous release's stores and CLI. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import type * as Flotilla from '../../../src/index.ts'
import { freePort } from '../../../tools/dev/cluster/ports.ts'
import { startFlotilla } from '../../support/cli/databases.ts'
import { run } from '../../support/cli/run.ts'
import { assertExit, startTarget } from '../../support/cli/transfer-target.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../../support/earlier-build.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

test('beside release 0.8.0', { skip: reasonToSkip(RELEASES['0.8.0']) }, async (t) => {
  const build = new EarlierBuild(RELEASES['0.8.0'])
  t.after(() => build.remove())
  const previous = (...args: string[]) => promisify(execFile)(process.execPath, build.cli(...args))
  const { openStore } = await build.import<typeof Flotilla>('src/index.js')

  async function withPreviousStore(t: TestContext, work: (db: Flotilla.Client, url: string) => Promise<void>) {
    const listen = `127.0.0.1:${await freePort()}`
    const db = await openStore(temporaryDirectory(t), { gateway: { listen } })
    await work(db, `http://${listen}`).finally(() => db.close())
  }

  await t.test('a cluster of that release is backed up, restored, mirrored and compared', async (t) => {
    const folder = temporaryDirectory(t)
    const succeed = async (...args: string[]) => assertExit(await run(args), 0)
    await withPreviousStore(t, async (source, from) => {
      await source.put('a', '1')
      await succeed('-e', from, 'backup', folder)
      await succeed('-e', from, 'check', 'consistency')
      for (const command of [
        (to: string) => ['-e', to, 'restore', folder],
        (to: string) => ['mirror', from, to, '--until-caught-up'],
      ])
        await withPreviousStore(t, async (target, to) => {
          await succeed(...command(to))
          assert.equal(await target.text().get('a'), '1')
        })
    })
  })

  await t.test("each release resumes the other's mirror, and restores the other's backup", async (t) => {
    const [source, target] = await Promise.all([startFlotilla(t), startTarget(t)])
    await source.put('a', '1')
    await previous('mirror', source.url, target.url, '--until-caught-up')
    await source.put('b', '2')
    assertExit(await target.copy(source), 0)
    await source.put('c', '3')
    await previous('mirror', source.url, target.url, '--until-caught-up')
    const [ours, theirs] = [temporaryDirectory(t), temporaryDirectory(t)]
    assertExit(await run(['-e', source.url, 'backup', ours]), 0)
    await source.wipe()
    await previous('-e', source.url, 'restore', ours)
    await previous('-e', source.url, 'backup', theirs)
    await source.wipe()
    assertExit(await run(['-e', source.url, 'restore', theirs]), 0)
    for (const cluster of [source, target]) assert.deepEqual(await cluster.contents(), { a: '1', b: '2', c: '3' })
  })
})
