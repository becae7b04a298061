/** The port between the executor and the process that runs application code. Tasks and results are plain data. */
import type { Key } from '../../shard-map/index.ts'
import type { Bytes, EntryOf, OwnedBytes, ScanOptions } from '../client/index.ts'
import { type CommandOutcome, type ErrorValue, type ExecuteRequest, FlotillaError } from '../protocol/index.ts'
import type { CommitRequest } from '../router/index.ts'

export interface MachineHost {
  readonly names: readonly string[]
  /** Rejects with a `FlotillaError` if the host is unavailable. */
  evaluate(task: GroupTask, reads: GroupReads): Promise<Evaluation | Interruption>
}

/** A host whose code can also fail while none of its commands is running. */
export interface IsolatedHost extends MachineHost {
  onStrayFault: (machine: string | undefined, stack: string) => void
  close(): void
}

export interface CommandTask {
  readonly request: ExecuteRequest
  readonly checksIncrements: boolean
  readonly verdict: Verdict | undefined
}

/** An outcome, with the stack of a fault. The stack is logged, but never stored or sent to a caller. */
export type Verdict = CommandOutcome & { readonly stack?: string | undefined }

export interface GroupTask {
  readonly instance: Key
  /** Their idempotency keys are distinct. */
  readonly commands: readonly CommandTask[]
  /** No further command starts after this time. */
  readonly durationMsMax: number
  /** The memory reserved for writes and results. */
  readonly outputBytesMax: number
}

export interface Evaluation {
  readonly kind: 'evaluated'
  /** For a prefix of the commands. */
  readonly verdicts: readonly Verdict[]
  /** Why the next command has no verdict, if it was started. */
  readonly error: ErrorValue | undefined
  readonly transaction: CommitRequest
  readonly needsCommit: boolean
  /** The peak size of writes and results. If it exceeds the task's limit, the next command needs more memory. */
  readonly outputBytes: number
}

/** The machine process ended during the evaluation, which had no effect. */
export interface Interruption {
  readonly kind: 'interrupted'
  /** The command that caused this, if it belongs to the group. */
  readonly culprit: { readonly position: number; readonly verdict: Verdict } | undefined
}

export interface PointRead {
  readonly ok: true
  readonly revision?: number
  readonly value?: OwnedBytes
}

/** Reads that miss the group's cache. They reject only with `FlotillaError`. */
export interface GroupReads {
  get(keys: readonly Bytes[]): Promise<PointRead[]>
  page(range: ScanOptions): Promise<{ readonly entries: readonly EntryOf[]; readonly isLast: boolean }>
}

/** Routers reject only with `FlotillaError`. Anything else is a bug and is rethrown. */
export function asFlotillaError(error: unknown): FlotillaError {
  if (error instanceof FlotillaError) return error
  throw error
}

/** Drops routing hints, because they may describe another shard than the instance's. */
export function toPlainError({ code, message, outcome, retryable, hint, reason }: ErrorValue): ErrorValue {
  const details = { ...(hint === undefined ? {} : { hint }), ...(reason === undefined ? {} : { reason }) }
  return { code, message, outcome, retryable, ...details }
}
