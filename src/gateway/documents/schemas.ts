/**
 * Request and response schemas, which generate the OpenAPI document. Admin routes also validate with them; data routes
 * validate by hand, for speed. This file must not import Flotilla code, because the console takes its types from it.
 */
import { z } from 'zod'

const load = z
  .object({ readsPerSecond: z.number().nullable(), writesPerSecond: z.number().nullable() })
  .describe('Null if the store is unreachable or the shard has no leader.')
  .meta({ id: 'Load' })
const encoding = z.enum(['utf8', 'base64'])
const revision = z
  .int()
  .min(0)
  .describe('Below 2^53; grows with every write of the key; not comparable between shards.')

export const problem = z
  .looseObject({
    type: z.string(),
    title: z.string(),
    status: z.int(),
    detail: z.string(),
    code: z.string().describe('A stable code for programs to match on.'),
    retryable: z.boolean(),
    outcome: z.enum(['none', 'applied', 'unknown']).describe('Whether the write happened.'),
    reason: z.string().optional().describe('A machine-readable refinement of `code`, such as `upgrade-required`.'),
    shard: z.int().optional(),
    leader: z.string().optional(),
    hint: z.string().optional(),
    revision: revision.nullable().optional(),
    index: z.int().optional(),
    requestId: z.string(),
  })
  .meta({ id: 'Problem' })

const expiresIn = z.int().optional().describe('The remaining TTL in seconds. Absent if the key does not expire.')

export const postRequest = z.object({ value: z.string(), encoding: encoding.optional() }).meta({ id: 'PostRequest' })

export const postAnswer = z
  .object({ key: z.string(), keyEncoding: z.literal('base64').optional(), revision, expiresIn })
  .meta({ id: 'PostAnswer' })

export const entry = z
  .object({
    key: z.string(),
    keyEncoding: z.literal('base64').optional(),
    value: z.string(),
    encoding,
    revision,
    expiresIn,
  })
  .meta({ id: 'Entry' })

const listedEntry = z
  .object({
    key: z.string(),
    keyEncoding: z.literal('base64').optional(),
    value: z.string().optional(),
    encoding: encoding.optional(),
    revision,
    expiresIn,
  })
  .meta({ id: 'ListedEntry' })

export const page = z
  .object({ items: z.array(listedEntry), next: z.string().nullable().describe('The cursor of the next page.') })
  .meta({ id: 'Page' })

export const streamLine = z.union([listedEntry, z.object({ error: problem })]).meta({ id: 'StreamLine' })

export const keySnapshotRequest = z
  .object({
    prefix: z.string().optional(),
    start: z.string().optional().describe('Inclusive.'),
    end: z.string().optional().describe('Exclusive.'),
    keyEncoding: encoding.optional(),
    backup: z.boolean().optional().describe('Use the capacity reserved for backups. Requires the whole key range.'),
  })
  .meta({ id: 'KeySnapshotRequest' })

export const keySnapshot = z
  .object({
    id: z.string().describe('For `GET /kv?snapshot=`.'),
    revision,
    parts: z
      .array(z.object({ start: z.string(), end: z.string().nullable() }))
      .describe('Percent-encoded ranges on different stores, in key order. They can be read in parallel.'),
  })
  .meta({ id: 'KeySnapshot' })

export const watchEvent = z
  .object({
    key: z.string().optional(),
    keyEncoding: z.literal('base64').optional(),
    value: z.string().optional(),
    encoding: encoding.optional(),
    revision: revision.optional(),
    previous: z.object({ value: z.string(), encoding }).optional(),
    expired: z.literal(true).optional().describe('The key was deleted because its TTL expired.'),
  })
  .describe('The data of one event. Empty unless the event is a change.')
  .meta({ id: 'WatchEvent' })

const remainder = z.string().nullable().describe('With `partial=true`, the cursor of the rest of the range.')

export const countAnswer = z.object({ count: z.int(), next: remainder }).meta({ id: 'CountAnswer' })

export const rangeDeleteAnswer = z
  .object({ deleted: z.int(), next: remainder.optional() })
  .meta({ id: 'RangeDeleteAnswer' })

