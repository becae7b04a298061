/**
 * Random messages, requests and replies for property tests: every kind, with the corners of every field.
 */
import * as fc from 'fast-check'
import { DISK_STATES, LIMITS } from '../../../src/base/index.ts'
import type { KvOperationResult, KvResult, LockConflict } from '../../../src/machine/index.ts'
import {
  type Change,
  DIAGNOSTICS_TOPICS,
  ERROR_TABLE,
  type ErrorCode,
  type ErrorValue,
  isLinearizableRead,
  type MembershipStep,
  type Reply,
  type Request,
  type StoreInstance,
  type SupportItem,
  UNREAD,
} from '../../../src/protocol/index.ts'
import type { Entry, MembershipState, Message } from '../../../src/raft/index.ts'
import { compareReply, compareRequest } from './comparison-arbitraries.ts'
import { attempt, preparedPart } from './machine-arbitraries.ts'
import { key as boundKey, history, store } from './map-arbitraries.ts'
import { operate, settings } from './operate-arbitraries.ts'
import { recoveryStep, survey } from './recovery-arbitraries.ts'

export const u48 = fc.oneof(
  fc.nat(9),
  fc.maxSafeNat().map((n) => n % 2 ** 48),
  fc.constantFrom(2 ** 32, 2 ** 48 - 1),
)
const u32 = fc.oneof(fc.nat(9), fc.integer({ min: 0, max: 0xffff_ffff }))
const atLeastOne = u32.map((number) => Math.max(1, number))
const u53 = fc.oneof(fc.nat(9), fc.maxSafeNat(), fc.constant(Number.MAX_SAFE_INTEGER))
const measure = fc.oneof(
  fc.nat(),
  fc.double({ min: 0, max: 1e15, noNaN: true }).map((n) => (n === 0 ? 0 : n)),
)
const bytes = fc.uint8Array({ maxLength: 40 })
const key = boundKey.filter((text) => text.length > 0)

const replicas = fc
  .uniqueArray(
    u48.filter((id) => id > 0),
    { maxLength: 5 },
  )
  .map((ids) => ids.sort((a, b) => a - b))
export const membership: fc.Arbitrary<MembershipState> = fc.record({
  voters: replicas,
  votersOutgoing: replicas,
  learners: replicas,
  learnersNext: replicas,
  autoLeave: fc.boolean(),
})

const entryType = fc.constantFrom<Entry['type']>('normal', 'membership', 'membership-v1', 'shard')
const proposals = fc.array(fc.record({ type: entryType, data: bytes }), { maxLength: 4 })
const addressed = { from: u48, to: u48, term: u48 }

export const message: fc.Arbitrary<Message> = fc.oneof(
  fc.record({
    type: fc.constantFrom('RequestVote' as const, 'PreVote' as const),
    ...addressed,
    lastLogIndex: u48,
    lastLogTerm: u48,
    leadershipTransfer: fc.boolean(),
  }),
  fc.record({
    type: fc.constantFrom('RequestVoteReply' as const, 'PreVoteReply' as const),
    ...addressed,
    granted: fc.boolean(),
    commitIndex: u48,
    commitTerm: u48,
  }),
  fc
    .record({
      type: fc.constant('AppendEntries' as const),
      ...addressed,
      prevLogIndex: u48,
      prevLogTerm: u48,
      entries: fc.array(fc.record({ term: u48, type: entryType, data: bytes }), { maxLength: 4 }),
      leaderCommit: u48,
    })
    .map((append) => ({
      ...append,
      entries: append.entries.map((entry, i) => ({ index: append.prevLogIndex + 1 + i, ...entry })),
    })),
  fc.record({
    type: fc.constant('AppendEntriesReply' as const),
    ...addressed,
    index: u48,
    rejected: fc.boolean(),
    hintIndex: u48,
    hintTerm: u48,
  }),
  fc.record({ type: fc.constant('Heartbeat' as const), ...addressed, commitIndex: u48, readId: u53 }),
  fc.record({ type: fc.constant('HeartbeatReply' as const), ...addressed, readId: u53 }),
  // It has no term of its own.
  fc.record({
    type: fc.constant('ReadIndex' as const),
    ...addressed,
    term: fc.constant(0),
    readId: u53,
    senderTerm: u48,
  }),
  fc.record({
    type: fc.constant('InstallSnapshot' as const),
    ...addressed,
    snapshot: fc.record({ index: u48, term: u48, membership }),
  }),
  fc.record({ type: fc.constant('TimeoutNow' as const), ...addressed }),
  fc.record({ type: fc.constant('TransferLeader' as const), ...addressed, transferee: u48 }),
  fc.record({ type: fc.constant('Propose' as const), ...addressed, entries: proposals }),
  fc.record({ type: fc.constant('ReadIndexReply' as const), ...addressed, readId: u53, index: u48 }),
)

