/**
 * The records in a file: plain objects that contain their id, or the lines of `flotilla collection export`.
 *
 * | Field of an exported line | Meaning                                                                               |
 * |---------------------------|---------------------------------------------------------------------------------------|
 * | `partition`               | The name of the record's partition, if the collection has partitions                  |
 * | `recordId`                | The id                                                                                |
 * | `record`                  | The record's text, spliced in                                                         |
 * | `recordText`              | That text as a string instead, if it has line breaks or white space around it         |
 * | `expiresIn`               | The remaining TTL in seconds, if the record has one                                   |
 *
 * The names differ from `id` and `value`, so that a file of plain records is not mistaken for an export.
 */
import { isCount, jsonMember, LIMITS, parseJson } from '../../../src/base/index.ts'
import {
  DEPTH_MAX,
  fieldOf,
  isTooDeep,
  PARTITION_VALUES,
  toPartitionName,
} from '../../../src/recipes/collection/index.ts'
import { UNPRINTABLE } from '../../cli/printable.ts'
import { hasTooManyParts, InvalidLineError, TOO_LARGE } from '../../transfer/import/line-file.ts'
import type { NamedCollection } from './definitions.ts'
import { invalidRecord, type JsonObject, type Place } from './json-objects.ts'

export interface TextRecord {
  readonly partition: string | undefined
  readonly id: string
  readonly text: string
  readonly ttl: number | undefined
}

export type FileRecord = TextRecord & Place

type Partitioning = Pick<NamedCollection, 'partitionBy' | 'partition'>
type Members = Readonly<Record<string, unknown>>

const EXPORTED_FIELDS = ['partition', 'recordId', 'record', 'recordText', 'expiresIn']
/** MongoDB's Extended JSON wraps an id in an object with one of these members. */
const ID_WRAPPERS = ['$oid', '$uuid', '$numberLong', '$numberInt', '$numberDouble', '$numberDecimal']

/** A line has a partition, but the collection has none. */
export class UnpartitionedError extends InvalidLineError {
  /** The fields of the record that name its partition. One of them is the `partitionBy` of its source. */
  readonly fields: readonly string[]

  constructor(place: Place, fields: readonly string[]) {
    const why = 'has a "partition", so the collection must be partitioned, or equal ids would replace each other'
    super(place.line, invalidRecord(place, why).message)
    this.fields = fields
  }
}

/** A terminal receives control characters escaped. Within `recordText`, they still import as the same text. */
export function exportedLine({ partition, id, text, ttl }: TextRecord, isTerminal: boolean): string {
  const isSpliced = !/^\s|[\r\n]|\s$/.test(text) && !(isTerminal && text.search(UNPRINTABLE) >= 0)
  const record = isSpliced ? `"record":${text}` : `"recordText":${JSON.stringify(text)}`
  const place = partition === undefined ? '' : `"partition":${JSON.stringify(partition)},`
  return `{${place}"recordId":${JSON.stringify(id)},${record}${ttl === undefined ? '' : `,"expiresIn":${ttl}`}}\n`
}

/** Without `idField`, the object must be an exported line. Throws InvalidLineError. */
export function recordOf(object: JsonObject, idField: string | undefined, target: Partitioning): FileRecord {
  if (hasTooManyParts(object.text)) throw invalidRecord(object, TOO_LARGE)
  const members = parseJson(object.text) as Members | undefined
  if (members === undefined)
    throw invalidRecord(object, 'is not valid JSON; look for NaN, Infinity, a comment or a trailing comma')
  const record =
    idField === undefined
      ? fromExport(object, members)
      : { id: idOf(object, members, idField), text: object.text, ttl: undefined }
  if (record.id === '' || !record.id.isWellFormed())
    throw invalidRecord(object, 'must have an id that is valid Unicode and not empty')
  if (Buffer.byteLength(record.text) > LIMITS.valueBytesMax) throw invalidRecord(object, TOO_LARGE)
  if (isTooDeep(record.text)) throw invalidRecord(object, `must have at most ${DEPTH_MAX} levels of nesting`)
  const [value, given] =
    idField === undefined
      ? ['record' in members ? members.record : parseJson(record.text), members.partition]
      : [members]
  return { ...object, ...record, partition: partitionOf(object, value, given, target) }
}

