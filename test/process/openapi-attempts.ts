/** A valid and an invalid request for each route of a live four-store cluster, for `openapi-live.browsers.test.ts`. */
import assert from 'node:assert/strict'
import { encode } from '@msgpack/msgpack'
import { encodeBlock } from '../../src/chunks/binary-block.ts'
import { RecordPacker } from '../../src/chunks/records.ts'
import { connect } from '../../src/index.ts'
import { Collection } from '../../src/recipes/index.ts'
import { encodeToken } from '../../src/router/watch/watch-token.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import type { ProcessCluster } from '../support/process-cluster.ts'

export interface Attempt {
  readonly path: string
  readonly status: number
  /** The expected error code. */
  readonly code?: string
  /** Overrides the route's method. */
  readonly method?: string
  /** Text, bytes or a document. */
  readonly body?: string | object
  readonly headers?: Readonly<Record<string, string>>
}

export interface Pair {
  readonly good: Attempt
  readonly bad: Attempt
}

const INVALID = { status: 400, code: 'INVALID_ARGUMENT' }
const NO_STORE = { status: 404, code: 'STORE_NOT_FOUND' }
const NO_SHARD = { status: 404, code: 'SHARD_NOT_FOUND' }

/** Uses an unsupported method, for routes that have no other invalid request. */
function always(path: string, status = 200): Pair {
  return { good: { path, status }, bad: { path, method: 'PROPFIND', status: 405, code: 'METHOD_NOT_ALLOWED' } }
}

function pair(path: string, good: Partial<Attempt>, badPath: string, bad: Omit<Attempt, 'path'>): Pair {
  return { good: { path, status: 200, ...good }, bad: { path: badPath, ...bad } }
}

/** This cluster has no authentication, so it stores no tokens. */
const TOKEN_PAIRS = {
  showAccess: always('/access'),
  listTokens: always('/admin/tokens'),
  createToken: pair('/admin/tokens', { body: { name: 'a', role: 'read' }, status: 412 }, '/admin/tokens', {
    body: {},
    ...INVALID,
  }),
  revokeToken: always('/admin/tokens/none', 404),
}

/** `comparisons.releases.test.ts` covers a comparison that finds differences. */
const COMPARISON_PAIRS = {
  showConsistency: always('/admin/consistency'),
  startComparison: pair(
    '/admin/shards/2/comparisons',
    { body: {}, status: 202 },
    '/admin/shards/1/comparisons',
    INVALID,
  ),
  showComparison: always('/admin/comparisons/none', 410),
  listDifferences: always('/admin/comparisons/none/differences', 410),
  releaseComparison: always('/admin/comparisons/none', 204),
}

const ALIAS_PAIRS = {
  showStatusAlias: always('/status'),
  getPosition: pair('/changes/position', { body: {} }, '/changes/position', { body: { consistency: 'x' }, ...INVALID }),
  showUsage: pair('/usage', {}, '/usage?cursor=x', INVALID),
  promoteLearner: pair('/admin/shards/999/promote', { body: { store: 's1' }, ...NO_SHARD }, '/admin/shards/2/promote', {
    body: {},
    ...INVALID,
  }),
  takeSnapshotsAlias: pair('/snapshot?dry_run=true', { body: {} }, '/snapshot', { body: { shard: 'x' }, ...INVALID }),
}

const ORIGIN = encodeToken({ start: '', end: undefined }, [{ start: '', revision: 0 }])

