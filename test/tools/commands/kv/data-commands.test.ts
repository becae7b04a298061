/** get, put, del and scan against a fake gateway: output formats, exit codes and binary data. */
import assert from 'node:assert/strict'
import { after, before, beforeEach, test } from 'node:test'
import * as fc from 'fast-check'
import { type FakeGateway, startFakeGateway } from '../../../support/cli/fake-gateway.ts'
import { type Ran, type RunOptions, run } from '../../../support/cli/run.ts'
import { codePoint } from '../../../support/code-point.ts'
import { scaled } from '../../../support/scale.ts'

let gateway: FakeGateway

before(async () => {
  gateway = await startFakeGateway()
})
after(() => gateway.close())
beforeEach(() => {
  gateway.records.clear()
  gateway.asked.length = 0
  gateway.misbehaviour = undefined
})

function flotilla(words: readonly string[], options?: RunOptions): Promise<Ran> {
  return run(['-e', gateway.endpoint, ...words], options)
}

test('a piped get prints only the raw bytes', async () => {
  const value = Buffer.from([0, 255, 10, 13, 10])
  gateway.put('k', value)
  const { exitCode, bytes, stderr } = await flotilla(['get', 'k'])
  assert.deepEqual([exitCode, bytes, stderr], [0, value, ''])
})

test('raw output is escaped for a terminal, and exact for a pipe', async () => {
  for (const [value, shown] of [
    [Buffer.from('caf\xe9\n\x1b', 'latin1'), 'caf\\xe9\n\\x1b'],
    [Buffer.from('a\u200db'), 'a\u200db'],
    [Buffer.from('é\x9b2J\x1b[2J\r\u202e\t\r\n'), 'é\\u009b2J\\u001b[2J\\u000d\\u202e\t\r\n'],
    [Buffer.from([0x61, 0x9b, 0x1b]), 'a\\x9b\\x1b'],
  ] as const) {
    gateway.put('k', value)
    assert.equal((await flotilla(['get', 'k', '-o', 'raw'], { isTerminal: true })).stdout, shown)
    assert.deepEqual((await flotilla(['get', 'k', '-o', 'raw'])).bytes, value)
  }
})

test('export and errors send no control characters to a terminal', async () => {
  gateway.put('k', '\x9b')
  assert.match((await flotilla(['export'], { isTerminal: true })).stdout, /"value":"\\u009b"/)
  assert.match((await flotilla(['export'])).stdout, /"value":"\x9b"/)
  assert.match((await flotilla(['get', 'k', '-o', '\x9b'], { isTerminal: true })).stderr, /"\\u009b"/)
})

test('get supports every output format', async () => {
  gateway.put('k', 'a,"b"\n')
  const revision = gateway.records.get('k')?.revision
  const json = await flotilla(['get', 'k', '-o', 'json'])
  assert.deepEqual(JSON.parse(json.stdout), { key: 'k', value: 'a,"b"\n', encoding: 'utf8', revision })
  const csv = await flotilla(['get', 'k', '-o', 'csv'])
  assert.equal(csv.stdout, `key,keyEncoding,value,encoding,revision\nk,utf8,"a,""b""\n",utf8,${revision}\n`)
  const ndjson = await flotilla(['get', 'k', '-o', 'ndjson'])
  assert.equal(ndjson.stdout, `${JSON.stringify({ key: 'k', value: 'a,"b"\n', encoding: 'utf8', revision })}\n`)
  const table = await flotilla(['get', 'k'], { isTerminal: true })
  assert.equal(table.stdout, `key       k\nvalue     a,"b"\\x0a\nrevision  ${revision}\n`)
  const raw = await flotilla(['get', 'k', '--output=raw'], { isTerminal: true })
  assert.equal(raw.stdout, 'a,"b"\n')
})

test('put and touch set a TTL, and get shows the remaining time', async () => {
  const stored = await flotilla(['put', 'k', 'value', '--ttl', '30'])
  const revision = gateway.records.get('k')?.revision
  assert.deepEqual(JSON.parse(stored.stdout), { key: 'k', revision, expiresIn: 30 })
  assert.deepEqual(JSON.parse((await flotilla(['get', 'k', '-o', 'json'])).stdout).expiresIn, 30)
  const table = await flotilla(['get', 'k'], { isTerminal: true })
  assert.equal(table.stdout, `key         k\nvalue       value\nrevision    ${revision}\nexpires in  30 s\n`)
  const touched = await flotilla(['touch', 'k', '--ttl', '90'], { isTerminal: true })
  assert.deepEqual([touched.exitCode, touched.stdout], [0, 'expires in 90 s\n'])
  assert.equal(gateway.records.get('k')?.expiresIn, 90)
  const absent = await flotilla(['touch', 'nothing', '--ttl', '90'])
  assert.deepEqual([absent.exitCode, absent.stdout], [3, ''])
  assert.match(absent.stderr, /KEY_NOT_FOUND/)
})

