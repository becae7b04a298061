/** A copy of a schema's output that can be compared, although it may contain dates, class instances and cycles. */
import { bytesToLatin1, isDate } from '../../base/index.ts'
import { type JsonObject, mapFields, own } from './record-json.ts'

export type Path = readonly (string | number)[]

/** A value that JSON cannot represent. Everything else in an output is copied as JSON. */
export class NonJson {
  readonly value: unknown
  /** The result of its `toJSON`, if it has one. */
  readonly json: unknown
  /** What a comparison can see of it, apart from its fields. */
  readonly state: unknown
  /** The public fields of a class instance, or the entries of a map whose keys are strings. */
  readonly fields: JsonObject | undefined

  constructor(value: unknown, json: unknown, state: unknown, fields?: JsonObject) {
    this.value = value
    this.json = json
    this.state = state
    this.fields = fields
  }

  get isTime(): boolean {
    return typeof this.json === 'string' && /^\d{4}-\d\d-\d\d/.test(this.json)
  }

  /** Whether its JSON can stand for it. That of an unknown class may hide the value, as a redacted secret does. */
  get isFaithful(): boolean {
    return this.fields === undefined || this.isTime || /^-?\d+(\.\d+)?$/.test(String(this.json))
  }
}

export class Output {
  readonly tree: unknown
  /** Whether it may have private state: a function, or an instance of an unknown class. */
  isOpaque = false
  readonly #ancestors = new Set<unknown>()

  constructor(value: unknown) {
    this.tree = this.#copy(value)
  }

  #copy(value: unknown): unknown {
    if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value)))
      return new NonJson(value, undefined, String(value))
    if (typeof value === 'function' || typeof value === 'symbol') this.isOpaque = true
    else if (typeof value !== 'object' || value === null) return value
    if (typeof value !== 'object' || this.#ancestors.has(value)) return new NonJson(value, undefined, undefined)
    this.#ancestors.add(value)
    const copy = this.#copyObject(value)
    this.#ancestors.delete(value)
    return copy
  }

  #copyObject(value: object): unknown {
    if (Array.isArray(value)) return value.map((element) => this.#copy(element))
    if (isDate(value)) return new NonJson(value, value.toJSON(), value.toJSON())
    if (ArrayBuffer.isView(value))
      return new NonJson(
        value,
        undefined,
        bytesToLatin1(new Uint8Array(value.buffer, value.byteOffset, value.byteLength)),
      )
    // Unlike `instanceof`, these tests also hold for the objects of other realms.
    const tag = Object.prototype.toString.call(value)
    if (tag === '[object Map]' || tag === '[object Set]') {
      const items = this.#copy([...(value as Iterable<unknown>)]) as [unknown, unknown][]
      const hasNames = tag === '[object Map]' && items.every(([name]) => typeof name === 'string')
      return hasNames
        ? new NonJson(value, undefined, tag, Object.fromEntries(items))
        : new NonJson(value, undefined, items)
    }
    const copyFields = (): JsonObject => mapFields(Object.keys(value), (name) => this.#copy(own(value, name)))
    if (Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) === null) return copyFields()
    const json = jsonOfInstance(value)
    if (tag === '[object URL]') return new NonJson(value, json, json)
    this.isOpaque = true
    return new NonJson(value, json, json, { ...scalarGetters(value), ...copyFields() })
  }
}

/** The private state that getters show. Those of other objects are not followed, because they can create ever more. */
function scalarGetters(value: object): JsonObject {
  const fields: JsonObject = {}
  const withoutPrivateFields = Object.create(Object.getPrototypeOf(value), Object.getOwnPropertyDescriptors(value))
  for (let type = Object.getPrototypeOf(value); type !== null; type = Object.getPrototypeOf(type))
    for (const [name, { get }] of Object.entries(Object.getOwnPropertyDescriptors(type))) {
      const isComputed = tryGet(withoutPrivateFields, name) !== undefined && !Object.hasOwn(value, `_${name}`)
      const field = get === undefined || isComputed ? undefined : tryGet(value, name)
      if (isDate(field)) fields[name] = new Output(field).tree
      else if (typeof field === 'string' || typeof field === 'boolean' || Number.isFinite(field)) fields[name] = field
    }
  return fields
}

function tryGet(value: object, name: string): unknown {
  try {
    return (value as JsonObject)[name]
  } catch {
    return undefined
  }
}

function jsonOfInstance(value: object): unknown {
  try {
    return 'toJSON' in value ? JSON.parse(JSON.stringify(value)) : undefined
  } catch {
    return undefined
  }
}

/** The JSON form of a tree. It lacks the values that have none. */
export function jsonOf(tree: unknown): unknown {
  if (tree instanceof NonJson) return tree.json
  if (Array.isArray(tree)) return tree.map(jsonOf)
  return isObject(tree) ? mapFields(Object.keys(tree), (name) => jsonOf(tree[name])) : tree
}

/** The field of an object or an instance, including its getters, or the element of an array. */
export function childOf(tree: unknown, name: string | number): unknown {
  if (!(tree instanceof NonJson)) return own(tree, name)
  if (tree.fields === undefined) return undefined
  if (Object.hasOwn(tree.fields, name)) return tree.fields[name]
  const value = name in Object.prototype ? undefined : (tree.value as JsonObject)[name]
  return typeof value === 'function' ? undefined : new Output(value).tree
}

/** Yields the path of each difference. The order of fields is ignored, and an undefined field counts as absent. */
export function* differences(a: unknown, b: unknown, path: Path = []): Generator<Path> {
  if (a === b) return
  const isList = Array.isArray(a) && Array.isArray(b) && a.length === b.length
  if (isList || (isObject(a) && isObject(b))) {
    for (const name of isList ? a.keys() : Object.keys({ ...a, ...b }))
      if (own(a, name) !== own(b, name)) yield* differences(own(a, name), own(b, name), [...path, name])
  } else if (!(a instanceof NonJson && b instanceof NonJson)) yield path
  else if (!isSame(a.fields, b.fields)) yield* differences(a.fields, b.fields, path)
  else if (!isSame(a.state, b.state)) yield path
}

export function isSame(a: unknown, b: unknown): boolean {
  return a === b || differences(a, b).next().done === true
}

export function typeOf(tree: unknown): string {
  return tree instanceof NonJson ? 'other' : tree === null ? 'null' : Array.isArray(tree) ? 'array' : typeof tree
}

export function isObject(tree: unknown): tree is JsonObject {
  return typeOf(tree) === 'object'
}
