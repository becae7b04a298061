/** `flotilla import`: encoding detection, validation before the first write, and resuming. */
import assert from 'node:assert/strict'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, afterEach, before, beforeEach, test } from 'node:test'
import { type FakeGateway, sendJson, sendProblem, startFakeGateway } from '../../../support/cli/fake-gateway.ts'
import { type Ran, type RunOptions, run } from '../../../support/cli/run.ts'

let gateway: FakeGateway
let folder: string

before(async () => {
  gateway = await startFakeGateway()
})
after(() => gateway.close())
afterEach(() => rmSync(folder, { recursive: true }))
beforeEach(() => {
  gateway.records.clear()
  gateway.asked.length = 0
  gateway.misbehaviour = undefined
  folder = mkdtempSync(path.join(tmpdir(), 'flotilla-import-'))
})

function flotilla(words: readonly string[], options?: RunOptions): Promise<Ran> {
  return run(['-e', gateway.endpoint, ...words], { env: { XDG_STATE_HOME: path.join(folder, 'state') }, ...options })
}

/** Writes a new file and returns its path. */
function saved(content: string | Uint8Array, name = 'all.ndjson'): string {
  const file = path.join(folder, name)
  writeFileSync(file, content)
  return file
}

/** The gateway's data as text. */
function stored(): Record<string, string> {
  return Object.fromEntries(
    [...gateway.records].map(([key, { value }]) => [Buffer.from(key, 'latin1').toString('utf8'), value.toString()]),
  )
}

const LINES = ['{"key":"straße","value":"Zoë Müller"}', '{"key":"日本","value":"a\\nb"}', '{"key":"c","value":""}']
const TEXT = `${LINES.join('\n')}\n`
const STORED = { straße: 'Zoë Müller', 日本: 'a\nb', c: '' }
/** Enough lines for several batches. */
const MANY = Array.from({ length: 1300 }, (_, number) => `{"key":"k${number}","value":"wäre ${number}"}`)

test('detects the encoding of a file', async () => {
  const forms: Readonly<Record<string, Uint8Array>> = {
    'UTF-8': Buffer.from(TEXT),
    'with a byte-order mark': Buffer.from(`\ufeff${TEXT}`),
    'UTF-16 of Windows': Buffer.from(`\ufeff${TEXT}`, 'utf16le'),
    'UTF-16, big end first, without a mark': Buffer.from(TEXT, 'utf16le').swap16(),
    'with CR LF and empty lines': Buffer.from(`\r\n${TEXT.replaceAll('\n', '\r\n \r\n')}`),
    'without the end of the last line': Buffer.from(TEXT.trimEnd()),
  }
  for (const [form, bytes] of Object.entries(forms)) {
    for (const isStream of [false, true]) {
      gateway.records.clear()
      const ran = isStream
        ? await flotilla(['import', '-'], { stdin: bytes })
        : await flotilla(['import', saved(bytes)])
      assert.deepEqual([ran.exitCode, ran.stderr, stored()], [0, '', STORED], `${form}, stream: ${isStream}`)
    }
  }
})

test('invalid UTF-8 is reported with its line number, and nothing is stored', async () => {
  const file = saved(Buffer.from(`${MANY.join('\n')}\n`, 'latin1'))
  const ran = await flotilla(['import', file])
  assert.deepEqual([ran.exitCode, ran.stdout, gateway.asked.length], [2, '', 0])
  assert.match(ran.stderr, /^error: INVALID_ARGUMENT: line 1 is not UTF-8/)
  const late = [
    ...MANY.slice(0, 1200).map((line) => Buffer.from(`${line}\n`)),
    Buffer.from('{"key":"x","value":"\xeb"}\n', 'latin1'),
  ]
  assert.match((await flotilla(['import', saved(Buffer.concat(late))])).stderr, /: line 1201 is not UTF-8/)
  assert.equal(gateway.asked.length, 0)
})

test('the data file of another database is referred to migrate', async () => {
  for (const [head, command] of [
    ['REDIS0010\xfa\tredis-ver', 'migrate redis'],
    ['VALKEY080\xfa\nvalkey-ver', 'migrate redis'],
    ['*2\r\n$6\r\nSELECT\r\n', 'migrate redis'],
    [`${'\0'.repeat(8)}\x04${'\0'.repeat(7)}\xed\xda\x0c\xed`, 'migrate etcd'],
    ['SQLite format 3\0\xff', 'export'],
  ] as const) {
    const stdin = Buffer.from(head, 'latin1')
    for (const file of ['-', saved(stdin)]) {
      const { exitCode, stderr } = await flotilla(['import', file], { stdin })
      assert.deepEqual([exitCode, stderr.includes(`try: flotilla ${command} `), gateway.records.size], [2, true, 0])
    }
  }
})