const consistency = fc.constantFrom('linearizable' as const, 'stale' as const)
const routed = { shard: u48, rangeEpoch: u32 }
const map = history.map((maps) => maps.at(-1) ?? { version: 0, placement: undefined, shards: [], stores: [] })
const shards = map.map((map) => map.shards)
const storeInfo = fc
  .record({ id: fc.string(), zone: fc.string() })
  .map(({ id, zone }) => store(id, { zone, __proto__: 'x' }))
const epoch = fc.record({ membership: u32, range: u32 })
const oneShard = shards.filter((list) => list.length > 0).map((list) => list[0] as (typeof list)[number])
const stores = fc.array(fc.string(), { maxLength: 3 })
const membershipStep: fc.Arbitrary<MembershipStep> = fc.oneof(
  fc.record({ kind: fc.constant('add-learner' as const), store: fc.string(), replica: u48 }),
  fc.record({
    kind: fc.constant('enter-joint' as const),
    promote: stores,
    demote: stores,
    lagEntriesMax: u48,
    votersMin: fc.nat(9),
  }),
  fc.record({ kind: fc.constant('leave-joint' as const) }),
  fc.record({ kind: fc.constant('remove-learner' as const), store: fc.string() }),
)
const shardRequest: fc.Arbitrary<Request> = fc.oneof(
  fc.record({ kind: fc.constant('change-membership' as const), shard: u48, epoch, step: membershipStep }),
  fc.record({
    kind: fc.constant('split' as const),
    shard: u48,
    epoch,
    cuts: fc.array(fc.record({ key: boundKey, shard: u48, replicas: fc.array(u48, { maxLength: 5 }) }), {
      maxLength: 3,
    }),
  }),
  fc.record({
    kind: fc.constantFrom('prepare-merge' as const, 'rollback-merge' as const),
    shard: u48,
    epoch,
    target: oneShard,
  }),
  fc.record({ kind: fc.constant('commit-merge' as const), shard: u48, epoch, source: oneShard }),
  fc.record({ kind: fc.constant('fence-merge' as const), shard: u48, epoch, source: u48 }),
)
const config = fc
  .record({ version: u53, settings })
  .map(({ version, settings }) => ({ version, settings: new Map(settings) }))
const load = fc.record({ readsPerSecond: measure, writesPerSecond: measure })
const leaders = fc.dictionary(fc.nat(99).map(String), fc.string()) as fc.Arbitrary<Record<number, string>>

/**
 * As bytes carry it: without negative zero, and without the one field name that no reader takes. Names that get into
 * documents start with a letter or digit.
 */
const documentValue = fc
  .jsonValue({ maxDepth: 4 })
  .map((value) => JSON.parse(JSON.stringify(value), withoutPrototype) as unknown)

function withoutPrototype(_name: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  return Object.fromEntries(Object.entries(value).filter(([name]) => name !== '__proto__'))
}

/** Without extensions. */
export const bareRequest: fc.Arbitrary<Request> = fc.oneof(
  fc.record({ kind: fc.constant('write' as const), ...routed, command: bytes }),
  fc.record({ kind: fc.constant('get' as const), ...routed, consistency, keys: fc.array(key, { maxLength: 5 }) }),
  fc.record({
    kind: fc.constant('scan' as const),
    ...routed,
    consistency,
    start: boundKey,
    end: fc.option(boundKey, { nil: undefined }),
    reverse: fc.boolean(),
    keysOnly: fc.boolean(),
    itemsMax: atLeastOne,
    bytesMax: atLeastOne,
  }),
)

