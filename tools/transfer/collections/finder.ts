/**
 * Finds the collections that raw writes touch. Such writes bypass a collection's indexes, so `restore` and `import` warn
 * about them.
 *
 * Collections are not registered anywhere. Each `/id/` or `/_ix/` in a key may end the name of one, and the definition's
 * key decides: it is in the cluster, or among the written keys. Definitions are read in batches, and keys without those
 * separators cost no request. Import this file dynamically, because it loads the recipes.
 */
import type { Key } from '../../../shard-map/index.ts'
import { latin1ToBytes } from '../../../src/base/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { DEFINITION, RECORDS } from '../../../src/recipes/collection/index.ts'
import { CliError, keyOf, type Session } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { BATCH_OPS_MAX, type Put, sendBatch, throwFirstFailure } from '../batches.ts'
import { spanOf } from '../keys.ts'
import { scanPages } from '../scan.ts'
import type { KnownTotals } from './known-totals.ts'
import { definitionIn, mastersOf, namesIn } from './names.ts'

/** Bounds the memory for names that turned out not to be collections. */
const OTHER_NAMES_MAX = 10_000
const SPLIT_CODES = ['PERMISSION_DENIED', 'BATCH_TOO_LARGE', 'VALUE_TOO_LARGE']

export interface TouchedCollection {
  readonly name: Key
  /** The cluster has its definition, or records under its name. With totals, any key under its name counts. */
  readonly isOccupied: boolean
  /** The definition in the cluster. */
  readonly definition: Uint8Array | undefined
}

export interface Entry {
  readonly value: Uint8Array
  readonly revision: number
}

export class CollectionFinder {
  /** The stored definitions of the collections whose partitions were touched. */
  readonly masters = new Map<Key, Uint8Array | undefined>()
  readonly #session: Session | undefined
  readonly #totals: KnownTotals
  readonly #found = new Set<Key>()
  readonly #others = new Set<Key>()

  /** Without a session, the puts are written into an empty cluster. `totals` receives every definition. */
  constructor(session: Session | undefined, totals: KnownTotals) {
    this.#session = session
    this.#totals = totals
  }

  /**
   * Call it before the puts are written, with the names of any other possible collections. It returns each collection
   * and partition once, and skips those that the token cannot read.
   */
  async find(puts: readonly Put[], more: readonly Key[] = []): Promise<TouchedCollection[]> {
    if (this.#others.size > OTHER_NAMES_MAX) this.#others.clear()
    const unknown = new Set(more.filter((name) => !this.#found.has(name)))
    const defined = new Set<Key>()
    for (const { key, value } of puts) {
      for (const name of namesIn(key)) {
        const isDefined = key === name + DEFINITION && definitionIn(value) !== undefined
        if (isDefined) this.#totals.add(name, value)
        if (this.#found.has(name)) continue
        if (isDefined) defined.add(name)
        if (defined.has(name) || !this.#others.has(name)) unknown.add(name)
      }
    }
    const session = this.#session
    const masters = mastersOf([...unknown]).filter((name) => !this.masters.has(name))
    const stored = new Map<Key, Uint8Array>()
    const names = [...new Set([...unknown, ...masters])]
    for (const [name, { value }] of session === undefined ? [] : await readEntries(session, names, DEFINITION)) {
      if (definitionIn(value) !== undefined) stored.set(name, value)
      this.#totals.add(name, value)
    }
    for (const name of masters) this.masters.set(name, stored.get(name))
    const fresh = [...defined].filter((name) => !stored.has(name))
    // Any group key or position that is left would become a part of a restored total.
    const prefixOf = (name: Key): Key => name + (this.#totals.has(name) ? '/' : RECORDS)
    const occupied = new Set(session && (await inParts(fresh, (names) => withKeys(session, names, prefixOf))))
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

/** Reads the key `name + suffix` of each name, and omits those that are absent or that the token cannot read. */
export function readEntries(session: Session, all: readonly Key[], suffix = ''): Promise<(readonly [Key, Entry])[]> {
  return inParts(all, (names) =>
    withRetries(session, async (untilMs) => {
      const gets = names.map((name) => ({ kind: 'get', key: name + suffix }) as const)
      const results = await sendBatch(session, gets, { untilMs })
      throwFirstFailure(results)
      return names.flatMap((name, index) => {
        const { value, revision = 0 } = results[index]?.ok === true ? results[index] : {}
        return value === undefined ? [] : [[name, { value, revision }] as const]
      })
    }),
  )
}

/** A skip scan, which takes one request if the range around all the names is empty. */
async function withKeys(session: Session, names: readonly Key[], prefixOf: (name: Key) => Key): Promise<Key[]> {
  const prefixes = names.map(prefixOf).sort()
  const end = prefixes
    .map((prefix) => spanOf(latin1ToBytes(prefix)).end)
    .sort()
    .at(-1)
  const occupied: Key[] = []
  for (let start = prefixes[0]; start !== undefined;) {
    const key = await firstKey(session, { start, end })
    if (key === undefined) break
    occupied.push(...names.filter((name) => key.startsWith(prefixOf(name))))
    start = prefixes.find((prefix) => prefix > key)
  }
  return occupied
}

async function firstKey(session: Session, span: KeySpan): Promise<Key | undefined> {
  for await (const { items } of scanPages(session, { span, keysOnly: true, limit: 1 }))
    for (const item of items) return keyOf(item)
  return undefined
}
