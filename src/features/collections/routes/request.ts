/** Reads, validates and authorises the body of a collection route, without altering a record or a number in it. */
import type { z } from 'zod'
import {
  bytesToLatin1,
  type CollectionName,
  jsonElements,
  jsonMember,
  jsonMembers,
  LIMITS,
  parseExactJson,
  parseJson,
  splitCollectionName,
  utf8Encode,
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
import { isNested, isPartition, PARTITION_VALUES, partitionPath, toPartitionName } from '../client.ts'
import { type Action, REQUESTS } from './schemas.ts'

/** The limit of a body apart from its record. It has room for a name, an id and a cursor that are fully escaped. */
const ARGUMENT_BYTES_MAX = 128 * 1024
/** The limit of a body with a list of records. It is parsed on the store's thread. */
const LIST_BYTES_MAX = LIMITS.batchBytesMax + 1024 * 1024
const QUERY_VALUES = ['where', 'from', 'to']

type Body<Name extends Action> = z.output<(typeof REQUESTS)[Name]>

/** The arguments of the collection's method. Each `value` is JSON text, and the numbers of a query can be bigints. */
export type Arguments<Name extends Action> = {
  [Field in keyof Body<Name> as Exclude<Field, 'collection' | 'keyEncoding'>]: Field extends 'value'
    ? string
    : Exclude<Body<Name>[Field], undefined>
}

interface ParsedBody {
  readonly text: string
  /** Its records are not parsed. */
  readonly fields: Fields
  /** The text of the member `value` of the body, or of each element of its list. */
  readonly values: readonly (string | undefined)[]
}

export async function readRequest<Name extends Action>(
  exchange: Exchange,
  action: Name,
): Promise<{ readonly target: CollectionName; readonly values: Arguments<Name> }> {
  const schema: z.ZodObject = REQUESTS[action]
  const [hasRecord, hasList] = ['value' in schema.shape, 'records' in schema.shape]
  const body = await bodyOf(exchange, schema, hasList ? 'records' : undefined)
  const { fields } = body
  if (hasRecord && body.values[0] === undefined) throw fields.wrongType('value', 'the record')
  const { records } = fields.all
  const listed = Array.isArray(records) ? records.map((each, i) => new Fields(each, 'records', ['id', 'value'], i)) : []
  const { collection: _, keyEncoding: __, ...values } = validated(schema, fields.all)
  const target = targetOf(exchange, fields)
  await checkName(exchange, fields, hasRecord || hasList)
  if (hasRecord) values.value = checkedRecord(exchange, fields, body.values[0])
  else if (hasList)
    values.records = listed.map((each, i) => ({
      id: each.all.id,
      value: checkedRecord(exchange, each, body.values[i]),
    }))
  else
    for (const { name, text } of jsonMembers(body.text))
      if (QUERY_VALUES.includes(name)) values[name] = parseExactJson(text)
  return { target, values: values as Arguments<Name> }
}

/** `list` names the member whose elements have the records. */
export async function bodyOf(exchange: Exchange, schema: z.ZodObject, list?: string): Promise<ParsedBody> {
  checkHeaders(exchange)
  const hasRecord = 'value' in schema.shape
  const bytesMax = ARGUMENT_BYTES_MAX + (hasRecord ? exchange.services.limits.valueBytesMax : 0)
  const text = jsonTextOf(
    await (list
      ? exchange.readBody(LIST_BYTES_MAX, 'BATCH_TOO_LARGE')
      : exchange.readBody(bytesMax, 'VALUE_TOO_LARGE')),
  )
  const values: (string | undefined)[] = []
  let rest = ''
  for (const holder of list ? elementsOf(text, list) : hasRecord ? [{ text, start: 0 }] : []) {
    const value = jsonMember(holder.text, 'value')
    values.push(value?.text)
    // A record may nest more deeply than a request. Its placeholder keeps the positions in error messages right.
    if (value !== undefined && /^[[{]/.test(value.text))
      rest += text.slice(rest.length, holder.start + value.start) + '{}'.padEnd(value.text.length)
  }
  const fields = new Fields(decodeJsonText(rest + text.slice(rest.length)), 'the body', Object.keys(schema.shape))
  return { text, fields, values }
}

function* elementsOf(body: string, name: string): Generator<{ readonly text: string; readonly start: number }> {
  const list = jsonMember(body, name)
  let count = 0
  for (const { text, start } of jsonElements(list?.text ?? '')) {
    if (++count > LIMITS.atomicBatchOpsMax) throw rejection('BATCH_TOO_LARGE', `${name} has too many elements`)
    yield { text, start: (list?.start ?? 0) + start }
  }
}

/** Ignoring a condition or an idempotency key would allow a write that the caller meant to prevent. */
function checkHeaders(exchange: Exchange): void {
  const { 'content-type': type, 'idempotency-key': idempotencyKey } = exchange.requestHeaders
  rejectConditions(exchange, 'this route')
  if (documentTypeOf(type) !== 'json') throw invalidArgument('the body of this route must be JSON')
  if (idempotencyKey === undefined) return
  const hint = 'Use `create` or `ifRevision` for a write that must happen at most once.'
  throw invalidArgument('this route must not have an Idempotency-Key', hint)
}

/** Rejects unless the token covers the collection, or the partition that the fields name. */
export function targetOf({ grant }: Exchange, fields: Fields): CollectionName {
  const fullName = boundField(fields, 'collection') ?? ''
  if (fullName.length > LIMITS.keyBytesMax)
    throw rejection('KEY_TOO_LARGE', 'the name of a collection must fit in a key')
  const target = splitCollectionName(fullName)
  if (target === undefined) throw fields.refuse('collection', 'a name that is not empty and does not end with a slash')
  const partition = toPartitionName(fields.get('partition'))
  if (partition === undefined && fields.get('partition') !== undefined)
    throw fields.refuse('partition', PARTITION_VALUES)
  const path = fullName + (partition === undefined ? '' : bytesToLatin1(utf8Encode(partitionPath('', partition))))
  grant?.requireRange(`${path}/`, `${path}0`)
  return target
}

/** Rejects a name whose keys belong to another collection. */
export async function checkName(exchange: Exchange, fields: Fields, addsRecords: boolean): Promise<void> {
  const fullName = boundField(fields, 'collection') ?? ''
  if (addsRecords && (await isNested(exchange, fullName)))
    throw invalidArgument('the collection lies among the records or index entries of another collection')
  if (await isPartition(exchange, fullName))
    throw invalidArgument('the collection must not be a partition', 'Give the name of its collection, and `partition`.')
}

export function checkedRecord({ services }: Exchange, fields: Fields, text: string | undefined): string {
  const bytesMax = services.limits.valueBytesMax
  if (text === undefined) throw fields.wrongType('value', 'the record')
  if (Buffer.byteLength(text) > bytesMax)
    throw rejection('VALUE_TOO_LARGE', `a record must be at most ${bytesMax} bytes`)
  if (parseJson(text) === undefined) throw fields.refuse('value', 'valid JSON')
  return text
}

/** Admission has counted one operation. The others delay the token's later requests. */
export function chargeOperations({ grant }: Exchange, count: number): void {
  if (grant === undefined || count <= 1) return
  grant.limit?.charge(count - 1)
  grant.usage.operations += count - 1
}
