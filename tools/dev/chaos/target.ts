/**
 * The interface between a chaos client and the cluster. Its adapters convert responses to history outcomes and record
 * contract violations.
 */
import type { Action, Outcome, ScannedItem } from '../../../src/testing/check/index.ts'

export interface BatchStep {
  readonly key: string
  readonly action: Action
}

export interface Page {
  readonly items: readonly ScannedItem[]
  /** Whether the page reaches the end of the range. */
  readonly isLast: boolean
  readonly stalenessMs: number
}

export interface StaleResponse {
  readonly found: { readonly value: string; readonly revision: number } | undefined
  readonly stalenessMs: number
}

/** The read set and writes of a list-append transaction. */
export interface ListCommit {
  /** 0 for a key that was absent. */
  readonly checks: readonly { readonly key: string; readonly revision: number }[]
  readonly puts: readonly { readonly key: string; readonly value: string }[]
}

/** `none` is a transient rejection without effect. */
export type CommitOutcome = 'committed' | 'aborted' | 'none' | 'unknown'

export interface Target {
  /** Whether `scan` and `staleGet` are supported. */
  readonly asksForPages: boolean
  /** Undefined if the request certainly reached no server. */
  perform(key: string, action: Action): Promise<Outcome | undefined>
  /** One outcome per step; undefined if the request certainly reached no server. */
  batch(steps: readonly BatchStep[], atomic: boolean): Promise<readonly Outcome[] | undefined>
  /**
   * `name` is the idempotency key, absent for a read-only request. Undefined if the request certainly reached no
   * server.
   */
  commit(request: ListCommit, name: string | undefined): Promise<CommitOutcome | undefined>
  /** Undefined on failure. */
  scan(start: string, end: string, itemsMax: number, reverse: boolean): Promise<Page | undefined>
  staleGet(key: string): Promise<StaleResponse | undefined>
  close(): Promise<void>
}

/** Additional error codes that disk faults explain. */
export const TOLERATED_CODES: readonly string[] = ['DISK_FULL']
