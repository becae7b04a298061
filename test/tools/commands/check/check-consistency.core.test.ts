/** `flotilla check consistency` and its repair, through a gateway, on in-memory stores with planted differences. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { errorValue, FlotillaError } from '../../../../src/protocol/index.ts'
import { poll } from '../../../../tools/dev/cluster/poll.ts'
import { run } from '../../../support/cli/run.ts'
import { plant, SHARD } from '../../../support/cluster/comparisons.ts'
import { TestCluster, WAIT_MS } from '../../../support/cluster/test-cluster.ts'
import { startHarness } from '../../../support/gateway/harness.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

interface Checked {
  readonly exitCode: number
  readonly findings: readonly Readonly<Record<string, unknown>>[]
}

interface Scenario {
  readonly cluster: TestCluster
  readonly file: string
  readonly check: (...flags: string[]) => Promise<Checked>
  /** Keeps s3, and saves to `file`. */
  readonly repair: (...flags: string[]) => Promise<Checked>
}

/** The keys `a` and `z` have the value `bcd` on s3, and `abc` on the other stores. */
function withDifferences(t: TestContext, body: (scenario: Scenario) => Promise<void>): Promise<void> {
  const directory = temporaryDirectory(t)
  return TestCluster.with({ realTime: true }, async (cluster) => {
    const { gateway } = await startHarness(t, { router: cluster.router })
    await Promise.all(['a', 'z'].map((key) => cluster.client.put(key, 'abc')))
    await cluster.agree(SHARD)
    await Promise.all(['a', 'z'].map((key) => plant(cluster, 's3', key)))
    const check = async (...flags: string[]): Promise<Checked> => {
      const { exitCode, stdout } = await run(['-e', gateway.address, 'check', 'consistency', ...flags])
      return { exitCode, findings: stdout === '' ? [] : JSON.parse(stdout).findings }
    }
    const file = path.join(directory, 'saved.ndjson')
    await body({
      cluster,
      file,
      check,
      repair: (...flags) => check('--repair', '--keep', 's3', '--save', file, ...flags),
    })
  })
}

/** Runs `hook` once, before the request to rebuild `store` reaches the cluster. */
function beforeRebuild({ router: { admin } }: TestCluster, store: string, hook: () => unknown): void {
  const rebuild = admin.rebuild.bind(admin)
  admin.rebuild = async (order, options) => {
    if (order.target === store) {
      admin.rebuild = rebuild
      await hook()
    }
    return await rebuild(order, options)
  }
}

function values({ client }: TestCluster): Promise<unknown> {
  return Promise.all(['a', 'z'].map((key) => client.text().get(key)))
}

test('reports the differences within a prefix, and fails if a replica cannot be compared', (t) =>
  withDifferences(t, async ({ cluster, check, repair, file }) => {
    const { exitCode, findings } = await check()
    assert.deepEqual([exitCode, findings[1]?.groups, findings[1]?.records], [1, [['s1', 's2'], ['s3']], 2])
    assert.equal((await check('--prefix', 'z')).findings[1]?.records, 1)
    await cluster.client.put('m', 'v')
    const detail = '3 stores hold the same 1 keys, values and revisions'
    assert.deepEqual((await check('--prefix', 'm')).findings[0], { what: 'data', ok: true, detail })
    await cluster.stop('s3')
    assert.deepEqual([(await check()).exitCode, (await repair()).exitCode, existsSync(file)], [5, 5, false])
  }))

test('mentions a shard that differs only outside the prefix, and passes', (t) =>
  withDifferences(t, async ({ cluster, check }) => {
    const { exitCode, findings } = await check('--prefix', 'm')
    const { ok, shard, groups, records, outsidePrefix, detail } = findings[1] ?? assert.fail('no finding')
    assert.deepEqual([exitCode, findings.length, ok, outsidePrefix], [0, 2, true, true])
    assert.deepEqual([shard, groups, records], [SHARD, [['s1', 's2'], ['s3']], 0])
    assert.ok(String(detail).includes(`flotilla check consistency --shard ${SHARD}`))
    await overwrite(cluster, 's1', 's3')
    assert.ok((await check('--prefix', 'm')).findings.every((each) => each.outsidePrefix === undefined))
  }))

