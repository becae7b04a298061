/** The schemas of the admin routes, which validate requests and generate the OpenAPI document. */
import { z } from 'zod'
import { encoding } from '../../openapi/common-schemas.ts'

const load = z
  .object({ readsPerSecond: z.number().nullable(), writesPerSecond: z.number().nullable() })
  .describe(
    'In operations: one for each request, written key, 12 read keys or 4 KiB. Null if the store is unreachable or the shard has no leader.',
  )
  .meta({ id: 'Load' })

export const store = z
  .looseObject({
    id: z.string(),
    address: z.string(),
    labels: z.record(z.string(), z.string()),
    state: z.enum(['up', 'suspect', 'down', 'draining', 'decommissioning', 'gone', 'registered']),
    answers: z.boolean().describe('Whether the store responded. If not, the fields that it reports are null.'),
    replicas: z.int().describe('Taken from the shard map if the store is unreachable.'),
    leaders: z.int().nullable(),
    bytes: z.number().nullable().describe('The sum of the estimated sizes of its replicas.'),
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
      .describe('An estimate, which lags behind writes. It is usually within 20% once they have stopped.'),
    load,
    lastKnown: z
      .object({
        store: z.string(),
        term: z.int(),
        commitIndex: z.int(),
        appliedIndex: z.int(),
        bytes: z.number().nullable().describe('An estimate, like `keys`.'),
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

export const movement = z
  .object({
    kind: z.string().describe('`repair`, `decommission` or `rebalance`.'),
    store: z.string().optional().describe('The store of a decommission.'),
    replicasLeft: z.int().describe('An estimate that includes the running copies, like `bytesLeft`.'),
    bytesLeft: z.number(),
    running: z.int().describe('The number of replicas that are being copied.'),
    bytesPerSecond: z.number().nullable().describe('Null until a copy has completed, and while none runs.'),
    secondsLeft: z.number().nullable().describe('Null if it cannot be estimated.'),
    limit: z
      .object({ code: z.string(), message: z.string() })
      .nullable()
      .describe(
        'What limits the rate: `bandwidth`, `comparison`, `concurrency`, `copying`, `priority`, `retry`, `scheduling` or `unreachable`.',
      ),
    obstacle: z.string().nullable().describe("Why it cannot be completed in the cluster's current state."),
  })
  .meta({ id: 'Movement' })

const movements = z
  .array(movement)
  .optional()
  .describe('The data movements in progress. Absent unless the placement driver responds.')

export const operator = z
  .looseObject({
    id: z.string().nullable(),
    kind: z.string(),
    shard: z.int().describe('0 if the operator targets a store.'),
    with: z.int().optional().describe('The other shard of a merge.'),
    newShards: z.array(z.int()).optional().describe('The shards that a finished split has created, in key order.'),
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
    movement: movement.optional().describe('The remaining work of a decommission, also in a dry run.'),
  })
  .meta({ id: 'Operator' })

export const operators = z.object({ operators: z.array(operator), movements }).meta({ id: 'Operators' })

const shardId = z.int().min(0)

export const handRequests = {
  'transfer-leader': z.strictObject({ store: z.string() }).meta({ id: 'TransferLeaderRequest' }),
  move: z.strictObject({ from: z.string(), to: z.string() }).meta({ id: 'MoveRequest' }),
  'add-replica': z
    .strictObject({ store: z.string(), role: z.enum(['voter', 'learner']).nullish() })
    .meta({ id: 'AddReplicaRequest' }),
  promote: z.strictObject({ store: z.string() }).meta({ id: 'PromoteRequest' }),
  'remove-replica': z.strictObject({ store: z.string() }).meta({ id: 'RemoveReplicaRequest' }),
  split: z
    .strictObject({
      // MessagePack can carry the key as bytes.
      key: z
        .unknown()
        .refine((key) => typeof key === 'string' || ArrayBuffer.isView(key), 'a string')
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

/** MessagePack does not preserve a lone surrogate. */
const wellFormed = z.string().refine((text) => text.isWellFormed(), 'valid Unicode')
const label = wellFormed.max(200)

export const registerRequest = z
  .strictObject({
    id: z.string().regex(/^[\w.-]{1,64}$/, '1 to 64 letters, digits, ".", "_" or "-"'),
    address: wellFormed.max(300).refine((address) => {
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

export const lostStores = z.array(z.string()).describe('Stores that are permanently lost.')

export const recovery = z
  .object({
    ok: z.boolean().describe('Whether every shard has a majority of its replicas.'),
    summary: z.string(),
    next: z.string().nullable().describe('The recommended action, or null.'),
    stores: z.object({
      living: z.array(z.string()),
      lost: lostStores,
      pending: z
        .array(z.string())
        .optional()
        .describe('Lost stores that are not marked as `gone` yet. Repeat the request.'),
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
            .describe(
              'When that replica was last known to be up to date, or null if unknown. Later writes may be missing.',
            ),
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

export const backup = z
  .object({
    location: z.string(),
    key: z.string().describe('The key in which the backup reports its status.'),
    intervalSeconds: z.int(),
    ageSeconds: z.int().describe('The newest restore point has every write that is older than this.'),
    staleAfterSeconds: z.int().optional().describe('Present for a scheduled backup: the age at which it is overdue.'),
  })
  .meta({ id: 'Backup' })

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

export const finding = z
  .object({
    code: z.string().describe('A stable name for the kind of finding.'),
    severity: z
      .enum(['critical', 'warning', 'info'])
      .describe('A finding of severity info leaves the cluster healthy.'),
    subject: z.string().describe('Store ids, a gateway, a feed, a backup location, `shards` or `placement`.'),
    message: z.string(),
    advice: z.string(),
  })
  .meta({ id: 'Finding' })

export const consistency = z.object({
  intervalSeconds: z.number(),
  oldestCheckAgeSeconds: z.int().nullable(),
  uncheckedShards: z.int(),
  findings: z.array(
    z.object({
      shard: z.int(),
      groups: z.array(z.array(z.string())).describe('The stores, grouped by equal hash.'),
      replaced: z.array(z.string()).describe('Those that no longer have a replica of the shard.'),
      foundAt: z.string(),
    }),
  ),
})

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
    movements,
    consistency: consistency.optional().describe('Absent unless the placement driver responds.'),
    findings: z.array(finding).optional(),
    format: z
      .object({
        inUse: z.int(),
        pending: z
          .object({
            format: z.int(),
            waitsFor: z.array(z.string()).describe('The stores that are unreachable or do not read it.'),
          })
          .optional()
          .describe('Present while a store reads a newer format than the cluster uses.'),
      })
      .optional()
      .describe('The cluster format. Absent unless the placement driver responds.'),
    tolerance: z
      .object({ stores: z.int(), zone: z.boolean(), summary: z.string() })
      .optional()
      .describe('How many stores, and whether any one zone, can fail now while every shard keeps its majority.'),
    isolated: z
      .boolean()
      .optional()
      .describe('True if this process is cut off, so that its view says nothing about the cluster.'),
    network: z.array(storeNetwork).optional().describe('Of each store that responds.'),
    backups: z.array(backup).optional().describe('Present if a backup has reported its age in the last 30 days.'),
    feeds: z.array(feed).optional().describe('Present if feeds are configured.'),
  })
  .meta({ id: 'Status' })

export const setting = z
  .looseObject({
    value: z.unknown().describe('Sizes in bytes, durations in milliseconds.'),
    default: z.unknown(),
    source: z.enum(['default', 'file', 'env', 'flag', 'cluster']),
    dynamic: z.boolean().describe('May be changed while the cluster runs.'),
    unit: z.enum(['bytes', 'ms']).optional(),
    text: z.literal(true).optional().describe('The value is a string, even if it looks like a number.'),
    warning: z.string().optional().describe('In the response to a patch: why the value has no effect.'),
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

export const rebuild = z.object({
  shard: z.int(),
  keep: z.string(),
  store: z.string().nullable().describe('The store whose replica is overwritten'),
  state: z
    .enum(['idle', 'running', 'finished', 'failed'])
    .describe('`idle` if none has been requested since the kept replica started or installed a Raft snapshot'),
  reason: z.string().nullable().describe('Why the rebuild failed'),
})

export const storeCompaction = z.object({
  store: z.string(),
  state: z
    .enum(['idle', 'running', 'finished', 'incomplete'])
    .describe('`idle` if none has been requested since the store started'),
  startedAt: z.string().nullable(),
  bytesBefore: z.int().nullable().describe('The value of `bytes` at the start'),
  bytes: z.int().describe("The current size of the Raft log and of the user data in the engine's tables"),
  reason: z.string().nullable().describe('Why the compaction is incomplete'),
})
