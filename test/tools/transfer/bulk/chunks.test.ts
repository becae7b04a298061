/** The chunk formats, the range checksum, and the plans for pre-splitting and scattering. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { gunzipSync, gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import {
  addChecksums,
  checksumOfRecords,
  decodeBlock,
  encodeBlock,
  encodeRecords,
  linesOfRecords,
  RecordPacker,
  ttlChecksumOf,
} from '../../../../src/chunks/index.ts'
import { jsonItem } from '../../../../src/gateway/encoding/json-bytes.ts'
import type { Item } from '../../../../src/protocol/index.ts'
import { blocksOf } from '../../../../tools/backup/record-file.ts'
import { RemainingTime } from '../../../../tools/cli/remaining-time.ts'
import { planScatter } from '../../../../tools/transfer/bulk/presplit.ts'
import { KeySample } from '../../../../tools/transfer/import/key-sample.ts'
import { codePoint } from '../../../support/code-point.ts'

function pack(...items: readonly Item[]): Buffer {
  const packer = new RecordPacker(1)
  for (const { key, value, revision, expiresInSeconds } of items) packer.add(key, value, revision, expiresInSeconds)
  return packer.finish()
}

const item = (key: string, value: string | Buffer): Item => ({ key, value: Buffer.from(value), revision: 1 })

test('both formats reproduce the lines of an export exactly', async () => {
  const bytes = fc.oneof(fc.uint8Array(), fc.string({ unit: codePoint }), fc.string()).map((each) => Buffer.from(each))
  const key = bytes.filter(({ length }) => length > 0).map((each) => each.toString('latin1'))
  const record = fc.record(
    { key, value: bytes, revision: fc.maxSafeNat(), expiresInSeconds: fc.nat(1e9) },
    { requiredKeys: ['key', 'value', 'revision'] },
  )
  await fc.assert(
    fc.property(fc.array(record, { minLength: 1 }), async (items) => {
      const lines = items.map((each) => JSON.stringify(jsonItem(each, false)))
      assert.equal(gunzipSync(encodeRecords(pack(...items), 'ndjson').bytes).toString(), `${lines.join('\n')}\n`)
      const records = await decodeBlock(encodeRecords(pack(...items), 'binary').bytes)
      assert.deepEqual(records && linesOfRecords(records), lines)
    }),
  )
})

const textOf = (items: readonly Item[]): string =>
  items.map((each) => `${JSON.stringify(jsonItem(each, false))}\n`).join('')

test('every byte is written as in an export, at each position in a word', () => {
  const items = Array.from({ length: 256 * 9 }, (_, i) => {
    const value = Buffer.from('abcdefghi').fill(i % 256, i >> 8, (i >> 8) + 1)
    return { key: value.toString('latin1'), value, revision: 10 ** (i % 16) - (i % 3 === 0 ? 1 : 0) }
  })
  assert.equal(gunzipSync(encodeRecords(pack(...items), 'ndjson').bytes).toString(), textOf(items))
})

test('matching is skipped for random text, and resumes when the data changes', () => {
  const noise = (seed: number, outputLength: number): string =>
    createHash('shake256', { outputLength }).update(`${seed}`).digest('base64')
  const run = (count: number, valueAt: (i: number) => string): Item[] =>
    Array.from({ length: count }, (_, i) => item(`key/${i}`, valueAt(i)))
  /** The size of a chunk, relative to gzip with matching. */
  const growthOf = (items: readonly Item[]): number => {
    const { bytes } = encodeRecords(pack(...items), 'ndjson')
    assert.equal(gunzipSync(bytes).toString(), textOf(items))
    return bytes.length / gzipSync(textOf(items), { level: 1 }).length
  }
  const random = growthOf(run(1_000, (i) => noise(i, 768)))
  assert(random > 1.03 && random < 1.1, String(random))
  const documents = run(4_000, (i) => JSON.stringify({ id: i, name: `user ${i}`, token: noise(i, 12), isActive: true }))
  const halfRepeated = run(1_000, (i) => noise(i >> 1, 768))
  for (const items of [documents, halfRepeated, [...run(125, (i) => noise(i, 768)), ...documents]])
    assert(growthOf(items) < 1.03, String(growthOf(items)))
})

