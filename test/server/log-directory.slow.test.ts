/** `storage.logDir` on a real store. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync, unlinkSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { startStore } from '../../src/index.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { temporaryFolder } from '../transfer/databases.ts'

test('the log moves between disks, and a missing, empty, copied or foreign one is rejected', async (t) => {
  const root = temporaryFolder(t)
  const at = (name: string): string => path.join(root, name)
  /** Starts and stops the store, and returns how often it has run. */
  const run = async (logDir?: string, dir = 'data'): Promise<unknown> => {
    await using store = await startStore({
      store: { dir: at(dir) },
      cluster: { bootstrap: { stores: ['s1'], shards: 1 } },
      storage: logDir === undefined ? {} : { logDir: at(logDir) },
      transport: { servers: [`nats://127.0.0.1:${await freePort()}`] },
      observability: { log: { level: 'error' } },
    })
    await store.increment('runs')
    return await store.json().get('runs')
  }
  const rejects = (message: RegExp, logDir?: string, dir?: string) =>
    assert.rejects(run(logDir, dir), { code: 'STORE_MISMATCH', message })
  for (const name of ['a', 'b', 'c']) mkdirSync(at(name))
  assert.equal(await run(), 1)
  await rejects(/does not exist/, 'absent')
  assert.equal(await run('a'), 2)
  assert(readdirSync(at('a/log')).length > 1)
  await rejects(/does not contain the log/, 'b')
  await rejects(/already exists/, 'a', 'other')
  assert.equal(await run('c', 'other'), 1)
  await rejects(/another data directory/, 'c')
  cpSync(at('a/log'), at('b/log'), { recursive: true })
  await rejects(/may be outdated/, 'b')
  rmSync(at('a/log'), { recursive: true })
  mkdirSync(at('a/log'))
  await rejects(/does not contain the log/)
  assert.equal(await run('b'), 3)

  // The state after a crash in the middle of a move.
  renameSync(at('data/log'), at('data/log.link'))
  mkdirSync(at('data/log.moved'))
  assert.equal(await run(), 4)
  assert(!existsSync(at('data/log.moved')))

  unlinkSync(at('data/log'))
  await rejects(/does not contain the log/)
  renameSync(at('b/log'), at('data/log'))
  assert.equal(await run(), 5)
})