test('rejects bad flags and an existing file, saves before it rebuilds, and keeps a store per shard', (t) =>
  withDifferences(t, async ({ cluster, check, repair, file }) => {
    for (const flags of ['--repair', '--keep s3', '--repair --keep s9', '--repair --keep s3 --prefix a', '--shard 1'])
      assert.equal((await check(...flags.split(' '))).exitCode, 2, flags)
    assert.equal((await check('--shard', '99')).exitCode, 3)
    writeFileSync(file, 'earlier')
    assert.deepEqual([(await repair()).exitCode, readFileSync(file, 'utf8')], [1, 'earlier'])
    rmSync(file)

    await cluster.split(SHARD, 'm')
    await cluster.mapped(SHARD)
    assert.equal((await check('--shard', String(SHARD), '--prefix', 'z')).exitCode, 2)
    let saved = ''
    beforeRebuild(cluster, 's1', () => {
      saved = readFileSync(file, 'utf8')
    })
    const left = await repair('--shard', String(SHARD))
    assert.deepEqual([left.exitCode, left.findings[1]?.rebuilt], [0, ['s1', 's2']])
    const { key, versions } = JSON.parse(saved) as { key: string; versions: { record: { value: string } }[] }
    assert.deepEqual([key, ...versions.map(({ record }) => atob(record.value))], ['a', 'abc', 'abc', 'bcd'])
    const right = await check('--repair', '--keep', 's1', '--save', `${file}.2`)
    assert.deepEqual([right.exitCode, right.findings[1]?.rebuilt], [0, ['s3']])
    assert.deepEqual(await values(cluster), ['bcd', 'abc'])
  }))

test('repairs both halves of a shard that splits during the repair', (t) =>
  withDifferences(t, async ({ cluster, check, repair }) => {
    beforeRebuild(cluster, 's2', () => cluster.split(SHARD, 'm'))
    assert.deepEqual([(await repair('--shard', String(SHARD))).exitCode, (await check()).exitCode], [0, 0])
    assert.deepEqual(await values(cluster), ['bcd', 'bcd'])
  }))

test('an interrupted repair fails, and two concurrent ones complete it', (t) =>
  withDifferences(t, async ({ cluster, repair, file }) => {
    beforeRebuild(cluster, 's2', () => Promise.reject(new FlotillaError(errorValue('OPERATOR_CONFLICT', 'injected'))))
    const { exitCode, findings } = await repair()
    assert.deepEqual([exitCode, findings[1]?.rebuilt, findings[1]?.file], [1, ['s1'], file])
    for (const again of await Promise.all([1, 2].map((run) => repair('--save', `${file}.${run}`))))
      assert.equal(again.exitCode, 0, JSON.stringify(again))
    assert.deepEqual(await values(cluster), ['bcd', 'bcd'])
  }))

test('a repair stops if the kept replica has lost track of it', (t) =>
  withDifferences(t, async ({ cluster, repair }) => {
    cluster.router.admin.rebuildProgress = async () => undefined
    const untouched = cluster.replica('s2', SHARD)
    assert.deepEqual([(await repair()).exitCode, untouched?.isRetired], [1, false])
  }))

test('saves a write that another leader acknowledges during the repair', (t) =>
  withDifferences(t, async ({ cluster, repair, file }) => {
    await plant(cluster, 's1', 'late', 'missing key')
    beforeRebuild(cluster, 's1', async () => {
      await cluster.router.admin.transferLeader(SHARD, 's1')
      await cluster.client.put('late', 'only on s1', { ifAbsent: true })
    })
    assert.equal((await repair()).exitCode, 0)
    assert.ok(readFileSync(file, 'utf8').includes(btoa('only on s1')))
  }))

/** Overwrites the replicas on `targets` without comparing them afterwards. */
async function overwrite({ router: { admin } }: TestCluster, keep: string, ...targets: string[]): Promise<void> {
  for (const target of targets) {
    await poll('the start of the rebuild', WAIT_MS, () => admin.rebuild({ shard: SHARD, keep, target }))
    await poll('its end', WAIT_MS, async () => (await admin.rebuildProgress(SHARD, keep))?.state === 'finished')
  }
}

test('reports a finding that it clears, also outside the prefix', (t) =>
  withDifferences(t, async ({ cluster, check }) => {
    await check()
    await overwrite(cluster, 's1', 's3')
    const { exitCode, findings } = await check('--prefix', 'm')
    assert.deepEqual([exitCode, findings[1]?.cleared, findings[1]?.groups], [0, true, [['s1', 's2'], ['s3']]])
  }))

test('a repair fails if the kept copy has been overwritten', (t) =>
  withDifferences(t, async ({ cluster, check, repair }) => {
    await check()
    await overwrite(cluster, 's1', 's3')
    const { exitCode, findings } = await repair()
    assert.deepEqual([exitCode, findings[1]?.cleared], [1, true])
  }))

test('a repair that was interrupted after its last rebuild can be repeated', (t) =>
  withDifferences(t, async ({ cluster, check, repair }) => {
    await check()
    await overwrite(cluster, 's3', 's1', 's2')
    const { exitCode, findings } = await repair()
    assert.deepEqual([exitCode, findings[1]?.cleared], [0, true])
  }))

test('a repair clears the finding that an equal child of a split inherited', (t) =>
  withDifferences(t, async ({ cluster, check, repair }) => {
    await check()
    await cluster.split(SHARD, 'A')
    await cluster.mapped(SHARD)
    const { exitCode, findings } = await repair()
    assert.deepEqual([exitCode, findings[2]?.shard, findings[2]?.cleared], [0, SHARD, true])
  }))