const unseen = fc.integer({ min: 1, max: 2 ** 32 - 1 })
const voucher = fc.option(fc.record({ replica: u48, term: u53, unseen }, { requiredKeys: ['replica', 'term'] }), {
  nil: undefined,
})

const ticket = fc.record({
  id: u32,
  isReturning: fc.boolean(),
  startedMs: u48,
  ageMs: u32,
  remainingMs: u32,
  workMs: u32,
})

export const hotRequest: fc.Arbitrary<Request> = fc
  .tuple(bareRequest, voucher, fc.boolean(), ticket, fc.boolean())
  .map(([bare, word, isAsked, ticket, isDeferrable]) => {
    if (bare.kind === 'write') {
      const origin = { start: '', end: '\xff'.repeat(255), token: 'app' }
      const write = isAsked ? ({ ...bare, withPlace: true, origin, ticket, isOverdue: true } as const) : bare
      return isDeferrable ? { ...write, isDeferrable, usesReserve: true, isControl: true, tokenName: 'app' } : write
    }
    const request = isAsked && (bare.kind === 'get' || bare.kind === 'scan') ? { ...bare, withTtls: true } : bare
    if (!isLinearizableRead(request)) return request
    const sequel = request.kind === 'get' && isDeferrable ? { ...request, confirmedBy: 's1' } : request
    return word === undefined ? sequel : { ...sequel, voucher: word }
  })

const shardHealth = {
  samples: fc.array(fc.record({ key, hits: fc.nat() }), { maxLength: 5 }),
  hotKeys: fc.array(fc.record({ key, readsPerSecond: measure, writesPerSecond: measure }), { maxLength: 5 }),
  silent: fc.array(fc.record({ store: fc.string(), silentMs: measure }), { maxLength: 3 }),
  behind: fc.array(fc.string(), { maxLength: 3 }),
  mergingInto: fc.option(fc.nat(), { nil: undefined }),
  isSequential: fc.option(fc.boolean(), { nil: undefined }),
  isTentative: fc.option(fc.boolean(), { nil: undefined }),
}

const written = fc.option(bytes, { nil: undefined })
export const change: fc.Arbitrary<Change> = fc.record({
  key,
  revision: u53,
  value: written,
  isExpired: fc.boolean(),
  previous: written,
})

const span = fc.record({ start: boundKey, end: fc.option(boundKey, { nil: undefined }) })
const position = fc.record({
  start: boundKey,
  revision: fc.oneof(
    fc.constant(UNREAD),
    u53.filter((n) => n < Number.MAX_SAFE_INTEGER),
  ),
})

const shardsAsked = fc.array(fc.record({ shard: u48, rangeEpoch: u32 }), { maxLength: 4 })

