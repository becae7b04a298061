/** The cluster health summary and its recommended action. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { PLACEMENT_SHARD, type Shard, type ShardMap } from '../../../shard-map/index.ts'
import { Certificates } from '../../../src/diagnostics/certificates.ts'
import type { StatusDocument } from '../../../src/gateway/documents/index.ts'
import type { ClusterState, StoreState } from '../../../src/gateway/health/cluster-state.ts'
import { evaluateHealth } from '../../../src/gateway/health/evaluate.ts'
import { FINDINGS } from '../../../src/gateway/health/findings.ts'
import { errorValue, FlotillaError } from '../../../src/protocol/index.ts'
import { SERVER } from '../../support/certificates.ts'
import { realClock } from '../../support/clocks/real-clock.ts'
import { CONSISTENCY, MOVEMENTS } from '../../support/gateway/console-answers.ts'
import { startHarness } from '../../support/gateway/harness.ts'
import { ROOT } from '../../support/places.ts'

function shard(id: number, stores: readonly string[]): Shard {
  const replicas = stores.map((store, i) => ({ id: id * 10 + i, store, role: 'voter' as const }))
  return { id, start: String(id), end: String(id + 1), epoch: { membership: 1, range: 1 }, replicas }
}

/** `places`: the stores of each shard, from shard 2 on; the placement driver is on the first three stores. */
function stateOf(
  places: readonly string[],
  present: string,
  leaderless: readonly number[],
  isDriven = true,
): ClusterState {
  const stores = [...new Set(places.join('').replaceAll(' ', ''))].sort()
  const on = (letters: string): string[] => [...letters].map((letter) => `s-${letter}`)
  const map = {
    version: 1,
    placement: shard(PLACEMENT_SHARD, on(stores.slice(0, 3).join(''))),
    shards: places.map((letters, i) => shard(i + 2, on(letters))),
    stores: [],
  } as ShardMap
  const answers = stores.map((letter) => ({
    id: `s-${letter}`,
    answers: present.includes(letter),
    labels: {},
    disk: null,
    conditions: [],
  }))
  const observer = { id: 's-a', hasStore: true, network: undefined, conditions: [] }
  return {
    map,
    stores: answers,
    leaderless,
    driver: isDriven ? {} : undefined,
    network: [],
    feeds: [],
    backups: [],
    observer,
  }
}

function judge(...state: Parameters<typeof stateOf>) {
  return evaluateHealth(stateOf(...state))
}

/** Returns the finding codes and the tolerance of a cluster whose stores are in these zones; `-` is none. */
function inZones(places: readonly string[], zones: string, first: Partial<StoreState> = {}) {
  const state = stateOf(places, 'abcde', [])
  const stores = state.stores.map((store, i) => ({
    ...store,
    labels: zones[i] === '-' ? {} : { zone: zones.charAt(i) },
    ...(i === 0 && first),
  }))
  const { findings, tolerance }: Pick<StatusDocument, 'findings' | 'tolerance'> = evaluateHealth({ ...state, stores })
  return [findings?.map(({ code }) => code), tolerance?.stores, tolerance?.zone]
}

test('a decommission is a finding once its obstacle has stopped it', () => {
  const findings = (movements: typeof MOVEMENTS) =>
    evaluateHealth({ ...stateOf(['abc'], 'abc', []), movements }).findings.map(({ code, subject }) => [code, subject])
  assert.deepEqual(findings(MOVEMENTS), [['decommission-blocked', 's2']])
  assert.deepEqual(findings(MOVEMENTS.map((movement) => ({ ...movement, running: 1 }))), [])
})

test('a complete cluster is healthy and needs no action', () => {
  assert.deepEqual(judge(['abc', 'abc'], 'abc', []), {
    ok: true,
    health: 'healthy: every store answers and every shard has a leader',
    next: null,
    findings: [],
    tolerance: { stores: 1, zone: false, summary: 'tolerates the loss of any one store' },
    missing: [],
    underReplicated: [],
  })
})

