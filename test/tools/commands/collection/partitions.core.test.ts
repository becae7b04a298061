/** `flotilla collection` on partitioned collections and totals, against one running store. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../../src/index.ts'
import { partitionPath } from '../../../../src/recipes/collection/index.ts'
import { type RunOptions, run } from '../../../support/cli/run.ts'
import { startStore } from '../../../support/cluster/running-store.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const ODD = "-it's a/é%"
const DAY = '2027-01-04T00:00:00.000Z'
const NEXT_DAY = '2027-01-05T00:00:00.000Z'
const EVENTS = [
  { id: '1', tenant: 'acme', at: '2027-01-04T09:00:00Z', meter: 'api', qty: 3 },
  { id: '2', tenant: 'acme', at: '2027-01-04T17:00:00Z', meter: 'api', qty: 4 },
  { id: '3', tenant: 'acme', at: '2027-01-05T08:00:00Z', meter: '=1+1', qty: -5 },
  { id: '1', tenant: ODD, at: '2027-01-04T12:00:00Z', meter: 'api', qty: 1 },
  { id: '1', tenant: 7, at: '2027-01-05T12:00:00Z', qty: 2 },
]
const TOKENS = [
  { name: 'all', role: 'admin' },
  { name: 'acme', role: 'write', prefixes: [`${partitionPath('t/events', 'acme')}/`] },
].map((token) => ({ ...token, hash: `sha256:${hash('sha256', token.name)}` }))

const ndjson = (records: readonly object[]): string => records.map((each) => `${JSON.stringify(each)}\n`).join('')
const linesOf = (text: string): string[] => text.split('\n').slice(0, -1)

test('the commands on partitions and totals', async (t) => {
  const { base } = await startStore(t, { 'gateway.tokens': JSON.stringify(TOKENS) })
  await using db = await connect(base, { token: 'all' })
  const folder = temporaryDirectory(t)
  const env = { FLOTILLA_TOKEN: 'all', FLOTILLA_ENDPOINT: base }
  /** The words of `line` have no spaces. */
  const cli = (line: string, words: readonly string[] = [], options: RunOptions = {}) =>
    run(['collection', ...line.split(' '), ...words], { env, ...options })
  const output = async (line: string, ...words: string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await cli(line, words)
    assert.deepEqual([exitCode, stderr], [0, ''], line)
    return stdout
  }
  const json = async (line: string, ...words: string[]) => JSON.parse(await output(line, ...words))
  const failure = async (expected: number, line: string, ...words: string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await cli(line, words)
    assert.deepEqual([exitCode, stdout], [expected, ''], `${line}: ${stderr}`)
    return stderr
  }
  const fileOf = (content: string): string => {
    const file = path.join(folder, hash('sha1', content))
    writeFileSync(file, content)
    return file
  }
  /** Runs the first command that the text suggests, as a shell splits it. */
  const paste = (text: string) => {
    const suggested = /(?:try|with): flotilla collection (.*)$/m.exec(text)?.[1]
    const [action = '', ...words] = linesOf(execFileSync('sh', ['-c', `printf '%s\\n' ${suggested}`]).toString())
    return json(action, ...words)
  }
  const contents = () => Array.fromAsync(db.text().scan({}), ({ key, revision }) => `${key}@${revision}`)

  await t.test('create declares a collection once, and rejects another field', async () => {
    const created = { name: 't/events', partitionBy: 'tenant' }
    assert.deepEqual(await json('create t/events --partition-by tenant'), { ...created, created: true })
    assert.deepEqual(await json('create plain'), { name: 'plain', created: true })
    const before = await contents()
    assert.deepEqual(await json('create t/events --partition-by tenant'), { ...created, created: false })
    for (const line of [
      't/events --partition-by user',
      't/events',
      'plain --partition-by a',
      'new --partition-by a..b',
    ])
      await failure(2, `create ${line}`)
    assert.deepEqual(await contents(), before)
  })

  await t.test('add-index and add-total build in all partitions, and ls shows the collection once', async () => {
    await json('add-total t/events all')
    await failure(2, 'groups t/events all --from 1')
    assert.equal((await json('import t/events --id id', fileOf(ndjson(EVENTS)))).records, 5)
    await json('add-index t/events time at --types {"at":"time"}')
    assert.deepEqual(await json('add-total t/events daily at meter --per {"at":"day"} --sum qty'), {
      name: 't/events',
      total: 'daily',
      ready: true,
    })
    assert.partialDeepStrictEqual(await json('check t/events'), { ok: true, records: 5, entries: 5 })
    const { collections } = await json('ls t/')
    assert.partialDeepStrictEqual(collections, [{ name: 't/events', totals: [{ name: 'daily', ready: true }] }])
    assert.equal(collections.length, 1)
    assert.deepEqual(await json('ls t/events/p/'), { collections })
    assert.deepEqual(await json('ls t/events --partition 7'), { collections: [{ ...collections[0], partition: '7' }] })
  })

  await t.test('groups prints all partitions or one, with bounds, a limit and safe CSV', async () => {
    const [header, ...rows] = linesOf(await output('groups t/events daily -o csv'))
    assert.equal(header, 'partition,at,meter,count,sum.qty')
    assert.deepEqual(rows.toSorted(), [
      `"'${ODD}",${DAY},api,1,1`,
      `7,${NEXT_DAY},,1,2`,
      `acme,${DAY},api,2,7`,
      `acme,${NEXT_DAY},"'=1+1",1,-5`,
    ])
    assert.deepEqual(linesOf(await output('groups t/events daily -o csv --limit 3')), [header, ...rows.slice(0, 3)])
    assert.deepEqual(await json(`groups t/events daily --partition acme --to ${NEXT_DAY}`), {
      name: 't/events',
      partition: 'acme',
      total: 'daily',
      groups: [{ group: { at: DAY, meter: 'api' }, count: 2, sum: { qty: 7 } }],
    })
    assert.deepEqual(await json(`groups t/events daily -o ndjson --where {"at":"${NEXT_DAY}"} --from =`), {
      partition: 'acme',
      group: { at: NEXT_DAY, meter: '=1+1' },
      count: 1,
      sum: { qty: -5 },
    })
    assert.match(await output('groups t/events all -o table'), /^PARTITION +COUNT$.*^acme +3$/ms)
    for (const flags of ['--from 2027-01-04T09:00:00Z', '--where {"meter":"api"}', '--where []', '--limit 0'])
      await failure(2, `groups t/events daily -o csv ${flags}`)
    await failure(3, 'groups t/events time')
    const absent = await cli('groups t/events daily --partition acne -o ndjson')
    assert.deepEqual([absent.exitCode, absent.stdout], [0, ''])
    assert.match(absent.stderr, /^warning: .*"acne"/)
  })

  await t.test('groups reads every page, and a bound has the type of its field', async () => {
    const records = Array.from({ length: 1_010 }, (_, count) => ({ count, code: String(count) }))
    await json('add-total plain number count')
    await json('add-total plain text code --types {"code":"string"}')
    await json('import plain --id code', fileOf(ndjson(records)))
    assert.deepEqual(linesOf(await output('groups plain number -o csv --from 2')), [
      'group.count,count',
      ...records.slice(2).map(({ count }) => `${count},1`),
    ])
    const table = linesOf(await output('groups plain text -o table'))
    assert.deepEqual([table.length, new Set(table.map(({ length }) => length)).size], [1 + records.length, 1])
    assert.equal(await output('groups plain text -o csv --from 998'), 'code,count\n998,1\n999,1\n')
  })

  await t.test('an export of all partitions imports into a partitioned collection only', async () => {
    const exported = await output('export t/events')
    const expected = EVENTS.map((record) => ({ partition: String(record.tenant), recordId: record.id, record }))
    assert.deepEqual(linesOf(exported).toSorted(), linesOf(ndjson(expected)).toSorted())
    assert.equal(await output('export t/events', `--partition=${ODD}`), ndjson(expected.slice(3, 4)))
    const file = fileOf(`{"recordId":"0","record":{"tenant":"acme"}}\n${exported}`)
    const before = await contents()
    assert.doesNotMatch(await failure(2, 'import plain', file), /try: flotilla collection create/)
    const rejected = await failure(2, 'import copy', file)
    assert.match(rejected, /line 2 /)
    assert.deepEqual(await contents(), before)
    assert.equal((await paste(rejected)).partitionBy, 'tenant')
    await json('import copy', fileOf(exported))
    assert.equal(await output('export copy'), exported)
  })

  await t.test('import rejects a record of the wrong partition before it writes', async () => {
    const before = await contents()
    for (const [line, ...flags] of [
      ['{"partition":"acme","recordId":"9","record":{"tenant":"other"}}'],
      ['{"partition":"acme","recordId":"9","recordText":" {\\"tenant\\":\\"other\\"}"}'],
      ['{"partition":null,"recordId":"9","record":{"tenant":"acme"}}'],
      ['{"recordId":"9","record":{"tenant":1.5}}'],
      ['{"recordId":"9","record":{}}'],
      [`{"recordId":"${'x'.repeat(3_700)}","record":{"tenant":"${'y'.repeat(500)}"}}`],
      ['{"recordId":"9","record":{"tenant":"other"}}', '--partition', 'acme'],
    ]) {
      const file = fileOf(`{"recordId":"8","record":{"tenant":"acme"}}\n${line}`)
      assert.match(await failure(2, 'import copy', file, ...flags), /line 2 /)
    }
    assert.deepEqual(await contents(), before)
  })

  await t.test('import --if-absent keeps existing records, and an error names the line in its partition', async () => {
    const records = [
      { id: '1', tenant: 'acme', qty: 100 },
      { id: '1', tenant: 'new', qty: 1 },
      { id: '1', tenant: 'new', qty: 2 },
    ]
    const { stdout, stderr } = await cli('import copy - --id id --if-absent', [], { stdin: ndjson(records) })
    assert.deepEqual(JSON.parse(stdout), { name: 'copy', file: '-', records: 3, created: 1, existing: 2 })
    assert.match(stderr, /^warning: line 3 .* line 2, and was skipped\n$/)
    await json('add-total copy all --sum qty')
    assert.equal(await output('groups copy all --partition acme -o csv'), 'count,sum.qty\n3,2\n')
    assert.equal(await output('groups copy all --partition new -o csv'), 'count,sum.qty\n1,1\n')
    const invalid = ['acme', 'new', '7'].map((tenant) => ({ id: '5', tenant, qty: tenant === 'new' ? 0.5 : 1 }))
    assert.match(await failure(2, 'import copy --id id', fileOf(ndjson(invalid))), /line 2 /)
  })

  await t.test('export skips long indexes, and reports the keys that are in no partition', async () => {
    const records = Array.from({ length: 400 }, (_, id) => ({ id, tenant: id < 360 ? id % 2 : id }))
    await json('create wide --partition-by tenant')
    await json('add-index wide id id')
    await json('add-total wide all')
    await json('import wide --id id', fileOf(ndjson(records)))
    assert.equal((await json('groups wide all')).groups.length, 42)
    await db.put('wide/p/0000/wrong-hash/id/1', '{}')
    const { exitCode, stdout, stderr } = await cli('export wide')
    const exported = linesOf(stdout).map((line) => JSON.parse(line).record)
    assert.deepEqual([exitCode, exported.toSorted((a, b) => a.id - b.id)], [1, records])
    assert.match(stderr, /wrong-hash/)
    await db.put('wide/id/1', '{}')
    await failure(4, 'export wide')
  })

  await t.test('the suggested commands repair one partition', async () => {
    const prefix = partitionPath('t/events', ODD)
    await db.del(`${prefix}/id/1`)
    assert.partialDeepStrictEqual(await json('check t/events --partition acme'), { ok: true, records: 3 })
    const checked = await cli('check t/events -o table', [`--partition=${ODD}`])
    assert.equal(checked.exitCode, 1)
    assert.partialDeepStrictEqual(await paste(checked.stdout), { partition: ODD, ok: true, records: 0, extra: 1 })
    const key = `${partitionPath('t/events', '7')}/_ix/definition`
    await db.put(key, String(await db.text().get(key)).replaceAll('"ready":true', '"ready":false'))
    assert.equal((await paste(await failure(4, 'groups t/events daily --partition 7'))).partition, '7')
    assert.equal((await json('groups t/events daily')).groups.length, 3)
  })

  await t.test('a token for one partition lists, imports, exports and prints it', async () => {
    const own = ['--partition', 'acme', '--token', 'acme']
    const file = fileOf(await output('export t/events', ...own))
    assert.partialDeepStrictEqual(await json('import t/events', file, ...own), { partition: 'acme', records: 3 })
    assert.deepEqual((await json('groups t/events all', ...own)).groups, [{ group: {}, count: 3, sum: {} }])
    const listed = await json('ls t/events', ...own)
    assert.partialDeepStrictEqual(listed.collections, [{ name: 't/events', partition: 'acme' }])
    assert.deepEqual(await json(`ls ${partitionPath('t/events', 'acme')}/ --token acme`), listed)
    for (const line of ['export t/events', 'export t/events --partition 7', 'check t/events --partition acme'])
      assert.match(await failure(1, `${line} --token acme`), /PERMISSION_DENIED/)
  })

  await t.test('--partition and the path of a partition are rejected where they do not apply', async () => {
    const before = await contents()
    const whole = ['create NAME', 'add-index NAME qty qty', 'add-total NAME qty qty', 'drop-index NAME daily']
    const single = ['check NAME', 'rebuild NAME', 'export NAME', 'import NAME -', 'groups NAME all']
    for (const line of whole)
      assert.match(await failure(2, `${line.replace('NAME', 't/events')} --partition acme`), /because/)
    for (const line of [...single, 'ls NAME']) {
      await failure(2, `${line.replace('NAME', 'plain')} --partition acme`)
      await failure(2, `${line.replace('NAME', 't/events')} --partition=`)
      await failure(3, `${line.replace('NAME', 'absent')} --partition acme`)
    }
    for (const line of [...whole, ...single])
      for (const partition of ['acme', 'absent']) {
        const stderr = await failure(2, line.replace('NAME', partitionPath('t/events', partition)))
        assert.match(stderr, new RegExp(`hint: .* t/events, .* --partition ${partition}$`, 'm'))
      }
    assert.deepEqual(await contents(), before)
  })

  await t.test('drop-index drops a total from all partitions, also one that could not be built', async () => {
    assert.match(await failure(4, 'add-total t/events bad --sum meter'), /try: flotilla collection drop-index/)
    const misspelt = await cli('add-total t/events typo meter --sum qyt')
    assert.deepEqual(JSON.parse(misspelt.stdout).absentFields, ['qyt'])
    for (const name of ['bad', 'typo', 'daily', 'all', 'time']) await json(`drop-index t/events ${name}`)
    await failure(3, 'drop-index t/events daily')
    const left = (await contents()).filter((key) => /^t\/events\/.*\/_ix\/(?!definition)/.test(key))
    assert.deepEqual(left, [])
  })
})
