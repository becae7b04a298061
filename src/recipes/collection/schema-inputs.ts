/**
 * Searches for the JSON input that is closest to a schema's output, and yields that output again.
 *
 * The first candidate is the output itself. Where the schema rejects or changes a candidate, the next one takes that
 * field from the original input. If that does not help, it takes more of the enclosing object. A round handles all
 * failing fields at once, and treats the elements of an array alike.
 */
import { utf8Encode } from '../../base/index.ts'
import type { Codec } from '../../client/index.ts'
import { mapFields, own } from './record-json.ts'
import { childOf, differences, isObject, isSame, jsonOf, NonJson, Output, type Path, typeOf } from './schema-output.ts'

export type Decoder = Codec<unknown, never>

const ROUNDS_MAX = 200

/** How much of a value comes from the original input. Only `KEEPS_ALL` leaves out the fields that the schema adds. */
const KEEPS_NOTHING = 0
const KEEPS_CONVERTED_FIELDS = 1
const KEEPS_GIVEN_FIELDS = 2
const KEEPS_ALL = 3

interface Failure {
  /** False if the schema accepted the candidate, with another result. */
  readonly isRejection: boolean
  readonly paths: readonly Path[]
}

interface Issue {
  readonly path?: readonly unknown[]
  /** The fields that a strict object of zod does not know. */
  readonly keys?: unknown
}

export class InputSearch {
  readonly output: Output
  /** Names the place of the last failure. */
  mismatch = 'the record'
  readonly #codec: Decoder
  readonly #given: unknown
  /** The base of a merge is never stored, so it may lose private state. */
  readonly #isBase: boolean
  readonly #keeps = new Map<string, number>()
  /** Where the schema has added a value that no reading can verify. */
  #hiddenPlace: string | undefined