/** The record decides its partition. `given` is that of an exported line. */
function partitionOf(place: Place, record: unknown, given: unknown, target: Partitioning): string | undefined {
  const { partitionBy } = target
  const named = toPartitionName(given)
  if (given !== undefined && named === undefined)
    throw invalidRecord(place, `must have a "partition" that is ${PARTITION_VALUES}`)
  if (partitionBy === undefined) {
    if (named === undefined) return undefined
    throw new UnpartitionedError(place, [...fieldsNaming(named, record)])
  }
  const field = `the field ${JSON.stringify(partitionBy)}`
  const partition = toPartitionName(fieldOf(record, partitionBy))
  if (partition === undefined)
    throw invalidRecord(place, `must have ${PARTITION_VALUES} in ${field}, which names its partition`)
  if ((named ?? partition) !== partition) throw invalidRecord(place, `must have a "partition" that equals ${field}`)
  if ((target.partition ?? partition) !== partition)
    throw invalidRecord(place, `must have the value of --partition in ${field}`)
  return partition
}

function* fieldsNaming(partition: string, value: unknown, path?: string): Generator<string> {
  if (path !== undefined && toPartitionName(value) === partition) yield path
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return
  for (const [name, member] of Object.entries(value))
    if (/^[^.]+$/.test(name)) yield* fieldsNaming(partition, member, path === undefined ? name : `${path}.${name}`)
}

function isExported(members: Members): members is Members & { readonly recordId: string } {
  const hasOneRecord = 'record' in members !== 'recordText' in members
  const isKnown = Object.keys(members).every((name) => EXPORTED_FIELDS.includes(name))
  return typeof members.recordId === 'string' && hasOneRecord && isKnown
}

function fromExport(object: JsonObject, members: Members): Omit<TextRecord, 'partition'> {
  if (!isExported(members)) {
    const field = ['_id', 'id'].find((name) => name in members) ?? 'FIELD'
    throw invalidRecord(object, `is not from flotilla collection export; name the field with its id: --id ${field}`)
  }
  const { recordId: id, recordText, expiresIn } = members
  if (expiresIn !== undefined && !(isCount(expiresIn) && expiresIn <= LIMITS.ttlSecondsMax))
    throw invalidRecord(object, `must have an "expiresIn" of 0 to ${LIMITS.ttlSecondsMax} whole seconds`)
  // 0 means that the record was about to expire.
  const ttl = expiresIn === undefined ? undefined : Math.max(1, expiresIn)
  const spliced = jsonMember(object.text, 'record')
  if (spliced !== undefined) return { id, text: spliced.text, ttl }
  if (typeof recordText === 'string' && recordText.length > LIMITS.valueBytesMax) throw invalidRecord(object, TOO_LARGE)
  if (typeof recordText === 'string' && parseJson(recordText) !== undefined) return { id, text: recordText, ttl }
  throw invalidRecord(object, 'must have a "recordText" that is a string of JSON')
}

/** A number becomes the id as it is written, so that it keeps its digits. */
function idOf(object: JsonObject, members: Members, field: string): string {
  if (isExported(members)) throw invalidRecord(object, 'is from flotilla collection export; omit --id to import it')
  let text: string | undefined = object.text
  for (const name of field.split('.')) text = text && jsonMember(text, name)?.text
  const quoted = JSON.stringify(field)
  if (text === undefined) throw invalidRecord(object, `has no field ${quoted}`)
  const value: unknown = JSON.parse(text)
  if (typeof value === 'string') return value
  if (typeof value === 'number') return text
  const [[wrapper = '', wrapped] = [], ...others] = Object.entries(value ?? {})
  if (ID_WRAPPERS.includes(wrapper) && typeof wrapped === 'string' && others.length === 0) return wrapped
  throw invalidRecord(object, `must have a string, a number or {"$oid": …} in the field ${quoted}`)
}
