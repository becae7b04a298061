/**
 * Chooses the JSON that is stored for a record with a schema. A schema can drop, default and transform fields, and runs
 * at every read, whereas indexes see only the stored JSON.
 *
 * A schema is an arbitrary function, so a write stores only a form that yields the same output as the caller's value
 * (`schema-inputs.ts`). If there is none, the write is rejected. Therefore:
 *
 * - A generated default is stored, and does not change between reads.
 * - An indexed field is stored as readers see it, unless the schema converts it to another type or consumes it.
 * - An update transforms nothing twice. It is rejected if the schema would accept the old output and change it.
 *
 * Storing the output and never validating it again was rejected: raw writes and other code's schemas share the records.
 */
import { utf8Encode } from '../../base/index.ts'
import { invalidArgument } from '../../client/index.ts'
import { ENTRIES_MAX, type Index, typeOfField } from './layout.ts'
import { merged, sortedJson, unseen } from './merge.ts'
import { fieldOf, own } from './record-json.ts'
import { type Decoder, InputSearch } from './schema-inputs.ts'
import { childOf, isObject, isSame, jsonOf, NonJson, Output, type Path, typeOf } from './schema-output.ts'
import { keepsTimes, withTimeDigits } from './time-digits.ts'

/** Each costs one validation. */
const HIDDEN_FIELDS_MAX = 200
/** No schema accepts this as a scalar. */
const NONSENSE = { '': null }

/** `normalise` is `migrate` without a function, by which `build` and `check` also judge. */
type Call = 'put' | 'update' | 'normalise'

/** The record that an update found. */
export interface Found {
  readonly stored: unknown
  /** The input that stands for the output which the function receives. */
  readonly base: unknown
  readonly search: InputSearch
}

/** Returns the JSON text to store for a valid value. */
export async function storedForm(
  codec: Decoder,
  text: string,
  indexes: readonly Index[],
  old?: Found,
): Promise<string> {
  const value = await codec.decode(utf8Encode(text), 'the new record')
  const search = new InputSearch(codec, JSON.parse(text), value, 'store')
  const input = await search.find()
  if (input === undefined)
    throw invalidArgument(
      `the schema's output for ${search.mismatch} cannot be stored so that it reads back unchanged`,
      'pass that field explicitly, or make the schema accept its own output as JSON, as z.coerce.date() does',
    )
  const form = await indexable(search, input, indexes, 'put')
  if (old === undefined) return JSON.stringify(form)
  const candidate = await mergedForm(search, old, form)
  if (candidate === undefined) await requireNothingLost(old, [[]])
  const kept = await withAcceptedDigits(search, old, candidate ?? form)
  return JSON.stringify(await indexable(search, kept, indexes, 'update'))
}

/** Restores the stored spelling of times, except in the places whose schema rejects it. */
async function withAcceptedDigits(search: InputSearch, old: Found, plain: unknown): Promise<unknown> {
  const restore = (accepts: (place: string) => boolean): unknown =>
    withTimeDigits(old.stored, old.search.output.tree, plain, search.output.tree, accepts)
  const places = new Set<string>()
  const everywhere = restore((place) => places.add(place).has(place))
  if (places.size === 0 || (await search.readsBack(everywhere))) return everywhere
  const accepted = new Set<string>()
  for (const place of places.values().take(HIDDEN_FIELDS_MAX))
    if (await search.readsBack(restore((each) => each === place || accepted.has(each)))) accepted.add(place)
  return restore((place) => accepted.has(place))
}

/** Returns undefined if no merge has the result that the caller wants. */
async function mergedForm(search: InputSearch, old: Found, form: unknown): Promise<unknown> {
  const { stored, base } = old
  let candidate: unknown
  for (const mergesElements of [true, false]) {
    const { result, displaced } = merged(stored, base, form, mergesElements)
    await requireNothingLost(old, displaced)
    candidate = result
    if (await search.readsBack(candidate)) return candidate
  }
  // The schema consumes some of the fields that it does not return, as in a renaming. Only the others can stay.
  const hidden = hiddenFields(stored, base).filter(
    (path) => path.reduce(own, form) === undefined && path.reduce(own, candidate) !== undefined,
  )
  if (hidden.length > HIDDEN_FIELDS_MAX) return undefined
  let kept = hidden.reduce((record, path) => withField(record, path, undefined), candidate)
  if (!(await search.readsBack(kept))) return undefined
  for (const path of hidden) {
    const more = withField(kept, path, path.reduce(own, stored))
    if (await search.readsBack(more)) kept = more
  }
  return kept
}