function coordinationPairs(): Record<string, Pair> {
  const both = (path: string, body: object): Pair =>
    pair(path, { body }, path, { body: { ...body, priority: 1 }, ...INVALID })
  const lock = (name: string, body: object): Pair => both(`/locks/${name}`, { key: 'lock', ...body })
  const queue = (name: string, body = {}): Pair => both(`/queues/${name}`, { queue: 'jobs', ...body })
  const stale = { receipt: '1.1.1.1' }
  return {
    acquireLock: lock('acquire', { ttl: 1, wait: 10_000 }),
    renewLock: lock('renew', { token: 1 }),
    releaseLock: lock('release', { token: 1 }),
    abandonAcquire: lock('abandon', { request: 'r' }),
    pushJob: queue('push', { value: 'job' }),
    takeJobs: queue('take', { ttl: 60 }),
    completeJob: queue('done', stale),
    renewJob: queue('renew', stale),
    giveBackJob: queue('give-back', stale),
    abandonTake: queue('abandon', { request: 'r' }),
    cancelJob: queue('cancel', { id: 'none' }),
    purgeJobs: queue('purge', { state: 'dead' }),
    retryDeadLetters: queue('retry'),
    listDeadLetters: queue('dead-letters'),
    countJobs: queue('counts'),
    getQueueTime: queue('time'),
    failJob: queue('fail', { ...stale, error: 'no such mailbox' }),
    keepJobDefaults: queue('keep-defaults', { ...stale, defaults: '[]' }),
    listJobs: queue('jobs'),
    pauseQueue: queue('pause', { queue: 'paused' }),
    resumeQueue: queue('resume', { queue: 'paused' }),
    putSchedule: queue('schedule', { schedule: 'nightly', cron: '0 2 * * *', value: 'job' }),
    deleteSchedule: queue('unschedule', { schedule: 'none' }),
    listSchedules: queue('schedules'),
    describeQueue: queue('describe'),
    listQueues: both('/queues/list', {}),
  }
}

function collectionPairs(): Record<string, Pair> {
  const both = (name: string, fields: object): Pair => {
    const [path, body] = [`/collections/${name}`, { collection: 'records', ...fields }]
    return pair(path, { body }, path, { body: { ...body, priority: 1 }, ...INVALID })
  }
  return {
    getRecord: both('get', { id: 'stored' }),
    createRecord: both('create', { id: 'new', value: { n: 2 } }),
    putRecord: both('put', { id: 'new', value: { n: 3 } }),
    deleteRecord: both('del', { id: 'new' }),
    findRecord: both('find', { index: 'n', where: { n: 1 } }),
    listRecords: both('list', { limit: 1 }),
    countRecords: both('count', {}),
    createRecords: both('create-many', { collection: 'events', records: [{ id: '2', value: { tenant: 'a' } }] }),
    listGroups: both('groups', { collection: 'events', partition: 'a', total: 'all' }),
    getTotal: both('total', { collection: 'events', total: 'all' }),
    listPartitions: both('partitions', { collection: 'events' }),
    transact: pair('/transact', { body: { ops: [{ op: 'increment', key: 'sent' }] } }, '/transact', {
      body: { ops: [{ op: 'get' }] },
      ...INVALID,
    }),
  }
}

