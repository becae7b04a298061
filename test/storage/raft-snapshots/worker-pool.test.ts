import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { decodeBlock, type EncodedChunk, RecordPacker } from '../../../src/chunks/index.ts'
import { WorkerPool } from '../../../src/storage/raft-snapshots/worker-pool.ts'

test('the pool retains neither finished tasks nor their results', async (t) => {
  const pool = new WorkerPool()
  t.after(() => pool.close())
  const packer = new RecordPacker()
  packer.add('key', Buffer.from('value'), 1, undefined)
  const records = packer.finish()
  const encode = async (): Promise<WeakRef<object>[]> => {
    const task = { kind: 'encode', records, encoding: 'binary' } as const
    const chunk = await pool.run<EncodedChunk>({ task })
    assert.deepEqual(await decodeBlock(chunk.bytes), records)
    return [new WeakRef(task), new WeakRef(chunk)]
  }
  const results = await Promise.all(Array.from({ length: 50 }, encode))
  // Piscina's idle timer may refer to the most recent task of each thread.
  await Promise.all(Array.from({ length: 8 }, encode))
  await nextTurn()
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  assert.equal(results.flat().filter((result) => result.deref() !== undefined).length, 0)
})