export const coldRequest: fc.Arbitrary<Request> = fc.oneof(
  fc.record({
    kind: fc.constant('changes' as const),
    ...routed,
    feed: u48,
    withPrevious: fc.boolean(),
    bytesMax: u32,
    waitMs: u32,
    after: fc.array(position, { maxLength: 4 }),
    spans: fc.array(span, { maxLength: 4 }),
  }),
  span.chain((range) =>
    fc.record({
      kind: fc.constant('list' as const),
      ...routed,
      start: fc.constant(range.start),
      end: fc.constant(range.end),
      itemsMax: atLeastOne,
      bytesMax: atLeastOne,
    }),
  ),
  fc.record({ kind: fc.constant('admit-barrier' as const), shards: shardsAsked }),
  fc.record({ kind: fc.constant('await-barrier' as const), shard: u48 }),
  fc.record({ kind: fc.constant('await-barrier' as const), shard: u48, ticket }),
  fc.record({ kind: fc.constant('end-drain' as const), round: u32 }),
  fc.record({ kind: fc.constant('drain' as const), shards: shardsAsked, round: u32 }),
  span.chain((range) =>
    fc.record(
      {
        kind: fc.constant('pin' as const),
        shards: shardsAsked,
        start: fc.constant(range.start),
        end: fc.constant(range.end),
        restMs: u32,
        round: u32,
        furtherViews: u32,
      },
      { requiredKeys: ['kind', 'shards', 'start', 'end', 'restMs'] },
    ),
  ),
  fc.record({
    kind: fc.constant('view' as const),
    view: u53,
    step: fc.constantFrom('release' as const, 'touch' as const, 'close' as const),
  }),
  fc.record({
    kind: fc.constant('usage' as const),
    shard: u48,
    rangeEpoch: fc.nat(),
    prefix: key,
    start: key,
    end: fc.option(key, { nil: undefined }),
  }),
  fc.record(
    { kind: fc.constant('admit-ingest' as const), bytes: fc.nat(1_000_000), shard: fc.nat(1_000) },
    { requiredKeys: ['kind', 'bytes'] },
  ),
  compareRequest,
  fc.record({ kind: fc.constant('compact-store' as const), starts: fc.boolean() }),
  fc.record({
    kind: fc.constant('revisions' as const),
    shards: fc.array(fc.record({ shard: fc.nat(), rangeEpoch: fc.nat() })),
    start: fc.constantFrom('', 'a'),
    end: fc.constantFrom(undefined, 'z'),
    isLinearizable: fc.boolean(),
  }),
  fc.record({
    kind: fc.constant('export-view' as const),
    view: u53,
    start: key,
    end: fc.option(key, { nil: undefined }),
    encoding: fc.constantFrom('ndjson' as const, 'binary' as const, 'checksum' as const),
    isPaced: fc.boolean(),
  }),
  span.chain((range) =>
    fc.record({
      kind: fc.constant('discard-view-range' as const),
      view: u53,
      start: fc.constant(range.start),
      end: fc.constant(range.end),
    }),
  ),
  fc.record({ kind: fc.constant('read-view' as const), view: u53, keys: fc.array(key, { maxLength: 5 }) }),
  span.chain((range) =>
    fc.record({
      kind: fc.constant('scan-view' as const),
      view: u53,
      start: fc.constant(range.start),
      end: fc.constant(range.end),
      reverse: fc.boolean(),
      keysOnly: fc.boolean(),
      itemsMax: atLeastOne,
      bytesMax: atLeastOne,
    }),
  ),
  fc.record({
    kind: fc.constant('rebuild' as const),
    shard: fc.nat(),
    epoch: fc.record({ membership: fc.nat(), range: fc.nat() }),
    step: fc.oneof(
      fc.record({ kind: fc.constant('inspect' as const) }),
      fc.record({ kind: fc.constantFrom('end-watches' as const, 'set-floor' as const), revision: u48 }),
      fc.record({ kind: fc.constant('start' as const), target: fc.option(fc.string(), { nil: undefined }) }),
      fc.record({ kind: fc.constant('release' as const), target: fc.string(), revision: u48 }),
    ),
  }),
  fc.record({ kind: fc.constant('identify' as const), store: fc.string() }),
  fc.record({
    kind: fc.constant('recall' as const),
    what: fc.constantFrom(...DIAGNOSTICS_TOPICS),
    query: documentValue,
  }),
  fc.record({ kind: fc.constant('recover' as const), step: recoveryStep }),
  fc.record({ kind: fc.constant('locks' as const), ...routed }),
  attempt.chain(({ id, home }) =>
    fc.record({
      kind: fc.constant('decision' as const),
      ...routed,
      primaryKey: fc.constant(home),
      id: fc.constant(id),
    }),
  ),
  fc.record({ kind: fc.constant('map' as const), since: u53 }),
  fc.record({ kind: fc.constant('map' as const), since: u53, isConfirmed: fc.constant(true as const) }),
  fc.record({
    kind: fc.constant('map' as const),
    since: u53,
    isConfirmed: fc.constant(true as const),
    cachedMap: fc.string(),
  }),
  fc.record({ kind: fc.constant('describe' as const), shards: fc.array(u48) }),
  fc.record({ kind: fc.constant('describe' as const), shards: fc.array(u48), leadersOnly: fc.constant(true as const) }),
  fc.record({
    kind: fc.constantFrom('describe-replica' as const, 'read-shard' as const),
    shard: u48,
  }),
  fc.record({
    kind: fc.constant('find-middle' as const),
    shard: u48,
    by: fc.constantFrom('size' as const, 'load' as const),
  }),
  shardRequest,
  fc.record({ kind: fc.constant('transfer-leader' as const), shard: u48, store: fc.string() }),
  fc.record({ kind: fc.constant('placement-status' as const) }),
  fc.record({ kind: fc.constant('placement-status' as const), cachedMap: fc.string() }),
  fc.record({ kind: fc.constant('allocate-ids' as const), count: fc.nat(LIMITS.idsPerRequestMax) }),
  fc.record({ kind: fc.constant('operate' as const), request: operate }),
  fc.record({ kind: fc.constant('learn-settings' as const), config }),
  fc.record({ kind: fc.constant('cached-settings' as const) }),
  fc.record({ kind: fc.constant('store-leaves' as const), store: fc.string(), isBack: fc.boolean() }),
  fc.record({
    kind: fc.constant('store-room' as const),
    store: fc.string(),
    state: fc.constantFrom(...DISK_STATES),
    bytes: fc.array(fc.tuple(u48, measure)),
  }),
  fc.record({ kind: fc.constant('upkeep' as const), compact: fc.option(u48, { nil: undefined }) }),
  fc.record({
    kind: fc.constant('store-heartbeat' as const),
    heartbeat: fc.record({
      info: storeInfo,
      sequence: u53,
      full: fc.boolean(),
      mapVersion: u53,
      replicas: fc.nat(),
      bytes: measure,
      uptimeSeconds: measure,
      led: fc
        .tuple(shards, fc.record({ term: u48, bytes: measure, keys: measure, load, ...shardHealth }))
        .map(([shards, rest]) => shards.map((shard) => ({ shard, ...rest }))),
      noLongerLed: fc.array(u48),
      snapshots: fc.nat(),
      capacityBytes: measure,
      availableBytes: measure,
      damaged: fc.array(u48),
      configVersion: u53,
      reserveBytes: measure,
      diskState: fc.constantFrom(...DISK_STATES),
      formats: fc.option(fc.record({ reads: fc.nat(), marked: fc.nat() }), { nil: undefined }),
      startupSettings: fc.option(
        fc.oneof(fc.nat(), fc.string()).map((value) => new Map([['placement.name', value]])),
        { nil: undefined },
      ),
      isLogDisk: fc.option(fc.boolean(), { nil: undefined }),
      storedBytes: fc.option(u48, { nil: undefined }),
      syncMs: fc.option(fc.float({ min: 0, max: 1e6, noNaN: true }), { nil: undefined }),
      time: fc.option(
        fc.record({
          isUsed: fc.boolean(),
          bounds: fc.option(fc.record({ low: u53, high: u53 }), { nil: undefined }),
        }),
        { nil: undefined },
      ),
    }),
  }),
)

