/** Validates the indexes and totals that code declares or a definition stores, and compares them. */
import { invalidArgument, rejectUnknownFields } from '../../client/index.ts'
import type { FlotillaError } from '../../protocol/error-api/index.ts'
import { FIELD_TYPES } from './field-types.ts'
import { SUMS_MAX, sumsOf } from './groups.ts'
import { encodeTyped, type Index, type Scalar, typeOfField } from './layout.ts'
import { isJsonObject, mapFields, own } from './record-json.ts'
import type { FieldType, Period } from './types.ts'

/** A write can touch two entries per index, and must fit in the 64 shards of a transaction. */
export const INDEXES_MAX = 30
const FIELDS_MAX = 16
const INDEX_NAME = /^[\w.-]{1,64}$/

export type Declaration = Omit<Index, 'generation' | 'ready'>

/** What the code of one process declares. */
export interface Declared {
  /** Includes the totals. */
  readonly declared: readonly Declaration[]
  readonly partitionBy: string | undefined
}

export function toDeclared(options: { readonly [Name in 'indexes' | 'totals' | 'partitionBy']?: unknown }): Declared {
  const { indexes = {}, totals = {}, partitionBy } = options
  if (partitionBy !== undefined && !isPaths([partitionBy], 1))
    throw invalidArgument('partitionBy must be the dotted path of a field')
  const declared = [...toDeclarations(indexes), ...toTotals(totals)]
  if (declared.length > INDEXES_MAX) throw tooManyIndexes()
  if (new Set(declared.map(({ name }) => name)).size < declared.length)
    throw invalidArgument('an index and a total must not have the same name')
  return { declared, partitionBy: partitionBy as string | undefined }
}

export function isIndex(value: unknown): value is Index {
  const {
    name,
    fields,
    unique,
    multiEntry = true,
    ignoreCase = true,
    defaults = {},
    types = {},
    total,
    generation,
    ready,
  } = (value ?? {}) as Record<string, unknown>
  if (multiEntry !== true || ignoreCase !== true || !isDefaults(defaults) || !isTypes(types)) return false
  const isNamed = [name, generation].every((each) => typeof each === 'string' && INDEX_NAME.test(each))
  const hasFields = isStrings(fields) && (total === undefined ? fields.length > 0 : isTotal(total))
  return isNamed && hasFields && typeof unique === 'boolean' && typeof ready === 'boolean'
}

function isTotal(value: unknown): boolean {
  return isJsonObject(value) && isPaths(value.sum, SUMS_MAX) && isPeriods(value.per ?? {})
}

function isPeriods(value: unknown): value is Record<string, Period> {
  return (
    isJsonObject(value) && Object.values(value).every((each) => each === 'hour' || each === 'day' || each === 'month')
  )
}

function isPaths(value: unknown, lengthMax: number): value is string[] {
  if (!isStrings(value) || value.length > lengthMax || new Set(value).size < value.length) return false
  return !value.some((path) => path.split('.').includes(''))
}

function isDefaults(value: unknown): value is Record<string, Scalar> {
  const isScalar = (each: unknown): boolean =>
    typeof each === 'string' || typeof each === 'boolean' || Number.isFinite(each)
  return isJsonObject(value) && Object.values(value).every(isScalar)
}

function isTypes(value: unknown): value is Record<string, FieldType> {
  const isType = (each: unknown): boolean => typeof each === 'string' && Object.hasOwn(FIELD_TYPES, each)
  return isJsonObject(value) && Object.values(value).every(isType)
}

export function isStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((each) => typeof each === 'string')
}

function toDeclarations(indexes: unknown): Declaration[] {
  if (typeof indexes !== 'object' || indexes === null || Array.isArray(indexes))
    throw invalidArgument("indexes must be an object, such as { customer: { fields: ['customerId'] } }")
  return Object.entries(indexes).map(([name, options]) => {
    checkIndexName(name)
    if (Array.isArray(options)) throw invalidArgument(`the index ${name} must be an object, such as { fields: [...] }`)
    rejectUnknownFields(options, `the index ${name}`, [
      'fields',
      'unique',
      'multiEntry',
      'ignoreCase',
      'defaults',
      'types',
    ])
    const {
      fields,
      unique = false,
      multiEntry = false,
      ignoreCase = false,
      defaults = {},
      types = {},
    } = options as Record<string, unknown>
    for (const [flag, value] of Object.entries({ unique, multiEntry, ignoreCase }))
      if (typeof value !== 'boolean') throw invalidArgument(`${flag} of the index ${name} must be true or false`)
    if (!isPaths(fields, FIELDS_MAX) || fields.length === 0)
      throw invalidArgument(`fields of the index ${name} must be an array of 1 to ${FIELDS_MAX} distinct dotted paths`)
    if (!isDefaults(defaults) || Object.keys(defaults).some((field) => !fields.includes(field)))
      throw invalidArgument(
        `defaults of the index ${name} must give some of its fields a string, a number or a boolean`,
      )
    if (!isTypes(types) || Object.keys(types).some((field) => !fields.includes(field)))
      throw invalidArgument(
        `types of the index ${name} must give some of its fields the type time, number, string or boolean`,
      )
    for (const [field, type] of Object.entries(types))
      if (Object.hasOwn(defaults, field) && encodeTyped(defaults[field], type, {}) === undefined)
        throw invalidArgument(`the default of the field ${field} of the index ${name} must be ${FIELD_TYPES[type]}`)
    const defaulted = fields.filter((field) => Object.hasOwn(defaults, field))
    const typed = fields.filter((field) => Object.hasOwn(types, field))
    return {
      name,
      fields: [...fields],
      unique: unique === true,
      ...(multiEntry === true && { multiEntry }),
      ...(ignoreCase === true && { ignoreCase }),
      ...(defaulted.length > 0 && { defaults: mapFields(defaulted, (field) => defaults[field]) as typeof defaults }),
      ...(typed.length > 0 && { types: mapFields(typed, (field) => types[field]) as typeof types }),
    }
  })
}

