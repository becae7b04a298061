/** The port between the scheduling of rounds and the rules of a lock or queue. */
import type { Key } from '../../../shard-map/index.ts'
import type { Operation, WaitingName } from '../../protocol/coordination/index.ts'
import type { Draft } from './draft.ts'

export type Poll = Operation<WaitingName> & { readonly request: string; readonly grant: string }

/** Builds a result after the commit. Returns undefined if the commit did not report a revision that it needs. */
export type Completion = (revisions: ReadonlyMap<Key, number>) => object | undefined

export interface StoredGrant {
  readonly id: string
  undo(): Promise<void>
}

/** Its state between rounds consists only of hints. */
export interface Resource {
  readonly range: { readonly start: Key; readonly end: Key }
  /** How long its hints are worth keeping while it is unused. */
  readonly retentionMs: number
  /** Whether time alone may have made it available. */
  readonly isDue: boolean
  /** While this is defined, it needs a round at this wall time even if nobody calls or waits. */
  readonly alarmMs?: number | undefined
  /** Notes that another writer may have changed its keys. */
  invalidate?(): void
  /** After a conflict, a round must read what it would otherwise assume. */
  begin(draft: Draft, followsConflict: boolean): Evaluation
}

export interface Evaluation {
  /** Whether the search for something to grant was cut short by the round's capacity. */
  readonly isIncomplete: boolean
  fetch(operations: readonly Operation[]): Promise<void>
  apply(operation: Operation): Promise<object>
  /** The stored grants. They may be omitted unless `isRequired`. */
  grants(isRequired: boolean): AsyncIterable<StoredGrant>
  /** Precedes the grants. `waitedMs` is the longest wait of the callers that are polling, if there are any. */
  prepare?(waitedMs: number | undefined): Promise<void>
  /** Whether `count` grants are possible. `demand` is the expected total. Unless `isExact`, false may rest on hints. */
  has(count: number, demand: number, isExact: boolean): Promise<boolean>
  /** Requires that `has` returned true. Returns undefined if the candidates turned out to be unusable. */
  grant(poll: Poll): Completion | Promise<Completion | undefined>
  /** The result of a last poll that finds nothing. */
  unavailable(): Completion
  end?(isCommitted: boolean): void
}
