/**
 * Makes every attempt of a typed job see the same defaults. A schema generates them anew in each validation, so the first
 * worker stores those that it received, before it runs the handler. Later workers add them to the JSON before validating,
 * so that derived fields follow, and put them in the output, in case the schema rejects or transforms them.
 *
 * A *default* is a field that the schema adds or replaces. It is kept if further validations give it another value, or if it
 * may be a time that the job does not contain. A constant or a conversion thus costs no request. An array whose elements the
 * schema moves is kept whole, because positions identify nothing in it. Nothing here can fail a job.
 *
 * Filling in the defaults at the push instead would miss the jobs of other producers, give all jobs of a schedule the same
 * ones, and make a repeated push differ from the first.
 */
import { isDate, isPromise, LIMITS } from '../../base/index.ts'
import type { Schema } from '../../client/index.ts'

type Path = readonly string[]
type Default = readonly [path: Path, value: unknown]
type Fields = Record<string, unknown>

const DEPTH_MAX = 64
/** A random choice among few values often repeats, so a small job with a synchronous schema is validated several times. */
const REPEATS_MAX = 12
const REPEATED_BYTES_MAX = 16 * 1024
/** The most defaults of different types that are kept for one field. */
const VERSIONS_MAX = 4
/** A Unix time, a year or a time of day. The clock may not advance between validations. */
const TIME = /\d{9}|(?<!\d)2[01]\d\d|\d:\d\d/
/** The only fields of the objects that stand for dates and big integers. */
const DATE = '\0date'
const BIGINT = '\0bigint'

/** The stored JSON of a job, with the defaults that are kept for it. */
export class DefaultedInput<Value> {
  readonly #schema: Schema<Value, unknown>
  readonly #parse: () => unknown
  readonly #kept: string | undefined
  #acceptsKept = false
  /** The paths, as JSON, at which no kept default fits this version of the schema. It gets one of its own there. */
  readonly #outdated = new Set<string>()

  /** `parse` returns a new copy each time, because a schema may change its input. */
  constructor(schema: Schema<Value, unknown>, parse: () => unknown, kept: string | undefined) {
    this.#schema = schema
    this.#parse = parse
    this.#kept = kept
  }

