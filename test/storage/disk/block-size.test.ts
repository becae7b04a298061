/** Disk sizes on a file system whose transfer size exceeds its block size, as on virtiofs. */
import assert from 'node:assert/strict'
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { test } from 'node:test'
import { diskSpaceOf } from '../../../src/storage/index.ts'

test('blocks are counted in units of frsize', async (t) => {
  assert.ok((await fs.statfs(tmpdir())).frsize > 0, 'Node reports it')
  t.mock.method(fs, 'statfs', async () => ({ bsize: 2 ** 21, frsize: 512, blocks: 100, bavail: 10 }))
  syncBuiltinESMExports()
  t.after(() => {
    t.mock.restoreAll()
    syncBuiltinESMExports()
  })
  assert.deepEqual(await diskSpaceOf(tmpdir()), { capacityBytes: 51_200, availableBytes: 5_120 })
})
