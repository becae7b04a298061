/**
 * Makes every attempt of a typed job see the same defaults. A schema generates them anew in each validation, so the first
 * worker stores those that it received, before it runs the handler.
 *
 * 1. A field is *generated* if further validations give it another value, or if it looks like a time that the job lacks.
 *    Other constants and conversions cost no request.
 * 2. The worker adds the generated fields to the job's JSON and validates that. Those that the schema returns unchanged
 *    are kept as *inputs*. Later workers add them too, so derived fields follow, and their own schema checks the result.
 * 3. What still varies, such as a default that the schema renames or transforms, is kept as a *patch* of the output.
 * 4. A later schema that rejects an input, or whose output lacks a patch's fingerprint, generates that field again and
 *    stores it beside the first.
 *
 * Invariants: an input is stored only after it has reproduced the output. A patch replaces values only with values of the
 * same types, and in an array only if all the rest of it is unchanged. Only the job's own JSON can make it invalid.
 *
 * Filling in the defaults at the push instead would miss the jobs of other producers, give all jobs of a schedule the same
 * ones, and make a repeated push differ from the first.
 */
import { isPromise, LIMITS, present } from '../../base/index.ts'
import type { Schema } from '../../client/index.ts'
import { type AddedField, addedFields } from './added-fields.ts'
import { clockReadings, isSameSecond } from './clock-readings.ts'
import {
  type Group,
  type KeptDefaults,
  type Patch,
  parseKept,
  patchesOf,
  withInputs,
  withPatches,
} from './kept-defaults.ts'
import {
  childOf,
  DEPTH_MAX,
  differences,
  isBranch,
  isExact,
  isList,
  isPlain,
  leavesOf,
  ownField,
  type Part,
  type Path,
  PathSet,
  type Tree,
  treeOf,
  typeOf,
} from './value-tree.ts'

/** A random choice among few values often repeats, so a small job with a synchronous schema is validated several times. */
const REPEATS_MAX = 12
const REPEATED_BYTES_MAX = 16 * 1024
/** Each group of inputs can cost a few validations. */
const GROUPS_MAX = 128
/** More paths than these probably contain ids. */
const SHAPES_MAX = 32
/** The rows of a large job leave room for patches. */
const INPUTS_CHARS_MAX = LIMITS.jobDefaultsCharsMax * (7 / 8)

type Valid<Value> = { readonly value: Value } | undefined

/** The stored JSON of a job, with the defaults that are kept for it. */
export class DefaultedJob<Value> {
  readonly #schema: Schema<Value, unknown>
  readonly #parse: () => unknown
  readonly #kept: KeptDefaults
  #repeats: number
  /** The groups that this schema accepts. */
  #inputs: readonly Group[] = []
  #patched: readonly Path[] = []

  /** `parse` returns a new copy each time, because a schema may change its input. */
  constructor(schema: Schema<Value, unknown>, parse: () => unknown, bytes: number, kept: string | undefined) {
    this.#schema = schema
    this.#parse = parse
    this.#repeats = Math.min(REPEATS_MAX, Math.ceil(REPEATED_BYTES_MAX / bytes))
    this.#kept = parseKept(kept)
  }