  /** Returns undefined if no defaults are kept, or if the schema rejects them as input. */
  async validateKept(): Promise<{ readonly value: Value } | undefined> {
    const result = this.#kept === undefined ? undefined : await this.#validate(this.#kept)
    this.#acceptsKept = result !== undefined
    return result && ((await this.#validateWithObjects(this.restore(result.value))) ?? result)
  }

  /**
   * A kept field of a generated object has no place in the input, so the fields that derive from it have not followed.
   * This validates again with the object of `output`, and returns undefined unless the schema leaves that unchanged.
   */
  async #validateWithObjects(output: Value): Promise<Valid<Value>> {
    const nested = parseDefaults(this.#kept).filter(([path]) => path.length > 1)
    if (nested.length === 0) return undefined
    const input = this.#parse()
    const objects = new Map<string, Default>()
    for (const [path] of nested) {
      const missing = path.slice(0, 1 + path.findIndex((_, i) => fieldAt(input, path.slice(0, i + 1)) === undefined))
      const value = fieldAt(output, missing)
      const isAround = missing.length > 0 && missing.length < path.length
      if (isAround && value !== undefined) objects.set(JSON.stringify(missing), [missing, value])
    }
    const added = objects.size === 0 ? undefined : encode([...objects.values()])
    const result = added === undefined ? undefined : await this.#validate(added, this.#kept)
    return objects.values().every(([path, value]) => isSame(value, fieldAt(result?.value, path))) ? result : undefined
  }

  /** Replaces the generated fields of `output` with the kept ones, unless another version of the schema has another type. */
  restore(output: Value): Value {
    const holder = { output }
    const restored = new Set<string>()
    for (const [relative, value] of parseDefaults(this.#kept)) {
      const path = ['output', ...relative]
      const [parent, name] = [fieldAt(holder, path.slice(0, -1)), path.at(-1) as string]
      const generated = ownField(parent, name)
      if (generated === undefined) continue
      const fits = hasTypeOf(value, generated)
      if (fits) Reflect.set(parent as Fields, name, value)
      const paths = fits ? restored : this.#outdated
      paths.add(JSON.stringify(relative))
    }
    for (const path of restored) this.#outdated.delete(path)
    return holder.output
  }

  /** Returns the defaults to store, or undefined if there are no new ones. */
  async toKeep(output: Value, inputBytes: number): Promise<string | undefined> {
    const input = this.#inputWith(this.#kept)
    const kept = parseDefaults(this.#kept)
    const versions = Map.groupBy(kept, ([path]) => JSON.stringify(path))
    const keptPaths = new Set(versions.keys())
    for (const path of this.#outdated) if ((versions.get(path)?.length ?? 0) < VERSIONS_MAX) keptPaths.delete(path)
    const isNew = ([path]: Default): boolean =>
      !keptPaths.has('[]') && !path.some((_, i) => keptPaths.has(JSON.stringify(path.slice(0, i + 1))))
    const isResized = Array.isArray(input) && Array.isArray(output) && input.length !== output.length
    const changed = (isResized ? [[[], output] as const] : changedFields(input, output)).filter(isNew)
    let constant = changed
    let varying: Default[] = []
    let repeats = Math.min(REPEATS_MAX, Math.ceil(REPEATED_BYTES_MAX / inputBytes))
    while (constant.length > 0 && repeats-- > 0) {
      const result = this.#validate(this.#acceptsKept ? this.#kept : undefined)
      // An asynchronous schema may send requests.
      if (isPromise(result)) repeats = 0
      const other = (await result)?.value
      const compared = constant.flatMap((each) => differingParts(each, fieldAt(other, each[0])))
      const groups = Map.groupBy(compared, ([path, value]) => isSame(value, fieldAt(other, path)))
      constant = groups.get(true) ?? []
      varying = varying.concat(groups.get(false) ?? [])
    }
    const job = new Comparison(input, output)
    const found = job.withWholeArrays(varying.concat(constant.flatMap((each) => job.timesIn(each))), changed, varying)
    const added = found.filter(isNew)
    const text = encodeWithin(kept, added)
    if (text === undefined || constant.length === 0) return text
    // A constant can depend on the absence of a default, which later workers add to the input.
    const later = new DefaultedInput(this.#schema, this.#parse, text)
    const result = await later.validateKept()
    if (result === undefined) return text
    const seen = later.restore(result.value)
    const flipped = constant.filter(([path, value]) => !isSame(value, fieldAt(seen, path)))
    return encodeWithin(kept, added.concat(flipped.filter(isNew)))
  }

  /** Returns undefined if the schema rejects the input or throws. */
  #validate(...defaults: readonly (string | undefined)[]): Valid<Value> | Promise<Valid<Value>> {
    try {
      const result = this.#schema['~standard'].validate(this.#inputWith(...defaults))
      if (!isPromise(result)) return result.issues === undefined ? result : undefined
      return result.then(
        (settled) => (settled.issues === undefined ? settled : undefined),
        () => undefined,
      )
    } catch {
      // The validation of the stored JSON alone decides whether the job is valid.
      return undefined
    }
  }

  #inputWith(...defaults: readonly (string | undefined)[]): unknown {
    const input = this.#parse()
    for (const [path, value] of defaults.flatMap(parseDefaults)) {
      const [parent, name] = [fieldAt(input, path.slice(0, -1)), path.at(-1)]
      if (name !== undefined && isRecord(parent) && !Object.hasOwn(parent, name))
        Object.defineProperty(parent, name, { value, enumerable: true, writable: true, configurable: true })
    }
    return input
  }
}

type Valid<Value> = { readonly value: Value } | undefined

/** Returns undefined if none of `added` fits within the limit. Those nearest to the top fill it first. */
function encodeWithin(kept: readonly Default[], added: readonly Default[]): string | undefined {
  const entries = kept.flatMap((each) => encode(each) ?? [])
  const keptCount = entries.length
  let chars = `[${entries}]`.length
  for (const each of added.toSorted(([one], [other]) => one.length - other.length)) {
    const entry = encode(each)
    if (entry === undefined || chars + entry.length >= LIMITS.jobDefaultsCharsMax) continue
    entries.push(entry)
    chars += entry.length + 1
  }
  return entries.length > keptCount ? `[${entries}]` : undefined
}

/** Tells the values that a schema has generated from those that it has converted or moved. */
class Comparison {
  readonly #input: unknown
  readonly #output: unknown
  #given: ReadonlySet<string> | undefined
  #returned: ReadonlySet<string> | undefined

  constructor(input: unknown, output: unknown) {
    this.#input = input
    this.#output = output
  }

  /** Returns the fields of a default that may be times. */
  timesIn(whole: Default): Default[] {
    if (!this.#mayBeTime(whole)) return []
    return isRecord(whole[1]) ? fieldsOf(whole).flatMap((each) => this.timesIn(each)) : [whole]
  }

  /** Only in an array can a generated time take the position of a given value. */
  #mayBeTime([path, value]: Default): boolean {
    const given = fieldAt(this.#input, path)
    if (given == null) return TIME.test(encode(value) ?? '')
    if (isConversion(given, value) || this.#arrayOf(path) === undefined) return false
    return scalarsOf(value).some((each) => TIME.test(each) && !this.#isGiven(each))
  }

  /**
   * Replaces the defaults within an array that has moved elements with that array. If it cannot be stored, they stay only if
   * the order does not vary, or they would end up in other elements.
   */
  withWholeArrays(defaults: readonly Default[], changed: readonly Default[], varying: readonly Default[]): Default[] {
    if (defaults.length === 0) return []
    const byArray = (list: readonly Default[]) => Map.groupBy(list, ([path]) => this.#arrayOf(path))
    const [reordered, shuffled] = [changed, varying].map((list) => byArray(list.filter((each) => this.#isMoved(each))))
    return [...byArray(defaults)].flatMap(([array, group]) => {
      if (array === undefined || !reordered?.has(array)) return group
      const path = JSON.parse(array) as Path
      const whole: Default = [path, fieldAt(this.#output, path)]
      if ((encode(whole)?.length ?? Number.POSITIVE_INFINITY) + 2 < LIMITS.jobDefaultsCharsMax) return [whole]
      return shuffled?.has(array) ? [] : group
    })
  }

  /** Whether the given value has left this position for another, and another one has taken its place. */
  #isMoved([path, value]: Default): boolean {
    const given = fieldAt(this.#input, path)
    if (given == null || isConversion(given, value) || this.#arrayOf(path) === undefined) return false
    this.#returned ??= new Set(scalarsOf(this.#output))
    const own = new Set(scalarsOf(given).flatMap(readingsOf))
    return !own.isDisjointFrom(this.#returned) && scalarsOf(value).some((each) => !own.has(each) && this.#isGiven(each))
  }

  #isGiven(scalar: string): boolean {
    this.#given ??= new Set(scalarsOf(this.#input).flatMap(readingsOf))
    return this.#given.has(scalar)
  }

  /** The outermost array on a path, or at its end, as the JSON of that array's path. */
  #arrayOf(path: Path): string | undefined {
    for (let length = 0; length <= path.length; length++)
      if (Array.isArray(fieldAt(this.#output, path.slice(0, length)))) return JSON.stringify(path.slice(0, length))
    return undefined
  }
}

/** Recognises the common conversions of a scalar cheaply. */
function isConversion(given: unknown, value: unknown): boolean {
  if (typeof given === 'object') return false
  if (isDate(value)) return new Date(given as string).getTime() === value.getTime()
  return typeof value !== 'object' && String(given).trim() === String(value)
}

/** Divides an object that varies into its fields, so that a later version of the schema supplies the constant ones. */
function differingParts(whole: Default, other: unknown, seen = new Set<unknown>()): Default[] {
  const [path, value] = whole
  if (!isRecord(value) || !isRecord(other) || seen.has(value) || path.length >= DEPTH_MAX) return [whole]
  // An object that cannot be stored whole may still have fields that can.
  const text = encode(value)
  if (text !== undefined && text === encode(other)) return [whole]
  const names = Object.keys(value)
  if (names.length !== Object.keys(other).length || !names.every((name) => Object.hasOwn(other, name))) return [whole]
  seen.add(value)
  return fieldsOf(whole).flatMap((field) => differingParts(field, ownField(other, field[0].at(-1) as string), seen))
}

function fieldsOf([path, value]: Default): Default[] {
  return Object.keys(value as Fields).map((name) => [[...path, name], ownField(value, name)])
}

/** A later version of the schema may return another type, also in the elements of an array, or add a field to them. */
function hasTypeOf(kept: unknown, generated: unknown): boolean {
  // An object is kept whole only if its names are generated.
  if (isRecord(kept) && isRecord(generated)) return hasTypeOf(Object.values(kept), Object.values(generated))
  return Array.isArray(generated) ? typesIn(generated).isSubsetOf(typesIn(kept)) : typeOf(kept) === typeOf(generated)
}

/** The types at each path, without the positions in arrays and the names in an object of records by their ids. */
function typesIn(value: unknown, place = '', depth = 0, types = new Set<string>()): Set<string> {
  if (value !== undefined) types.add(`${place}:${typeOf(value)}`)
  if (depth < DEPTH_MAX && (Array.isArray(value) || isRecord(value)))
    for (const name of Object.keys(value)) {
      const field = ownField(value, name)
      const isId = isRecord(field) && Object.keys(field).some((each) => ownField(field, each) === name)
      typesIn(field, `${place}.${Array.isArray(value) || isId ? '' : name}`, depth + 1, types)
    }
  return types
}

function typeOf(value: unknown): string {
  return Object.prototype.toString.call(value)
}

/** A date counts as its milliseconds. A value that could not be stored has none. */
function scalarsOf(root: unknown): string[] {
  const scalars: string[] = []
  JSON.parse(encode(root) ?? 'null', (_, value) => {
    if (typeof value !== 'object') scalars.push(String(value))
  })
  return scalars
}

function readingsOf(scalar: string): string[] {
  return TIME.test(scalar) ? [scalar, String(Date.parse(scalar))] : [scalar]
}

function changedFields(input: unknown, output: unknown, path: Path = [], found: Default[] = []): Default[] {
  for (const name of path.length < DEPTH_MAX && areAlike(input, output) ? Object.keys(output as Fields) : []) {
    const [given, value] = [ownField(input, name), ownField(output, name)]
    if (areAlike(given, value)) changedFields(given, value, [...path, name], found)
    else if (value !== undefined && value !== given) found.push([[...path, name], value])
  }
  return found
}

/** Whether both are records, or arrays of one length. */
function areAlike(one: unknown, other: unknown): boolean {
  return Array.isArray(one) && Array.isArray(other) ? one.length === other.length : isRecord(one) && isRecord(other)
}

function fieldAt(root: unknown, path: Path): unknown {
  return path.reduce(ownField, root)
}

/** Runs no getter. */
function ownField(parent: unknown, name: string): unknown {
  return typeof parent === 'object' && parent !== null
    ? Object.getOwnPropertyDescriptor(parent, name)?.value
    : undefined
}

function isRecord(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value))
}

function isSame(one: unknown, other: unknown): boolean {
  return typeof one === 'object' ? encode(one) === encode(other) : Object.is(one, other)
}

/** Returns undefined unless the value consists of JSON values, dates and big integers. */
function encode(root: unknown): string | undefined {
  try {
    return JSON.stringify(root, function (this: Fields, name) {
      const value = this[name]
      if (isDate(value)) return { [DATE]: value.getTime() }
      if (typeof value === 'bigint') return { [BIGINT]: String(value) }
      const isScalar = value == null || ['string', 'boolean'].includes(typeof value) || Number.isFinite(value)
      if (isScalar || Array.isArray(value) || isRecord(value)) return value
      throw new TypeError('the value would not be read back')
    })
  } catch {
    // It can also have a cycle, or be too deep.
    return undefined
  }
}

function parseDefaults(text: string | undefined): Default[] {
  if (text === undefined) return []
  try {
    const defaults: unknown = JSON.parse(text, (_, value) => {
      if (value?.[BIGINT] !== undefined) return BigInt(value[BIGINT])
      return value?.[DATE] === undefined ? value : new Date(value[DATE])
    })
    return Array.isArray(defaults) ? defaults.filter((each) => Array.isArray(each) && isPath(each[0])) : []
  } catch {
    // A worker in another language has stored text of its own.
    return []
  }
}

function isPath(path: unknown): boolean {
  return Array.isArray(path) && path.every((name) => typeof name === 'string')
}
