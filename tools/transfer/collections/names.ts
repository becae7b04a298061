/** Recognises collections and partitions by their keys. Import this file dynamically, because it loads the recipes. */
import type { Key } from '../../../shard-map/index.ts'
import { LIMITS } from '../../../src/base/index.ts'
import { DEFINITION, RECORDS, RESERVED, splitPartitionName } from '../../../src/recipes/collection/index.ts'

const PARTS = [RECORDS, RESERVED]

/** The parts of a stored definition that every format has. */
interface AnyDefinition {
  readonly indexes: readonly ({ readonly [Field in 'name' | 'generation' | 'ready' | 'total']?: unknown } | null)[]
}

/** The names of the possible collections and partitions that own a key. */
export function* namesIn(key: Key): Generator<Key> {
  for (const part of PARTS)
    for (let at = key.indexOf(part, 1); at !== -1; at = key.indexOf(part, at + 1))
      if (key[at - 1] !== '/' && at + DEFINITION.length <= LIMITS.keyBytesMax) yield key.slice(0, at)
}

/** The names of the possible collections of which the prefix covers only a part. */
export function enclosingNames(prefix: Key): Key[] {
  // `orders/i` already excludes the indexes, but `orders/` does not.
  const slash = Math.max(0, prefix.lastIndexOf('/'))
  const begun = PARTS.find((part) => slash < prefix.length - 1 && part.startsWith(prefix.slice(slash)))
  return [...namesIn(begun === undefined ? prefix : prefix.slice(0, slash) + begun)]
}

/** The name of a partition's collection. Any other name is returned as it is. */
export function collectionOf(name: Key): Key {
  return splitPartitionName(name)?.collection ?? name
}

/** The possible collections of whose partitions the prefix selects some or all, without their master. */
export function mastersAround(prefix: Key): Key[] {
  const at = prefix.search(/\/p\/(?:[\da-f]{0,4}|[\da-f]{4}\/[^/]*\/?)$/)
  return at < 0 ? [] : [prefix.slice(0, at)]
}

/** The collections of the partitions among the names. */
export function mastersOf(names: readonly Key[]): Key[] {
  return [...new Set(names.flatMap((name) => splitPartitionName(name)?.collection ?? []))]
}

/** An id can end like the key of a definition. This accepts later formats, whose collections need a rebuild too. */
export function definitionIn(value: Uint8Array | undefined): AnyDefinition | undefined {
  try {
    const definition = JSON.parse(Buffer.from(value ?? []).toString())
    return typeof definition.format === 'number' && Array.isArray(definition.indexes) ? definition : undefined
  } catch {
    // The value is not a JSON object.
    return undefined
  }
}

export function totalsIn(value: Uint8Array | undefined): NonNullable<AnyDefinition['indexes'][number]>[] {
  return definitionIn(value)?.indexes.flatMap((index) => (index?.total ? index : [])) ?? []
}
