/** The bodies of the collection routes, for validation and for the OpenAPI document. */
import { z } from 'zod'
import { LIMITS } from '../../../base/index.ts'
import { encoding, revision } from '../../../gateway/index.ts'

const RECORDS_MAX = 10_000

const record = z.unknown().describe('The record, whose JSON text is kept as it is.')
const scalar = z.union([z.string(), z.number(), z.boolean()], 'a string, a number or a boolean')
const fields = z.record(z.string(), scalar)
const ttl = z.int().min(1).max(LIMITS.ttlSecondsMax).optional().describe('Seconds until the record expires.')
const ifRevision = revision.optional().describe('The `revision` from `get`, or 0 for a record that does not exist.')

const keyEncoding = encoding.optional()
const cursor = z.string().nullable().optional().describe('From the previous page of the same query.')
const limit = z.int().min(1).max(LIMITS.scanPageItemsMax).optional().describe('100 by default.')
const nextCursor = z.string().nullable().describe('If not null, repeat the request with this as `cursor`.')

const whole = { collection: z.string().describe('The name, including any namespace.'), keyEncoding }
const target = {
  ...whole,
  partition: z
    .union([z.string(), z.int()], 'a string or an integer')
    .optional()
    .describe(
      'Required for a partitioned collection, except to write whole records, or to count or add up all partitions.',
    ),
}
const byId = { ...target, id: z.string() }
const reading = { consistency: z.enum(['linearizable', 'stale']).optional() }
const bounds = {
  from: scalar.optional().describe('The inclusive lower bound of the next field.'),
  to: scalar.optional().describe('The exclusive upper bound of the next field.'),
  startsWith: z.string().optional().describe('A prefix of the next field, instead of `from` and `to`.'),
}
const query = {
  ...target,
  index: z.string().optional().describe('Without it, the query is over the ids.'),
  where: fields.optional().describe('The values of the first fields of the index.'),
  ...bounds,
  reverse: z.boolean().optional(),
  onInvalid: z.enum(['throw', 'skip']).optional().describe('With `skip`, a record that is not JSON is left out.'),
  ...reading,
}
const totalQuery = {
  ...target,
  total: z.string().describe('The name of the total.'),
  where: z
    .record(z.string(), scalar.nullable())
    .optional()
    .describe('The values of the first fields of `by`. A missing field is null.'),
  ...bounds,
}

export const REQUESTS = {
  get: z.strictObject({ ...byId, ...reading }),
  create: z.strictObject({ ...byId, value: record, ttl }),
  put: z.strictObject({ ...byId, value: record, ttl, keepTtl: z.boolean().optional(), ifRevision }),
  del: z.strictObject({ ...byId, ifRevision }),
  find: z.strictObject({
    ...target,
    index: z.string(),
    where: fields.describe('The value of every field of the unique index.'),
    ...reading,
  }),
  list: z.strictObject({ ...query, limit, cursor }),
  count: z.strictObject(query),
  'create-many': z.strictObject({
    ...target,
    records: z.array(z.strictObject({ id: z.string(), value: record })).max(RECORDS_MAX),
    ttl,
  }),
  groups: z.strictObject({ ...totalQuery, reverse: z.boolean().optional(), limit, cursor }),
  total: z.strictObject(totalQuery),
  partitions: z.strictObject({ ...whole, limit, cursor }),
}

const queue = { queue: z.string().describe('The name, including any namespace.'), keyEncoding }
export const OPERATIONS = [
  z.strictObject({ op: z.literal('create'), ...REQUESTS.create.shape }),
  z.strictObject({ op: z.literal('put'), ...REQUESTS.put.shape }),
  z.strictObject({ op: z.literal('del'), ...REQUESTS.del.shape }),
  z.strictObject({
    op: z.literal('increment'),
    key: z.string(),
    keyEncoding,
    delta: z.int().optional().describe('1 by default.'),
    min: z.int().optional().describe('The lowest allowed result.'),
    max: z.int().optional().describe('The highest allowed result.'),
    ttl: ttl.describe('Seconds until the key expires. It applies only if the key has no TTL.'),
  }),
  z.strictObject({
    op: z.literal('push'),
    ...queue,
    value: z.string().describe('Up to 1 MiB.'),
    encoding: encoding.optional(),
    delay: z.number().min(0).max(LIMITS.delayMsMax).optional().describe('Milliseconds until the job is available.'),
  }),
  z.strictObject({ op: z.literal('done'), ...queue, receipt: z.string().describe('The receipt of a delivery.') }),
] as const

export const TRANSACT_REQUEST = z.strictObject({ ops: z.array(z.union(OPERATIONS)).max(LIMITS.batchOpsMax) })

export type Action = keyof typeof REQUESTS

const item = z.object({ id: z.string(), value: record })
const ok = z.object({ ok: z.literal(true) })
const deleted = z.object({ deleted: z.boolean().describe('False if the record did not exist.') })
const sums = z.object({ count: z.int(), sum: z.record(z.string(), z.int()).describe('By field.') })

export const TRANSACT_RESULT = z.object({
  results: z.array(z.union([ok, deleted])).describe('One for each operation.'),
})

export const RESULTS: Readonly<Record<Action, z.ZodType>> = {
  get: item.extend({ revision, expiresIn: z.int().optional().describe('The remaining TTL in seconds.') }),
  create: ok,
  put: ok,
  del: deleted,
  find: item,
  list: z.object({
    items: z.array(item),
    cursor: nextCursor,
    invalid: z.array(z.string()).optional().describe('The ids of the skipped records.'),
  }),
  count: z.object({ count: z.int() }),
  'create-many': z.object({ created: z.int(), existing: z.int().describe('The records whose id was taken.') }),
  groups: z.object({
    items: z.array(sums.extend({ group: z.record(z.string(), scalar.nullable()).describe('The values of `by`.') })),
    cursor: nextCursor,
  }),
  total: sums,
  partitions: z.object({ items: z.array(z.string()).describe('In an order that has no meaning.'), cursor: nextCursor }),
}
