/**
 * Finds a shortest cycle in the transaction dependency graph extended with real-time order.
 *
 * A shortest cycle has at most one real-time edge. If A returned before B was called, and C before D, then A precedes D
 * or C precedes B, and either edge shortens the cycle. It therefore suffices to search the dependency graph for a path
 * from a transaction to itself, or to one that returned before it was called.
 */
import type { Dependency, Reason, TransactionOrder } from './transaction-order.ts'

/** The duration of a transaction. It is unbounded if the outcome is unknown. */
export interface Interval {
  readonly calledMs: number
  readonly returnedMs: number
}

export interface CycleStep {
  readonly from: number
  readonly to: number
  /** Undefined for a real-time edge. */
  readonly reason: Reason | undefined
}

/** The edge budget for shortening the first cycle found; a fraction of a second. */
const STEPS_MAX = 10_000_000

export function findCycle(order: TransactionOrder, intervals: readonly Interval[]): readonly CycleStep[] | undefined {
  const search = new CycleSearch(order, intervals)
  let shortest: readonly CycleStep[] | undefined
  for (const start of new Contradictions(order, intervals).find()) {
    if (shortest !== undefined && (shortest.length === 2 || search.steps > STEPS_MAX)) break
    shortest = search.from(start, shortest?.length ?? Number.POSITIVE_INFINITY) ?? shortest
  }
  return shortest
}

/**
 * Iterative Tarjan's algorithm for strongly connected components. It completes all successors of a node before the
 * node.
 */
class Contradictions {
  readonly #followers: TransactionOrder['followers']
  readonly #intervals: readonly Interval[]
  readonly #positions: Int32Array
  readonly #lowest: Int32Array
  readonly #isOpen: Uint8Array
  /** The earliest return time of a transaction and its successors. */
  readonly #earliestMs: Float64Array
  readonly #open: number[] = []
  readonly #found: number[] = []
  #count = 0

  constructor({ followers }: TransactionOrder, intervals: readonly Interval[]) {
    this.#followers = followers
    this.#intervals = intervals
    this.#positions = new Int32Array(followers.length)
    this.#lowest = new Int32Array(followers.length)
    this.#isOpen = new Uint8Array(followers.length)
    this.#earliestMs = new Float64Array(followers.length).fill(Number.POSITIVE_INFINITY)
  }

  /** Returns the transactions that precede themselves, or one that returned before they were called. */
  find(): readonly number[] {
    for (let root = 0; root < this.#followers.length; root++) if (this.#positions[root] === 0) this.#walk(root)
    return this.#found
  }

  #walk(root: number): void {
    const path: { readonly node: number; next: number }[] = []
    const enter = (node: number): void => {
      this.#positions[node] = this.#lowest[node] = ++this.#count
      this.#isOpen[node] = 1
      this.#open.push(node)
      path.push({ node, next: 0 })
    }
    enter(root)
    for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
      const { node } = top
      const follower = this.#followers[node]?.[top.next++]?.to
      if (follower === undefined) {
        path.pop()
        if (this.#lowest[node] === this.#positions[node]) this.#close(node)
        const before = path.at(-1)
        if (before !== undefined) this.#lower(before.node, this.#lowest[node] as number)
      } else if (this.#positions[follower] === 0) enter(follower)
      else if (this.#isOpen[follower] === 1) this.#lower(node, this.#positions[follower] as number)
    }
  }

  #lower(node: number, index: number): void {
    if (index < (this.#lowest[node] as number)) this.#lowest[node] = index
  }

  /** Pops the strongly connected component rooted at `node`. */
  #close(node: number): void {
    const members = this.#open.splice(this.#open.lastIndexOf(node))
    let afterMs = Number.POSITIVE_INFINITY
    for (const member of members) {
      this.#isOpen[member] = 0
      for (const { to } of this.#followers[member] ?? []) afterMs = Math.min(afterMs, this.#earliestMs[to] as number)
    }
    for (const member of members) {
      const interval = this.#intervals[member]
      this.#earliestMs[member] = Math.min(afterMs, interval?.returnedMs ?? Number.POSITIVE_INFINITY)
      if (interval !== undefined && (members.length > 1 || afterMs < interval.calledMs)) this.#found.push(member)
    }
  }
}

/** Breadth-first search for a shortest cycle through a given transaction. */
class CycleSearch {
  /** Edges followed so far, by all searches. */
  steps = 0
  readonly #order: TransactionOrder
  readonly #intervals: readonly Interval[]
  /** The edge by which each node was first reached. */
  #reached = new Map<number, CycleStep>()

  constructor(order: TransactionOrder, intervals: readonly Interval[]) {
    this.#order = order
    this.#intervals = intervals
  }

  /** Returns a cycle of fewer than `sizeMax` transactions, if any. */
  from(start: number, sizeMax: number): readonly CycleStep[] | undefined {
    const calledMs = this.#intervals[start]?.calledMs ?? 0
    this.#reached = new Map()
    let level = [start]
    // A path of n edges back to the start has n transactions. Closing it with a real-time edge adds one.
    for (let length = 1; length < sizeMax && level.length > 0; length++) {
      const next: number[] = []
      let beforeCall: number | undefined
      for (const from of level) {
        for (const { to, reason } of this.#followersOf(from)) {
          if (to === start) return [...this.#pathTo(from, start), { from, to, reason }]
          if (this.#reached.has(to)) continue
          this.#reached.set(to, { from, to, reason })
          next.push(to)
          if ((this.#intervals[to]?.returnedMs ?? Number.POSITIVE_INFINITY) < calledMs) beforeCall ??= to
        }
      }
      if (beforeCall !== undefined && length + 1 < sizeMax)
        return [...this.#pathTo(beforeCall, start), { from: beforeCall, to: start, reason: undefined }]
      level = next
    }
    return undefined
  }

  #pathTo(end: number, start: number): readonly CycleStep[] {
    const path: CycleStep[] = []
    for (let at = end; at !== start;) {
      const step = this.#reached.get(at) as CycleStep
      path.unshift(step)
      at = step.from
    }
    return path
  }

  /** A bundle node stands for a set of edges (see `transaction-order.ts`), and is expanded on its first visit. */
  *#followersOf(from: number): Generator<Dependency> {
    for (const edge of this.#order.followers[from] ?? []) {
      this.steps++
      if (edge.to < this.#order.bundlesFrom) {
        yield edge
        continue
      }
      if (this.#reached.has(edge.to)) continue
      this.#reached.set(edge.to, { from, ...edge })
      for (const { to, reason } of this.#order.followers[edge.to] ?? []) {
        this.steps++
        yield { to, reason: { ...edge.reason, element: reason.element } }
      }
    }
  }
}
