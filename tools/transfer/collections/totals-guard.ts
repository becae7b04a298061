/**
 * Keeps totals exact or not ready while `restore` and `import` write single keys. No query can notice a wrong total.
 *
 * 1. Before each batch, the totals of the collections and partitions that it touches get a new generation that is not
 *    ready. No written group key or position can belong to it.
 * 2. After the batch, they are checked again, because a build or a partition's first write may have started meanwhile. The
 *    rule needs no memory of earlier batches, so it holds for a run that is killed or resumed.
 * 3. A definition from the input also gets a new generation. Only a restore can know that it brings all keys of a
 *    collection. It withholds such a definition, and finally stores it unchanged if the key is still absent. Every write
 *    through the collection requires a definition, so its absence proves that there was none. Only a partition's `clear`
 *    deletes it again, which the comparison with the backup reveals.
 *
 * A master is made unready with its partitions, because `build` visits them only then. Collections without totals cost no
 * request here. Import this file dynamically, because it loads the recipes.
 */
import type { Key } from '../../../shard-map/index.ts'
import { DEFINITION, RESERVED } from '../../../src/recipes/collection/index.ts'
import type { Session } from '../../cli/index.ts'
import { mismatchesOf, type Put, splitBatches, type Write, writeAbsent, writeBatch, writeIf } from '../batches.ts'
import { type Entry, readEntries } from './finder.ts'
import { KnownTotals, newGeneration, withUnreadyTotals } from './known-totals.ts'
import { collectionOf, mastersOf, namesIn, totalsIn } from './names.ts'

const NONE = { kind: 'none' } as const

export class TotalsGuard {
  readonly known = new KnownTotals()
  /** The collections whose totals were made unready, and that still exist. */
  readonly unready = new Set<Key>()
  /** Whether the run writes all keys of a collection or partition, and deletes or finds no others. */
  isIntact: (name: Key) => boolean = () => false
  readonly #session: Session
  readonly #deleted = new Set<Key>()
  readonly #differing = new Set<Key>()
  /** Those stored by compare-and-set. The retry of a plain put can revive a generation that has been built meanwhile. */
  readonly #generations = new Set<unknown>()
  readonly #withheld = new Map<Key, Put>()

  constructor(session: Session) {
    this.#session = session
  }

