/** The receiver keeps a Raft snapshot's transfer alive only while `installedBatches` advances. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeRecord } from '../../../src/machine/kv/record.ts'
import { bytes, engines, openStore } from './support.ts'

const ALL = { start: '', end: undefined }
const MIB_INSTALLED = 9

for (const engine of engines.filter(({ name }) => name === 'memory' || name === 'classic-level')) {
  test(`an installation counts each of its batches (${engine.name})`, async (t) => {
    const [source, target] = [await openStore(engine.place()), await openStore(engine.place())]
    t.after(() => Promise.all([source.close(), target.close()]))
    for (let i = 0; i < MIB_INSTALLED; i++) source.put(2, `key${i}`, encodeRecord(1, Buffer.alloc(1024 * 1024)))
    source.setState(2, bytes('state'))
    const exported = source.exportSnapshot(2, ALL)
    const imported = target.importSnapshot(2)
    for (let chunk = await exported.next(); chunk !== undefined; chunk = await exported.next())
      await imported.write(chunk)
    const state = await imported.finish()
    assert.equal(target.bulk.installedBatches, 0)
    await imported.install(ALL, state)
    // A batch ends at 4 MiB on an idle store, and earlier otherwise.
    assert.ok(target.bulk.installedBatches >= Math.ceil(MIB_INSTALLED / 4), String(target.bulk.installedBatches))
  })
}
