/** Replaces fields of a schema's output without changing any of its objects, which the application may share with other jobs. */
import { isPlain, ownField, type Path } from './value-tree.ts'

/** Copies the objects on each path, and those that refer to them. A path that ends nowhere is ignored. */
export function withReplaced(root: unknown, fields: readonly (readonly [Path, unknown])[]): unknown {
  const copies = new Set<object>()
  const successors = new Map<unknown, object>()
  const put = (parent: unknown, [name, ...rest]: Path, value: unknown): unknown => {
    if (name === undefined) return value
    if (!isPlain(parent) || ownField(parent, name) === undefined) return parent
    const copy = copies.has(parent) ? parent : copyOf(parent)
    copies.add(copy)
    // An object without objects has a patch of its own wherever it occurs, and those may differ.
    if (copy !== parent && childrenOf(parent).length > 0) successors.getOrInsert(parent, copy)
    Reflect.set(copy, name, put(ownField(parent, name), rest, value))
    return copy
  }
  const result = fields.reduce((current, [path, value]) => put(current, path, value), root)
  if (successors.size > 0) redirect(result as object, successors, copies)
  return result
}

/** Makes every reference to a replaced object lead to its successor. */
function redirect(root: object, successors: Map<unknown, object>, copies: Set<object>): void {
  const referrers = new Map<object, object[]>([[root, []]])
  const stale = new Set<object>()
  for (const object of referrers.keys())
    for (const [, child] of childrenOf(object)) {
      if (successors.has(child)) stale.add(object)
      referrers.getOrInsert(successors.get(child) ?? child, []).push(object)
    }
  for (const object of stale) {
    if (copies.has(object)) continue
    successors.set(object, copyOf(object))
    for (const referrer of referrers.get(object) ?? []) stale.add(referrer)
  }
  for (const object of stale) {
    const copy = successors.get(object) ?? object
    for (const [name, child] of childrenOf(copy)) Reflect.set(copy, name, successors.get(child) ?? child)
  }
}

function childrenOf(object: object): [name: string, child: object][] {
  return Object.keys(object).flatMap((name) => {
    const child = ownField(object, name)
    return isPlain(child) ? [[name, child]] : []
  })
}

/** The copy is not frozen, and keeps getters. */
function copyOf(object: object): object {
  if (Array.isArray(object)) return [...object]
  const descriptors = Object.getOwnPropertyDescriptors(object)
  for (const each of Object.values(descriptors)) if ('value' in each) each.writable = true
  return Object.create(Object.getPrototypeOf(object), descriptors)
}