const operationList = z.array(
  z.object({
    op: z.enum(['put', 'increment', 'touch', 'delete', 'get']),
    key: z.string(),
    keyEncoding: encoding.optional(),
    value: z.string().optional(),
    encoding: encoding.optional(),
    ifRevision: revision.optional(),
    ifAbsent: z.boolean().optional(),
    ttl: z
      .int()
      .min(1)
      .max(1_000_000_000)
      .optional()
      .describe('The TTL in seconds, for a put or touch. An increment applies it only if the key has none.'),
    keepTtl: z.boolean().optional().describe('A put keeps the existing TTL.'),
    delta: z.int().optional().describe('The amount of an increment; by default 1.'),
    min: z.int().optional().describe('The lowest allowed result of an increment.'),
    max: z.int().optional().describe('The highest allowed result of an increment.'),
  }),
)
const operations = operationList.max(1000)

export const batchRequest = z
  .object({
    ops: operationList.max(50_000).describe('At most 1,000, unless the batch is atomic.'),
    atomic: z.boolean().optional(),
    snapshot: z.string().optional().describe('The id of a snapshot to read from. Requires a read-only batch.'),
    lifetimes: z.boolean().optional().describe('Return the remaining TTL of each key. Requires a read-only batch.'),
  })
  .meta({ id: 'BatchRequest' })

const done = z.object({
  ok: z.literal(true),
  revision: revision.optional(),
  value: z.string().optional(),
  encoding: encoding.optional(),
  deleted: z.union([z.literal(0), z.literal(1)]).optional(),
  found: z.boolean().optional(),
  number: z.int().optional().describe('The result of an increment.'),
  expiresIn,
})

export const batchAnswer = z
  .object({ results: z.array(z.union([done, z.object({ ok: z.literal(false), error: problem })])) })
  .meta({ id: 'BatchAnswer' })

const conditionKey = { key: z.string(), keyEncoding: encoding.optional() }

export const txnRequest = z
  .object({
    if: z
      .array(
        z.union([
          z.object({ ...conditionKey, revision: revision.describe('0: the key does not exist.') }),
          z.object({ ...conditionKey, exists: z.boolean() }),
          z.object({ ...conditionKey, value: z.string(), encoding: encoding.optional() }),
          z.object({
            prefix: z.string().optional(),
            start: z.string().optional(),
            end: z.string().optional(),
            keyEncoding: encoding.optional(),
            holds: z
              .array(z.object({ ...conditionKey, revision }))
              .describe('All keys in the range, in ascending order.'),
          }),
        ]),
      )
      .max(1100)
      .optional(),
    then: operations,
    else: operations.optional(),
  })
  .meta({ id: 'TransactionRequest' })

export const txnAnswer = z
  .object({ succeeded: z.boolean().describe('Whether the conditions held.'), results: z.array(done) })
  .meta({ id: 'TransactionAnswer' })

export const store = z
  .looseObject({
    id: z.string(),
    address: z.string(),
    labels: z.record(z.string(), z.string()),
    state: z.enum(['up', 'suspect', 'down', 'draining', 'decommissioning', 'gone', 'registered']),
    answers: z.boolean().describe('Whether the store responded. If not, the fields that it reports are null.'),
    replicas: z.int().describe('Taken from the shard map if the store is unreachable.'),
    leaders: z.int().nullable(),
    bytes: z.number().nullable(),
    load,
    version: z.string(),
    lag: z.record(z.string(), z.number()),
    uptimeSeconds: z.number().nullable(),
    disk: z
      .object({
        capacityBytes: z.number(),
        availableBytes: z.number().describe('Space available to the store.'),
        reserveBytes: z.number().describe('Writes that add data are rejected when less space than this is available.'),
        state: z.enum(['ample', 'filling', 'full', 'exhausted']),
      })
      .nullable()
      .describe('The disk that holds the data directory. Null if unknown or if the store is unreachable.'),
    lastKnown: z
      .object({ bytes: z.number(), ageSeconds: z.number() })
      .nullable()
      .optional()
      .describe('The last heartbeat that the placement driver received from an unreachable store, or null.'),
    notReady: z.array(z.string()).optional().describe('Why the store is not ready. Empty if it is.'),
  })
  .meta({ id: 'Store' })

export const stores = z.object({ stores: z.array(store) }).meta({ id: 'Stores' })

