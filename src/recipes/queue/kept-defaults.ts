/**
 * The stored form of a job's defaults, and how it is applied. `defaults.ts` decides what it holds. It is JSON:
 *
 * | Field | Contents |
 * |---|---|
 * | `inputs` | Groups of `[path, tree]` to add to the job's JSON. A schema accepts or rejects a group as a whole |
 * | `patches` | `{ at, fingerprint, parts }`: the `[path, tree]` to replace in the part `at` of an output with that fingerprint. Only 0.8.0 creates them |
 *
 * Where two entries have the same path, the earlier one applies. A *tree* is JSON in which some strings have a tag:
 *
 * | String | Stands for |
 * |---|---|
 * | `\0Date MS`, `\0BigInt DIGITS` | A date, a big integer |
 * | `\0String TEXT` | A string that begins with NUL |
 * | `\0Text TEXT` | An object whose `toJSON` returns that text, such as a `URL`. It is read back as the text |
 * | `\0Other TEXT` | Anything else, which cannot be read back. As the field `\0`, it marks an instance of a class |
 */
import { fnv1a, isDate, LIMITS } from '../../base/index.ts'

export type Path = readonly string[]
type Tree = null | boolean | number | string | readonly Tree[] | { readonly [name: string]: Tree }
export type Part = readonly [path: Path, tree: Tree]
export type Group = readonly Part[]

interface Patch {
  readonly at: Path
  readonly fingerprint: number
  readonly parts: readonly Part[]
}

export interface KeptDefaults {
  readonly inputs: readonly Group[]
  readonly patches: readonly Patch[]
}

const TAG = '\0'
const TAGGED = /^\0(\w+) (.*)$/s

export function parseKept(text: string | undefined): KeptDefaults {
  const isPath = (path: unknown) => Array.isArray(path) && path.every((name) => typeof name === 'string')
  const areParts = (parts: readonly Part[]) =>
    parts.every(([path, tree]) => isPath(path) && fromTree(tree) !== undefined)
  try {
    const { inputs = [], patches = [] }: Partial<KeptDefaults> = JSON.parse(text ?? '{}')
    if (inputs.every(areParts) && patches.every(({ at, parts }) => isPath(at) && areParts(parts)))
      return { inputs, patches }
  } catch {
    // A worker in another language has stored text of its own.
  }
  return { inputs: [], patches: [] }
}

/** Changes `input`, and adds the objects on the way to each field. */
export function withInputs(input: unknown, groups: readonly Group[]): unknown {
  const put = (parent: unknown, [name, ...rest]: Path, tree: Tree): unknown => {
    if (name === undefined) return fromTree(tree)
    const holder = parent ?? {}
    if (!isObject(holder) || (Array.isArray(holder) && !(Number(name) <= holder.length))) return parent
    return withField(holder, name, put(ownField(holder, name), rest, tree))
  }
  return groups.flat().reduceRight((root, [path, tree]) => put(root, path, tree), input)
}

/** Applies each patch whose fingerprint matches. It copies the objects on the way, which the application may share. */
export function withPatches<Value>(output: Value, patches: readonly Patch[]): Value {
  const put = (parent: unknown, [name, ...rest]: Path, tree: Tree): unknown => {
    if (name === undefined) return isExact(tree) ? fromTree(tree) : parent
    if (!isPlain(parent) || ownField(parent, name) === undefined) return parent
    const copy = Array.isArray(parent) ? [...parent] : { ...parent }
    return withField(copy, name, put(parent[name], rest, tree))
  }
  return patches
    .filter((patch) => fingerprintOf(output, patch) === patch.fingerprint)
    .flatMap(({ at, parts }) => parts.map(([path, tree]): Part => [[...at, ...path], tree]))
    .reduceRight<unknown>((root, [path, tree]) => put(root, path, tree), output) as Value
}

/** Hashes the position and value of each leaf outside the patch's parts, and the names and types within them. */
function fingerprintOf(output: unknown, { at, parts }: Patch): number | undefined {
  const masked = new Set(parts.map(([path]) => JSON.stringify(path)))
  const lines: string[] = []
  const visit = (tree: Tree, path: Path, shape: string, isInPart: boolean): void => {
    const isMasked = isInPart || masked.has(JSON.stringify(path))
    lines.push(isMasked ? `${shape} ${typeOf(tree)}` : JSON.stringify([path, isObject(tree) ? typeOf(tree) : tree]))
    const hasNames = !Array.isArray(tree) && !(isMasked && path.length === 0)
    for (const [name, field] of fieldsOf(tree))
      visit(field, [...path, name], `${shape}.${hasNames ? name : ''}`, isMasked)
  }
  try {
    visit(treeOf(at.reduce(ownField, output)), [], '', false)
    return fnv1a(lines.sort().join('\n'))
  } catch {
    // The output has no such part, or none with a tree.
    return undefined
  }
}

/** Throws if the value has no JSON, or more fields than a stored value can have. */
export function treeOf(root: unknown): Tree {
  let fields = 0
  function tagged(this: Record<string, unknown>, name: string, json: unknown): unknown {
    if (++fields > LIMITS.valueBytesMax) throw new RangeError('the value has too many fields')
    const value = this[name]
    if (isDate(value)) return `${TAG}Date ${value.getTime()}`
    if (typeof json === 'bigint') return `${TAG}BigInt ${json}`
    if (typeof json !== 'string') return json
    if (isObject(value)) return `${TAG}Text ${json}`
    return json.startsWith(TAG) ? `${TAG}String ${json}` : json
  }
  return JSON.parse(JSON.stringify(root, tagged))
}

function fromTree(tree: Tree): unknown {
  if (Array.isArray(tree)) return tree.map(fromTree)
  if (isObject(tree)) return Object.fromEntries(fieldsOf(tree).map(([name, field]) => [name, fromTree(field)]))
  const [, tag, text = tree] = (typeof tree === 'string' && TAGGED.exec(tree)) || []
  if (tag === 'Date') return new Date(Number(text))
  return tag === 'BigInt' ? BigInt(text as string) : text
}

/** Whether `fromTree` returns an equal of the original. */
function isExact(tree: Tree): boolean {
  return isObject(tree) ? Object.values(tree).every(isExact) : !['Text', 'Other'].includes(typeOf(tree))
}

function typeOf(tree: Tree): string {
  if (isObject(tree)) return Array.isArray(tree) ? 'array' : 'record'
  const tag = typeof tree === 'string' ? TAGGED.exec(tree)?.[1] : undefined
  if (tag !== undefined && tag !== 'String') return tag
  return tree === null ? 'null' : typeof tree
}

function fieldsOf(tree: Tree): [name: string, tree: Tree][] {
  return isObject(tree) ? Object.entries(tree).filter(([name]) => name !== TAG) : []
}

/** Unlike an assignment, this also sets a field named `__proto__`. */
function withField(parent: object, name: string, value: unknown): object {
  return Object.defineProperty(parent, name, { value, enumerable: true, writable: true, configurable: true })
}

export function ownField(parent: unknown, name: string): unknown {
  return isObject(parent) && Object.hasOwn(parent, name) ? parent[name] : undefined
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}

function isPlain(value: unknown): value is Record<string, unknown> {
  return Array.isArray(value) || (isObject(value) && [Object.prototype, null].includes(Object.getPrototypeOf(value)))
}
