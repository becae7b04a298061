/**
 * Makes every attempt of a typed job see the same defaults. A schema generates them anew in each validation, so the first
 * worker stores those that it received, before it runs the handler. Later workers add them to the JSON before validating.
 *
 * A *default* is a field that the schema's output has and its input lacks. It is kept only if the schema, given it as
 * input, yields the same output again. Filling in the defaults at the push instead would miss the jobs of other producers,
 * give all jobs of a schedule the same ones, and make a repeated push differ from the first.
 */
import { LIMITS } from '../../base/index.ts'
import type { Schema } from '../../client/index.ts'

type Path = readonly (string | number)[]
type Default = readonly [path: Path, value: unknown]
type Fields = Record<string | number, unknown>

/** The stored JSON of a job, with the defaults that are kept for it. */
export class DefaultedInput<Value> {
  readonly #schema: Schema<Value, unknown>
  readonly #parse: () => unknown
  #kept: readonly Default[]

  /** `parse` returns a new copy each time, because a schema may change its input. */
  constructor(schema: Schema<Value, unknown>, parse: () => unknown, kept: string | undefined) {
    this.#schema = schema
    this.#parse = parse
    this.#kept = parseDefaults(kept)
  }

  /** Returns undefined if no defaults are kept, or if this schema rejects them, as an earlier version may. */
  async validateKept(): Promise<{ readonly value: Value } | undefined> {
    const result = this.#kept.length === 0 ? undefined : await this.#validate([])
    if (result === undefined) this.#kept = []
    return result
  }

  /** Returns the defaults to store so that later validations yield `output`, or undefined if there are no new ones. */
  async toKeep(output: Value): Promise<string | undefined> {
    let added = missingFields(this.#input([]), output, [])
    if (added.length > 0 && this.#text(added).length > LIMITS.jobDefaultsCharsMax) {
      const varying = await this.#varyingFields([], output)
      added = added.filter(([path]) => varying?.some((each) => isWithin(each, path)))
    }
    if (added.length > 0) added = await this.#reproducible(added, output)
    const text = added.length === 0 ? undefined : this.#text(added)
    return text !== undefined && text.length <= LIMITS.jobDefaultsCharsMax ? text : undefined
  }

  /** Omits the fields that the schema does not accept as input, or computes anew. */
  async #reproducible(added: Default[], output: Value): Promise<Default[]> {
    if ((await this.#varyingFields(added, output))?.length === 0) return added
    const usable: Default[] = []
    const omitted: Path[] = []
    // The elements of an array share one verdict, so the number of validations depends only on the schema.
    for (const group of Map.groupBy(added, ([path]) => shapeOf(path)).values()) {
      const varying = await this.#varyingFields(group, output)
      const paths = group.map(([path]) => path)
      if (varying?.every((each) => !paths.some((path) => isWithin(each, path)))) usable.push(...group)
      else omitted.push(...paths)
    }
    const varying = usable.length === 0 ? undefined : await this.#varyingFields(usable, output)
    return varying?.every((each) => omitted.some((path) => isWithin(each, path))) ? usable : []
  }

  /** Where a validation with these defaults differs from `output`. Undefined if it fails. */
  async #varyingFields(added: readonly Default[], output: Value): Promise<Path[] | undefined> {
    const result = await this.#validate(added)
    return result && differences(result.value, output, [])
  }

  async #validate(added: readonly Default[]): Promise<{ readonly value: Value } | undefined> {
    const result = await this.#schema['~standard'].validate(this.#input(added))
    return result.issues === undefined ? result : undefined
  }

  #input(added: readonly Default[]): unknown {
    const input = this.#parse()
    if (this.#kept.length + added.length === 0) return input
    for (const [path, value] of parseDefaults(this.#text(added))) {
      const parent = path.slice(0, -1).reduce(ownField, input)
      const name = path.at(-1) as string
      if (isRecord(parent) && !Object.hasOwn(parent, name))
        Object.defineProperty(parent, name, { value, enumerable: true, writable: true, configurable: true })
    }
    return input
  }

  #text(added: readonly Default[]): string {
    return JSON.stringify([...this.#kept, ...added])
  }
}

function parseDefaults(text: string | undefined): Default[] {
  if (text === undefined) return []
  try {
    const defaults: unknown = JSON.parse(text)
    return Array.isArray(defaults) ? defaults.filter((each) => Array.isArray(each) && Array.isArray(each[0])) : []
  } catch {
    // A worker in another language has stored text of its own.
    return []
  }
}

function missingFields(input: unknown, output: unknown, path: Path): Default[] {
  return (childrenOfBoth(input, output) ?? []).flatMap((name): Default[] => {
    const [given, value] = [ownField(input, name), ownField(output, name)]
    if (given !== undefined) return typeof given === 'object' ? missingFields(given, value, [...path, name]) : []
    return jsonOf(value) === undefined ? [] : [[[...path, name], value]]
  })
}

/** Compares other objects than arrays and records, such as dates, by their JSON. */
function differences(one: unknown, other: unknown, path: Path): Path[] {
  const names = childrenOfBoth(one, other)
  if (names !== undefined)
    return names.flatMap((name) => differences(ownField(one, name), ownField(other, name), [...path, name]))
  const isSame =
    Object.is(one, other) || (typeof one === typeof other && typeof one === 'object' && jsonOf(one) === jsonOf(other))
  return isSame ? [] : [path]
}

/** Undefined unless both are records, or arrays of one length. */
function childrenOfBoth(one: unknown, other: unknown): Path | undefined {
  if (Array.isArray(one) && Array.isArray(other)) return one.length === other.length ? [...one.keys()] : undefined
  return isRecord(one) && isRecord(other) ? [...new Set([...Object.keys(one), ...Object.keys(other)])] : undefined
}

function ownField(parent: unknown, name: string | number): unknown {
  return typeof parent === 'object' && parent !== null && Object.hasOwn(parent, name)
    ? (parent as Fields)[name]
    : undefined
}

function isRecord(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value))
}

function isWithin(path: Path, ancestor: Path): boolean {
  return ancestor.every((name, i) => path[i] === name)
}

function shapeOf(path: Path): string {
  return JSON.stringify(path.map((name) => (typeof name === 'number' ? 0 : name)))
}

function jsonOf(value: unknown): string | undefined {
  try {
    return JSON.stringify(value)
  } catch {
    // The value has a bigint or a cycle.
    return undefined
  }
}
