/**
 * Finds the collections that raw writes touch. Such writes bypass a collection's indexes, so `restore` and `import` warn
 * about them.
 *
 * Collections are not registered anywhere. Each `/id/` or `/_ix/` in a key may end the name of one, and the definition's
 * key decides: it is in the cluster, or among the written keys. Definitions are read in batches, and keys without those
 * separators cost no request. Import this file dynamically, because it loads the recipes.
 */
import type { Key } from '../../../shard-map/index.ts'
import { LIMITS, latin1ToBytes } from '../../../src/base/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { DEFINITION, RECORDS, RESERVED } from '../../../src/recipes/collection/index.ts'
import { CliError, keyOf, type Session } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { BATCH_OPS_MAX, type Put, sendBatch, throwFirstFailure } from '../batches.ts'
import { spanOf } from '../keys.ts'
import { scanPages } from '../scan.ts'

/** Bounds the memory for names that turned out not to be collections. */
const OTHER_NAMES_MAX = 10_000
const PARTS = [RECORDS, RESERVED]
const SPLIT_CODES = ['PERMISSION_DENIED', 'BATCH_TOO_LARGE', 'VALUE_TOO_LARGE']

export interface TouchedCollection {
  readonly name: Key
  /** The cluster has its definition, or records under its name. */
  readonly isOccupied: boolean
  /** The definition in the cluster. */
  readonly definition: Uint8Array | undefined
}

export class CollectionFinder {
  readonly #session: Session | undefined
  readonly #found = new Set<Key>()
  readonly #others = new Set<Key>()

  /** Without a session, the puts are written into an empty cluster. */
  constructor(session: Session | undefined) {
    this.#session = session
  }

  /**
   * Call it before the puts are written, with the names of any other possible collections. It returns each collection
   * once, and skips those that the token cannot read.
   */
  async find(puts: readonly Put[], more: readonly Key[] = []): Promise<TouchedCollection[]> {
    if (this.#others.size > OTHER_NAMES_MAX) this.#others.clear()
    const unknown = new Set(more.filter((name) => !this.#found.has(name)))
    const defined = new Set<Key>()
    for (const { key, value } of puts) {
      for (const name of namesIn(key)) {
        if (this.#found.has(name)) continue
        if (key === name + DEFINITION && isDefinition(value)) defined.add(name)
        if (defined.has(name) || !this.#others.has(name)) unknown.add(name)
      }
    }
    const session = this.#session
    const stored = new Map(session && (await inParts([...unknown], (names) => withDefinition(session, names))))
    const fresh = [...defined].filter((name) => !stored.has(name))
    const occupied = new Set(session && (await inParts(fresh, (names) => withRecords(session, names))))
    const touched: TouchedCollection[] = []
    for (const name of unknown) {
      if (stored.has(name) || defined.has(name)) {
        this.#found.add(name)
        touched.push({ name, isOccupied: stored.has(name) || occupied.has(name), definition: stored.get(name) })
      } else this.#others.add(name)
    }
    return touched
  }
}

function* namesIn(key: Key): Generator<Key> {
  for (const part of PARTS)
    for (let at = key.indexOf(part, 1); at !== -1; at = key.indexOf(part, at + 1))
      if (key[at - 1] !== '/' && at + DEFINITION.length <= LIMITS.keyBytesMax) yield key.slice(0, at)
}

/** An id can end like the key of a definition. This accepts later formats, whose collections need a rebuild too. */
function isDefinition(value: Uint8Array | undefined): boolean {
  try {
    const { format, indexes } = JSON.parse(Buffer.from(value ?? []).toString())
    return typeof format === 'number' && Array.isArray(indexes)
  } catch {
    // The value is not a JSON object.
    return false
  }
}

/** The names of the possible collections of which the prefix covers only a part. */
export function enclosingNames(prefix: Key): Key[] {
  // `orders/i` already excludes the indexes, but `orders/` does not.
  const slash = Math.max(0, prefix.lastIndexOf('/'))
  const begun = PARTS.find((part) => slash < prefix.length - 1 && part.startsWith(prefix.slice(slash)))
  return [...namesIn(begun === undefined ? prefix : prefix.slice(0, slash) + begun)]
}

/** Bisects a request that is too large, or that one name outside the token's prefixes has failed as a whole. */
async function inParts<Item>(
  names: readonly Key[],
  select: (names: readonly Key[]) => Promise<Item[]>,
): Promise<Item[]> {
  if (names.length === 0) return []
  try {
    if (names.length <= BATCH_OPS_MAX) return await select(names)
  } catch (error) {
    if (!(error instanceof CliError) || !SPLIT_CODES.includes(error.code)) throw error
    if (names.length === 1) return []
  }
  const half = names.length >> 1
  return [...(await inParts(names.slice(0, half), select)), ...(await inParts(names.slice(half), select))]
}

function withDefinition(session: Session, names: readonly Key[]): Promise<(readonly [Key, Uint8Array | undefined])[]> {
  const gets = names.map((name) => ({ kind: 'get', key: name + DEFINITION }) as const)
  return withRetries(session, async (untilMs) => {
    const results = await sendBatch(session, gets, { untilMs })
    throwFirstFailure(results)
    return names.flatMap((name, index) => {
      const result = results[index]
      return result?.ok === true && isDefinition(result.value) ? [[name, result.value] as const] : []
    })
  })
}

/** A skip scan, which takes one request if the range around all the names is empty. */
async function withRecords(session: Session, names: readonly Key[]): Promise<Key[]> {
  const prefixes = names.map((name) => name + RECORDS).sort()
  const end = prefixes
    .map((prefix) => spanOf(latin1ToBytes(prefix)).end)
    .sort()
    .at(-1)
  const occupied: Key[] = []
  for (let start = prefixes[0]; start !== undefined;) {
    const key = await firstKey(session, { start, end })
    if (key === undefined) break
    occupied.push(...names.filter((name) => key.startsWith(name + RECORDS)))
    start = prefixes.find((prefix) => prefix > key)
  }
  return occupied
}

async function firstKey(session: Session, span: KeySpan): Promise<Key | undefined> {
  for await (const { items } of scanPages(session, { span, keysOnly: true, limit: 1 }))
    for (const item of items) return keyOf(item)
  return undefined
}
