/**
 * Finds the subscribers of a changed key without scanning all of them. Single keys are in a hash map, and ranges in an
 * implicit interval tree over a sorted array. Subscribers with the same range share one entry.
 */
import { type Key, keySuccessor } from '../../../shard-map/index.ts'
import type { KeySpan } from './positions.ts'

/** Sorts after every Latin-1 key. */
const OPEN = '\u0100'

interface Group<T> {
  readonly start: Key
  /** `OPEN` for an unbounded range. */
  readonly end: Key
  readonly subscriptions: Set<T>
}

type Visit<T> = (subscriptions: ReadonlySet<T>) => void

export class InterestIndex<T> {
  readonly #keys = new Map<Key, Group<T>>()
  readonly #ranges = new Map<Key, Map<Key, Group<T>>>()
  /** The ranges by start key. Undefined after a change, until the next lookup. */
  #sorted: Group<T>[] | undefined
  /** For each subtree, stored at its middle index, the highest end key. */
  #furthest: Key[] = []
  #spans: readonly KeySpan[] | undefined

  /** Returns whether the span is new. */
  add({ start, end = OPEN }: KeySpan, subscription: T): boolean {
    const known = this.#groupOf(start, end)
    if (known !== undefined) {
      known.subscriptions.add(subscription)
      return false
    }
    const group = { start, end, subscriptions: new Set([subscription]) }
    this.#spans = undefined
    if (end === keySuccessor(start)) {
      this.#keys.set(start, group)
      return true
    }
    this.#sorted = undefined
    const siblings = this.#ranges.get(start)
    if (siblings === undefined) this.#ranges.set(start, new Map([[end, group]]))
    else siblings.set(end, group)
    return true
  }

  remove({ start, end = OPEN }: KeySpan, subscription: T): void {
    const group = this.#groupOf(start, end)
    if (group === undefined || !group.subscriptions.delete(subscription) || group.subscriptions.size > 0) return
    this.#spans = undefined
    if (this.#keys.get(start) === group) {
      this.#keys.delete(start)
      return
    }
    this.#sorted = undefined
    const siblings = this.#ranges.get(start)
    siblings?.delete(end)
    if (siblings?.size === 0) this.#ranges.delete(start)
  }

  /** Visits the subscribers of each span that contains the key. */
  find(key: Key, visit: Visit<T>): void {
    const exact = this.#keys.get(key)
    if (exact !== undefined) visit(exact.subscriptions)
    if (this.#ranges.size === 0) return
    const sorted = this.#sorted ?? this.#sort()
    this.#search(sorted, 0, sorted.length, key, visit)
  }

  /** Each subscribed span once, in no particular order. */
  get distinctSpans(): KeySpan[] {
    const groups = [...this.#keys.values(), ...this.#allRanges()]
    return groups.map(({ start, end }) => ({ start, end: end === OPEN ? undefined : end }))
  }

  /** The subscribed spans, sorted and disjoint. Neighbours are combined across gaps to return at most `most`. */
  spans(most: number): readonly KeySpan[] {
    this.#spans ??= joinSpans([...this.#keys.values(), ...this.#allRanges()], most)
    return this.#spans
  }

  #groupOf(start: Key, end: Key): Group<T> | undefined {
    const single = this.#keys.get(start)
    return single?.end === end ? single : this.#ranges.get(start)?.get(end)
  }

  #allRanges(): Group<T>[] {
    return [...this.#ranges.values()].flatMap((siblings) => [...siblings.values()])
  }

  #sort(): Group<T>[] {
    const sorted = this.#allRanges().sort((one, other) =>
      one.start < other.start ? -1 : one.start > other.start ? 1 : 0,
    )
    this.#furthest = new Array<Key>(sorted.length)
    this.#measure(sorted, 0, sorted.length)
    this.#sorted = sorted
    return sorted
  }

  #measure(sorted: readonly Group<T>[], from: number, to: number): Key {
    if (from >= to) return ''
    const middle = (from + to) >>> 1
    const [left, right] = [this.#measure(sorted, from, middle), this.#measure(sorted, middle + 1, to)]
    let furthest = (sorted[middle] as Group<T>).end
    if (left > furthest) furthest = left
    if (right > furthest) furthest = right
    this.#furthest[middle] = furthest
    return furthest
  }

  #search(sorted: readonly Group<T>[], from: number, to: number, key: Key, visit: Visit<T>): void {
    if (from >= to) return
    const middle = (from + to) >>> 1
    if ((this.#furthest[middle] as Key) <= key) return
    this.#search(sorted, from, middle, key, visit)
    const group = sorted[middle] as Group<T>
    if (group.start > key) return
    if (group.end > key) visit(group.subscriptions)
    this.#search(sorted, middle + 1, to, key, visit)
  }
}

function joinSpans(groups: readonly Group<unknown>[], most: number): readonly KeySpan[] {
  const sorted = [...groups].sort((one, other) => (one.start < other.start ? -1 : one.start > other.start ? 1 : 0))
  const disjoint: { readonly start: Key; end: Key }[] = []
  for (const { start, end } of sorted) {
    const last = disjoint[disjoint.length - 1]
    if (last === undefined || start > last.end) disjoint.push({ start, end })
    else if (end > last.end) last.end = end
  }
  const together = Math.ceil(disjoint.length / most)
  const spans: KeySpan[] = []
  for (let i = 0; i < disjoint.length; i += together) {
    const { end } = disjoint[Math.min(i + together, disjoint.length) - 1] as { readonly end: Key }
    spans.push({ start: (disjoint[i] as { readonly start: Key }).start, end: end === OPEN ? undefined : end })
  }
  return spans
}