const disk = fc.option(
  fc.record({
    capacityBytes: measure,
    availableBytes: measure,
    reserveBytes: measure,
    state: fc.constantFrom(...DISK_STATES),
  }),
  { nil: undefined },
)

const operationResult: fc.Arbitrary<KvOperationResult> = fc.oneof(
  fc.record({ kind: fc.constant('put' as const), revision: u53 }),
  fc.record({ kind: fc.constant('delete' as const), deleted: fc.boolean(), revision: u53 }),
  fc.record({ kind: fc.constant('touch' as const), found: fc.boolean(), revision: u53 }),
  fc.record({ kind: fc.constant('get' as const), found: fc.constant(false as const) }),
  fc.record({ kind: fc.constant('get' as const), found: fc.constant(true as const), value: bytes, revision: u53 }),
  fc.record({ kind: fc.constant('condition-failed' as const), revision: fc.option(u53, { nil: undefined }) }),
)

const results = fc.array(operationResult, { maxLength: 5 })
const lock: fc.Arbitrary<LockConflict> = fc.record({
  key,
  holder: fc
    .record({ attempt, part: fc.nat(0xffff), number: u53 })
    .map(({ attempt, part, number }) => ({ ...attempt, part, number })),
})

const result: fc.Arbitrary<KvResult> = fc.oneof(
  fc.record({ kind: fc.constant('operations' as const), results }),
  fc.record({
    kind: fc.constant('aborted' as const),
    index: fc.nat(999),
    revision: fc.option(u53, { nil: undefined }),
  }),
  fc.record({ kind: fc.constant('delete-range' as const), deleted: fc.nat(512), more: fc.boolean() }),
  fc.record({ kind: fc.constant('stale-epoch' as const) }),
  fc.record({
    kind: fc.constant('range-deleted' as const),
    deleted: fc.nat(512),
    next: fc.option(boundKey, { nil: undefined }),
  }),
  fc.record({ kind: fc.constant('key-reused' as const) }),
  fc.record({ kind: fc.constant('late' as const), clockMs: u48 }),
  fc.record({ kind: fc.constant('conflict' as const), index: fc.nat(2_000) }),
  fc.record({ kind: fc.constant('prepared' as const), number: u53, results }),
  fc.record({ kind: fc.constant('decided' as const), isCommitted: fc.boolean(), clockMs: u48, results }),
  fc.record({
    kind: fc.constant('finished' as const),
    isHeld: fc.boolean(),
    written: fc.array(fc.record({ key, revision: u53 }), { maxLength: 4 }),
  }),
  lock.chain((met) => fc.constantFrom({ kind: 'busy' as const, ...met }, { kind: 'locked' as const, ...met })),
  fc.record({ kind: fc.constant('locks-full' as const) }),
  fc.record({ kind: fc.constant('malformed' as const), reason: fc.string({ unit: 'grapheme-ascii' }) }),
)