test('diagnoses invalid lines before storing anything', async () => {
  const cases: readonly (readonly [text: string, why: RegExp])[] = [
    [`\`\`\`json\n${TEXT}\`\`\`\n`, /line 1 .*Markdown/],
    [`[${LINES.join(',')}]`, /entry 1 .*ambiguous.* jq -c "\.\[\]"/],
    [`[\n${LINES.join(',\n')}\n]`, /entry 1 .*ambiguous/],
    ['[{"key":"a","flags":0,"value":""},{"key"', /entry 2 .*truncated/],
    ['[{"key":"a","flags":0,"value":""},3]', /not a JSON object/],
    ['{"kvs":[{"key":"YQ==","mod_revision":1}]}', /--keys-only/],
    ['[{"key":"c","flags":0,"value":"dHJ1ZSEh","session":""}]', /ambiguous/],
    ['{"kvs":[],"more":true}', /--limit/],
    ['{"key":"a","mod_revision":1,"value":"b"}', /line 1 .*ambiguous/],
    [LINES.join(',\n'), /line 1 .*comma/],
    [LINES.join('\r'), /line 1 .*\bCR\b/],
    [`${TEXT}# the end\n`, /line 4 .*comment/],
    ['{\n  "key": "a",\n  "value": "b"\n}\n', /line 1 .*multi-line/],
    ['key;value\na;b\n', /line 1 .*CSV/],
    [TEXT.slice(0, -9), /line 3 .*truncated/],
    [`${TEXT}{"key": "a" "value": "b"}\n`, /line 4 .*character 13\b/],
    [`${TEXT}{"key":"a","value":"\\ud83d"}\n`, /line 4 .*surrogate/],
    [`${TEXT}{"key":"${'k'.repeat(4097)}","value":""}\n`, /line 4 .*key.* 4096 bytes/],
    [`{"key":"a","value":"${'v'.repeat(1024 * 1024 + 1)}"}\n`, /line 1 .*value.* 1048576 bytes/],
    [`${'x'.repeat(17 * 1024 * 1024)}`, /line 1 .*16 MiB/],
  ]
  for (const [text, why] of cases) {
    const ran = await flotilla(['import', saved(text)])
    assert.deepEqual([ran.exitCode, ran.stdout, gateway.asked.length], [2, '', 0], ran.stderr)
    assert.match(ran.stderr, why)
    assert.match(ran.stderr, /; nothing was stored\n {2}try: /)
  }
})

test('a stream is imported up to the invalid line, and the error shows how to resume', async () => {
  const ran = await flotilla(['import', '-'], { stdin: `${MANY.slice(0, 700).join('\n')}\nnonsense\n` })
  assert.equal(ran.exitCode, 2)
  assert.match(ran.stderr, /line 701 .*JSON/)
  assert.match(ran.stderr, /try: tail -n \+701 FILE \| flotilla import -/)
  assert.equal(gateway.records.size, 700)
})

test('import and export retry when a proxy cannot reach the gateway', async () => {
  const failed = new Set<string>()
  gateway.misbehaviour = ({ url }, response) => {
    if (failed.has(url)) return false
    failed.add(url)
    response.writeHead(502, { 'content-type': 'text/html' }).end('<html>')
    return true
  }
  assert.equal((await flotilla(['import', '-'], { stdin: '{"key":"a","value":"ä"}' })).exitCode, 0)
  const { exitCode, stdout } = await flotilla(['export'])
  assert.deepEqual([exitCode, JSON.parse(stdout).value], [0, 'ä'])
})

/** Makes the gateway fail after `count` batches. */
function refuseAfter(count: number): void {
  let batches = 0
  gateway.misbehaviour = ({ url }, response) => {
    if (url !== '/batch' || ++batches <= count) return false
    sendProblem(response, 403, 'PERMISSION_DENIED', 'the token has ended')
    return true
  }
}

test('a failed or interrupted import prints a resume command, which completes it', async () => {
  for (const encoding of ['utf8', 'utf16le'] as const) {
    gateway.records.clear()
    const file = saved(Buffer.from(`\ufeff${MANY.join('\n')}\n`, encoding), "one's own.ndjson")
    refuseAfter(1)
    const stopped = await flotilla(['import', file])
    assert.deepEqual([stopped.exitCode, gateway.records.size], [1, 500])
    const next = `flotilla import '${file.replace("'", "'\\''")}' --resume`
    assert.match(stopped.stderr, /^error: PERMISSION_DENIED: .*; 500 lines /)
    assert(stopped.stderr.endsWith(`try: ${next} -e ${gateway.endpoint}\n`), stopped.stderr)
    gateway.misbehaviour = undefined
    const resumed = await flotilla(['import', file, '--resume'])
    assert.deepEqual([resumed.exitCode, resumed.stderr, gateway.records.size], [0, '', 1300])
    assert.deepEqual(JSON.parse(resumed.stdout), { file, lines: 1300, keys: 800, skipped: 0, expired: 0 })
    assert.equal(stored().k1299, 'wäre 1299')
    assert.deepEqual(readdirSync(folder), ["one's own.ndjson"])
  }
})