export const shard = z
  .looseObject({
    id: z.int(),
    kind: z.enum(['placement', 'data']),
    start: z.string().optional().describe('Percent-encoded; empty is the lowest key.'),
    end: z.string().nullable().optional().describe('Percent-encoded; null is beyond the highest key.'),
    epoch: z.object({ membership: z.int(), range: z.int() }),
    leader: z.string().nullable().describe('Null if there is no leader, as are the fields that the leader reports.'),
    term: z.int().nullable(),
    commitIndex: z.int().nullable(),
    appliedIndex: z.int().nullable(),
    replicas: z.array(
      z.object({
        store: z.string(),
        role: z.enum(['voter', 'learner']),
        matchIndex: z.int().nullable(),
        state: z.enum(['probe', 'replicate', 'snapshot']).nullable(),
      }),
    ),
    bytes: z.number().nullable().describe('An estimate; null until there is one.'),
    keys: z
      .number()
      .nullable()
      .describe('An estimate: a key that was written again counts twice until both writes are in the engine.'),
    load,
    lastKnown: z
      .object({
        store: z.string(),
        term: z.int(),
        commitIndex: z.int(),
        appliedIndex: z.int(),
        bytes: z.number().nullable(),
        keys: z.number().nullable(),
        ageSeconds: z.number().describe('How long this replica has been without a leader.'),
      })
      .nullable()
      .optional()
      .describe('For a leaderless shard, the most up-to-date reachable replica. Null if none is reachable.'),
  })
  .meta({ id: 'Shard' })

export const shards = z.object({ shards: z.array(shard), next: z.string().nullable() }).meta({ id: 'Shards' })

export const lookup = z
  .object({ key: z.string(), keyEncoding: z.literal('base64').optional(), shard })
  .meta({ id: 'Lookup' })

export const operator = z
  .looseObject({
    id: z.string().nullable(),
    kind: z.string(),
    shard: z.int().describe('0 if the operator targets a store.'),
    with: z.int().optional().describe('The other shard of a merge.'),
    store: z.string().optional().describe('The target store.'),
    state: z.enum(['running', 'finished', 'failed', 'cancelled']),
    reason: z.string(),
    scheduler: z.string().optional().describe('The scheduler that created it, or `by-hand` for a manual request.'),
    numbers: z.record(z.string(), z.number()).optional().describe("The inputs to the scheduler's decision."),
    steps: z.array(
      z.object({
        what: z.string(),
        state: z.enum(['waiting', 'running', 'done', 'failed']),
        startedAt: z.string().optional(),
        endedAt: z.string().optional(),
      }),
    ),
    createdAt: z.string(),
    endedAt: z.string().nullable(),
    error: z.string().nullable(),
    endsAs: z
      .enum(['failed', 'cancelled'])
      .optional()
      .describe('During a rollback, the state in which the operator will end.'),
    waitsFor: z.string().optional().describe('What the current step is waiting for.'),
  })
  .meta({ id: 'Operator' })

export const operators = z.object({ operators: z.array(operator) }).meta({ id: 'Operators' })

const shardId = z.int().min(0)

export const handRequests = {
  'transfer-leader': z.strictObject({ store: z.string() }).meta({ id: 'TransferLeaderRequest' }),
  move: z.strictObject({ from: z.string(), to: z.string() }).meta({ id: 'MoveRequest' }),
  'add-replica': z
    .strictObject({ store: z.string(), role: z.enum(['voter', 'learner']).nullish() })
    .meta({ id: 'AddReplicaRequest' }),
  'remove-replica': z.strictObject({ store: z.string() }).meta({ id: 'RemoveReplicaRequest' }),
  split: z
    .strictObject({
      // MessagePack can carry the key as bytes.
      key: z
        .unknown()
        .refine((key) => typeof key === 'string' || key instanceof Uint8Array, 'a string')
        .meta({ type: 'string' })
        .optional(),
      keyEncoding: encoding.optional(),
      policy: z.enum(['size', 'load']).optional(),
    })
    .meta({ id: 'SplitRequest' }),
  merge: z.strictObject({ with: shardId.optional() }).meta({ id: 'MergeRequest' }),
} as const

export const emptyRequest = z.strictObject({})

function labelMap<Value extends z.ZodType>(value: Value) {
  return z
    .record(z.string().regex(/^[\w.-]{1,63}$/, '1 to 63 letters, digits, ".", "_" or "-"'), value)
    .refine((labels) => Object.keys(labels).length <= 32, 'a map with at most 32 entries')
    .meta({ maxProperties: 32 })
    .optional()
}

const label = z.string().max(200)

