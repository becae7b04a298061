/**
 * Compares the definition of a collection in the cluster with one that a restore or an import writes over it. Import
 * this file dynamically, because it loads the recipes.
 */
import type { Key } from '../../../shard-map/index.ts'
import { FlotillaError } from '../../../src/protocol/error-api/index.ts'
import { DEFINITION, type Index, isSameIndex, parseDefinition } from '../../../src/recipes/collection/index.ts'
import type { Put } from '../batches.ts'
import type { IndexChange } from './rebuild-warning.ts'

/** Returns undefined unless the value is a definition that this release understands. */
export function indexesOf(value: Uint8Array | undefined): readonly Index[] | undefined {
  try {
    return value && parseDefinition(value, '').indexes
  } catch (error) {
    if (error instanceof FlotillaError) return undefined
    throw error
  }
}

/** The names and indexes of the possible collections whose definitions are among the puts. */
export function definitionsIn(puts: readonly Put[]): (readonly [Key, readonly Index[] | undefined])[] {
  return puts
    .filter(({ key }) => key.endsWith(DEFINITION))
    .map(({ key, value }) => [key.slice(0, -DEFINITION.length), indexesOf(value)])
}

/** Returns one change or none. An index that differs under the same name must be dropped and then built. */
export function compareIndexes(
  name: Key,
  stored: Uint8Array | undefined,
  after: readonly Index[] | undefined,
): IndexChange[] {
  const before = indexesOf(stored)
  if (before === undefined || after === undefined) return []
  const isSame = (a: Index, b: Index): boolean => a.name === b.name && isSameIndex(a, b)
  const lost = before.filter((old) => !after.some((index) => isSame(old, index) && (index.ready || !old.ready)))
  const returned = after.filter((index) => !before.some((old) => isSame(old, index)))
  if (lost.length + returned.length === 0) return []
  return [{ name, toBuild: lost.map((index) => index.name), toDrop: returned.map((index) => index.name) }]
}
