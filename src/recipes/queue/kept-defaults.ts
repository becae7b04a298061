/**
 * The stored form of a job's defaults, and how it is applied. `defaults.ts` decides what it holds. It is JSON:
 *
 * | Field | Contents |
 * |---|---|
 * | `inputs` | Groups of `[path, tree]` to add to the job's JSON. A schema accepts or rejects a group as a whole |
 * | `patches` | `{ at, fingerprint, parts }`: the `[path, tree]` to replace in the part `at` of an output with that fingerprint |
 *
 * Where two entries have the same path, the earlier one applies.
 */
import { fnv1a } from '../../base/index.ts'
import { withReplaced } from './copy-on-write.ts'
import {
  childOf,
  fieldsOf,
  fromTree,
  isBranch,
  isExact,
  isInstance,
  isList,
  isPlain,
  ownField,
  type Part,
  type Path,
  PathSet,
  type Tree,
  treeOf,
  typeOf,
} from './value-tree.ts'

export type Group = readonly Part[]

export interface Patch {
  readonly at: Path
  readonly fingerprint: number
  readonly parts: readonly Part[]
}

export interface KeptDefaults {
  readonly inputs: readonly Group[]
  readonly patches: readonly Patch[]
}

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
    if (!isPlain(holder) || (Array.isArray(holder) && !(Number(name) <= holder.length))) return parent
    const value = put(ownField(holder, name), rest, tree)
    return Object.defineProperty(holder, name, { value, enumerable: true, writable: true, configurable: true })
  }
  return groups.flat().reduceRight((root, [path, tree]) => put(root, path, tree), input)
}

/** Applies each patch whose fingerprint matches, and returns the paths that they cover. An inexact part stays as it is. */
export function withPatches<Value>(output: Value, patches: readonly Patch[]): { value: Value; patched: Path[] } {
  if (patches.length === 0) return { value: output, patched: [] }
  const tree = treeOf(output)
  const parts = patches.flatMap((patch) => {
    const scope = plainPartOf(tree, patch.at)
    const isMatch = scope !== undefined && fingerprintOf(scope, patch.parts) === patch.fingerprint
    return isMatch ? patch.parts.map(([path, each]): Part => [[...patch.at, ...path], each]) : []
  })
  const changes = parts.filter(([path, part]) => isExact(part) && part !== plainPartOf(tree, path))
  const value = withReplaced(
    output,
    changes.toReversed().map(([path, part]) => [path, fromTree(part)]),
  ) as Value
  return { value, patched: parts.map(([path]) => path) }
}

/**
 * Returns the patches that put `parts` into a later output. Those in one array form one patch, because a position
 * identifies an element only while the rest of the array is the same.
 */
export function patchesOf(output: Tree, parts: readonly Part[]): Patch[] {
  const scopeOf = (path: Path): Path => {
    const length = path.findIndex((_, i) => isList(plainPartOf(output, path.slice(0, i))))
    return length < 0 ? path : path.slice(0, length)
  }
  const reachable = parts.filter(([path]) => plainPartOf(output, path) !== undefined)
  return [...Map.groupBy(reachable, ([path]) => JSON.stringify(scopeOf(path)))].map(([scope, group]) => {
    const at: Path = JSON.parse(scope)
    const relative = group.map(([path, tree]): Part => [path.slice(at.length), tree])
    return { at, fingerprint: fingerprintOf(plainPartOf(output, at) as Tree, relative), parts: relative }
  })
}

/** The fields of an instance may depend on each other or on hidden ones, so a patch never replaces them. */
function plainPartOf(root: Tree, path: Path): Tree | undefined {
  return path.reduce<Tree | undefined>((tree, name) => (isInstance(tree) ? undefined : childOf(tree, name)), root)
}

/**
 * Hashes everything in `scope` that does not vary: the position and value of each leaf outside `parts`, and within them
 * how many values of each type there are under each name.
 */
function fingerprintOf(scope: Tree, parts: readonly Part[]): number {
  const masked = new PathSet(parts.map(([path]) => path))
  const lines: string[] = []
  const visit = (tree: Tree, path: Path, shape: string): void => {
    const isMasked = masked.covers(path)
    lines.push(isMasked ? `${shape} ${typeOf(tree)}` : JSON.stringify([path, isBranch(tree) ? typeOf(tree) : tree]))
    // A record is a patch of its own only if its names vary.
    const hasNames = !isList(tree) && !(isMasked && path.length === 0)
    if (isBranch(tree))
      for (const [name, field] of fieldsOf(tree)) visit(field, [...path, name], `${shape}.${hasNames ? name : ''}`)
  }
  visit(scope, [], '')
  return fnv1a(lines.sort().join('\n'))
}