export const registerRequest = z
  .strictObject({
    id: z.string().regex(/^[\w.-]{1,64}$/, '1 to 64 letters, digits, ".", "_" or "-"'),
    address: z
      .string()
      .max(300)
      .refine((address) => {
        const port = Number(/^\S+:([0-9]{1,5})$/.exec(address)?.[1] ?? 0)
        return port >= 1 && port <= 65_535
      }, 'a host:port'),
    labels: labelMap(label),
  })
  .meta({ id: 'RegisterStoreRequest' })

export const storePatch = z
  .strictObject({ labels: labelMap(label.nullable()), weight: z.number().min(0).max(1000).nullish() })
  .meta({ id: 'StorePatch' })

export const scheduler = z
  .looseObject({
    name: z.string(),
    paused: z.boolean(),
    pausedUntil: z.string().nullable(),
    lastRunAt: z.string().nullable(),
  })
  .meta({ id: 'Scheduler' })

export const schedulers = z.object({ schedulers: z.array(scheduler) }).meta({ id: 'Schedulers' })

export const snapshotRequest = z.strictObject({ shard: shardId.optional() }).meta({ id: 'SnapshotRequest' })

export const revisionsRequest = z
  .strictObject({
    above: z
      .int()
      .min(0)
      .max(2 ** 52),
  })
  .meta({ id: 'RevisionsRequest' })

export const identity = z
  .looseObject({ incarnations: z.array(z.string()).describe("The random id of each store's data directory.") })
  .meta({ id: 'Identity' })

export const pauseRequest = z.strictObject({ seconds: z.int().min(1).max(86_400) }).meta({ id: 'PauseRequest' })

export const explanation = z
  .looseObject({
    subject: z.looseObject({}),
    decisions: z.array(
      z.looseObject({
        ts: z.string(),
        scheduler: z.string(),
        action: z.string().nullable(),
        reason: z.string(),
        numbers: z.record(z.string(), z.number()),
      }),
    ),
  })
  .meta({ id: 'Explanation' })

const lostStores = z.array(z.string()).describe('Stores that are permanently lost.')

export const recoveryRequest = z
  .strictObject({
    lost: lostStores.max(1000),
    beginEmpty: z.boolean().optional().describe('Recreate shards with no surviving replica as empty shards.'),
  })
  .meta({ id: 'RecoveryRequest' })

export const recovery = z
  .object({
    ok: z.boolean().describe('Whether every shard has a majority of its replicas.'),
    summary: z.string(),
    next: z.string().nullable().describe('The recommended action, or null.'),
    stores: z.object({
      living: z.array(z.string()),
      lost: lostStores,
      silent: z
        .array(z.string())
        .describe('Unreachable stores that were not declared lost. They may return with newer data.'),
    }),
    shards: z.object({ total: z.int(), served: z.int() }),
    lost: z
      .array(
        z.object({
          shard: z.int(),
          start: z.string(),
          end: z.string().nullable(),
          state: z
            .enum(['lost', 'covered', 'divided', 'gone'])
            .describe(
              'lost: recoverable from a replica; covered: newer shards hold its keys; divided: newer shards hold the middle of its range; gone: no replica survives.',
            ),
          missing: z.array(z.string()).describe('Stores whose replicas are unavailable.'),
          replicas: z.array(
            z.object({
              store: z.string(),
              lastTerm: z.int(),
              lastIndex: z.int(),
              behind: z.int().describe('Entries.'),
            }),
          ),
          from: z.string().nullable().describe('The store with the most up-to-date replica.'),
          uncertain: z
            .int()
            .describe('Trailing log entries that may or may not have been acknowledged. They are kept.'),
          heardUntil: z
            .string()
            .nullable()
            .describe('When that replica last had a leader. Writes acknowledged later may be missing.'),
        }),
      )
      .describe('Shards without a majority.'),
    reports: z.array(z.looseObject({ at: z.string() })).describe('Reports of earlier recoveries, newest first.'),
  })
  .meta({ id: 'Recovery' })

const hotLoad = { readsPerSecond: z.number(), writesPerSecond: z.number() }

export const hot = z
  .object({
    shards: z.array(z.object({ shard: z.int(), ...hotLoad })),
    keys: z.array(
      z.looseObject({ key: z.string(), keyEncoding: z.literal('base64').optional(), shard: z.int(), ...hotLoad }),
    ),
  })
  .meta({ id: 'Hot' })