test('one of three stores is down: everything is served, and every shard lacks a replica', () => {
  const { ok, health, next, missing, underReplicated } = judge(['abc', 'abc'], 'ab', [])
  assert.equal(ok, false)
  assert.equal(health, 'degraded: s-c does not answer; 3 shards lack a replica')
  assert.match(next ?? '', /^Everything is served.* Start s-c again.* `flotilla store decommission s-c -y`/)
  assert.deepEqual([missing, underReplicated], [['s-c'], [1, 2, 3]])
})

test('an outdated store counts as down, and is the subject of one finding', () => {
  const state = stateOf(['abc', 'abc'], 'abc', [])
  const conditions = [{ code: 'store-outdated', detail: 's-c runs release 0.6.0', peer: 's-c' }]
  const stores = state.stores.map((store) => (store.id === 's-c' ? store : { ...store, conditions }))
  const health = evaluateHealth({ ...state, stores })
  const { findings, tolerance, next }: Pick<StatusDocument, 'findings' | 'tolerance' | 'next'> = health
  assert.deepEqual(
    findings?.map(({ code, subject }) => `${code} ${subject}`),
    ['store-outdated s-c', 'under-replicated shards'],
  )
  assert.deepEqual([tolerance?.stores, health.missing, health.underReplicated], [0, ['s-c'], [1, 2, 3]])
  assert.equal(next, FINDINGS['store-outdated'][1])
})

test('a lost store means fewer copies only until its replicas have been replaced', () => {
  const before = stateOf(['abd', 'abc'], 'abc', [])
  assert.match(evaluateHealth(before).next ?? '', /^Everything is served, with fewer copies\./)
  const { map } = stateOf(['abc', 'abc'], 'abc', [])
  assert.match(evaluateHealth({ ...before, map }).next ?? '', /^Everything is served\. /)
})

test('two of three stores are down: names stores and shards, and says that one store suffices', () => {
  const { health, next, missing, underReplicated } = judge(['abc', 'abc'], 'a', [1, 2, 3], false)
  assert.equal(
    health,
    'degraded: s-b and s-c do not answer; all 2 shards (2-3) have no leader and can be neither written nor read safely; the placement driver does not answer',
  )
  assert.match(
    next ?? '',
    /^Start s-b and s-c again.* Any one of them is enough for every shard to be served\. .*`flotilla recover plan`\.$/,
  )
  assert.deepEqual(
    [missing, underReplicated],
    [
      ['s-b', 's-c'],
      [1, 2, 3],
    ],
  )
})

test('prioritises the stores that shards need for a quorum', () => {
  const places = ['abc', 'cde', 'abe', 'abd']
  const { health, next } = judge(places, 'abc', [3])
  assert.equal(
    health,
    'degraded: s-d and s-e do not answer; shard 3 has no leader and can be neither written nor read safely; 2 shards lack a replica',
  )
  assert.match(next ?? '', /^Start s-d and s-e again.* Any one of them is enough/)
  // Five replicas, four of them gone: two more are needed.
  assert.match(judge(['abcde'], 'a', [2]).next ?? '', /Any 2 of them are enough/)
  // Each of two shards waits for another store.
  assert.doesNotMatch(judge(['ab', 'ac'], 'a', [2, 3]).next ?? '', /enough/)
})

test('gives different advice if no store is missing', () => {
  const electing = judge(['abc', 'abc'], 'abc', [2])
  assert.match(electing.health, /^degraded: shard 2 has no leader/)
  assert.match(electing.next ?? '', /election.*`flotilla shard show 2`/)
  const repaired = judge(['abc', 'ab'], 'abc', [])
  assert.equal(repaired.health, 'degraded: 1 shard lacks a replica')
  assert.match(repaired.next ?? '', /`flotilla explain 3`/)
  const driverless = judge(['abc'], 'abc', [], false)
  assert.equal(driverless.health, 'degraded: the placement driver does not answer')
  assert.match(driverless.next ?? '', /^Reads and writes go on/)
})

