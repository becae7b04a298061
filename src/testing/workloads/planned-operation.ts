/** The types shared by the simulated workloads. */
import type { Key } from '../../../shard-map/index.ts'
import type { Clock, SeededRandom } from '../../base/index.ts'
import type { KvCondition } from '../../machine/index.ts'
import type { FlotillaError } from '../../protocol/index.ts'
import type { CommitRequest, Router } from '../../router/index.ts'
import type { Recorder } from './recorder.ts'

/** The private keys of one client. */
export interface OwnKeys {
  readonly current: Key
  /** Switches to a new key after an unknown outcome. */
  abandon(): void
}

/** An idempotent write to a private key. */
export interface RepeatedRequest {
  readonly name: string
  readonly key: Key
  /** Undefined for a delete. */
  readonly value: string | undefined
  readonly condition: KvCondition
}

/** The idempotent requests of one client. */
export interface OwnRequests {
  /** Returns the next step: a new request, a retry, or a key to read. */
  draw(context: DrawContext): RepeatedRequest | Key
  answered(request: RepeatedRequest, revision: number | undefined): void
}

/** How a transaction ended, as far as its client knows. */
export type CommitEnd = 'committed' | 'aborted' | 'unknown'

/** A generated transaction. */
export interface PlannedCommit {
  /** For traces. */
  readonly text: string
  readonly keys: readonly Key[]
  /** Performs the reads, and returns the read set and the writes. */
  read(router: Router, timeoutMs: number): Promise<CommitRequest>
  /** Records the outcome. `span` starts at the first attempt. A later call replaces the record. */
  recordOutcome(recorder: Recorder, span: Span, end: CommitEnd): void
}

/** A transaction sent with an idempotency key. */
export interface SentCommit {
  readonly planned: PlannedCommit
  readonly request: CommitRequest
  readonly name: string
  readonly calledMs: number
}

/** The idempotent transactions of one client. */
export interface OwnCommits {
  /** Picks an unresolved or committed transaction to retry. */
  pickRetry(random: SeededRandom): { readonly sent: SentCommit; readonly isAnswered: boolean } | undefined
  open(sent: SentCommit): void
  /** Marks it resolved. `hasResponse` means that it committed. */
  closed(sent: SentCommit, hasResponse: boolean): void
}

/** The client state from which operations are generated. */
export interface DrawContext {
  readonly client: string
  /** Virtual time. */
  readonly nowMs: () => number
  readonly keys: readonly Key[]
  readonly random: SeededRandom
  /** The last revision this client saw of a key. */
  readonly seen: Map<Key, number>
  /** Returns a unique value. */
  readonly newValue: () => string
  /** Returns a unique batch id. */
  readonly newBatch: () => string
  readonly ownKeys: OwnKeys
  readonly requests: OwnRequests
  readonly commits: OwnCommits
  /** By place, the number of full lists that this client has seen. */
  readonly fullLists: Map<number, number>
}

/** When the operation was called and when it ended, in virtual milliseconds. */
export interface Span {
  readonly calledMs: number
  readonly returnedMs: number
}

/** A generated operation. */
export interface PlannedOperation {
  /** For traces. */
  readonly text: string
  /** For the report. */
  readonly kind: string
  readonly keys: readonly Key[]
  /**
   * Resolves with the result for `recordOutcome`, or rejects with a FlotillaError. `clock` belongs to the gateway's
   * process.
   */
  perform(router: Router, timeoutMs: number, clock: Clock): Promise<unknown>
  /** Records the response, the error, or the loss of both. */
  recordOutcome(recorder: Recorder, span: Span, end: OperationEnd): void
}

export type OperationEnd =
  | { readonly kind: 'response'; readonly response: unknown }
  | { readonly kind: 'error'; readonly error: FlotillaError }
  | { readonly kind: 'lost' }

export interface OperationKind {
  readonly weight: number
  draw(context: DrawContext): PlannedOperation
}