export const heatMap = z
  .object({
    from: z.string().describe('Start of the first step, ISO 8601'),
    to: z.string().describe('End of the last step, ISO 8601'),
    stepSeconds: z.number(),
    buckets: z.array(z.string()).describe('The first key of each bucket, percent-encoded; the last one has no end'),
    reads: z
      .array(z.array(z.number().nullable()))
      .describe('Reads per second, by step and bucket. Null if there is no sample'),
    writes: z.array(z.array(z.number().nullable())).describe('Writes per second, by step and bucket'),
  })
  .meta({ id: 'HeatMap' })

export const feed = z
  .object({
    name: z.string(),
    error: z.object({ code: z.string(), message: z.string() }).nullable().describe('Why the feed cannot deliver.'),
    lagSeconds: z.int().describe('How long the feed has been failing or working through a backlog.'),
    hasStream: z.boolean().describe('Whether a JetStream stream acknowledges its messages.'),
    resyncs: z.int().describe('How often it has missed changes and published all keys again.'),
  })
  .meta({ id: 'Feed' })

export const storeNetwork = z
  .object({
    store: z.string(),
    broker: z.string().nullable().describe('The host and port of its broker; null if none responds.'),
    brokerRttMs: z.number().nullable(),
    brokers: z.int().describe('The number of brokers that it knows.'),
    switches: z.int().describe('How often it has switched brokers since it started.'),
    peers: z
      .array(z.object({ store: z.string(), reachable: z.boolean(), rttMs: z.number().nullable() }))
      .describe('The stores that have answered its pings in the last ten minutes.'),
  })
  .meta({ id: 'StoreNetwork' })

export const status = z
  .looseObject({
    health: z.string().describe('A one-sentence summary of cluster health.'),
    ok: z.boolean(),
    next: z.string().nullable().describe('The recommended action. Null if the cluster is healthy.'),
    version: z.string(),
    stores: z.object({
      total: z.int().describe('Excludes stores that have not joined yet or have left.'),
      up: z.int(),
      missing: z.array(z.string()).describe('The ids of unreachable stores.'),
    }),
    shards: z.object({ total: z.int(), leaderless: z.array(z.int()), underReplicated: z.array(z.int()) }),
    leaders: z.record(z.string(), z.int()),
    operators: z.object({ running: z.int().nullable().describe('Null while the placement driver is unreachable.') }),
    placement: z.object({ leader: z.string().nullable(), term: z.int().nullable() }),
    isolated: z
      .boolean()
      .optional()
      .describe('True if this process is cut off, so that its view says nothing about the cluster.'),
    network: z.array(storeNetwork).optional().describe('Of each store that responds and runs 0.3.0 or later.'),
    feeds: z.array(feed).optional().describe('Present if feeds are configured.'),
  })
  .meta({ id: 'Status' })

export const event = z
  .object({
    id: z.string(),
    ts: z.string().describe('ISO 8601'),
    level: z.enum(['debug', 'info', 'warn', 'error']),
    type: z.string(),
    store: z.string(),
    group: z.int().optional(),
    term: z.int().optional(),
    index: z.int().optional(),
    peer: z.string().optional(),
    traceId: z.string().optional(),
    data: z.record(z.string(), z.unknown()).describe('Empty if the event has no details.'),
  })
  .meta({ id: 'Event' })

export const missing = z
  .array(z.object({ store: z.string(), reason: z.string() }))
  .describe('Unreachable stores, whose data is missing from this response.')

export const events = z.object({ events: z.array(event), missing }).meta({ id: 'Events' })

const slowPart = z.number().optional()

