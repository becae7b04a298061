/** The messages and the shared memory between a store and its machine thread. */
import type { Evaluation, GroupReads, GroupTask } from '../../executor/index.ts'
import type { ErrorValue } from '../../protocol/index.ts'

export const HEARTBEAT_MS = 100

/**
 * The slots of a shared array, which the store can read while the thread is blocked or after it has ended. All except
 * `heartbeat` describe the command whose code ran last, and are valid unless `group` is 0.
 */
export const SLOT = { heartbeat: 0, group: 1, position: 2, machine: 3, limitMs: 4 } as const

export interface ThreadData {
  readonly paths: readonly string[]
  readonly activity: Int32Array
}

export type Read =
  | { readonly keys: Parameters<GroupReads['get']>[0] }
  | { readonly range: Parameters<GroupReads['page']>[0] }

export type ToThread =
  | { readonly kind: 'evaluate'; readonly group: number; readonly task: GroupTask }
  | { readonly kind: 'read'; readonly id: number; readonly result?: unknown; readonly error?: ErrorValue }

export type FromThread =
  | { readonly kind: 'ready'; readonly names: readonly string[] }
  | { readonly kind: 'read'; readonly group: number; readonly id: number; readonly read: Read }
  | { readonly kind: 'evaluated'; readonly group: number; readonly evaluation: Evaluation }
  | { readonly kind: 'fault'; readonly machine: string | undefined; readonly stack: string }