export async function attemptsOf(cluster: ProcessCluster): Promise<Readonly<Record<string, Pair>>> {
  await cluster.resumeScheduler('drain')
  for (const key of ['a', 'b', 'm']) {
    await cluster.http('s1', { method: 'PUT', path: `/kv/${key}`, body: `value of ${key}` })
  }
  let shards: { id: number; kind: string; leader: string | null; start?: string; replicas: { store: string }[] }[] = []
  await poll('every shard has a leader', 60_000, async () => {
    shards = ((await cluster.json('s1', '/admin/shards')) as { shards: typeof shards }).shards
    return shards.every(({ leader }) => leader !== null)
  })
  const shard = shards.find(({ kind }) => kind === 'data')
  assert.ok(shard !== undefined)
  const follower = shard.replicas.find(({ store }) => store !== shard.leader)?.store
  const without = cluster.ids.find((id) => !shard.replicas.some(({ store }) => store === id))
  assert.ok(follower !== undefined && without !== undefined)
  await using db = await connect(`http://${cluster.address('s1')}`)
  await new Collection(db, 'records', { indexes: { n: { fields: ['n'], unique: true } } }).put('stored', { n: 1 })
  await new Collection(db, 'events', { partitionBy: 'tenant', totals: { all: { by: [] } } }).put('1', { tenant: 'a' })
  const opened = await cluster.http('s1', { method: 'POST', path: '/snapshots', body: '{}' })
  const snapshot = JSON.parse(opened.body.toString('utf8')) as { id: string }
  const readable = await cluster.http('s1', { method: 'POST', path: '/snapshots', body: '{}' })
  const chunks = `/snapshots/${JSON.parse(readable.body.toString('utf8')).id}`
  const records = new RecordPacker()
  records.add('ingested', Uint8Array.of(1), 1, undefined)
  // Create a finished operator to query.
  const taken = await cluster.http('s1', { method: 'POST', path: '/admin/snapshot?wait=20s', body: '{}' })
  const operator = JSON.parse(taken.body.toString('utf8')) as { id: string }
  const hand = (what: string, good: object, bad: object): Pair =>
    pair(
      `/admin/shards/${shard.id}/${what}?dry_run=true`,
      { body: good },
      `/admin/shards/${shard.id}/${what}?dry_run=true`,
      { body: bad, ...INVALID },
    )
  return {
    ...dataAttempts('', 'a', '%zz'),
    ...dataAttempts('64', 'YQ', '!'),
    runCalls: pair('/calls', { body: encode({ calls: [['GET', '/kv/a', 5000, null, null, 0]] }) }, '/calls', {
      body: encode({ calls: [] }),
      ...INVALID,
    }),
    runTransaction: pair(
      '/txn',
      { body: { if: [{ key: 'a', exists: true }], then: [{ op: 'get', key: 'a' }] } },
      '/txn',
      { body: { if: [{ key: 'a' }], then: [] }, ...INVALID },
    ),
    takeSnapshot: pair('/snapshots', { status: 201, body: { prefix: 'a' } }, '/snapshots', {
      body: { prefix: 5 },
      ...INVALID,
    }),
    readChanges: pair('/changes', { body: { from: ORIGIN, to: ORIGIN } }, '/changes', { body: {}, ...INVALID }),
    readChunk: pair(`${chunks}/chunk`, {}, `${chunks}/chunk?format=xml`, INVALID),
    readChecksum: pair(`${chunks}/checksum`, {}, `${chunks}/checksum?start=b&end=a`, INVALID),
    discardSnapshotRange: pair(
      `${chunks}/range?start=y&end=z`,
      { status: 204 },
      `${chunks}/range?start=b&end=a`,
      INVALID,
    ),
    ingest: pair('/ingest', { body: encodeBlock(records.finish(), false) }, '/ingest', {
      body: 'no block',
      ...INVALID,
    }),
    ...coordinationPairs(),
    ...collectionPairs(),
    ...TOKEN_PAIRS,
    ...COMPARISON_PAIRS,
    ...ALIAS_PAIRS,
    executeCommand: pair('/machines/tally/t', { body: '1' }, '/machines/none/t', {
      body: '1',
      status: 404,
      code: 'MACHINE_NOT_FOUND',
    }),
    closeSnapshot: pair(`/snapshots/${snapshot.id}`, { status: 204 }, '/snapshots/nonsense', INVALID),
    raiseRevisions: pair(
      '/admin/revisions?dry_run=true',
      { status: 204, body: { above: 5 } },
      '/admin/revisions?dry_run=true',
      { body: { above: 'five' }, ...INVALID },
    ),
    listKeptRanges: always('/admin/kept-ranges'),
    keepRange: pair('/admin/kept-ranges', { body: { first: 'a', last: 'b', seconds: 1 } }, '/admin/kept-ranges', {
      body: { first: 'b', last: 'a', seconds: 1 },
      ...INVALID,
    }),
    reportRestore: pair(
      '/admin/restores',
      { status: 204, body: { phase: 'started', takenAt: '2026-01-31T12:00:00Z', mode: 'empty', keys: 1 } },
      '/admin/restores',
      { body: { phase: 'paused' }, ...INVALID },
    ),
    showRecovery: pair('/admin/recovery', {}, '/admin/recovery?list=s1', INVALID),
    recover: pair('/admin/recovery?dry_run=true', { body: { lost: [] } }, '/admin/recovery?dry_run=true', {
      body: { lost: 's1' },
      ...INVALID,
    }),
    watchKeys: pair('/watch?key=a&initial=true', {}, '/watch?from=nonsense', INVALID),
    listKeys: pair('/kv?limit=2', {}, '/kv?limit=0', INVALID),
    deleteKeys: pair('/kv?prefix=none', {}, '/kv', INVALID),
    runBatch: pair(
      '/batch',
      {
        body: {
          ops: [
            { op: 'put', key: 'c', value: 'v' },
            { op: 'get', key: 'c' },
            { op: 'get', key: 'none' },
            { op: 'delete', key: 'c' },
            { op: 'put', key: 'a', value: 'v', ifAbsent: true },
          ],
        },
      },
      '/batch',
      { body: { ops: [{ op: 'grow', key: 'c' }] }, ...INVALID },
    ),
    showStatus: always('/admin/status'),
    listAdminStores: always('/admin/stores'),
    listAdminNodes: always('/admin/nodes'),
    listNodes: always('/nodes'),
    showAdminStores: pair('/admin/stores/s1', {}, '/admin/stores/s9', NO_STORE),
    showAdminNodes: pair('/admin/nodes/s1', {}, '/admin/nodes/s9', NO_STORE),
    showNodes: pair('/nodes/s1', {}, '/nodes/s9', NO_STORE),
    ...storeAttempts('stores', 'Store', 's8', 's1'),
    ...storeAttempts('nodes', 'Node', 's7', 's2'),
    compactStore: pair('/admin/stores/s1/compact', { status: 202 }, '/admin/stores/s9/compact', NO_STORE),
    showStoreCompaction: pair('/admin/stores/s1/compact', {}, '/admin/stores/s9/compact', NO_STORE),
    listShards: pair('/admin/shards?limit=2', {}, '/admin/shards?limit=0', INVALID),
    lookupShard: pair('/admin/shards/lookup?key=a', {}, '/admin/shards/lookup', INVALID),
    showShard: pair(`/admin/shards/${shard.id}`, {}, '/admin/shards/999', NO_SHARD),
    transferLeader: hand('transfer-leader', { store: follower }, { store: 7 }),
    rebuildReplica: hand('rebuild', { keep: follower }, { keep: without }),
    showRebuild: pair(
      `/admin/shards/${shard.id}/rebuild?keep=${follower}`,
      {},
      '/admin/shards/999/rebuild?keep=s1',
      NO_SHARD,
    ),
    moveReplica: hand('move', { from: follower, to: without }, { from: follower }),
    addReplica: hand('add-replica', { store: without, role: 'learner' }, { store: without, role: 'king' }),
    removeReplica: pair(
      `/admin/shards/${shard.id}/remove-replica?dry_run=true`,
      { body: { store: follower }, ...INVALID },
      '/admin/shards/999/remove-replica?dry_run=true',
      { body: { store: follower }, ...NO_SHARD },
    ),
    splitShard: hand('split', { key: '!' }, { policy: 'taste' }),
    mergeShards: hand('merge', {}, { with: 'the next' }),
    compactShard: pair(`/admin/shards/${shard.id}/compact?wait=20s`, {}, '/admin/shards/999/compact', NO_SHARD),
    takeSnapshots: pair('/admin/snapshot', { body: {}, status: 202 }, '/admin/snapshot', {
      body: { shard: 'x' },
      ...INVALID,
    }),
    listOperators: always('/admin/operators'),
    showOperator: pair(`/admin/operators/${operator.id}`, {}, '/admin/operators/none', {
      status: 404,
      code: 'OPERATOR_NOT_FOUND',
    }),
    cancelOperator: pair(
      `/admin/operators/${operator.id}`,
      { status: 409, code: 'OPERATOR_CONFLICT' },
      '/admin/operators/none',
      { status: 404, code: 'OPERATOR_NOT_FOUND' },
    ),
    listSchedulers: always('/admin/schedulers'),
    pauseScheduler: pair('/admin/schedulers/merge/pause', { body: { seconds: 60 } }, '/admin/schedulers/merge/pause', {
      body: { seconds: 0 },
      ...INVALID,
    }),
    resumeScheduler: pair('/admin/schedulers/merge/resume', {}, '/admin/schedulers/none/resume', {
      status: 404,
      code: 'SCHEDULER_NOT_FOUND',
    }),
    rebalance: pair('/admin/rebalance?dry_run=true', {}, '/admin/rebalance?dry_run=maybe', INVALID),
    explain: pair(`/admin/explain?shard=${shard.id}`, {}, '/admin/explain?shard=999', NO_SHARD),
    showHot: always('/admin/hot'),
    showHeatMap: always('/admin/heatmap'),
    showConfig: always('/admin/config'),
    patchConfig: pair('/admin/config', { body: { placement: { downAfter: '6m' } } }, '/admin/config', {
      body: { placement: { downAfter: 'long' } },
      ...INVALID,
    }),
    showConfigHistory: always('/admin/config/history'),
    showLive: always('/livez'),
    showReady: always('/readyz'),
    showHealth: always('/health'),
    showIdentity: always('/identity'),
    showVersion: always('/version'),
    showMetrics: always('/metrics'),
    showStats: always('/stats'),
    profileCpu: pair('/debug/profile/cpu?seconds=1', {}, '/debug/profile/cpu?seconds=0', INVALID),
    profileHeap: pair('/debug/profile/heap?seconds=1', {}, '/debug/profile/heap?seconds=61', INVALID),
    makeSupportBundle: always('/debug/bundle'),
    debugRaft: pair(`/debug/raft/${shard.id}?store=${shard.leader}`, {}, '/debug/raft/999', NO_SHARD),
    listOpenSnapshots: always('/admin/snapshots'),
    listSlow: pair('/admin/slow?limit=5', {}, '/admin/slow?limit=0', INVALID),
    showHistory: pair('/admin/history?points=5', {}, '/admin/history?figures=mood', INVALID),
    listEvents: pair('/events?limit=5', {}, '/events?limit=0', INVALID),
    listCalls: pair('/rpc-log?limit=5', {}, '/rpc-log?format=xml', INVALID),
    showCallStats: pair('/rpc-log/stats', {}, '/rpc-log/stats?since=yesterday', INVALID),
    showConsole: always('/console'),
    findConsole: always('/console/', 308),
    showConsoleFile: pair('/console/main.js', {}, '/console/none.js', { status: 404, code: 'ROUTE_NOT_FOUND' }),
    showConsoleSubmodule: always('/console/parts/actions/action.js'),
    showConsoleModule: pair('/console/app/frame.js', {}, '/console/app/none.js', {
      status: 404,
      code: 'ROUTE_NOT_FOUND',
    }),
    describeRoutes: always('/openapi.json'),
    showDocs: always('/docs'),
  }
}

