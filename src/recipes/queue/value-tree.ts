/**
 * A JSON picture of any value, which can be compared and stored. A leaf that JSON lacks is a string with a tag:
 *
 * | Leaf | Stands for |
 * |---|---|
 * | `\0Date MS`, `\0BigInt DIGITS` | A date, a big integer |
 * | `\0String TEXT` | A string that begins with NUL |
 * | `\0Text TEXT` | An object whose `toJSON` returns that text, such as a `URL`. It is read back as the text |
 * | `\0Other TEXT` | Anything else, which cannot be read back |
 *
 * Any other instance of a class is a record with the field `\0`. It has the instance's own fields and those that its `toJSON`
 * returns, or the values of a map or set.
 */
import { isDate } from '../../base/index.ts'

export type Path = readonly string[]
export type Tree = null | boolean | number | string | Branch
export type Branch = readonly Tree[] | { readonly [name: string]: Tree }
export type Part = readonly [path: Path, tree: Tree]

export const DEPTH_MAX = 64
const REVISITS_MAX = 3
const TAG = '\0'
const TAGGED = /^\0(\w+) (.*)$/s
const OTHER = `${TAG}Other `

/**
 * Runs no getter. So that a graph costs little more than its size, an object that contains objects is pictured again only a
 * few times, or nearer to the root.
 */
export function treeOf(root: unknown): Tree {
  const seen = new Map<object, { depth: number; revisits: number; isOpen: boolean }>()
  const visit = (value: unknown, depth: number): Tree => {
    if (typeof value === 'string') return value.startsWith(TAG) ? `${TAG}String ${value}` : value
    if (value === null || typeof value === 'boolean' || Number.isFinite(value)) return value as Tree
    if (typeof value === 'bigint') return `${TAG}BigInt ${value}`
    if (typeof value !== 'object') return OTHER + typeof value
    if (isDate(value)) return `${TAG}Date ${value.getTime()}`
    if (depth >= DEPTH_MAX || ArrayBuffer.isView(value)) return OTHER
    const visits = seen.getOrInsert(value, { depth: DEPTH_MAX, revisits: 0, isOpen: false })
    if (visits.isOpen || (depth >= visits.depth && ++visits.revisits > REVISITS_MAX)) return OTHER
    const source = isPlain(value) ? value : contentOf(value)
    if (typeof source === 'string') return `${TAG}Text ${source}`
    visits.depth = Math.min(depth, visits.depth)
    visits.isOpen = true
    const branch = Array.isArray(value)
      ? Array.from(value, (each) => visit(each, depth + 1))
      : recordOf(source, !isPlain(value), depth + 1)
    visits.isOpen = false
    if (!Object.values(branch).some(isBranch)) seen.delete(value)
    return branch
  }
  const recordOf = (source: object, isMarked: boolean, depth: number): Branch => {
    const fields: Record<string, Tree> = Object.create(null)
    if (isMarked) fields[TAG] = OTHER
    for (const name of Object.keys(source)) {
      const field = ownField(source, name)
      if (field !== undefined) fields[name] = visit(field, depth)
    }
    return fields
  }
  return visit(root, 0)
}

function contentOf(instance: { toJSON?: () => unknown }): object | string {
  if (instance instanceof Map && instance.keys().every((key) => typeof key === 'string'))
    return Object.fromEntries(instance)
  if (instance instanceof Map || instance instanceof Set) return [...instance.values()]
  try {
    const json = instance.toJSON?.()
    if (!isPlain(json)) return typeof json === 'string' ? json : instance
    return { ...json, ...Object.fromEntries(Object.keys(instance).map((name) => [name, ownField(instance, name)])) }
  } catch {
    // The job is valid even if its value cannot be serialised.
    return instance
  }
}

export function fromTree(tree: Tree): unknown {
  if (isList(tree)) return tree.map(fromTree)
  if (isBranch(tree)) return Object.fromEntries(fieldsOf(tree).map(([name, field]) => [name, fromTree(field)]))
  const [, tag, text = tree] = (typeof tree === 'string' && TAGGED.exec(tree)) || []
  if (tag === 'Date') return new Date(Number(text))
  return tag === 'BigInt' ? BigInt(text as string) : text
}

/** Whether `fromTree` returns an equal of the pictured value. */
export function isExact(tree: Tree): boolean {
  return isBranch(tree) ? Object.values(tree).every(isExact) : !['Text', 'Other'].includes(typeOf(tree))
}

export function typeOf(tree: Tree): string {
  if (isBranch(tree)) return isList(tree) ? 'array' : 'record'
  if (tree === null) return 'null'
  const tag = typeof tree === 'string' ? TAGGED.exec(tree)?.[1] : undefined
  return tag === undefined || tag === 'String' ? typeof tree : tag
}

export function isBranch(tree: Tree | undefined): tree is Branch {
  return typeof tree === 'object' && tree !== null
}

export function isList(tree: Tree | undefined): tree is readonly Tree[] {
  return Array.isArray(tree)
}

export function isInstance(tree: Tree | undefined): boolean {
  return childOf(tree, TAG) !== undefined
}

export function fieldsOf(branch: Branch): [name: string, tree: Tree][] {
  return Object.entries(branch).filter(([name]) => name !== TAG)
}

export function childOf(tree: Tree | undefined, name: string): Tree | undefined {
  return ownField(tree, name) as Tree | undefined
}

export function leavesOf([path, tree]: Part): Part[] {
  return isBranch(tree) ? fieldsOf(tree).flatMap(([name, each]) => leavesOf([[...path, name], each])) : [[path, tree]]
}

/** The smallest parts of `tree` that `other` does not have. A branch with other names differs as a whole. */
export function differences(tree: Tree, other: Tree | undefined, path: string[] = [], found: Part[] = []): Part[] {
  if (tree === other) return found
  const names = isBranch(tree) && isBranch(other) && isList(tree) === isList(other) ? Object.keys(tree) : undefined
  if (names?.length !== Object.keys(other ?? {}).length || !names.every((name) => childOf(other, name) !== undefined))
    found.push([[...path], tree])
  else
    for (const name of names) {
      path.push(name)
      differences(childOf(tree, name) as Tree, childOf(other, name), path, found)
      path.pop()
    }
  return found
}

/** Paths, each of which stands for the whole part at its end. */
export class PathSet {
  readonly #paths = new Set<string>()
  readonly #ancestors = new Set<string>()

  constructor(paths: Iterable<Path>) {
    for (const path of paths) {
      const prefixes = prefixesOf(path)
      this.#paths.add(prefixes.pop() as string)
      for (const prefix of prefixes) this.#ancestors.add(prefix)
    }
  }

  covers(path: Path): boolean {
    return prefixesOf(path).some((prefix) => this.#paths.has(prefix))
  }

  overlaps(path: Path): boolean {
    return this.covers(path) || this.#ancestors.has(prefixesOf(path).pop() as string)
  }
}

function prefixesOf(path: Path): string[] {
  const prefixes = ['']
  for (const name of path) prefixes.push(`${prefixes.at(-1)}${name.length}:${name}`)
  return prefixes
}

/** Runs no getter. */
export function ownField(parent: unknown, name: string): unknown {
  return typeof parent === 'object' && parent !== null
    ? Object.getOwnPropertyDescriptor(parent, name)?.value
    : undefined
}

/** An array or a record, and not an instance of a class. */
export function isPlain(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false
  return Array.isArray(value) || [Object.prototype, null].includes(Object.getPrototypeOf(value))
}
