/** Backup directories sort in the order of their creation. */
import assert from 'node:assert/strict'
import { rmdirSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { newBackup } from '../../tools/backup/folders.ts'
import { temporaryFolder } from '../transfer/databases.ts'

test('the name of a pruned backup is not reused within the same second', async (t) => {
  const folder = temporaryFolder(t)
  const first = await newBackup(folder, 0)
  await newBackup(folder, 300)
  rmdirSync(first)
  assert.equal(path.basename(await newBackup(folder, 600)), '19700101T000000Z-3')
})