function toTotals(totals: unknown): Declaration[] {
  if (!isJsonObject(totals))
    throw invalidArgument("totals must be an object, such as { usage: { by: ['meter'], sum: ['qty'] } }")
  return Object.entries(totals).map(([name, options]) => {
    checkIndexName(name)
    if (!isJsonObject(options)) throw invalidArgument(`the total ${name} must be an object, such as { by: [...] }`)
    rejectUnknownFields(options, `the total ${name}`, ['by', 'per', 'sum', 'types'])
    const { by, per = {}, sum = [], types = {} } = options
    if (!isPaths(by, FIELDS_MAX))
      throw invalidArgument(`by of the total ${name} must be an array of up to ${FIELDS_MAX} distinct dotted paths`)
    if (!isPaths(sum, SUMS_MAX))
      throw invalidArgument(`sum of the total ${name} must be an array of up to ${SUMS_MAX} distinct dotted paths`)
    if (!isPeriods(per) || Object.keys(per).some((field) => !by.includes(field)))
      throw invalidArgument(`per of the total ${name} must give some fields of by the period hour, day or month`)
    const isValid = ([field, type]: [string, FieldType]): boolean =>
      by.includes(field) && (type === 'time' || !Object.hasOwn(per, field))
    if (!isTypes(types) || !Object.entries(types).every(isValid))
      throw invalidArgument(
        `types of the total ${name} must give some fields of by the type time, number, string or boolean, and those of per time`,
      )
    const periodic = by.filter((field) => Object.hasOwn(per, field))
    const typed = by.filter((field) => periodic.includes(field) || Object.hasOwn(types, field))
    return {
      name,
      fields: [...by],
      unique: false,
      ...(typed.length > 0 && { types: mapFields(typed, (field) => own(types, field) ?? 'time') as typeof types }),
      total: {
        ...(periodic.length > 0 && { per: mapFields(periodic, (field) => per[field]) as typeof per }),
        sum: sum.toSorted(),
      },
    }
  })
}

/** A schema must store each field of a total as it reads, as if the field had an index of its own. */
export function fieldIndexesOf(index: Index): Index[] {
  const { total, ...rest } = index
  if (total === undefined) return [index]
  return [...new Set([...index.fields, ...total.sum])].map((field) => ({ ...rest, fields: [field] }))
}

export function checkIndexName(name: unknown): void {
  if (typeof name !== 'string' || !INDEX_NAME.test(name))
    throw invalidArgument('the name of an index must have 1 to 64 ASCII letters, digits, dots, hyphens or underscores')
}

export function tooManyIndexes(): FlotillaError {
  return invalidArgument(
    `a collection must have at most ${INDEXES_MAX} indexes and totals, including those of other processes`,
  )
}

export function isSameIndex(a: Declaration, b: Declaration): boolean {
  if (a.unique !== b.unique || a.multiEntry !== b.multiEntry || a.ignoreCase !== b.ignoreCase) return false
  if (!a.total !== !b.total || JSON.stringify(sumsOf(a)) !== JSON.stringify(sumsOf(b))) return false
  const isSameField = (field: string, i: number): boolean =>
    field === b.fields[i] &&
    own(a.defaults, field) === own(b.defaults, field) &&
    own(a.total?.per, field) === own(b.total?.per, field) &&
    typeOfField(a, field) === typeOfField(b, field)
  return a.fields.length === b.fields.length && a.fields.every(isSameField)
}

export function describe({ fields, unique, multiEntry, ignoreCase, defaults, types, total }: Declaration): string {
  const flags = Object.entries({ unique, multiEntry, ignoreCase }).map(([flag, isSet]) => (isSet ? `${flag} ` : ''))
  const maps = Object.entries({ defaults, types, periods: total?.per, sums: total?.sum }).map(([name, map]) =>
    map ? ` with the ${name} ${JSON.stringify(map)}` : '',
  )
  return `${total ? 'a total by ' : flags.join('')}(${fields.join(', ')})${maps.join('')}`
}