export const slowRequest = z
  .object({
    id: z.string(),
    ts: z.string().describe('Time of the response, ISO 8601'),
    store: z.string().describe('The store whose gateway received the request'),
    requestId: z.string(),
    traceId: z.string().optional(),
    method: z.string(),
    route: z.string().describe('The route template, without keys'),
    status: z.int(),
    tookMs: z.number(),
    key: z.string().optional().describe('Only with `observability.slow.keys`.'),
    keyEncoding: z.literal('base64').optional(),
    calls: z.int().describe('The number of shard requests. `parts` describes the slowest.'),
    shard: z.int().optional(),
    servedBy: z.string().optional().describe('The store that responded, or the last one tried'),
    parts: z
      .object({
        receiveMs: slowPart.describe('Receiving the request'),
        seekMs: slowPart.describe('Finding the store that served it'),
        travelMs: slowPart.describe('The round trip to that store'),
        waitMs: slowPart.describe("Writes: queueing for the leader's log"),
        logMs: slowPart.describe("Writes: appending to the leader's log"),
        replicateMs: slowPart.describe('Writes: replicating to a quorum'),
        commitMs: slowPart.describe('The sum of the previous three, if the leader does not report them separately'),
        confirmMs: slowPart.describe('Reads: confirming that the result is linearizable'),
        applyMs: slowPart.describe('Applying a write, or reading the data'),
      })
      .describe('Consecutive phases in milliseconds. An absent phase took no time or is unknown.'),
    detours: z
      .array(z.object({ store: z.string(), reason: z.string(), tookMs: z.number() }))
      .describe('Earlier failed attempts'),
    untold: z.int().optional().describe('Slow requests at that store in the preceding second that were not recorded'),
    sentence: z.string().describe('A summary of the longest phase'),
  })
  .meta({ id: 'SlowRequest' })

export const slowRequests = z.object({ requests: z.array(slowRequest), missing }).meta({ id: 'SlowRequests' })

export const history = z
  .object({
    from: z.string().describe('Start of the first step, ISO 8601'),
    to: z.string().describe('End of the last step, ISO 8601'),
    stepSeconds: z.number(),
    units: z.record(z.string(), z.string()).describe('The unit of each metric'),
    stores: z.array(
      z.object({
        store: z.string(),
        figures: z
          .record(z.string(), z.array(z.number().nullable()))
          .describe('Values by metric and step. Null if there is no sample'),
      }),
    ),
    marks: z
      .array(
        z.object({
          ts: z.string().describe('Time of the first event, ISO 8601'),
          type: z.string().describe('The type of the event'),
          store: z.string(),
          count: z.int().describe('The number of such events within the step'),
          text: z.string(),
        }),
      )
      .describe('Elections, operators, restarts and setting changes, oldest first'),
    missing,
  })
  .meta({ id: 'History' })

export const call = z
  .object({
    id: z.string(),
    ts: z.string().describe('ISO 8601'),
    from: z.string(),
    to: z.string(),
    type: z.string(),
    group: z.int(),
    term: z.int(),
    entries: z.int(),
    bytes: z.int(),
    latencyMs: z.number().nullable(),
    heartbeat: z.boolean(),
    error: z.string().nullable(),
  })
  .meta({ id: 'Call' })

export const calls = z.object({ calls: z.array(call) }).meta({ id: 'Calls' })

export const setting = z
  .looseObject({
    value: z.unknown().describe('Sizes in bytes, durations in milliseconds.'),
    default: z.unknown(),
    source: z.enum(['default', 'file', 'env', 'flag', 'cluster']),
    dynamic: z.boolean().describe('May be changed while the cluster runs.'),
    unit: z.enum(['bytes', 'ms']).optional(),
  })
  .meta({ id: 'Setting' })

export const settings = z.record(z.string(), setting).meta({ id: 'Settings' })

export const settingsHistory = z
  .object({
    changes: z.array(
      z.looseObject({
        version: z.int(),
        ts: z.string(),
        by: z.string().describe('The name of a token, or an address.'),
        settings: z.array(
          z.object({ name: z.string(), before: z.unknown(), after: z.unknown() }).describe('Null: not set.'),
        ),
      }),
    ),
  })
  .meta({ id: 'SettingsHistory' })

export const live = z.object({ status: z.literal('alive') }).meta({ id: 'Live' })
export const ready = z.looseObject({ ready: z.boolean(), reasons: z.array(z.string()) }).meta({ id: 'Ready' })
export const health = z
  .looseObject({
    status: z.enum(['healthy', 'degraded']),
    ready: z.boolean(),
    reasons: z.array(z.string()),
    store: z.string().nullable().describe('Null for a standalone gateway, which is named in `gateway`.'),
    gateway: z.string().optional(),
    version: z.string(),
    ok: z.boolean().nullable().describe('Null if the cluster is unreachable.'),
    health: z.string().nullable(),
    next: z.string().nullable(),
  })
  .meta({ id: 'Health' })
export const version = z
  .looseObject({ name: z.string(), version: z.string(), commit: z.string().optional() })
  .meta({ id: 'Version' })
export const anyDocument = z.looseObject({}).meta({ id: 'Document' })
