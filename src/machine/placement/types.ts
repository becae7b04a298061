import type { MapChange, RefusalReason, RejectedReport } from '../../../shard-map/index.ts'
import type { OperatorCommand, OperatorResult } from './operator-types.ts'

/** The commands and results of the placement state machine. */
export type JsonValue = null | boolean | number | string | readonly JsonValue[] | { readonly [name: string]: JsonValue }

export type PlacementCommand =
  | OperatorCommand
  | { readonly kind: 'change'; readonly change: MapChange }
  /** Allocates unused shard and replica ids. */
  | { readonly kind: 'allocate-ids'; readonly count: number }
  /** Checkpoints cluster time. */
  | { readonly kind: 'note-time'; readonly ms: number }
  /** Atomically changes settings by dotted name; null removes one. `expectedVersion` makes it a compare-and-swap. */
  | {
      readonly kind: 'configure'
      readonly settings: readonly (readonly [name: string, value: JsonValue])[]
      readonly expectedVersion: number | undefined
      /** The author, for the history. `atMs` is the proposer's wall-clock time. */
      readonly by?: string
      readonly atMs?: number
    }

export type PlacementResult =
  | OperatorResult
  /** `rejected` lists the shard reports that were not merged into the map. */
  | { readonly kind: 'applied'; readonly version: number; readonly rejected: readonly RejectedReport[] }
  /** Nothing was changed. A second bootstrap has the reason `already-bootstrapped`. */
  | { readonly kind: 'refused'; readonly reason: RefusalReason | 'config-conflict'; readonly message: string }
  | { readonly kind: 'ids'; readonly first: number; readonly count: number }
  | { readonly kind: 'configured'; readonly version: number }
  | { readonly kind: 'time-noted'; readonly ms: number }
  | { readonly kind: 'malformed'; readonly reason: string }

/** The dynamic cluster settings. */
export interface ClusterConfig {
  /** Increases with every change. */
  readonly version: number
  readonly settings: ReadonlyMap<string, JsonValue>
}

/** An entry of the settings history. Null means that the setting is not set. */
export interface ConfigChange {
  readonly version: number
  readonly atMs: number
  readonly by: string
  readonly settings: readonly (readonly [name: string, before: JsonValue, after: JsonValue])[]
}