async function keysIn(file: Buffer): Promise<string[]> {
  const keys: string[] = []
  for await (const lines of blocksOf(file, 'binary')) keys.push(...lines.map((line) => JSON.parse(line).key))
  return keys
}

test('any corrupt byte or truncation loses only the blocks that it affects', async () => {
  const block = (key: string): Buffer => encodeBlock(pack(item(key, 'value')), false)
  const whole = Buffer.concat(['a', 'b', 'c'].map(block))
  for (let at = whole.length / 3; at < (2 * whole.length) / 3; at++) {
    assert.deepEqual(await keysIn(Buffer.from(whole).fill(~whole.readUInt8(at), at, at + 1)), ['a', 'c'])
    assert.deepEqual(await keysIn(whole.subarray(0, at)), ['a'])
  }
  const nested = encodeBlock(pack(item('outer', block('inner'))), false)
  assert.deepEqual(await keysIn(nested.fill(9, 20, 21)), [], 'a value is not taken for a block')
})

test('the range checksum covers keys and values, but not revisions, expiring keys or page boundaries', () => {
  const sum = (...items: Item[]): number => checksumOfRecords(pack(...items))
  const [a, b] = [item('a', '1'), item('b', '2')]
  assert.equal(addChecksums(sum(a), sum(b)), sum(a, b))
  assert.equal(sum(a, { ...b, revision: 9 }, { ...item('c', ''), expiresInSeconds: 0 }), sum(a, b))
  for (const other of [[a], [a, item('b', '3')], [a, item('b2', '')], [item('a', '2'), item('b', '1')]])
    assert.notEqual(sum(...other), sum(a, b))
})

test('keys with a TTL have a separate checksum, which omits the remaining time', () => {
  const sum = (...items: Item[]) => ttlChecksumOf(encodeRecords(pack(...items), 'checksum'))
  const expiring = (value: string, expiresInSeconds: number): Item => ({ ...item('b', value), expiresInSeconds })
  assert.equal(sum(item('a', '1'), expiring('2', 5)), checksumOfRecords(pack(item('b', '2'))))
  assert.equal(sum(expiring('2', 4)), sum(expiring('2', 5)))
  assert.notEqual(sum(expiring('3', 5)), sum(expiring('2', 5)))
  assert.deepEqual([sum(), ttlChecksumOf({ bytes: new Uint8Array(0) })], [0, undefined])
})

test('scattering spreads replicas and leaders, keeps zones apart and skips stores without weight', () => {
  const ids = ['a1', 'b1', 'c1', 'a2', 'b2', 'c2']
  const stores = [
    ...ids.map((id) => ({ id, labels: { zone: id.charAt(0) } })),
    { id: 'd', labels: { zone: 'd', weight: '0' } },
  ].map((store) => ({ ...store, isAccepting: true }))
  const voters = ids.slice(0, 3)
  const plan = planScatter(
    Array.from({ length: 12 }, (_, id) => ({ id, voters, learners: [] })),
    stores,
    () => false,
  )
  const placed = plan.map(({ moves }) => voters.map((voter) => moves.find(({ from }) => from === voter)?.to ?? voter))
  for (const replicas of placed) assert.equal(new Set(replicas.map((id) => id[0])).size, 3)
  for (const id of ids) {
    assert.equal(placed.filter((replicas) => replicas.includes(id)).length, 6)
    assert.equal(plan.filter(({ leader }) => leader === id).length, 2)
  }
})

test('an unsorted import is cut into shards of similar size, and a small one is not cut', () => {
  const sample = new KeySample(1_000_000)
  assert.deepEqual(sample.cuts(), [])
  for (let i = 0; i < 10_000; i++)
    sample.add({
      kind: 'put',
      key: String((i * 7_919) % 10_000).padStart(4, '0'),
      value: new Uint8Array(350),
      condition: { kind: 'none' },
    })
  assert.deepEqual(
    sample.cuts().map((key) => Math.round(Number(key.padEnd(4, '0')) / 2_500)),
    [1, 2, 3],
  )
})

test('the remaining time follows from the work done since the first observation', () => {
  const remaining = new RemainingTime()
  const estimates = [remaining.describe(100, 0), remaining.describe(90, 10_000), remaining.describe(50, 4_000_000)]
  assert.deepEqual(estimates, ['', ', 1m30s left', ', 1h6m left'])
})
