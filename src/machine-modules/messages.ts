/** The messages between a store and its machine process. */
import type { Evaluation, GroupReads, GroupTask } from '../executor/index.ts'
import type { ErrorValue } from '../protocol/index.ts'

export interface ProcessData {
  /** The store's `BUILD_ID`. */
  readonly build: string
  readonly paths: readonly string[]
  readonly residentMibMax: number
}

export interface ThreadData extends ProcessData {
  readonly activity: Int32Array
}

export type Read =
  { readonly keys: Parameters<GroupReads['get']>[0] } | { readonly range: Parameters<GroupReads['page']>[0] }

export type ToProcess =
  | { readonly kind: 'evaluate'; readonly group: number; readonly task: GroupTask }
  | { readonly kind: 'read'; readonly id: number; readonly result?: unknown; readonly error?: ErrorValue }

export type FromProcess =
  | { readonly kind: 'ready'; readonly names: readonly string[] }
  | { readonly kind: 'read'; readonly group: number; readonly id: number; readonly read: Read }
  | { readonly kind: 'evaluated'; readonly group: number; readonly evaluation: Evaluation }
  | { readonly kind: 'fault'; readonly machine: string | undefined; readonly stack: string }
