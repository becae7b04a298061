/**
 * Suggests where in a schema's input each added field of its output belongs. The suggestions may be wrong, so
 * `defaults.ts` tests them with the schema.
 */
import { type Branch, childOf, fieldsOf, isBranch, isInstance, isList, type Path, type Tree } from './value-tree.ts'

export interface AddedField {
  readonly inOutput: Path
  readonly inInput: Path
  readonly tree: Tree
}

/** An object that the input lacks is reported after its fields. An array that it lacks is reported only as a whole. */
export function addedFields(input: Tree, output: Tree): AddedField[] {
  const found: AddedField[] = []
  const visit = (given: Tree | undefined, tree: Tree, inOutput: Path, inInput: Path): void => {
    const visitChild = (field: Tree, name: string, source = name): void => {
      const part = childOf(given, source)
      if (part !== field) visit(part, field, [...inOutput, name], [...inInput, source])
    }
    if (isList(given) && isBranch(tree)) {
      const rows = fieldsOf(tree)
      const sources = sourcesOf(rows, given)
      for (const [i, [name, row]] of rows.entries()) visitChild(row, name, String(sources[i]))
      return
    }
    const hasFields = isBranch(tree) && !isList(tree) && (isBranch(given) || (given === undefined && !isInstance(tree)))
    if (hasFields) for (const [name, field] of fieldsOf(tree)) visitChild(field, name)
    if (!(hasFields && isBranch(given))) found.push({ inOutput, inInput, tree })
  }
  if (input !== output) visit(input, output, [], [])
  return found
}

/** Finds the position of each row before the schema filtered or sorted them, by the fields that it has not changed. */
function sourcesOf(named: readonly (readonly [string, Tree])[], given: readonly Tree[]): number[] {
  const rows = named.map(([, row]) => row)
  const first = rows[0]
  const match = (names: readonly string[]): number[] | undefined => {
    const keyOf = (row: Tree) => JSON.stringify(names.map((name) => childOf(row, name)))
    const free = Map.groupBy([...given.keys()].reverse(), (i) => keyOf(given[i] as Tree))
    const sources = rows.map((row) => free.get(keyOf(row))?.pop())
    return sources.includes(undefined) ? undefined : (sources as number[])
  }
  if (given.length < 2 || !isBranch(first)) return [...rows.keys()]
  return match(commonNames(rows.filter(isBranch)).filter((name) => match([name]) !== undefined)) ?? [...rows.keys()]
}

/** Each name costs a pass over the rows. */
const NAMES_MAX = 32

function commonNames(rows: readonly Branch[]): string[] {
  return [...new Set(rows.flatMap(Object.keys))].slice(0, NAMES_MAX)
}
