/** The schemas of the data routes. They only describe the API: these handlers validate by hand, for speed. */
import { z } from 'zod'
import { encoding, problem, revision } from '../../openapi/common-schemas.ts'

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

export const commandAnswer = z
  .object({ result: z.unknown().describe('Null if the machine returned nothing.') })
  .meta({ id: 'CommandAnswer' })

export const usage = z
  .object({
    prefixes: z
      .array(
        z.object({
          prefix: z
            .string()
            .describe('Ends at the next slash or colon. Keys without one count towards the requested prefix.'),
          keyEncoding: encoding.optional(),
          keys: z.int(),
          bytes: z.int().describe('Keys and values, before replication.'),
          estimated: z.boolean().describe('Whether `keys` and `bytes` are extrapolated from samples.'),
        }),
      )
      .describe('In key order. Add up the rows of all pages that have the same prefix.'),
    next: z.string().nullable(),
  })
  .meta({ id: 'Usage' })