test('truncates long lists', () => {
  const letters = 'abcdefghijklmnopqrst'
  const places = Array.from({ length: 40 }, () => letters)
  const odd = Array.from({ length: 20 }, (_, i) => 2 * i + 3)
  const { health } = judge(places, '', odd)
  assert.match(health, /s-a, s-b, s-c, s-d, s-e, s-f, s-g, s-h and 12 more do not answer/)
  assert.match(health, /20 of 40 shards \(3, 5, 7, 9, 11, 13, 15, 17 and more\) have no leader/)
})

test('the replication target is the configured one, not that of the existing voter sets', () => {
  assert.deepEqual(evaluateHealth({ ...stateOf(['a'], 'a', []), driver: { replicas: 3 } }).underReplicated, [1, 2])
  assert.equal(evaluateHealth({ ...stateOf(['abc', 'abcd'], 'abcd', []), driver: { replicas: 3 } }).ok, true)
})

test('a majority in one zone is a finding only if there are three zones', () => {
  assert.deepEqual(inZones(['abc', 'bcd'], 'xyzx'), [[], 1, true])
  assert.deepEqual(inZones(['abc', 'abd'], 'xyzx'), [['zone-majority'], 1, false])
  assert.deepEqual(inZones(['abc'], 'xxy'), [[], 1, false])
  assert.deepEqual(inZones(['abc'], 'xy-'), [[], 1, false])
})

test('a stalled or corrupt replica does not count towards the fault tolerance', () => {
  const having = (code: string, shards: number[] = []) =>
    inZones(['abc'], 'xyz', { conditions: [{ code, detail: '', shards }] })
  assert.deepEqual(having('disk-stalled'), [['disk-stalled'], 0, false])
  assert.deepEqual(having('replica-corrupt', [2]), [['replica-corrupt'], 0, false])
  assert.deepEqual(having('constructor'), [['constructor'], 1, true])
})

test('a certificate is reported before and after its expiry', () => {
  const daysBefore = (days: number) => {
    const clock = { ...realClock, wallMs: () => Date.UTC(2120, 0, 1 - days) }
    const certificates = new Certificates(undefined, () => SERVER, clock)
    return [certificates.metrics().flotilla_certificate_expiry_seconds[0]?.value, certificates.conditions()[0]?.code]
  }
  assert.deepEqual(daysBefore(15), [15 * 86_400, undefined])
  assert.deepEqual(daysBefore(1), [86_400, 'certificate-expiring'])
  assert.deepEqual(daysBefore(-1), [-86_400, 'certificate-expired'])
})

test('the manual lists each finding with its severity', () => {
  const page = readFileSync(`${ROOT}/docs/operations/health.md`, 'utf8')
  for (const [code, [severity]] of Object.entries(FINDINGS))
    assert(page.includes(`| \`${code}\` | ${severity} |`), code)
})

test('differing replicas make the cluster unhealthy, and so does not knowing whether there are any', async (t) => {
  const h = await startHarness(t)
  const statusWith = async (consistency: () => unknown): Promise<StatusDocument> => {
    h.router.onOperate = ({ what }) => (what === 'show-consistency' ? consistency() : { operators: [] })
    return (await h.ask('/admin/status')).json()
  }
  assert.equal((await statusWith(() => ({ ...CONSISTENCY, findings: [] }))).ok, true)
  const { ok, findings, health, consistency, tolerance } = await statusWith(() => CONSISTENCY)
  assert.deepEqual([ok, findings?.[0]?.code, consistency], [false, 'replicas-differ', CONSISTENCY])
  assert.match(health, /shard 2 \(s1, s2 \| s3\) and shard 3 .*no longer on s2/)
  assert.match(tolerance?.summary ?? '', /only right copy/)
  const unknown = await statusWith(() => {
    throw new FlotillaError(errorValue('TIMEOUT', 'no response'))
  })
  assert.deepEqual([unknown.ok, unknown.findings?.[0]?.code], [false, 'driver-unreachable'])
})