/** Throws if these parts of the record have a field that the schema drops, or a value that it replaces. */
async function requireNothingLost({ stored, base, search }: Found, parts: readonly Path[]): Promise<void> {
  let probes = HIDDEN_FIELDS_MAX
  /** The answer of `isConsumed` is the same for all elements of an array. */
  const shortened = new Set<unknown>()
  for (const part of parts)
    for (const path of unseen(part.reduce(own, stored), part.reduce(own, base), part)) {
      const [value, seen] = [stored, base].map((record) => path.reduce(own, record))
      const parent = path.slice(0, -1).reduce(own, stored)
      const isUnknown = seen === undefined && !shortened.has(parent) && !isConsumed(stored, search.output, path)
      if (seen === undefined && Array.isArray(parent)) shortened.add(parent)
      const mayBeReplaced = !isUnknown && value !== null && !isRespelt(value, seen)
      if (mayBeReplaced && probes-- === 0)
        throw invalidArgument(
          `the update moves or changes elements with more than ${HIDDEN_FIELDS_MAX} values that the schema converts`,
          'use get and put in db.transact, which stores them as they read',
        )
      if (isUnknown || (mayBeReplaced && (await isIgnored(search, stored, path))))
        throw invalidArgument(
          `the update would erase the stored value of ${JSON.stringify(path.join('.'))}, which the schema does not know`,
          'extend the schema, or keep unknown fields as z.looseObject does; to erase the value, use put or migrate',
        )
    }
}

/** Whether the schema knows a value that it does not return: a field that it clears, or an empty or repeated element. */
function isConsumed(stored: unknown, { tree }: Output, path: Path): boolean {
  const parent = path.slice(0, -1).reduce(childOf, tree)
  const siblings = path.slice(0, -1).reduce(own, stored)
  if (!Array.isArray(siblings)) return Object.hasOwn(Object(parent), path.at(-1) ?? '')
  const normal = (each: unknown): unknown => (typeof each === 'string' ? each.trim().toLowerCase() : each)
  return Array.isArray(parent) && new Set(siblings.map(normal).filter(Boolean).map(sortedJson)).size <= parent.length
}

/** Whether a scalar differs from its reading only in type, case, white space or the form of a time. */
function isRespelt(value: unknown, seen: unknown): boolean {
  if (typeof value === 'object') return false
  const isSameTime = typeof seen === 'string' && new Date(value as string).toJSON() === seen
  return isSameTime || String(value).trim().toLowerCase() === String(seen).toLowerCase()
}

/** Whether the record reads the same whatever is at this path. */
async function isIgnored(search: InputSearch, record: unknown, path: Path): Promise<boolean> {
  if (!(await search.readsBack(withField(record, path, NONSENSE)))) return false
  // Coercion makes any object true.
  return path.reduce(childOf, search.output.tree) !== true || (await search.readsBack(withField(record, path, 0)))
}

function hiddenFields(stored: unknown, base: unknown): string[][] {
  if (base === undefined) return [[]]
  if (!isObject(stored) || !isObject(base)) return []
  return Object.keys(stored).flatMap((name) =>
    hiddenFields(stored[name], own(base, name)).map((path) => [name, ...path]),
  )
}

/**
 * Returns a stored record whose indexed fields are as readers see them. That is `stored` itself if they already are.
 * `migrated` has the output before a migration's function ran, if the schema accepted that record.
 */
export async function indexedForm(
  codec: Decoder,
  stored: unknown,
  value: unknown,
  indexes: readonly Index[],
  migrated?: { readonly from: unknown },
): Promise<unknown> {
  const search = new InputSearch(codec, stored, value, 'store')
  const call = migrated === undefined ? 'normalise' : 'update'
  if (misreadFields(search.output, stored, indexes).length === 0) return stored
  // A record that lacks a generated default never reads back.
  const input = (await search.readsBack(stored)) ? undefined : await search.find()
  const form = input === undefined ? stored : merged(stored, input, input, true).result
  const before = migrated?.from === undefined ? search.output : new Output(migrated.from)
  return await indexable(search, form, indexes, call, before)
}

/** Describes a default of the index that the schema contradicts, as far as this record can show it. */
export async function otherDefault(
  codec: Decoder,
  stored: unknown,
  { defaults = {} }: Index,
): Promise<string | undefined> {
  for (const [field, wanted] of Object.entries(defaults)) {
    const path = field.split('.')
    const without = utf8Encode(JSON.stringify(withField(stored, path, undefined)))
    // The schema may require the field.
    const output = await Promise.try(() => codec.decode(without, field)).catch(() => undefined)
    const seen = jsonOf(path.reduce(childOf, new Output(output).tree))
    if (seen !== undefined && !isSame([seen].flat(), [wanted]))
      return `the schema has another default for ${field} than the index; make them equal`
  }
  return undefined
}

