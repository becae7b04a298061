/** The external sort of a restore, its arguments, and the target of suggested commands. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { RecordCursor, RecordPacker } from '../../../../src/chunks/index.ts'
import { replay } from '../../../../tools/backup/restore/contents.ts'
import { restoreTimeOf } from '../../../../tools/backup/restore/restore-time.ts'
import { SortedChanges } from '../../../../tools/backup/restore/sorted-changes.ts'
import { withTarget } from '../../../../tools/cli/suggestion.ts'
import { run } from '../../../support/cli/run.ts'
import { scaled } from '../../../support/scale.ts'

const KEYS = ['\0', 'a', 'a\0', 'b', 'c', '\xff']
const STEP = fc.record({
  kind: fc.constantFrom('put', 'delete', 'touch'),
  key: fc.constantFrom(...KEYS),
  ttl: fc.option(fc.integer({ min: 1, max: 99 }), { nil: undefined }),
})

test('replaying a log equals applying it in order, however often the sort spills', async () => {
  const logs = fc.oneof(fc.array(STEP), fc.array(STEP, { minLength: 130, maxLength: 140 }))
  const property = fc.property(fc.subarray(KEYS), logs, fc.constantFrom(1, 900, 1e9), async (keys, steps, bytes) => {
    const model = new Map<string, [string, number | undefined]>(keys.map((key) => [key, ['base', 7]]))
    const sorted = new SortedChanges(bytes)
    for (const [index, { kind, key, ttl }] of steps.entries()) {
      await sorted.add([{ kind, key, value: Buffer.from(`${index}`), expiresAtMs: ttl && ttl * 1000 }])
      const value = kind === 'put' ? `${index}` : model.get(key)?.[0]
      if (kind === 'delete' || value === undefined) model.delete(key)
      else model.set(key, [value, ttl])
    }
    async function* base(): AsyncGenerator<Buffer> {
      const packer = new RecordPacker()
      for (const key of keys) packer.add(key, Buffer.from('base'), 1, 7)
      yield packer.finish()
    }
    const found: unknown[] = []
    for await (const records of replay([base], sorted, { baseMs: 0, pointMs: 0 }))
      for (const cursor = new RecordCursor(records); cursor.next();)
        found.push([cursor.key, [String(cursor.value), cursor.expiresIn]])
    await sorted.close()
    assert.deepEqual(
      found,
      KEYS.filter((key) => model.has(key)).map((key) => [key, model.get(key)]),
    )
  })
  await fc.assert(property, { numRuns: scaled(5) })
})

test('--at takes an age, or an existing time with a zone', () => {
  const times = ['15m', '1970-01-01T00:00:01.5Z', '1970-01-01 02:01+02:00']
  assert.deepEqual(
    times.map((text) => restoreTimeOf(text, 1_000_000)),
    [100_000, 1_500, 60_000],
  )
  for (const text of ['', '15', '2026-01-31', '2026-01-31T12:00:00', '2026-02-30T12:00:00Z', '2026-13-01T12:00:00Z'])
    assert.throws(() => restoreTimeOf(text, 0), { code: 'INVALID_ARGUMENT' }, text)
})

test('unsupported URLs and contradictory options are usage errors', async (t) => {
  // If a check fails, the command reaches only this server.
  const server = createServer((_request, response) => response.writeHead(403).end())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  process.env.AWS_EC2_METADATA_DISABLED = 'true'
  const env = { AWS_ENDPOINT_URL: endpoint, AWS_ACCESS_KEY_ID: 'test', AWS_SECRET_ACCESS_KEY: 'test' }
  for (const line of [
    ...['backup', 'restore', 'backup-list', 'backup-verify', 'backup-cat'].map((command) => `${command} gs://b/x`),
    ...['backup s3:/b', 'backup s3://id:secret@b/x', 'export --file s3://b/x', 'import s3://b/x'],
    ...['--replace', '--into x', '--prefix=', '--if-absent --overwrite', '--prefix x --replace --salvage'].map(
      (flags) => `restore absent ${flags}`,
    ),
  ]) {
    const { exitCode, stderr } = await run([...line.split(' '), '-e', endpoint], { env })
    assert.deepEqual([exitCode, stderr.includes('secret')], [2, false], line)
  }
})

test('a suggestion gains the endpoint outside its quotes, redirections and explanation', () => {
  for (const template of [
    "flotilla restore 'a  -e | b'\\''s' --resume@    continue",
    'flotilla backup-cat x | flotilla import -@ < FILE',
    'FLOTILLA_TOKEN=... flotilla status@',
    'flotilla status -e http://HOST:PORT',
    'rm /backups/flotilla x',
  ])
    assert.equal(
      withTarget(template.replace('@', ''), { endpoint: 'drill', ca: 'my ca' }, {}),
      template.replace('@', " -e drill --ca 'my ca'"),
    )
})