test('export and import preserve the remaining TTL', async () => {
  await flotilla(['put', 'a', '1', '--ttl', '30'])
  await flotilla(['put', 'b', '2'])
  const { stdout } = await flotilla(['export'])
  gateway.records.clear()
  const imported = await flotilla(['import', '-'], { stdin: Buffer.from(stdout), wallMs: () => 0 })
  assert.equal(imported.exitCode, 0, imported.stderr)
  assert.deepEqual(
    [...gateway.records].map(([key, { expiresIn }]) => [key, expiresIn]),
    [
      ['a', 30],
      ['b', undefined],
    ],
  )
  const line = (expiresIn: unknown): Buffer => Buffer.from(JSON.stringify({ key: 'c', value: '3', expiresIn }))
  await flotilla(['import', '-'], { stdin: line(0), wallMs: () => 0 })
  assert.equal(gateway.records.get('c')?.expiresIn, 1, 'its time was up, and it was still there')
  const refused = await flotilla(['import', '-'], { stdin: line('30 s') })
  assert.equal(refused.exitCode, 2)
  assert.match(refused.stderr, /INVALID_ARGUMENT: line 1 .*expiresIn/)
})

test('a missing key exits with 3, and prints an error and a suggestion to standard error only', async () => {
  const { exitCode, stdout, stderr } = await flotilla(['get', 'nothing'])
  assert.deepEqual([exitCode, stdout], [3, ''])
  assert.equal(stderr, `error: KEY_NOT_FOUND: the key does not exist\n  try: flotilla scan -e ${gateway.endpoint}\n`)
})