/** Of `/kv` and `/kv64`, which spell the key in different ways. */
function dataAttempts(suffix: '' | '64', key: string, malformed: string): Record<string, Pair> {
  const path = `/kv${suffix}/${key}`
  const bad = (more: Partial<Attempt> = {}): Attempt => ({ path: `/kv${suffix}/${malformed}`, ...INVALID, ...more })
  return {
    [`putKey${suffix}`]: {
      good: { path, body: 'v', status: 204 },
      bad: { path, body: 'v', headers: { 'If-None-Match': '*' }, status: 412, code: 'PRECONDITION_FAILED' },
    },
    [`postKey${suffix}`]: { good: { path, body: { value: 'v' }, status: 200 }, bad: bad({ body: { value: 'v' } }) },
    [`getKey${suffix}`]: {
      good: { path, headers: { Accept: 'application/json' }, status: 200 },
      bad: { path: `${path}${key}`, status: 404, code: 'KEY_NOT_FOUND' },
    },
    [`headKey${suffix}`]: { good: { path, status: 200 }, bad: bad() },
    [`deleteKey${suffix}`]: { good: { path, status: 204 }, bad: bad() },
  }
}

/**
 * Store administration under both route names. `stranger` is registered and forgotten; `member` is drained and
 * undrained.
 */