  /** Runs `write`, which must change no other keys than these. */
  async around<Result>(writes: () => readonly Write[], write: () => Promise<Result>): Promise<Result> {
    if (this.known.isEmpty) return await write()
    const owners = new Set<Key>()
    for (const { kind, key } of writes()) {
      for (const name of namesIn(key)) owners.add(name)
      if (kind === 'delete' && key.endsWith(DEFINITION)) this.#deleted.add(key.slice(0, -DEFINITION.length))
    }
    const names = [...owners].filter((name) => this.known.has(name))
    await this.#protect(names)
    const result = await write()
    await this.#protect(names)
    for (const name of names) if (this.#deleted.has(collectionOf(name))) this.unready.delete(collectionOf(name))
    return result
  }

  /** Gives the totals of the definitions among the puts a new generation. */
  withoutReadyTotals(puts: readonly Put[]): Put[] {
    return puts.map((put) => {
      const name = this.known.definedBy(put)
      if (name === undefined) return put
      this.unready.add(collectionOf(name))
      return { ...put, value: withUnreadyTotals(put.value, newGeneration()) }
    })
  }

  /** Keeps the definitions with totals for `publish`, and returns their keys. */
  withhold(puts: readonly Put[]): Key[] {
    return puts.flatMap((put) => {
      const name = this.known.definedBy(put)
      if (name === undefined) return []
      // The value is a part of a whole chunk.
      this.#withheld.set(name, { ...put, value: new Uint8Array(put.value) })
      return put.key
    })
  }

  /** Looks for totals in the collections of a key, if its definitions may not have been met yet. */
  async lookUp(key: Key): Promise<void> {
    const names = [...namesIn(key)]
    for (const [name, { value }] of await this.#read([...new Set([...names, ...names.map(collectionOf)])]))
      this.known.add(name, value)
  }

  /** Whether `publish` may store a ready total, so that the keys must be compared with the backup first. */
  get needsVerification(): boolean {
    return this.#withheld.keys().some(this.isIntact)
  }

  /** Notes a key that will not have the value of the backup when the definitions are stored. */
  markDifferent(key: Key): void {
    for (const name of namesIn(key)) this.#differing.add(name)
  }

  /** Stores the withheld definitions after all other keys, and returns the number that it wrote. */
  async publish(ifAbsent: boolean): Promise<number> {
    const session = this.#session
    const nameOf = ({ key }: Put): Key => key.slice(0, -DEFINITION.length)
    const isExact = (name: Key): boolean => this.isIntact(name) && !this.#differing.has(name) && !this.unready.has(name)
    const { copies = [], others = [] } = Object.groupBy(this.#withheld.values(), (put) =>
      collectionOf(nameOf(put)) === nameOf(put) ? 'others' : 'copies',
    )
    let written = 0
    // A master is ready only if all of its copies are.
    for (const batch of [...splitBatches(copies), ...splitBatches(others)]) {
      const { exact = [], inexact = [] } = Object.groupBy(batch, (put) => (isExact(nameOf(put)) ? 'exact' : 'inexact'))
      // An equal value is from an earlier attempt.
      const taken = await mismatchesOf(session, await writeAbsent(session, exact))
      const rest = this.withoutReadyTotals([...inexact, ...taken.map((put): Put => ({ ...put, condition: NONE }))])
      written += exact.length - taken.length
      if (rest.length === 0) continue
      // A definition that has appeared since the start is that of a writer, which could not find the withheld one.
      const { forced = [], ordinary = [] } = Object.groupBy(rest, (put) =>
        this.isIntact(nameOf(put)) ? 'forced' : 'ordinary',
      )
      written += await this.around(
        () => rest,
        async () => (await writeBatch(session, forced, false)) + (await writeBatch(session, ordinary, ifAbsent)),
      )
      await this.#renew(mastersOf(rest.map(nameOf)), true)
    }
    return written
  }

  async #protect(names: readonly Key[]): Promise<void> {
    await this.#renew(mastersOf(names.filter((name) => !this.isIntact(name))))
    // A running build may have passed the renewed partitions, and must not mark the master ready.
    await this.#renew(mastersOf(await this.#renew(names)), true)
  }

  /** Returns the names whose totals it gave a new generation. */
  async #renew(names: readonly Key[], isForced = false): Promise<Key[]> {
    const renewed: Key[] = []
    for (let left = names; left.length > 0;) {
      const stored = (await this.#read(left)).filter(([, { value }]) => totalsIn(value).length > 0)
      const untouched = isForced ? new Set<Key>() : await this.#untouched(stored)
      const generation = newGeneration()
      const puts = stored.flatMap(([name, { value, revision }]): Put[] => {
        if (untouched.has(name)) return []
        this.#generations.add(generation)
        renewed.push(name)
        this.unready.add(collectionOf(name))
        const condition = { kind: 'revision', revision } as const
        return [{ kind: 'put', key: name + DEFINITION, value: withUnreadyTotals(value, generation), condition }]
      })
      const failed: Put[] = []
      for (const batch of splitBatches(puts)) failed.push(...(await writeIf(this.#session, batch)))
      left = failed.map(({ key }) => key.slice(0, -DEFINITION.length))
    }
    return renewed
  }

  /**
   * The names whose totals have a generation of this run that has counted no record. To change those for every batch would
   * starve the collection's writers. A build deletes its position as it ends, so the definition is read again afterwards.
   */
  async #untouched(stored: readonly (readonly [Key, Entry])[]): Promise<Set<Key>> {
    const isOwn = ({ value }: Entry): boolean =>
      totalsIn(value).every(({ generation, ready }) => !ready && this.#generations.has(generation))
    const own = new Map(stored.filter(([, entry]) => isOwn(entry)))
    const positionsOf = (name: Key): Key[] =>
      totalsIn(own.get(name)?.value).map((total) => `${name}${RESERVED}build/${total.name}/${total.generation}`)
    const positions = new Map(await readEntries(this.#session, [...own.keys()].flatMap(positionsOf)))
    const unstarted = [...own.keys()].filter((name) => !positionsOf(name).some((key) => positions.has(key)))
    const again = await this.#read(unstarted)
    return new Set(again.flatMap(([name, { revision }]) => (revision === own.get(name)?.revision ? name : [])))
  }

  #read(names: readonly Key[]): Promise<(readonly [Key, Entry])[]> {
    return readEntries(this.#session, names, DEFINITION)
  }
}
