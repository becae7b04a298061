/**
 * Incremental backups: base plus delta equals the snapshot from any resume point, and salvage returns no old values.
 */

import assert from 'node:assert/strict'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import * as fc from 'fast-check'
import { Comparison, mergedLines } from '../../../tools/backup/changes.ts'
import { type BackupFile, readManifest } from '../../../tools/backup/manifest.ts'
import { keyOfLine, RecordFileWriter } from '../../../tools/backup/record-file.ts'
import { FolderStorage } from '../../../tools/backup/storage/folder-storage.ts'
import { ROOT } from '../../support/places.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

/** Sorted by bytes, which differs from JavaScript string order. */
const KEYS = [
  ...['"', 'a', 'a\0', 'ab', 'é', '\uffee', '😀'].map((key) => ({ key })),
  { key: '/w==', keyEncoding: 'base64' },
]
const RECORDS = [undefined, { value: '' }, { value: ',"deleted":true}' }, { value: '', expiresIn: 5 }]
const CHOICES = fc.array(fc.nat(RECORDS.length - 1), { minLength: KEYS.length, maxLength: KEYS.length })

function linesOf(choices: readonly number[]): string[] {
  return choices.flatMap((choice, i) => (choice === 0 ? [] : JSON.stringify({ ...KEYS[i], ...RECORDS[choice] })))
}

function newFolder(t: TestContext): string {
  const folder = temporaryDirectory(t)
  return folder
}

async function all(...sources: readonly AsyncIterable<string>[]): Promise<string[]> {
  const lines: string[] = []
  for (const source of sources) for await (const line of source) lines.push(line)
  return lines
}

/** Writes three lines per file and one line per block. */
async function written(folder: string, prefix: string, lines: readonly string[]): Promise<BackupFile[]> {
  const files: BackupFile[] = []
  for (let first = 0; first < lines.length; first += 3) {
    const writer = await RecordFileWriter.create(new FolderStorage(folder), `${prefix}${first}`)
    for (const line of lines.slice(first, first + 3)) await writer.write([line])
    files.push(await writer.finish())
  }
  return files
}

/** Resumes the comparison after `done` lines. */
async function backUp(folder: string, before: readonly string[], now: readonly string[], done: number) {
  const base = await written(folder, 'base', before)
  const last = now.slice(0, done).at(-1)
  const first = new Comparison(new FolderStorage(folder), base, undefined, async () => {})
  const second = new Comparison(
    new FolderStorage(folder),
    base,
    last === undefined ? undefined : keyOfLine(last),
    async () => {},
  )
  const lines = await all(first.changesUpTo(now.slice(0, done)), second.changesUpTo(now.slice(done)), second.rest())
  return { base, lines, changes: await written(folder, 'changes', lines) }
}

test('the delta has one entry per changed key, and reproduces the snapshot', async (t) => {
  const folder = newFolder(t)
  await fc.assert(
    fc.property(CHOICES, CHOICES, fc.nat(KEYS.length), async (before, now, done) => {
      const { base, lines, changes } = await backUp(folder, linesOf(before), linesOf(now), done)
      assert.equal(lines.length, now.filter((choice, i) => choice !== before[i]).length)
      assert.deepEqual(await all(mergedLines(new FolderStorage(folder), base, changes)), linesOf(now))
    }),
  )
})

test('salvaging a corrupt or truncated delta returns only records of the snapshot', async (t) => {
  const folder = newFolder(t)
  const now = linesOf([1, 2, 1, 0, 3, 2, 1, 1])
  const { base, changes } = await backUp(folder, linesOf(KEYS.map(() => 1)), now, 0)
  const file = path.join(folder, 'changes0')
  const whole = readFileSync(file)
  for (let at = 0; at < whole.length; at++)
    for (const broken of [whole.subarray(0, at), Buffer.from(whole).fill(0x55, at, at + 1)]) {
      writeFileSync(file, broken)
      const salvaged = await all(mergedLines(new FolderStorage(folder), base, changes))
      assert.deepEqual(
        salvaged,
        now.filter((line) => salvaged.includes(line)),
        `byte ${at}`,
      )
      assert.deepEqual(salvaged.slice(-3), now.slice(-3), 'keys from the next readable change on are certain')
    }
  writeFileSync(file, whole)
  rmSync(path.join(folder, 'changes3'))
  assert.deepEqual(await all(mergedLines(new FolderStorage(folder), base, changes)), now.slice(0, -3))
})

test('reads a format 2 backup', async () => {
  // Never regenerate this fixture: it represents existing backups.
  const kept = path.join(ROOT, 'test/tools/backup/fixtures/backup-format-2')
  const { keys, files, changes = [] } = await readManifest(new FolderStorage(kept))
  const records = (await all(mergedLines(new FolderStorage(kept), files, changes))).map(
    (line) => JSON.parse(line) as Record<string, string>,
  )
  assert.deepEqual(
    records.map(({ key, value }) => `${key}=${value}`),
    ['added=new', 'changed=new', 'kept=old'],
  )
  assert.equal(keys, 3)
})
