/**
 * The instance registry tracks the legitimate process for each store id. It performs no I/O, and all stores apply the
 * same rule, so they agree on any two instances that they both know.
 *
 * A data directory has a generation (stored as `stamp`), which increases at every start and every few seconds while the
 * store writes to its log. Of two instances with the same incarnation, the higher generation wins, because it reflects
 * more votes and log entries. A restarted process thus beats its predecessor, and an original beats a stale copy. Ties
 * go to the higher session, which is the later one or, for two copies, random. Generations only increase and each side
 * compares against its current value, so two instances never both yield.
 */
import type { StoreId } from '../../../shard-map/index.ts'
import type { Random } from '../../base/index.ts'
import type { FencedStore, StoreInstance } from '../../protocol/index.ts'
import { type Admission, sessionForGeneration, sessionGeneration } from '../../transport/index.ts'

/** The generation recorded for a permanently fenced store. No directory reaches it, so the old data always loses. */
const FENCED_GENERATION = 2 ** 31

export function isFenced({ generation }: Pick<StoreInstance, 'generation'>): boolean {
  return generation >= FENCED_GENERATION
}

export class InstanceRegistry {
  readonly #known = new Map<StoreId, StoreInstance>()
  readonly #registeredAs: (store: StoreId) => string | undefined
  /** A change counter, which shows when the registry needs saving. */
  changes = 0

  /** `registeredAs` returns a store's incarnation in the shard map, or undefined or an empty string if it has none. */
  constructor(registeredAs: (store: StoreId) => string | undefined) {
    this.#registeredAs = registeredAs
  }

  /** Includes instances of unregistered stores. */
  all(): IterableIterator<StoreInstance> {
    return this.#known.values()
  }

  of(store: StoreId): StoreInstance | undefined {
    const instance = this.#known.get(store)
    return instance === undefined || this.#isForeign(store, instance.incarnation) ? undefined : instance
  }

  /** Records an announcement. Returns false if a known instance with the same id supersedes it. */
  record(instance: StoreInstance): boolean {
    if (this.#isForeign(instance.store, instance.incarnation)) return true
    const known = this.of(instance.store)
    if (known === undefined || known.incarnation !== instance.incarnation || isAhead(instance, known))
      this.#keep(instance)
    else if (known.session !== instance.session || known.generation !== instance.generation) return false
    return true
  }

  /** Permanently fences a store's incarnation. */
  fence({ store, incarnation }: FencedStore, atMs: number, random: Random): void {
    const session = sessionForGeneration(FENCED_GENERATION, random)
    const processInfo = { host: '', directory: '', pid: 0, sinceMs: atMs }
    this.#keep({ store, incarnation, session, generation: FENCED_GENERATION, hasData: true, processInfo })
  }

  /** Decides whether to accept frames from an instance under its store's address. */
  admit(store: StoreId, incarnation: string, session: number): Admission {
    // The registered incarnation has priority. If it is gone, admit this one so that it can learn that its data was
    // lost.
    if (this.#isForeign(store, incarnation)) return 'when-gone'
    const generation = sessionGeneration(session)
    const known = this.of(store)
    if (known?.incarnation === incarnation && isFenced(known)) return 'never'
    if (generation === undefined) return 'now'
    if (known === undefined || known.incarnation !== incarnation) return 'now'
    if (known.session === session) return 'now'
    // A session encodes only the generation at startup. Later increases arrive through announcements.
    if (!isAhead({ ...known, session, generation }, known)) return 'never'
    this.#keep({ ...known, session, generation })
    return 'now'
  }

  #isForeign(store: StoreId, incarnation: string): boolean {
    const registered = this.#registeredAs(store) ?? ''
    return registered !== '' && registered !== incarnation
  }

  #keep(instance: StoreInstance): void {
    this.#known.set(instance.store, instance)
    this.changes++
  }
}

type Compared = Pick<StoreInstance, 'incarnation' | 'session' | 'generation' | 'hasData'>

/**
 * Returns whether `one` supersedes `other` under the same id. Across incarnations, one with data beats an empty one.
 */
export function isAhead(one: Compared, other: Compared): boolean {
  if (one.incarnation !== other.incarnation && one.hasData !== other.hasData) return one.hasData
  return one.generation > other.generation || (one.generation === other.generation && one.session > other.session)
}