/** Prepares an update. It must be called before the update's function, which may modify `value`. */
export async function toFound(codec: Decoder, stored: unknown, value: unknown): Promise<Found> {
  const search = new InputSearch(codec, stored, value, 'merge')
  const base = await search.find()
  if (base !== undefined) return { stored, base, search }
  throw invalidArgument(
    `update requires a schema that leaves its own output unchanged, but this one changes ${search.mismatch}`,
    'use get and put in db.transact, and convert the record back to the input of the schema',
  )
}

/** The indexed fields that are stored differently from how readers see them. */
function misreadFields({ tree }: Output, record: unknown, indexes: readonly Index[]): string[] {
  return [...new Set(indexes.flatMap(({ fields }) => fields))].filter((field) => {
    const stored = fieldOf(record, field) ?? undefined
    const seen = field.split('.').reduce(childOf, tree)
    const isElements = indexes.some(({ fields, multiEntry }) => multiEntry && fields.includes(field))
    // The index itself rejects an object, and an array that it does not expect.
    if (typeof stored === 'object' && !(isElements && Array.isArray(stored))) return false
    const sample = sampleOf(seen)
    if (stored !== undefined && sample instanceof NonJson && !sample.isFaithful) return false
    // The reader of a long number has seen it rounded.
    if (typeof stored === 'number' && Math.abs(stored) > Number.MAX_SAFE_INTEGER) return false
    const isTime = indexes.every((index) => !index.fields.includes(field) || typeOfField(index, field) === 'time')
    return !isSame(stored, jsonOf(seen) ?? seen ?? undefined) && !keepsTimes(stored, seen, isTime)
  })
}

/** Stands for all elements, if the value is an array. */
function sampleOf(value: unknown): unknown {
  return Array.isArray(value) && value.length > 0 ? value[0] : value
}

/**
 * Gives each indexed field the value that readers see. An update leaves the spelling of a time, and a value that the
 * schema replaces whatever it is, as `catch` does with one that only newer code knows.
 */
async function indexable(
  search: InputSearch,
  input: unknown,
  indexes: readonly Index[],
  call: Call,
  before = search.output,
): Promise<unknown> {
  const { output } = search
  let form = input
  for (const field of misreadFields(output, input, indexes)) {
    const path = field.split('.')
    const stored = fieldOf(form, field) ?? undefined
    const seen = path.reduce(childOf, output.tree)
    const json = jsonOf(seen)
    const wanted = json ?? seen ?? undefined
    const isUnchanged = call === 'update' && stored !== undefined && isSame(path.reduce(childOf, before.tree), seen)
    if (isUnchanged && (keepsTimes(stored, seen, true) || (await isReplaced(search, form, path, wanted)))) continue
    // A field that the schema does not know must stay, although the record would read the same without it.
    if (call !== 'put' && seen === undefined && (output.isOpaque || isInputOnly(output, path, stored))) continue
    const candidate = withField(form, path, json)
    const isSet = wanted === undefined ? !output.isOpaque : isSame(fieldOf(candidate, field), wanted)
    if (isSet && (await search.readsBack(candidate))) form = candidate
    else if (!isInputOnly(output, path, stored))
      throw invalidArgument(
        `the indexed field ${JSON.stringify(field)} cannot be stored with the value that the schema gives it`,
        'index a field whose output the schema accepts unchanged, or transform the value before the write',
      )
  }
  return form
}

/** Whether the record reads the same with nonsense in place of the field, or of one of its misread elements. */
async function isReplaced(
  search: InputSearch,
  form: unknown,
  path: readonly string[],
  wanted: unknown,
): Promise<boolean> {
  const stored = path.reduce(own, form)
  const misread = Array.isArray(stored) ? [...stored.keys()].filter((i) => !isSame(stored[i], own(wanted, i))) : []
  for (const place of [path, ...misread.slice(0, ENTRIES_MAX).map((i) => [...path, i])])
    if (await isIgnored(search, form, place)) return true
  return false
}

/** Whether the schema converts a stored field to another type, or consumes it. Such a field is indexed as given. */
function isInputOnly({ tree, isOpaque }: Output, path: readonly string[], stored: unknown): boolean {
  if (stored === undefined) return false
  const seen = path.reduce(childOf, tree) ?? undefined
  if (seen !== undefined) return typeOf(stored) !== typeOf(seen) || typeOf(sampleOf(stored)) !== typeOf(sampleOf(seen))
  return !isOpaque && !Object.hasOwn(Object(path.slice(0, -1).reduce(childOf, tree)), path.at(-1) ?? '')
}

/** Returns a copy. A path through anything but objects, or arrays by position, changes nothing. */
export function withField(record: unknown, [name, ...rest]: Path, value: unknown): unknown {
  if (name === undefined) return value
  if (typeof name === 'number' && Array.isArray(record)) return record.with(name, withField(record[name], rest, value))
  if (record !== undefined && !isObject(record)) return record
  return { ...record, [name]: withField(own(record, name), rest, value) }
}
