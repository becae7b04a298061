/** The bodies of the collection routes. Records and the values of a query are spliced in, so that they keep their digits. */
import { jsonProblem, objectOf } from '../kv/json-text.ts'
import { base64Text, utf8Text } from '../kv/keys.ts'
import type { RecordName } from '../kv/owner.ts'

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

/** The body of `POST /collections/list`. `others` are its remaining fields. */
export function listBody(query: RecordQuery, others: object): string {
  const { index, startsWith, from, to } = query
  const where = Object.entries(query)
    .filter(([name, text]) => name.startsWith(WHERE) && text !== '')
    .map(([name, text]) => [name.slice(WHERE.length), scalarOf(text)] as const)
  // Ids are always strings.
  const bound = (text?: string) => (text ? (index ? scalarOf(text) : stringOf(text)) : undefined)
  return objectOf([
    ...membersOf(others),
    ['index', index ? JSON.stringify(index) : undefined],
    ['where', where.length > 0 ? objectOf(where) : undefined],
    ['startsWith', startsWith ? stringOf(startsWith) : undefined],
    ['from', bound(from)],
    ['to', bound(to)],
  ])
}

/** The body of a write. Returns undefined unless `value` is valid JSON by itself, or absent. */
export function recordBody({ collection, id }: RecordName, options: object, value?: Uint8Array): string | undefined {
  const record = value && (utf8Text(value)?.trim() ?? '')
  if (record !== undefined && jsonProblem(record) !== undefined) return undefined
  const name = utf8Text(collection)
  const target =
    name === undefined ? { collection: base64Text(collection), keyEncoding: 'base64' } : { collection: name }
  return objectOf([...membersOf({ ...target, id, ...options }), ['value', record]])
}

function membersOf(fields: object): [name: string, json: string | undefined][] {
  return Object.entries(fields).map(([name, value]) => [name, JSON.stringify(value)])
}

/** A JSON number or boolean stands for itself, with all of its digits. */
function scalarOf(text: string): string {
  return /^(?:true|false|-?\d\S*)$/.test(text) && jsonProblem(text) === undefined ? text : stringOf(text)
}

function stringOf(text: string): string {
  return /^".*"$/s.test(text) && jsonProblem(text) === undefined ? text : JSON.stringify(text)
}