test('escapes terminal control characters', async () => {
  gateway.put('k\u001b[2J', Buffer.from([0x1b, 0x5b, 0xff, 0x41]))
  const { stdout } = await flotilla(['scan'], { isTerminal: true })
  assert.match(stdout, /k\\x1b\[2J +\\x1b\[\\xffA +\d+/)
  assert.ok(!stdout.includes('\u001b'))
})

test('put stores text, standard input and empty values', async () => {
  const stored = await flotilla(['put', 'k', 'value'])
  assert.deepEqual(JSON.parse(stored.stdout), { key: 'k', revision: gateway.records.get('k')?.revision })
  assert.equal(gateway.records.get('k')?.value.toString(), 'value')
  const bytes = Buffer.from([0, 1, 255])
  assert.equal((await flotilla(['put', 'b', '-'], { stdin: bytes })).exitCode, 0)
  assert.deepEqual(gateway.records.get('b')?.value, bytes)
  assert.equal((await flotilla(['put', 'e', ''])).exitCode, 0)
  assert.equal(gateway.records.get('e')?.value.length, 0)
  const table = await flotilla(['put', 'k', 'v'], { isTerminal: true })
  assert.equal(table.stdout, `stored, revision ${gateway.records.get('k')?.revision}\n`)
  assert.equal((await flotilla(['put', 'k', 'v', '-o', 'raw'])).stdout, '')
})

test('put stops reading standard input at the value size limit', async () => {
  await flotilla(['put', 'k', '-'], { stdin: Buffer.alloc(3 * 1024 * 1024) })
  assert.equal(gateway.asked[0]?.body.length, 1024 * 1024 + 1)
})

test('a failed condition exits with 4', async () => {
  assert.equal((await flotilla(['put', 'k', '1', '--if-absent'])).exitCode, 0)
  const refused = await flotilla(['put', 'k', '2', '--if-absent'])
  assert.deepEqual([refused.exitCode, refused.stdout], [4, ''])
  assert.match(
    refused.stderr,
    /^error: PRECONDITION_FAILED: the key has revision \d+\n {2}hint: Read it again\.\n {2}try: /,
  )
  const revision = gateway.records.get('k')?.revision
  assert.equal((await flotilla(['put', 'k', '3', '--if-revision', String(revision)])).exitCode, 0)
  assert.equal((await flotilla(['put', 'k', '4', '--if-revision', String(revision)])).exitCode, 4)
  assert.equal(gateway.records.get('k')?.value.toString(), '3')
  // Scripts use revision 0 for a missing key.
  assert.equal((await flotilla(['put', 'k', '4', '--if-revision', '0'])).exitCode, 4)
  assert.equal((await flotilla(['put', 'new', '1', '--if-revision', '0'])).exitCode, 0)
  assert.equal((await flotilla(['del', 'new', '--if-revision', '0'])).exitCode, 4)
})

test('del reports whether the key existed, and succeeds either way', async () => {
  gateway.put('k', 'v')
  assert.deepEqual(JSON.parse((await flotilla(['del', 'k'])).stdout), { key: 'k', deleted: 1 })
  const again = await flotilla(['del', 'k'])
  assert.deepEqual([again.exitCode, JSON.parse(again.stdout)], [0, { key: 'k', deleted: 0 }])
  assert.match((await flotilla(['del', 'k'], { isTerminal: true })).stdout, /^nothing to delete/)
})

test('del --if-revision deletes only that revision', async () => {
  gateway.put('k', 'v')
  const revision = Number(gateway.records.get('k')?.revision)
  assert.equal((await flotilla(['del', 'k', '--if-revision', String(revision + 1)])).exitCode, 4)
  assert.equal(gateway.records.has('k'), true)
  assert.equal((await flotilla(['del', 'k', '--if-revision', 'new'])).exitCode, 2)
  assert.equal((await flotilla(['del', 'k', '--if-revision', String(revision)])).exitCode, 0)
  assert.equal(gateway.records.has('k'), false)
})

test('scan paginates to the end or to the limit', async () => {
  for (const key of ['a', 'b', 'c', 'd', 'e']) gateway.put(key, key.toUpperCase())
  const all = JSON.parse((await flotilla(['scan'])).stdout) as { items: { key: string }[]; next: string | null }
  assert.deepEqual([all.items.map((item) => item.key), all.next], [['a', 'b', 'c', 'd', 'e'], null])
  const some = JSON.parse((await flotilla(['scan', '--limit', '3', '--reverse'])).stdout) as typeof all
  assert.deepEqual([some.items.map((item) => item.key), some.next], [['e', 'd', 'c'], '3'])
  const lines = (await flotilla(['scan', '--start', 'b', '--end', 'e', '-o', 'ndjson', '--keys-only'])).stdout
  assert.deepEqual(
    lines
      .trimEnd()
      .split('\n')
      .map((line) => Object.keys(JSON.parse(line) as object).join()),
    Array(3).fill('key,revision'),
  )
  const csv = (await flotilla(['scan', 'c', '-o', 'csv'])).stdout
  assert.match(csv, /^key,keyEncoding,value,encoding,revision\nc,utf8,C,utf8,\d+\n$/)
  const table = (await flotilla(['scan', '--limit', '1'], { isTerminal: true })).stdout
  assert.match(table, /^KEY {2}VALUE {2}REVISION\na {4}A +\d+\n$/)
})

test('an empty scan works in every output format', async () => {
  assert.deepEqual(JSON.parse((await flotilla(['scan', 'x'])).stdout), { items: [], next: null })
  assert.equal((await flotilla(['scan', 'x', '-o', 'ndjson'])).stdout, '')
  assert.equal((await flotilla(['scan', 'x', '-o', 'csv', '--keys-only'])).stdout, 'key,keyEncoding,revision\n')
  assert.equal((await flotilla(['scan', 'x'], { isTerminal: true })).stdout, 'no keys\n')
})

test('arguments after -- are not parsed as options', async () => {
  assert.equal((await flotilla(['put', '--', '--wait', '-v'])).exitCode, 0)
  assert.equal(gateway.records.get('--wait')?.value.toString(), '-v')
})

test('global options are accepted in any position', async () => {
  gateway.put('k', 'v')
  const { stdout } = await run(['-o', 'ndjson', 'get', '-e', gateway.endpoint, 'k', '--timeout=2s'])
  assert.match(stdout, /"value":"v"/)
  const told = Number(gateway.asked[0]?.headers['flotilla-timeout-ms'])
  assert.ok(told > 0 && told <= 2000, `the gateway was told ${told} ms`)
})

test('flags override the endpoint and token from the environment', async () => {
  gateway.put('k', 'v')
  const env = { FLOTILLA_ENDPOINT: gateway.endpoint, FLOTILLA_TOKEN: 'one' }
  assert.equal((await run(['get', 'k'], { env })).stdout, 'v')
  assert.equal((await run(['get', 'k', '--token', 'two'], { env })).stdout, 'v')
  assert.deepEqual(
    gateway.asked.map(({ headers }) => headers.authorization),
    ['Bearer one', 'Bearer two'],
  )
})

test('property: all keys and values round-trip as text and as base64', async () => {
  const text = fc.string({ minLength: 1, maxLength: 30, unit: codePoint }).filter((word) => !word.includes('\0'))
  const bytes = fc.uint8Array({ minLength: 1, maxLength: 30 })
  await fc.assert(
    fc.property(text, bytes, bytes, async (word, key, value) => {
      assert.equal((await flotilla(['put', '--', word, '-'], { stdin: value })).exitCode, 0)
      assert.deepEqual((await flotilla(['get', '--', word])).bytes, Buffer.from(value))
      const base64 = Buffer.from(key).toString('base64')
      assert.equal((await flotilla(['put', '--key-base64', base64, '-'], { stdin: value })).exitCode, 0)
      assert.deepEqual((await flotilla(['get', '--key-base64', base64])).bytes, Buffer.from(value))
      const url = Buffer.from(key).toString('base64url')
      assert.deepEqual((await flotilla(['get', '--key-base64', '--', url])).bytes, Buffer.from(value))
    }),
    { numRuns: scaled(4) },
  )
})