test('a resumed import does not take a failed read for a missing key', async () => {
  const file = saved(`${MANY.join('\n')}\n`)
  await flotilla(['import', file])
  refuseAfter(1)
  await flotilla(['import', file])
  gateway.misbehaviour = ({ url }, response) => {
    if (url !== '/batch') return false
    gateway.misbehaviour = undefined
    const error = { code: 'NO_LEADER', status: 503, outcome: 'none', retryable: true }
    const results = [{ ok: true, found: false }, ...Array(499).fill({ ok: false, error })]
    sendJson(response, 200, { results })
    return true
  }
  assert.equal(JSON.parse((await flotilla(['import', file, '--resume'])).stdout).skipped, 500)
})

test('the request of a full batch is smaller than 1 MiB', async () => {
  for (const length of [1_420, 1_800]) {
    const lines = MANY.map((_, i) => JSON.stringify({ key: `k${i}`, value: 'x'.repeat(length), ttl: 1_000_000 }))
    assert.equal((await flotilla(['import', '-', '--if-absent'], { stdin: lines.join('\n') })).exitCode, 0)
  }
  assert(Math.max(...gateway.asked.map(({ body }) => body.length)) < 1024 * 1024)
})

test('a keys-only export on standard input stores nothing', async () => {
  const ran = await flotilla(['import', '-'], { stdin: '{"kvs":[{"key":"YQ==","mod_revision":1}]}' })
  assert.deepEqual([ran.exitCode, gateway.asked.length], [2, 0])
})

/** Imports the first batch of a new file. */
async function interrupted(text: string, ...flags: string[]): Promise<string> {
  const file = saved(text)
  refuseAfter(1)
  assert.equal((await flotilla(['import', file, ...flags])).exitCode, 1)
  gateway.misbehaviour = undefined
  return file
}

function removeDigest(file: string): void {
  const { size, offset, lines, keys, cluster } = JSON.parse(readFileSync(`${file}.progress`, 'utf8'))
  writeFileSync(`${file}.progress`, JSON.stringify({ size, offset, lines, keys, cluster }))
}

for (const hasDigest of [true, false])
  test(`a checkpoint ${hasDigest ? 'with' : 'without'} a digest resumes only a file with the same content`, async () => {
    const text = MANY.join('\n')
    const file = await interrupted(text)
    if (!hasDigest) removeDigest(file)
    saved(text.replace('wäre 250', 'wäre 052'))
    utimesSync(file, 0, 0)
    assert.deepEqual([(await flotilla(['import', file, '--resume'])).exitCode, gateway.records.size], [2, 500])
    saved(text)
    assert.equal(JSON.parse((await flotilla(['import', file, '--resume'])).stdout).keys, 800)
  })

test('a checkpoint without a digest resumes an untouched file, and keeps later changes of its keys', async () => {
  const file = await interrupted(MANY.join('\n'))
  removeDigest(file)
  utimesSync(`${file}.progress`, new Date(), new Date(Date.now() + 60_000))
  gateway.records.delete('k1')
  assert.deepEqual([(await flotilla(['import', file, '--resume'])).exitCode, gateway.records.size], [0, 1299])
})

test('an import with --if-absent does not resume without it', async () => {
  const file = await interrupted(MANY.join('\n'), '--if-absent')
  const { exitCode, stderr } = await flotilla(['import', file, '--resume'])
  assert.deepEqual([exitCode, stderr.includes('--if-absent --resume'), gateway.records.size], [2, true, 500])
})

test('the checkpoint falls back to the state directory', async () => {
  const file = saved(`${MANY.join('\n')}\n`)
  // Simulates an unwritable directory in a way that also works for root.
  mkdirSync(`${file}.progress.new`)
  refuseAfter(1)
  const stopped = await flotilla(['import', file])
  assert.match(stopped.stderr, /; 500 lines .*\n {2}try: flotilla import \S+ --resume -e \S+\n$/)
  assert.equal(existsSync(`${file}.progress`), false)
  const [note = ''] = readdirSync(path.join(folder, 'state/flotilla'))
  assert.equal(JSON.parse(readFileSync(path.join(folder, 'state/flotilla', note), 'utf8')).lines, 500)
  gateway.misbehaviour = undefined
  assert.match(
    (await flotilla(['import', file])).stderr,
    /was interrupted at \d+ %\n {2}try: .* --resume -e \S+\n {2}try: rm /,
  )
  const resumed = await flotilla(['import', file, '--resume'])
  assert.deepEqual([resumed.exitCode, resumed.stderr, JSON.parse(resumed.stdout).keys], [0, '', 800])
  assert.deepEqual(readdirSync(path.join(folder, 'state/flotilla')), [])
})