  /** Returns the job's value with its kept defaults. `decode` validates the JSON alone, and throws if that is invalid. */
  async restore(decode: () => Value | Promise<Value>): Promise<Value> {
    const { inputs, patches } = this.#kept
    const input = inputs.length === 0 ? null : treeOf(this.#parse())
    const accept = async (groups: readonly Group[]): Promise<Valid<Value>> => {
      const accepted = await this.#validate(groups)
      const objects = groups.filter((group) => group.some((part) => addsObject(input, part)))
      if (accepted === undefined) return undefined
      const plain = objects.length > 0 ? await this.#validate([]) : undefined
      if (plain !== undefined && !onlyFillsIn(objects, accepted.value, plain.value)) return undefined
      this.#inputs = groups
      return accepted
    }
    let result = inputs.length === 0 ? undefined : await accept(inputs)
    if (result === undefined) {
      result = { value: await decode() }
      for (const group of inputs) result = (await accept([...this.#inputs, group])) ?? result
    }
    const { value, patched } = withPatches(result.value, patches)
    this.#patched = patched
    return value
  }

  /** Returns the defaults to store for the value of `restore`, or undefined if there are no new ones. */
  async toKeep(value: Value): Promise<string | undefined> {
    if (isWithin(value, withInputs(this.#parse(), this.#inputs))) return undefined
    const output = treeOf(value)
    const { inputs, patches } = this.#kept
    const kept = { inputs: [...inputs], patches: [...patches] }
    let generated = await this.#generatedIn(output)
    if (generated === undefined) return undefined
    const groups = fitted(await this.#inputsFor(output, generated), INPUTS_CHARS_MAX - JSON.stringify(kept).length)
    if (groups.length > 0) {
      kept.inputs.push(...groups)
      this.#inputs = [...this.#inputs, ...groups]
      generated = await this.#generatedIn(output)
    }
    let room = LIMITS.jobDefaultsCharsMax - JSON.stringify(kept).length
    for (const patch of generated === undefined ? [] : patchesFor(output, generated)) {
      const chars = JSON.stringify(patch).length + 1
      if (chars > room) continue
      kept.patches.push(patch)
      room -= chars
    }
    return groups.length > 0 || kept.patches.length > patches.length ? JSON.stringify(kept) : undefined
  }

  /** Returns undefined if the inputs and patches so far determine the output. */
  async #generatedIn(output: Tree): Promise<Generated | undefined> {
    const input = treeOf(withInputs(this.#parse(), this.#inputs))
    if (isWithin(output, input)) return undefined
    const varying = new Map<string, Part>()
    for (let i = 0; i < this.#repeats; i++) {
      const other = await this.#outputWith([])
      for (const part of other === undefined ? [] : differences(output, other))
        varying.set(JSON.stringify(part[0]), part)
    }
    const added = new Set(
      this.#inputs
        .flat()
        .flatMap(leavesOf)
        .map(([, leaf]) => leaf),
    )
    const { likely, coincident, possible } = clockReadings(added.size === 0 ? input : treeOf(this.#parse()), output)
    const patched = new PathSet(this.#patched)
    const leaves = likely.size + coincident.size + possible.size === 0 ? [] : leavesOf([[], output])
    const among = (readings: ReadonlySet<Tree>) =>
      leaves.filter(([path, leaf]) => readings.has(leaf) && !added.has(leaf) && !patched.covers(path))
    const fields = coincident.size + possible.size === 0 ? [] : addedFields(input, output)
    const whereGiven = (test: (given: Tree | undefined, tree: Tree) => boolean, parts: readonly Part[]): Part[] => {
      const paths = new PathSet(
        fields.filter(({ inInput, tree }) => test(partOf(input, inInput), tree)).map((each) => each.inOutput),
      )
      return parts.filter(([path]) => paths.covers(path))
    }
    const times = [...among(likely), ...whereGiven((given, tree) => !isSameSecond(given, tree), among(coincident))]
    const doubtful = whereGiven((given) => given == null, among(possible))
    const isEmpty = varying.size + times.length + doubtful.length === 0
    return isEmpty ? undefined : { input, varying: [...varying.values()], times, doubtful }
  }

  /** Returns the added fields with which the schema reproduces `output`, or at least those fields. */
  async #inputsFor(output: Tree, { input, varying, times: likely, doubtful }: Generated): Promise<Group[]> {
    const times = [...likely, ...doubtful]
    const generated = new PathSet([...varying, ...times].map(([path]) => path))
    const varied = new PathSet(varying.map(([path]) => path))
    const timed = new PathSet(times.map(([path]) => path).filter((path) => !varied.covers(path)))
    const candidates = addedFields(input, output).filter(
      ({ inOutput, inInput }) => inInput.length > 0 && generated.overlaps(inOutput),
    )
    const isObject = ({ tree }: AddedField) => isBranch(tree) && !isList(tree)
    const toTry = async (fields: readonly AddedField[]): Promise<AddedField[][]> => {
      const groups: AddedField[][] = []
      for (const group of grouped(fields)) {
        const time = group.find(({ inOutput }) => timed.overlaps(inOutput))
        if (time === undefined || (await this.#usesTime(time, timed))) groups.push(group)
      }
      return groups
    }
    const differencesWith = async (groups: readonly AddedField[][]): Promise<Path[] | undefined> => {
      const other = await this.#outputWith(groups.map(asInputs))
      return other === undefined ? undefined : differences(output, other).map(([path]) => path)
    }
    const fields = await toTry(candidates.filter((each) => !isObject(each)))
    if (fields.length > 0 && (await differencesWith(fields))?.length === 0) return fields.map(asInputs)

    const chosen: AddedField[][] = []
    const choose = async (groups: readonly AddedField[][]): Promise<void> => {
      for (const group of groups) {
        const differing = await differencesWith([...chosen, group])
        const own = new PathSet(group.map(({ inOutput }) => inOutput))
        if (differing?.every((path) => generated.covers(path) && !own.overlaps(path))) chosen.push(group)
      }
    }
    await choose(fields)
    // A field stays in its place only once the one by which the schema sorts is fixed.
    if (chosen.length > 0) await choose(fields.filter((group) => !chosen.includes(group)))
    // A schema may accept an object only with all its fields.
    const open = new PathSet(
      fields.flatMap((group) => (chosen.includes(group) ? [] : group.map((each) => each.inOutput))),
    )
    await choose(await toTry(candidates.filter((each) => isObject(each) && open.overlaps(each.inOutput))))
    return chosen.map(asInputs)
  }

  /** A time is reproduced even by a schema that ignores it, so this offers another one. A rejection shows that it is read. */
  async #usesTime({ inInput, inOutput, tree }: AddedField, timed: PathSet): Promise<boolean> {
    const time = present(
      leavesOf([[], tree]).find(([path]) => timed.covers([...inOutput, ...path])),
      'a time',
    )
    const text = String(time[1]).replace(/\d/, (digit) => String((Number(digit) % 9) + 1))
    const other = typeof time[1] === 'number' ? Number(text) : text
    const output = await this.#outputWith([[[[...inInput, ...time[0]], other]], [[inInput, tree]]])
    return output === undefined || leavesOf([[], output]).some(([, leaf]) => leaf === other)
  }

  async #outputWith(groups: readonly Group[]): Promise<Tree | undefined> {
    const result = await this.#validate([...this.#inputs, ...groups])
    return result && treeOf(withPatches(result.value, this.#kept.patches).value)
  }

  /** Returns undefined if the schema rejects the input or throws. */
  async #validate(groups: readonly Group[]): Promise<Valid<Value>> {
    try {
      const pending = this.#schema['~standard'].validate(withInputs(this.#parse(), groups))
      // An asynchronous schema may send requests.
      if (isPromise(pending)) this.#repeats = 1
      const result = await pending
      return result.issues === undefined ? result : undefined
    } catch {
      return undefined
    }
  }
}

interface Generated {
  readonly input: Tree
  readonly varying: readonly Part[]
  readonly times: readonly Part[]
  /** These count as times only if the schema takes them as inputs. */
  readonly doubtful: readonly Part[]
}

/** The outermost patches come first. */
function patchesFor(output: Tree, { varying, times }: Generated): Patch[] {
  const parts = new Map([...varying, ...times].map((part) => [JSON.stringify(part[0]), part]))
  const all = new PathSet(parts.values().map(([path]) => path))
  const outermost = [...parts.values()].filter(([path]) => path.length === 0 || !all.covers(path.slice(0, -1)))
  const readings = new Set(times.map(([, leaf]) => leaf))
  // Any other part that cannot be stored may vary because its row has moved.
  const isUsable = ({ parts: own }: Patch) =>
    own.some(([, tree]) => isExact(tree)) && own.every(([, tree]) => isExact(tree) || readings.has(tree))
  return patchesOf(output, outermost)
    .filter(isUsable)
    .sort((one, other) => one.at.length - other.at.length)
}

function addsObject(input: Tree, [path, tree]: Part): boolean {
  return (isBranch(tree) && !isList(tree)) || !isBranch(partOf(input, path.slice(0, -1)))
}

function partOf(tree: Tree, path: Path): Tree | undefined {
  return path.reduce<Tree | undefined>(childOf, tree)
}

/**
 * Another version of the schema may have no such objects by default, or other ones. This one takes them only if it returns
 * their values, and has such fields without them: by their names or, since names can be generated too, by their types.
 */
function onlyFillsIn(groups: readonly Group[], output: unknown, plain: unknown): boolean {
  const [added, returned, others] = [
    groups.flat().flatMap(leavesOf),
    leavesOf([[], treeOf(output)]),
    leavesOf([[], treeOf(plain)]),
  ]
  const valuesOf = (leaves: readonly Part[]) => new Set(leaves.map(([, leaf]) => leaf))
  const namesOf = (leaves: readonly Part[]) => new Set(leaves.map(([path]) => path.at(-1)))
  const typesOf = (leaves: readonly Part[]) =>
    leaves
      .map(([, leaf]) => typeOf(leaf))
      .sort()
      .join()
  const hasSuchFields = namesOf(added).isSubsetOf(namesOf(others)) || typesOf(returned) === typesOf(others)
  return hasSuchFields && valuesOf(added).isSubsetOf(valuesOf(returned))
}

/** Whether the schema has only removed fields. */
function isWithin(output: unknown, input: unknown, depth = 0): boolean {
  if (output === input) return true
  if (!isPlain(output) || !isPlain(input) || depth >= DEPTH_MAX) return false
  return Object.keys(output).every((name) => isWithin(ownField(output, name), Reflect.get(input, name), depth + 1))
}

/** The same field of all rows forms one group. If objects have ids for names, only the last name counts. */
function grouped(fields: readonly AddedField[]): AddedField[][] {
  const shapeOf = ({ inInput }: AddedField) => JSON.stringify(inInput.map((name) => (/^\d+$/.test(name) ? '' : name)))
  let groups = Map.groupBy(fields, shapeOf)
  if (groups.size > SHAPES_MAX) groups = Map.groupBy(fields, ({ inInput }) => `${inInput.length} ${inInput.at(-1)}`)
  const depthOf = (group: readonly AddedField[]) => group[0]?.inInput.length ?? 0
  return [...groups.values()].sort((one, other) => depthOf(one) - depthOf(other)).slice(0, GROUPS_MAX)
}

function asInputs(group: readonly AddedField[]): Group {
  return group.map(({ inInput, tree }) => [inInput, tree])
}

function fitted(groups: readonly Group[], chars: number): Group[] {
  let room = chars
  const fits = (part: Part): boolean => {
    // A part may also need the brackets and commas of its group.
    const needed = JSON.stringify(part).length + 3
    if (needed > room) return false
    room -= needed
    return true
  }
  return groups.map((group) => group.filter(fits)).filter((group) => group.length > 0)
}
