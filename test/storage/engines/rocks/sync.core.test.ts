/** Checks RocksDB's durability in a system call trace. Killing a process cannot reveal a missing sync. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, realpathSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { openRocksKvStore } from '../../../../src/storage/engines/rocks/index.ts'
import { inlineProgram } from '../../../support/places.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const STRACE = process.env.STRACE_BIN ?? 'strace'
const skip = spawnSync(STRACE, ['true']).status !== 0 && 'requires strace and permission to trace'
const BATCHES = 60

/** The log rotates both when the memtable fills and during concurrent flushes. */
const WRITER = `
import { writeSync } from 'node:fs'
import { openRocksKvStore } from './src/storage/engines/rocks/index.ts'
const kv = await openRocksKvStore(process.argv[1])
for (let i = 0; i < ${BATCHES}; i++) {
  const batch = kv.batch()
  batch.put('key' + i, Buffer.alloc(i < 20 ? 1 << 20 : 100))
  await Promise.all([batch.write().then(() => writeSync(1, 'acknowledged')), i > 20 && i % 3 === 0 && kv.settle()])
}
await kv.close()
`

test('each batch and its log’s directory entry are synced before the write resolves', { skip }, () => {
  const directory = realpathSync(temporaryDirectory())
  const trace = path.join(temporaryDirectory(), 'trace')
  // -z prints each successful call on one line, when it returns.
  const options = ['-fyz', '-o', trace, '-e', 'trace=openat,write,fsync,fdatasync,/^unlink']
  execFileSync(STRACE, [...options, process.execPath, ...inlineProgram(WRITER), directory])
  const unsynced = new Set<string>()
  const created = new Set<string>()
  const acknowledged: string[] = []
  let written: string | undefined
  for (const line of readFileSync(trace, 'utf8').split('\n')) {
    const log = /\/\d+\.log\b/.exec(line)?.[0]
    if (line.includes('"acknowledged"')) {
      assert.ok(written !== undefined, 'the batch did not reach the kernel')
      assert.deepEqual([...unsynced], [])
      assert.ok(!created.has(written), `the directory entry of ${written} is not durable`)
      acknowledged.push(written)
      written = undefined
    } else if (log === undefined) {
      if (line.includes('sync(') && line.includes(`<${directory}>`)) created.clear()
    } else if (line.includes('write(')) {
      written = log
      unsynced.add(log)
    } else if (line.includes('O_CREAT')) created.add(log)
    else if (/sync\(|unlink/.test(line)) unsynced.delete(log)
  }
  assert.equal(acknowledged.length, BATCHES)
  assert.ok(new Set(acknowledged).size > 10, 'the log must rotate')
})

const FAILING_WRITER = `
import { openRocksKvStore } from './src/storage/engines/rocks/index.ts'
const kv = await openRocksKvStore(process.argv[1])
const outcomes = []
for (const key of ['a', 'b']) {
  const batch = kv.batch()
  batch.put(key, Buffer.alloc(100))
  outcomes.push(await batch.write().then(() => 'acknowledged', ({ code }) => code))
}
console.log(JSON.stringify({ outcomes, isWritten: (await kv.getMany(['b']))[0] !== undefined }))
await kv.close().catch(() => {})
`

test('a failed sync fails the write and all later ones', { skip }, async () => {
  // Every new database gives its first log the same name.
  const sample = temporaryDirectory()
  await (await openRocksKvStore(sample, undefined)).close()
  const log = readdirSync(sample).find((name) => name.endsWith('.log')) ?? assert.fail('no log')
  const directory = realpathSync(temporaryDirectory())
  const trace = path.join(temporaryDirectory(), 'trace')
  const options = ['-f', '-o', trace, '-P', path.join(directory, log), '-e', 'inject=fsync,fdatasync:error=ENOSPC']
  const output = execFileSync(STRACE, [...options, process.execPath, ...inlineProgram(FAILING_WRITER), directory])
  assert.deepEqual(JSON.parse(String(output)), { outcomes: ['DISK_FULL', 'DISK_FULL'], isWritten: false })
})
