/**
 * The list-append history, the input of `transactions.ts`. Each key holds an initially empty, append-only list of
 * unique elements, so a read reveals the order of its writes. A plain `get` is a read transaction, and a
 * compare-and-set `put` is a read followed by an append.
 */

export interface FoundList {
  readonly key: string
  readonly elements: readonly string[]
}

/** Steps take effect in order, so a transaction reads its own appends. */
export type ListStep =
  /** An absent key has no elements. */
  | ({ readonly kind: 'read' } & FoundList)
  /** All lists in [start, end); an undefined `end` is unbounded. Keys that are not listed were absent. */
  | {
      readonly kind: 'scan'
      readonly start: string
      readonly end: string | undefined
      readonly found: readonly FoundList[]
    }
  | { readonly kind: 'append'; readonly key: string; readonly element: string }

export interface ListTransaction {
  readonly client: string
  readonly steps: readonly ListStep[]
  /** Milliseconds on the history's clock. Equal times count as concurrent. */
  readonly calledMs: number
  /** Ignored where the outcome is unknown. */
  readonly returnedMs: number
  /** `aborted` guarantees no effect. A transaction's reads are checked only if it is known to have committed. */
  readonly outcome: 'committed' | 'aborted' | 'unknown'
}