test('without a writable checkpoint, the import warns, continues, and reports its line on failure', async () => {
  const file = saved(`${MANY.join('\n')}\n`)
  mkdirSync(`${file}.progress.new`)
  const env = { XDG_STATE_HOME: file }
  refuseAfter(2)
  const { exitCode, stderr } = await flotilla(['import', file], { env })
  assert.equal(exitCode, 1)
  assert.match(stderr, /^warning: .*all\.ndjson\.progress .*\nerror: PERMISSION_DENIED: .*; 1000 lines /)
  assert(stderr.endsWith(`try: tail -n +1001 ${file} | flotilla import - -e ${gateway.endpoint}\n`), stderr)
})

test('rejects a missing path and a path that is not a regular file', async () => {
  const folderRan = await flotilla(['import', folder])
  assert.deepEqual([folderRan.exitCode, folderRan.stdout], [1, ''])
  assert.match(folderRan.stderr, /INVALID_ARGUMENT: .*\n {2}try: flotilla import - -e \S+ </)
  const missing = await flotilla(['import', path.join(folder, 'none')])
  assert.match(missing.stderr, /^error: INVALID_ARGUMENT: \S+none\b/)
  assert.equal(missing.exitCode, 1)
})

test('decodes the exports of etcdctl and Consul, and resumes them', async () => {
  const pairs = MANY.map((_, i) => [`k"}]\\${i}`, 'v'.repeat(i % 90)] as const)
  const kvs = pairs.map(([key, value]) => ({ key: btoa(key), mod_revision: 3, value: btoa(value) || undefined }))
  for (const text of [
    JSON.stringify({ header: { cluster_id: 1 }, kvs, count: kvs.length }),
    kvs.map((entry) => JSON.stringify(entry)).join('\n'),
    JSON.stringify(
      pairs.map(([key, value]) => ({ key, flags: 0, value: btoa(value) })),
      null,
      '\t',
    ),
  ]) {
    gateway.records.clear()
    const file = saved(text)
    refuseAfter(1)
    await flotilla(['import', file])
    gateway.misbehaviour = undefined
    assert.equal(JSON.parse((await flotilla(['import', file, '--resume'])).stdout).keys, 800)
    assert.deepEqual(stored(), Object.fromEntries(pairs))
    gateway.records.clear()
    const { stderr } = await flotilla(['import', '-'], { stdin: text })
    assert.deepEqual([stderr, stored()], ['', Object.fromEntries(pairs)])
  }
})

test('warns about a line whose value may be base64', async () => {
  assert.match((await flotilla(['import', saved('{"key":"a","value":"ODA="}')])).stderr, /^warning: .*base64/)
  assert.deepEqual(stored(), { a: 'ODA=' })
})

test('recognises an export of etcd whatever the order of its fields', async () => {
  const header = { raft_term: 2, revision: 9, member_id: 2 ** 63, cluster_id: 2 ** 63 }
  const value = 'v'.repeat(200)
  const kvs = MANY.map((_, i) => ({ value: btoa(value), version: 1, mod_revision: 3, key: btoa(`k${i}`) }))
  const expected = Object.fromEntries(MANY.map((_, i) => [`k${i}`, value]))
  const [count, more] = [kvs.length, false]
  for (const text of [
    JSON.stringify({ count, header, kvs }),
    JSON.stringify({ more, count: String(count), kvs, header }),
    JSON.stringify({ header, count, kvs }, null, 2),
    Buffer.from(`\ufeff${JSON.stringify({ count, more, header, kvs }, null, 10)}`, 'utf16le'),
  ])
    for (const isStreamed of [false, true]) {
      gateway.records.clear()
      const ran = await (isStreamed ? flotilla(['import', '-'], { stdin: text }) : flotilla(['import', saved(text)]))
      assert.deepEqual([ran.stderr, stored()], ['', expected])
    }
  const outcome = async (document: object) => {
    gateway.records.clear()
    return [(await flotilla(['import', saved(JSON.stringify(document))])).exitCode, stored()]
  }
  assert.deepEqual(await outcome({ count: 0, header }), [0, {}])
  assert.deepEqual(await outcome({ count: count + 1, more: true, header, kvs }), [2, {}])
  assert.deepEqual(await outcome([{ value: btoa('v'), flags: 0, key: 'consul' }]), [0, { consul: 'v' }])
  // A line of NDJSON may begin with the same fields.
  for (const fields of [{ count }, { header: { cluster_id: 1 } }])
    assert.deepEqual(await outcome({ ...fields, key: 'a', value: 'b' }), [0, { a: 'b' }])
})
