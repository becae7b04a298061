/**
 * The history types: client operations and their outcomes, as input for the checkers. Times are milliseconds on any
 * single clock. Operations with equal times count as concurrent, so a coarse clock weakens the check but causes no
 * false violations.
 */

export type Condition =
  | { readonly kind: 'none' }
  | { readonly kind: 'absent' }
  | { readonly kind: 'exists' }
  | { readonly kind: 'revision'; readonly revision: number }

export type Action =
  | { readonly kind: 'get' }
  | { readonly kind: 'put'; readonly value: string; readonly condition: Condition }
  | { readonly kind: 'delete'; readonly condition: Condition }

/** Adds to a decimal integer. It is `refused` for other values, and for a sum outside the inclusive bounds. */
export interface IncrementAction {
  readonly kind: 'increment'
  readonly delta: number
  readonly min?: number
  readonly max?: number
  readonly condition: { readonly kind: 'none' }
}

export type Outcome =
  | { readonly kind: 'read'; readonly found: { readonly value: string; readonly revision: number } | undefined }
  /** The key was seen with its revision, but without its value, as in a scan for keys only. */
  | { readonly kind: 'listed'; readonly revision: number }
  | { readonly kind: 'written'; readonly revision: number }
  /** A cross-shard transaction may not report the revision. */
  | { readonly kind: 'incremented'; readonly sum: number; readonly revision?: number }
  /** `revision` is the delete's own revision, if the client received it. */
  | { readonly kind: 'deleted'; readonly existed: boolean; readonly revision?: number }
  /** The condition failed. `revision` is the key's revision at that time, or undefined if it was absent. */
  | { readonly kind: 'refused'; readonly revision: number | undefined }
  /** The cluster guaranteed that the operation had no effect. */
  | { readonly kind: 'none' }
  /** The write may take effect once at any time after its call, or never. */
  | {
      readonly kind: 'unknown'
      /**
       * The write had taken effect by this time, as proved by other operations or by a response without a revision.
       */
      readonly happenedByMs?: number
    }

/**
 * Operations of one batch on one key take effect in the order of their positions; those of an atomic batch with nothing
 * between them.
 */
export interface BatchPlace {
  /** Unique within the history. */
  readonly id: string
  readonly position: number
  readonly atomic: boolean
}

export interface Operation {
  readonly client: string
  readonly key: string
  readonly action: Action | IncrementAction
  readonly calledMs: number
  /** Ignored where the outcome is unknown. */
  readonly returnedMs: number
  readonly outcome: Outcome
  readonly batch?: BatchPlace
}

/** A read served from any replica's local state. */
export interface StaleRead {
  readonly client: string
  readonly key: string
  readonly calledMs: number
  readonly returnedMs: number
  readonly found: { readonly value: string; readonly revision: number } | undefined
  /** The staleness bound in the response. */
  readonly stalenessMs: number
}

export interface ScannedItem {
  readonly key: string
  /** Undefined in a keys-only scan. */
  readonly value: string | undefined
  readonly revision: number
}

/** The request and response of one scan page. Keys are Latin-1 strings, one character per byte. */
export interface ScanPage {
  readonly client: string
  /** Inclusive. */
  readonly start: string
  /** Exclusive; undefined is the end of the key space. */
  readonly end: string | undefined
  readonly reverse: boolean
  readonly itemsMax: number
  readonly calledMs: number
  readonly returnedMs: number
  readonly items: readonly ScannedItem[]
  /**
   * Where the next page begins (its `start`, or with `reverse` its `end`); undefined when the range was read to its
   * end.
   */
  readonly next: string | undefined
  /** The staleness bound in the response; 0 for a linearizable page. */
  readonly stalenessMs: number
}

export interface History {
  readonly operations: readonly Operation[]
  readonly staleReads: readonly StaleRead[]
  readonly pages: readonly ScanPage[]
}