  /** `value` is the schema's output for `given`. */
  constructor(codec: Decoder, given: unknown, value: unknown, purpose: 'store' | 'merge') {
    this.#codec = codec
    this.#given = given
    this.output = new Output(value)
    this.#isBase = purpose === 'merge'
    // Private state may depend on any field without showing it, so no field is dropped.
    if (this.output.isOpaque && !this.#isBase) this.#keeps.set('', KEEPS_GIVEN_FIELDS)
  }

  /** Returns undefined if there is no such input. For a merge, the schema must also not transform its output again. */
  async find(): Promise<unknown> {
    if (isSame(this.#given, this.output.tree)) return this.#given
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const candidate = this.#combine(this.#given, this.output.tree, '', KEEPS_NOTHING)
      if (this.#hiddenPlace !== undefined) {
        this.#blame(this.#hiddenPlace.split('\0').filter(Boolean))
        break
      }
      const failure = await this.#failureOf(candidate)
      if (failure === undefined) return candidate
      // The function of an update would return this output, and the schema would change it again.
      if (this.#isBase && !failure.isRejection) break
      const raised = new Set<string>()
      for (const path of failure.paths) this.#keepMore(path, raised)
      if (raised.size === 0) break
    }
    return undefined
  }

  async readsBack(candidate: unknown): Promise<boolean> {
    return (await this.#failureOf(candidate)) === undefined
  }

  async #failureOf(candidate: unknown): Promise<Failure | undefined> {
    let failure: Failure
    try {
      const actual = await this.#codec.decode(utf8Encode(JSON.stringify(candidate) ?? ''), 'the new record')
      failure = { isRejection: false, paths: [...differences(new Output(actual).tree, this.output.tree)] }
      if (failure.paths.length === 0) return undefined
    } catch (error) {
      const issues = own(error, 'cause')
      failure = { isRejection: true, paths: Array.isArray(issues) ? [...issues].flatMap(pathsOf) : [[]] }
    }
    this.#blame(failure.paths[0] ?? [])
    return failure
  }

  #blame(path: Path): void {
    this.mismatch = path.length === 0 ? 'the record' : `the field ${JSON.stringify(path.join('.'))}`
  }

  #combine(given: unknown, output: unknown, place: string, inherited: number): unknown {
    const keeps = Math.max(inherited, this.#keeps.get(place) ?? KEEPS_NOTHING)
    // Without its default, a time would still read back within the same millisecond.
    if (keeps === KEEPS_ALL && (given !== undefined || !hasTime(output))) return given
    if (hasParts(given, output)) {
      const part = (name: string | number): unknown =>
        this.#combine(own(given, name), childOf(output, name), placeOf(place, name), keeps)
      if (Array.isArray(output)) return output.map((_, i) => part(i))
      const fields = output instanceof NonJson ? output.fields : output
      return mapFields(Object.keys({ ...(given as object), ...(fields as object) }), part)
    }
    if (given === undefined) {
      const json = jsonOf(output)
      if (!this.#isBase && (json === undefined ? hasTime(output) : hasHiddenValue(output))) this.#hiddenPlace = place
      return json
    }
    if (keeps === KEEPS_GIVEN_FIELDS) return given
    if (output === undefined) return undefined
    if (keeps === KEEPS_CONVERTED_FIELDS && typeOf(given) !== typeOf(output)) return given
    // The `toJSON` of an instance may hide its value, as that of a secret does.
    if (output instanceof NonJson) return output.fields !== undefined && !this.#isBase ? given : (output.json ?? given)
    return jsonOf(output)
  }

  /** Takes more from the original input, at the path or at the nearest enclosing value where that is possible. */
  #keepMore(path: Path, raised: Set<string>): void {
    for (let length = path.length; length >= 0; length--) {
      const prefix = path.slice(0, length)
      const place = prefix.reduce(placeOf, '')
      if (raised.has(place)) return
      const given = prefix.reduce(own, this.#given)
      const output = prefix.reduce(childOf, this.output.tree)
      const keeps = this.#keeps.get(place) ?? KEEPS_NOTHING
      const isContainer = given !== undefined && hasParts(given, output)
      const most = isContainer ? (this.#isBase ? KEEPS_CONVERTED_FIELDS : KEEPS_GIVEN_FIELDS) : KEEPS_ALL
      if (keeps >= most || isSame(given, output)) continue
      this.#keeps.set(place, isContainer ? keeps + 1 : KEEPS_ALL)
      raised.add(place)
      return
    }
  }
}

/** Whether the parts of an output correspond to those of its input. */
function hasParts(given: unknown, output: unknown): boolean {
  if (Array.isArray(output)) return Array.isArray(given) && given.length === output.length
  if (output instanceof NonJson) return isObject(given) && output.fields !== undefined
  return isObject(output) && (given === undefined || isObject(given))
}

/** Also counts the date of a library, and a number of the size of `Date.now()`. */
function hasTime(tree: unknown): boolean {
  const value = tree instanceof NonJson ? tree.value : tree
  if (typeof value === 'number' || typeof value === 'bigint') return value > 1.7e12 && value < 4e12
  if (tree instanceof NonJson) return tree.isTime
  return typeof tree === 'object' && tree !== null && Object.values(tree).some(hasTime)
}

/** Whether it has an instance of an unknown class whose JSON is all that it shows, or is a mere word. */
function hasHiddenValue(tree: unknown): boolean {
  if (!(tree instanceof NonJson))
    return typeof tree === 'object' && tree !== null && Object.values(tree).some(hasHiddenValue)
  if (tree.isFaithful || tree.json === undefined) return false
  return Object.keys(tree.fields ?? {}).length === 0 || (typeof tree.json === 'string' && !/\d/.test(tree.json))
}

/** Identifies a path, without its array positions. */
function placeOf(parent: string, name: string | number): string {
  return `${parent}\0${typeof name === 'number' ? '' : name}`
}

function pathsOf({ path = [], keys }: Issue): Path[] {
  const names = [...path].map((segment) => (own(segment, 'key') ?? segment) as string | number)
  return Array.isArray(keys) ? keys.map((key) => [...names, key]) : [names]
}