export const errorOf: fc.Arbitrary<ErrorValue> = fc.record(
  {
    code: fc.constantFrom(...(Object.keys(ERROR_TABLE) as ErrorCode[])),
    message: fc.string({ unit: 'grapheme' }),
    outcome: fc.constantFrom('none' as const, 'applied' as const, 'unknown' as const),
    retryable: fc.boolean(),
    shard: u48,
    leader: fc.string(),
    hint: fc.string(),
    reason: fc.constantFrom('upgrade-required', 'too-many-shards'),
    revision: fc.option(u53),
    index: fc.nat(999),
    shards,
    lock,
  },
  { requiredKeys: ['code', 'message', 'outcome', 'retryable'] },
)

const answered = {
  timing: fc.record({ raftMs: measure, applyMs: measure }),
  epoch: fc.record({ membership: u32, range: u32 }),
}
const expiresInSeconds = fc.integer({ min: 0, max: 1_000_000_001 })
const found = fc.record({ value: bytes, revision: u53, expiresInSeconds }, { requiredKeys: ['value', 'revision'] })
const item = fc.record(
  { key, value: bytes, revision: u53, expiresInSeconds },
  { requiredKeys: ['key', 'value', 'revision'] },
)

const items = fc.array(fc.record({ key, value: bytes, revision: u53 }), { maxLength: 5 })

export const hotReply: fc.Arbitrary<Reply> = fc.oneof(
  fc.record({
    kind: fc.constant('changes' as const),
    more: fc.boolean(),
    sections: fc.array(
      span.chain(({ start, end }) =>
        fc.record({ start: fc.constant(start), end: fc.constant(end), revision: u53, changes: bytes }),
      ),
      { maxLength: 3 },
    ),
  }),
  fc.record({ kind: fc.constant('list' as const), more: fc.boolean(), revision: u53, items }),
  fc.record({ kind: fc.constant('view-items' as const), more: fc.boolean(), items: fc.array(item, { maxLength: 5 }) }),
  fc.record({ kind: fc.constant('write' as const), result, ...answered }),
  fc.record({
    kind: fc.constant('get' as const),
    values: fc.array(fc.option(found, { nil: undefined }), { maxLength: 5 }),
    ...answered,
    stalenessMs: measure,
  }),
  fc.record({
    kind: fc.constant('scan' as const),
    items: fc.array(item, { maxLength: 5 }),
    more: fc.boolean(),
    ...answered,
    stalenessMs: measure,
  }),
)

export const life: fc.Arbitrary<StoreInstance> = fc.record({
  store: fc.string(),
  incarnation: fc.string(),
  session: u53,
  generation: u32,
  hasData: fc.boolean(),
  processInfo: fc.record({ host: fc.string(), directory: fc.string(), pid: u32, sinceMs: u48 }),
})

