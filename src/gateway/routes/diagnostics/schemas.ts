/** The response schemas of the diagnostics routes. */
import { z } from 'zod'

export const identity = z
  .looseObject({
    identity: z
      .string()
      .optional()
      .describe('Unique to one bootstrap. Absent until the placement driver has assigned it.'),
    name: z
      .string()
      .optional()
      .describe('The value of `cluster.id`. Only this distinguishes a renamed copy of a cluster.'),
    incarnations: z.array(z.string()).describe("The random id of each store's data directory."),
    diskCapacities: z
      .array(z.number())
      .optional()
      .describe(
        'With `disks=true` and a token for all keys: the size in bytes of the disk of each store that responds.',
      ),
  })
  .meta({ id: 'Identity' })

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

export const events = z
  .object({
    events: z.array(event),
    missing,
    truncated: z.boolean().describe('Whether another page follows'),
    next: z.string().optional().describe('The `cursor` of the next page. Absent on the last one'),
    discardedUntil: z
      .string()
      .optional()
      .describe('The audit log has discarded some records up to this time, ISO 8601'),
  })
  .meta({ id: 'Events' })

const slowPart = z.number().optional()

export const slowRequest = z
  .object({
    id: z.string(),
    ts: z.string().describe('Time of the response, ISO 8601'),
    store: z.string().describe('The store whose gateway received the request'),
    requestId: z.string(),
    traceId: z.string().optional(),
    operation: z
      .string()
      .optional()
      .describe(
        "Names an application's call on an embedded store. The next three fields are those of its HTTP equivalent.",
      ),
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

export const openSnapshots = z
  .object({
    snapshots: z.array(
      z.object({
        store: z.string(),
        start: z.string().describe("The lowest key of this store's part, percent-encoded and cut to 100 bytes"),
        end: z.string().nullable().describe('Its exclusive upper bound in the same form, or null if it has none'),
        ageSeconds: z.number(),
        idleSeconds: z.number().describe('Time since the last read or renewal'),
      }),
    ),
    missing,
  })
  .meta({ id: 'OpenSnapshots' })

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
      .describe('Elections, losses of quorum, operators, restarts and setting changes, oldest first'),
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
    findingCodes: z.array(z.string()).optional().describe('The codes of the findings, if there are any.'),
  })
  .meta({ id: 'Health' })

export const version = z
  .looseObject({ name: z.string(), version: z.string(), commit: z.string().optional() })
  .meta({ id: 'Version' })
