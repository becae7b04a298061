/** Which collections have totals, and how to make them unready. Import this file dynamically: it loads the recipes. */
import { randomInt } from 'node:crypto'
import type { Key } from '../../../shard-map/index.ts'
import { DEFINITION, possibleOwners, withGeneration } from '../../../src/recipes/collection/index.ts'
import type { Put } from '../batches.ts'
import { collectionOf, definitionIn, totalsIn } from './names.ts'

/** The length of the generations that collections choose. A longer one could exceed the limit of a key. */
const GENERATION_CHARS = 8

/** The definitions that a run has met, in the cluster or in its input. */
export class KnownTotals {
  readonly #defined = new Set<Key>()
  readonly #withTotals = new Set<Key>()

  get isEmpty(): boolean {
    return this.#withTotals.size === 0
  }

  add(name: Key, definition: Uint8Array | undefined): void {
    if (definitionIn(definition) === undefined) return
    this.#defined.add(name)
    if (totalsIn(definition).length > 0) this.#withTotals.add(name)
  }

  /** A partition can receive the totals of its master at any time. A record that resembles a definition has none. */
  has(name: Key): boolean {
    if (!this.#withTotals.has(name) && !this.#withTotals.has(collectionOf(name))) return false
    return !possibleOwners(`${name}/`).some((owner) => this.#defined.has(owner))
  }

  /** Returns the name of the collection if the put stores a definition with totals. */
  definedBy({ key, value }: Pick<Put, 'key' | 'value'>): Key | undefined {
    if (!key.endsWith(DEFINITION)) return undefined
    const name = key.slice(0, -DEFINITION.length)
    this.add(name, value)
    return this.has(name) && totalsIn(value).length > 0 ? name : undefined
  }
}

/** The possible collections to which those keys belong that resemble a definition. */
export function ownersOf(keys: readonly Key[]): Key[] {
  const definitions = keys.filter((key) => key.endsWith(DEFINITION))
  return [...new Set(definitions.flatMap((key) => possibleOwners(`${key.slice(0, -DEFINITION.length)}/`)))]
}

export function newGeneration(): string {
  return randomInt(36 ** GENERATION_CHARS)
    .toString(36)
    .padStart(GENERATION_CHARS, '0')
}

/** Gives the totals of a definition a generation that is not ready, and keeps all other fields. */
export function withUnreadyTotals(value: Uint8Array, generation: string): Buffer {
  const definition = definitionIn(value)
  const indexes = definition?.indexes.map((each) => (each?.total ? withGeneration(each, generation) : each))
  return Buffer.from(JSON.stringify({ ...definition, indexes }))
}
