/** Reads, validates and authorises the body of a collection route, without altering a record or a number in it. */
import type { z } from 'zod'
import {
  type CollectionName,
  jsonMember,
  jsonMembers,
  LIMITS,
  parseExactJson,
  parseJson,
  splitCollectionName,
} from '../../../base/index.ts'
import {
  boundField,
  decodeJsonText,
  documentTypeOf,
  type Exchange,
  Fields,
  invalidArgument,
  jsonTextOf,
  rejectConditions,
  rejection,
  validated,
} from '../../../gateway/index.ts'
import { isNested, isPartition } from '../client.ts'
import { type Action, REQUESTS } from './schemas.ts'

/** The limit of a body apart from its record. It has room for a name, an id and a cursor that are fully escaped. */
const ARGUMENT_BYTES_MAX = 128 * 1024
const QUERY_VALUES = ['where', 'from', 'to']

type Body<Name extends Action> = z.output<(typeof REQUESTS)[Name]>

/** The arguments of the collection's method. `value` is JSON text, and the numbers of a query can be bigints. */
export type Arguments<Name extends Action> = {
  [Field in keyof Body<Name> as Exclude<Field, 'collection' | 'keyEncoding'>]: Field extends 'value'
    ? string
    : Exclude<Body<Name>[Field], undefined>
}

export async function readRequest<Name extends Action>(
  exchange: Exchange,
  action: Name,
): Promise<{ readonly target: CollectionName; readonly values: Arguments<Name> }> {
  checkHeaders(exchange)
  const schema: z.ZodObject = REQUESTS[action]
  const recordBytesMax = 'value' in schema.shape ? exchange.services.limits.valueBytesMax : 0
  const body = jsonTextOf(await exchange.readBody(ARGUMENT_BYTES_MAX + recordBytesMax, 'VALUE_TOO_LARGE'))
  const record = recordBytesMax === 0 ? undefined : jsonMember(body, 'value')
  // A record may nest more deeply than a request. Its placeholder keeps the positions in error messages right.
  const rest = record?.text
    ? body.slice(0, record.start) + '0'.padEnd(record.text.length) + body.slice(record.start + record.text.length)
    : body
  const fields = new Fields(decodeJsonText(rest), 'the body', Object.keys(schema.shape))
  if (recordBytesMax > 0 && record === undefined) throw fields.wrongType('value', 'the record')
  const { collection: _, keyEncoding: __, ...values } = validated(schema, fields.all)
  const target = targetOf(exchange, fields)
  if (record !== undefined && (await isNested(exchange, boundField(fields, 'collection') ?? '')))
    throw invalidArgument('the collection lies among the records or index entries of another collection')
  if (
    (record !== undefined || action === 'del') &&
    (await isPartition(exchange, boundField(fields, 'collection') ?? ''))
  )
    throw invalidArgument(
      'the collection must not be a partition',
      'Write with a Collection that declares partitionBy.',
    )
  if (record !== undefined) values.value = checkedRecord(record.text, recordBytesMax)
  else
    for (const { name, text } of jsonMembers(body)) if (QUERY_VALUES.includes(name)) values[name] = parseExactJson(text)
  return { target, values: values as Arguments<Name> }
}

/** Ignoring a condition or an idempotency key would allow a write that the caller meant to prevent. */
function checkHeaders(exchange: Exchange): void {
  const { 'content-type': type, 'idempotency-key': idempotencyKey } = exchange.requestHeaders
  rejectConditions(exchange, 'a collection route')
  if (documentTypeOf(type) !== 'json') throw invalidArgument('the body of a collection route must be JSON')
  if (idempotencyKey === undefined) return
  const hint = 'Use `create` or `ifRevision` for a write that must happen at most once.'
  throw invalidArgument('a collection route must not have an Idempotency-Key', hint)
}

function targetOf({ grant }: Exchange, fields: Fields): CollectionName {
  const fullName = boundField(fields, 'collection') ?? ''
  if (fullName.length > LIMITS.keyBytesMax)
    throw rejection('KEY_TOO_LARGE', 'the name of a collection must fit in a key')
  const target = splitCollectionName(fullName)
  if (target === undefined) throw fields.refuse('collection', 'a name that is not empty and does not end with a slash')
  grant?.requireRange(`${fullName}/`, `${fullName}0`)
  return target
}

function checkedRecord(text: string, bytesMax: number): string {
  if (Buffer.byteLength(text) > bytesMax)
    throw rejection('VALUE_TOO_LARGE', `a record must be at most ${bytesMax} bytes`)
  if (parseJson(text) === undefined) throw invalidArgument('value must be valid JSON')
  return text
}