test('stores are named as lost only if they block a quorum and have no usable replica', () => {
  const advice = (ids: string, shards: readonly number[]): string => {
    const state = stateOf(['abc', 'abc'], 'abc', shards)
    const conditions = [{ code: 'replica-corrupt', detail: '', shards }]
    const stores = state.stores.map((store) => (ids.includes(store.id) ? { ...store, conditions } : store))
    return evaluateHealth({ ...state, stores }).next ?? ''
  }
  assert.match(advice('s-b s-c', [1, 2, 3]), /stop s-b, s-c, .*recover apply --lost s-b,s-c$/)
  assert.match(advice('s-b s-c', [2]), /recover plan/)
  assert.match(advice('s-a s-b s-c', [1, 2, 3]), /recover plan/)
  assert.doesNotMatch(advice('s-b', [1, 2, 3]), /recover/)
})

test('a rebuild is promised only if the shard has a leader', () => {
  const advice = (leaderless: readonly number[]): string => {
    const state = stateOf(['abc', 'abc'], 'abc', leaderless)
    const conditions = [{ code: 'replica-corrupt', detail: '', shards: [2] }]
    const stores = state.stores.map((store) => (store.id === 's-b' ? { ...store, conditions } : store))
    return evaluateHealth({ ...state, stores }).findings.find(({ code }) => code === 'replica-corrupt')?.advice ?? ''
  }
  assert.match(advice([2]), /cannot be rebuilt/)
  assert.match(advice([3]), /are rebuilt/)
})

test('differing configurations are a finding that does not block a rolling restart', () => {
  const driver = { differingSettings: [{ name: 'placement.replicas', stores: ['s-c'] }] }
  const { ok, findings } = evaluateHealth({ ...stateOf(['abc'], 'abc', []), driver })
  assert.deepEqual(
    [ok, ...findings.map(({ code, subject }) => [code, subject])],
    [true, ['settings-differ', 'placement.replicas']],
  )
})

test('a pending format names the stores that are down or do not read it, and does not block a rolling restart', () => {
  const formatOf = (present: string, ...reports: StoreState['formats'][]) => {
    const state = stateOf(['abc'], present, [])
    const stores = state.stores.map((store, index) => ({ ...store, formats: reports[index] }))
    const { ok, format, findings } = evaluateHealth({ ...state, stores })
    return [ok, format, findings.find(({ code }) => code === 'format-pending')?.subject]
  }
  const [current, next, restarted] = [
    { reads: 10, inUse: 10 },
    { reads: 12, inUse: 10 },
    { reads: 10, inUse: 1 },
  ]
  const pending = (...waitsFor: string[]) => ({ inUse: 10, pending: { format: 12, waitsFor } })
  assert.deepEqual(formatOf('abc', current, restarted, undefined), [true, { inUse: 10 }, undefined])
  assert.deepEqual(formatOf('abc', next, current, undefined), [true, pending('s-b', 's-c'), 's-b,s-c'])
  assert.deepEqual(formatOf('ab', next, next), [false, pending('s-c'), 's-c'])
  assert.deepEqual(formatOf('abc', next, next, next), [true, pending(), undefined])
})

test('a gateway without tokens is a finding only beside one that is known to require them', () => {
  const findingsOf = (policies: readonly StoreState['tokenPolicy'][], storeless?: StoreState['tokenPolicy']) => {
    const state = stateOf(['abc'], 'abc', [])
    const stores = state.stores.map((store, index) => ({ ...store, tokenPolicy: policies[index] }))
    const observer = { ...state.observer, ...(storeless && { id: 'gateway', hasStore: false, tokenPolicy: storeless }) }
    const { ok, findings } = evaluateHealth({ ...state, stores, observer })
    return [ok, ...findings.map(({ code, subject }) => `${code} ${subject}`)]
  }
  assert.deepEqual(findingsOf(['required', 'missing', undefined]), [false, 'tokens-missing s-b'])
  assert.deepEqual(findingsOf(['required', 'waived', 'required']), [true, 'tokens-waived s-b'])
  assert.deepEqual(findingsOf(['required', undefined, undefined]), [true])
  assert.deepEqual(findingsOf(['missing', 'waived', undefined]), [true])
  assert.deepEqual(findingsOf(['required'], 'missing'), [false, 'tokens-missing gateway'])
  assert.deepEqual(findingsOf(['missing'], 'required'), [false, 'tokens-missing s-a'])
})
