/** The bodies of the collection routes. Records and the values of a query are spliced in, so that they keep their digits. */
import { jsonProblem, objectOf } from '../kv/json-text.ts'
import { base64Text, utf8Text } from '../kv/keys.ts'
import type { RecordName } from '../kv/owner.ts'
import { type Index, typeOf } from './definition.ts'
import type { CollectionName } from './names.ts'

export const BOUNDS = ['startsWith', 'from', 'to'] as const

const WHERE = 'where.'

/** The text of each input: `index`, the bounds, and `where.FIELD`. An empty one is not set. */
export type RecordQuery = Readonly<Record<string, string>>

export function whereName(field: string): string {
  return WHERE + field
}

export function queryOf(parameters: URLSearchParams): RecordQuery {
  const names: readonly string[] = ['index', ...BOUNDS]
  return Object.fromEntries([...parameters].filter(([name]) => names.includes(name) || name.startsWith(WHERE)))
}

/** Bounds apply to the first field without a value. */
export function boundedField({ fields }: Index, query: RecordQuery): string | undefined {
  return fields.find((field) => !query[whereName(field)])
}

/** Returns whether the entries that `preceding` selects hold only strings in the field. */
export type StringProbe = (field: string, preceding: RecordQuery) => Promise<boolean>

/**
 * Quotes the text that would be read as a number or a boolean, wherever the field holds strings. A declared type decides
 * that, or else the entries.
 */
export async function withFieldTypes(
  index: Index,
  query: RecordQuery,
  holdsStrings: StringProbe,
): Promise<RecordQuery> {
  const typed: Record<string, string> = { ...query }
  const preceding: Record<string, string> = {}
  for (const field of index.fields) {
    const where = whereName(field)
    const ambiguous = (query[where] ? [where] : ['from', 'to']).filter((name) => isLiteral(query[name] ?? ''))
    const type = typeOf(index, field)
    if (ambiguous.length > 0 && (type === undefined ? await holdsStrings(field, preceding) : type === 'string'))
      for (const name of ambiguous) typed[name] = JSON.stringify(query[name])
    if (!typed[where]) break
    preceding[where] = typed[where]
  }
  return typed
}

/** The body of `list`, `groups` or `total`. `others` are its remaining fields, including the `index` or the `total`. */
export function queryBody(query: RecordQuery, others: { readonly [name: string]: unknown }): string {
  const { startsWith, from, to } = query
  const isTotal = others.total !== undefined
  const where = Object.entries(query)
    .filter(([name, text]) => name.startsWith(WHERE) && text !== '')
    .map(([name, text]) => [name.slice(WHERE.length), isTotal && text === 'null' ? text : scalarOf(text)] as const)
  // Ids are always strings.
  const boundOf = isTotal || others.index !== undefined ? scalarOf : stringOf
  return objectOf([
    ...membersOf(others),
    ['where', where.length > 0 ? objectOf(where) : undefined],
    ['startsWith', startsWith ? stringOf(startsWith) : undefined],
    ['from', from ? boundOf(from) : undefined],
    ['to', to ? boundOf(to) : undefined],
  ])
}

/** The fields with which each route names its collection. */
export function targetOf({ collection, partition }: CollectionName): object {
  const name = utf8Text(collection)
  const encoded =
    name === undefined ? { collection: base64Text(collection), keyEncoding: 'base64' } : { collection: name }
  return { ...encoded, partition }
}

/** The body of a write. Returns undefined unless `value` is valid JSON by itself, or absent. */
export function recordBody(name: RecordName, options: object, value?: Uint8Array): string | undefined {
  const record = value && (utf8Text(value)?.trim() ?? '')
  if (record !== undefined && jsonProblem(record) !== undefined) return undefined
  return objectOf([...membersOf({ ...targetOf(name), id: name.id, ...options }), ['value', record]])
}

function membersOf(fields: object): [name: string, json: string | undefined][] {
  return Object.entries(fields).map(([name, value]) => [name, JSON.stringify(value)])
}

/** A JSON number or boolean stands for itself, with all of its digits. */
function scalarOf(text: string): string {
  return isLiteral(text) ? text : stringOf(text)
}

function isLiteral(text: string): boolean {
  return /^(?:true|false|-?\d\S*)$/.test(text) && jsonProblem(text) === undefined
}

function stringOf(text: string): string {
  return /^".*"$/s.test(text) && jsonProblem(text) === undefined ? text : JSON.stringify(text)
}
