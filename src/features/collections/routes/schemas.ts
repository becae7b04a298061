/** The bodies of the collection routes, for validation and for the OpenAPI document. */
import { z } from 'zod'
import { LIMITS } from '../../../base/index.ts'
import { encoding, revision } from '../../../gateway/index.ts'

const record = z.unknown().describe('The record, whose JSON text is kept as it is.')
const scalar = z.union([z.string(), z.number(), z.boolean()], 'a string, a number or a boolean')
const fields = z.record(z.string(), scalar)
const ttl = z.int().min(1).max(LIMITS.ttlSecondsMax).optional().describe('Seconds until the record expires.')
const ifRevision = revision.optional().describe('The `revision` from `get`, or 0 for a record that does not exist.')

const target = {
  collection: z.string().describe('The name, including any namespace.'),
  keyEncoding: encoding.optional(),
}
const byId = { ...target, id: z.string() }
const reading = { consistency: z.enum(['linearizable', 'stale']).optional() }
const query = {
  ...target,
  index: z.string().optional().describe('Without it, the query is over the ids.'),
  where: fields.optional().describe('The values of the first fields of the index.'),
  from: scalar.optional().describe('The inclusive lower bound of the next field.'),
  to: scalar.optional().describe('The exclusive upper bound of the next field.'),
  startsWith: z.string().optional().describe('A prefix of the next field, instead of `from` and `to`.'),
  reverse: z.boolean().optional(),
  onInvalid: z.enum(['throw', 'skip']).optional().describe('With `skip`, a record that is not JSON is left out.'),
  ...reading,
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
  list: z.strictObject({
    ...query,
    limit: z.int().min(1).max(LIMITS.scanPageItemsMax).optional().describe('100 by default.'),
    cursor: z.string().nullable().optional().describe('From the previous page of the same query.'),
  }),
  count: z.strictObject(query),
}

export type Action = keyof typeof REQUESTS

const item = z.object({ id: z.string(), value: record })
const ok = z.object({ ok: z.literal(true) })

export const RESULTS: Readonly<Record<Action, z.ZodType>> = {
  get: item.extend({ revision, expiresIn: z.int().optional().describe('The remaining TTL in seconds.') }),
  create: ok,
  put: ok,
  del: z.object({ deleted: z.boolean().describe('False if the record did not exist.') }),
  find: item,
  list: z.object({
    items: z.array(item),
    cursor: z.string().nullable().describe('If not null, repeat the request with this as `cursor`.'),
    invalid: z.array(z.string()).optional().describe('The ids of the skipped records.'),
  }),
  count: z.object({ count: z.int() }),
}