function storeAttempts(route: string, name: string, stranger: string, member: string): Record<string, Pair> {
  const at = (id: string, rest = ''): string => `/admin/${route}/${id}${rest}`
  const change = (what: string): Pair =>
    pair(at(member, `/${what}?dry_run=true`), {}, at('s9', `/${what}?dry_run=true`), NO_STORE)
  return {
    [`register${name}`]: pair(
      `/admin/${route}`,
      { body: { id: stranger, address: '127.0.0.1:1' }, status: 201 },
      `/admin/${route}`,
      { body: { id: 's1', address: '127.0.0.1:1' }, status: 409, code: 'OPERATOR_CONFLICT' },
    ),
    [`patch${name}`]: pair(at(member), { body: { labels: { rack: 'r1' } } }, at(member), {
      body: { labels: { rack: 1 } },
      ...INVALID,
    }),
    [`forget${name}`]: pair(at(stranger), {}, at('s1'), { status: 409, code: 'OPERATOR_CONFLICT' }),
    [`drain${name}`]: pair(at(member, '/drain?wait=20s'), {}, at('s9', '/drain'), NO_STORE),
    [`decommission${name}`]: change('decommission'),
    [`recommission${name}`]: pair(at(member, '/recommission?wait=20s'), {}, at('s9', '/recommission'), NO_STORE),
    // An alias. The store is already undrained.
    [`undrain${name}`]: pair(
      at(member, '/undrain'),
      { status: 409, code: 'OPERATOR_CONFLICT' },
      at('s9', '/undrain'),
      NO_STORE,
    ),
  }
}