export const coldReply: fc.Arbitrary<Reply> = fc.oneof(
  fc.record({ kind: fc.constant('survey' as const), survey }),
  fc.record({ kind: fc.constant('identity' as const), instance: fc.option(life, { nil: undefined }) }),
  fc.record({ kind: fc.constant('error' as const), error: errorOf }),
  fc.record({ kind: fc.constant('done' as const) }),
  fc.record({ kind: fc.constant('turn' as const), gainedMs: u32, invalidated: fc.option(u32, { nil: undefined }) }),
  fc.record({ kind: fc.constant('cached-settings' as const), config }),
  fc.record({ kind: fc.constant('locks' as const), locks: fc.array(lock, { maxLength: 3 }) }),
  fc.record({
    kind: fc.constant('decision' as const),
    clockMs: u48,
    decision: fc.oneof(
      fc.constant(undefined),
      fc.constant({ isCommitted: false as const }),
      fc.record({ isCommitted: fc.constant(true as const), parts: fc.array(preparedPart, { maxLength: 3 }) }),
    ),
  }),
  fc.record({
    kind: fc.constant('view-chunk' as const),
    more: fc.boolean(),
    keys: fc.nat(),
    rawBytes: fc.nat(),
    checksum: u53,
    first: key,
    last: key,
    bytes: fc.uint8Array(),
  }),
  fc.record({
    kind: fc.constant('pinned' as const),
    view: u53,
    revision: u53,
    spans: fc.array(span, { maxLength: 4 }),
  }),
  fc.record({
    kind: fc.constant('pinned' as const),
    view: u53,
    revision: u53,
    spans: fc.array(span, { maxLength: 4 }),
    cut: fc.record({ clusterMs: u48, shards: fc.array(fc.record({ start: key, revision: u53 }), { maxLength: 4 }) }),
    furtherViews: fc.array(u53, { maxLength: 4 }),
  }),
  fc.record({ kind: fc.constant('allocate-ids' as const), first: u48 }),
  fc.record({
    kind: fc.constant('operate' as const),
    answer: fc.oneof(
      fc.record({ ok: fc.constant(true as const), document: documentValue }),
      fc.record({ ok: fc.constant(false as const), error: errorOf }),
    ),
  }),
  fc.record({ kind: fc.constant('map' as const), map: fc.option(map, { nil: undefined }), leaders }),
  fc.record({ kind: fc.constant('describe-replica' as const), replica: documentValue }),
  fc.record({
    kind: fc.constant('store-heartbeat' as const),
    answer: fc.record({
      resend: fc.boolean(),
      map: fc.option(map, { nil: undefined }),
      leaders,
      config: fc.option(config, { nil: undefined }),
      snapshotBytesPerSecond: fc.option(fc.integer({ min: 1 }), { nil: undefined }),
      formats: fc.option(fc.record({ mark: fc.nat(), blockedReason: fc.option(fc.string(), { nil: undefined }) }), {
        nil: undefined,
      }),
      timeMs: fc.option(u53, { nil: undefined }),
      repairBytesPerSecond: fc.option(fc.nat(), { nil: undefined }),
    }),
  }),
  fc
    .record({
      kind: fc.constant('describe' as const),
      store: fc.record({
        info: storeInfo,
        replicas: fc.nat(),
        leaders: fc.nat(),
        bytes: measure,
        load,
        lag: fc.dictionary(fc.string(), fc.nat()),
        uptimeSeconds: measure,
        notReady: fc.array(fc.string()),
        disk,
        isSized: fc.boolean(),
        tokenPolicy: fc.constantFrom('required', 'waived', 'missing'),
        formats: fc.record({ reads: fc.nat(), inUse: fc.nat() }),
      }),
      shards: fc
        .tuple(
          shards,
          fc.record({
            leader: fc.option(fc.string(), { nil: undefined }),
            term: u48,
            commitIndex: u48,
            appliedIndex: u48,
            replicas: fc.array(
              fc.record({
                store: fc.string(),
                role: fc.constantFrom('voter' as const, 'learner' as const),
                matchIndex: fc.option(u48),
                state: fc.constantFrom('probe' as const, 'replicate' as const, 'snapshot' as const, null),
              }),
            ),
            bytes: measure,
            keys: measure,
            load,
            absorbed: fc.array(u48),
            isSized: fc.boolean(),
          }),
        )
        .map(([shards, rest]) => shards.map((shard, i) => ({ shard, ...rest, merging: shards[i + 1] }))),
      followed: fc.array(
        fc.record({
          shard: u48,
          term: u48,
          commitIndex: u48,
          appliedIndex: u48,
          size: fc.option(fc.record({ bytes: measure, keys: measure }), { nil: undefined }),
          leaderlessMs: measure,
        }),
      ),
      terms: fc.array(fc.record({ shard: u48, term: u48 })),
    })
    .chain(({ terms, ...reply }) => fc.constantFrom<Reply>(reply, { ...reply, terms })),
  fc.record({ kind: fc.constant('shards' as const), shards }),
  fc.record({
    kind: fc.constant('rebuild' as const),
    revision: u48,
    isKept: fc.boolean(),
    latest: fc.option(
      fc.record({
        target: fc.string(),
        state: fc.constantFrom('running', 'finished', 'failed'),
        reason: fc.option(fc.string(), { nil: undefined }),
      }),
      { nil: undefined },
    ),
  }),
  compareReply,
  fc.record({ kind: fc.constant('merged' as const), into: u48 }),
  fc.record({
    kind: fc.constant('compact-store' as const),
    state: fc.constantFrom('idle', 'running', 'finished', 'incomplete'),
    startedAtMs: fc.option(fc.maxSafeNat(), { nil: undefined }),
    bytesBefore: fc.option(fc.maxSafeNat(), { nil: undefined }),
    bytes: fc.maxSafeNat(),
    reason: fc.option(fc.string(), { nil: undefined }),
  }),
  fc.record({
    kind: fc.constant('usage' as const),
    prefixes: fc.array(fc.record({ prefix: key, keys: u48, bytes: u48, isEstimate: fc.boolean() })),
    next: fc.option(key, { nil: undefined }),
  }),
  fc.record({ kind: fc.constant('middle' as const), key: fc.option(boundKey, { nil: undefined }) }),
  fc.record({
    kind: fc.constant('placement-status' as const),
    status: fc.record({
      differingSettings: fc.array(fc.record({ name: fc.string(), stores: fc.array(fc.string()) })),
      term: u48,
      leader: fc.string(),
      map: fc.option(map, { nil: undefined }),
      leaders,
      stores: fc.array(
        fc.record({
          id: fc.string(),
          liveness: fc.constantFrom('up' as const, 'suspect' as const, 'down' as const),
          lastHeartbeatAgoMs: measure,
          replicas: fc.nat(),
          bytes: measure,
          load,
          uptimeSeconds: measure,
          disk,
        }),
      ),
    }),
  }),
)

const watchedGroups = fc.array(fc.record({ group: u48, leader: u48, member: u48, term: u48, index: u48 }))

export const supportItem: fc.Arbitrary<SupportItem> = fc.oneof(
  fc.record({
    kind: fc.constant('exchange' as const),
    request: fc.option(fc.record({ instanceId: u48, id: u48, forMs: fc.nat() }), { nil: undefined }),
    response: fc.option(fc.record({ instanceId: u48, id: u48, supportEpoch: u48 }), { nil: undefined }),
    notices: fc.array(fc.record({ group: u48, replica: u48, term: u48 })),
  }),
  fc.record({ kind: fc.constant('fortify' as const), groups: watchedGroups }),
  fc.record({ kind: fc.constant('fortified' as const), supportEpoch: u48, groups: watchedGroups }),
  fc.record({ kind: fc.constant('frames' as const), framesPerMessage: fc.nat(255) }),
  fc.record({ kind: fc.constant('time' as const), lowMs: fc.maxSafeNat() }),
)

export function snapshotMessage(state: MembershipState): Message {
  return { type: 'InstallSnapshot', from: 2, to: 3, term: 4, snapshot: { index: 5, term: 4, membership: state } }
}
