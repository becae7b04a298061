/** Access to the event history and the RPC log, provided by the composition root. */
import type { LogLevel } from '../../base/index.ts'
import type { DiagnosticsTopic } from '../../protocol/index.ts'

/** Runs a history query locally, in the same form as for remote stores. Returns undefined if unsupported. */
export type QueryDiagnostics = (what: DiagnosticsTopic, query: unknown) => Promise<unknown>

/** The JSON form of an event. */
export interface EventView {
  readonly id: string
  /** ISO 8601. */
  readonly ts: string
  readonly level: LogLevel
  readonly type: string
  readonly store: string
  readonly group?: number
  readonly term?: number
  readonly index?: number
  readonly peer?: string
  readonly traceId?: string
  /** Empty if the event has no details. */
  readonly data: Readonly<Record<string, unknown>>
}

export interface EventQuery {
  readonly types?: readonly string[]
  readonly level?: LogLevel
  readonly group?: number
  readonly peer?: string
  /** Milliseconds since 1970. */
  readonly sinceMs?: number
  /** Inclusive. */
  readonly untilMs?: number
  /** Selects the events that were stored before the one with this id, or none if that has been discarded. */
  readonly beforeId?: string
}

export interface EventsPort {
  /** Types that a filter may name, beside those that begin with `custom_`. */
  readonly types: readonly string[]
  /** Returns up to `limit` matching events, newest first. */
  query(filter: EventQuery, limit: number): Promise<readonly EventView[]>
  /** Passes live events to `take`, oldest first. Returns an unsubscribe function. */
  follow(filter: EventQuery, take: (events: readonly EventView[]) => void): () => void
}

/** An RPC to another store and its outcome. */
export interface CallView {
  readonly id: string
  /** ISO 8601. */
  readonly ts: string
  readonly from: string
  readonly to: string
  readonly type: string
  readonly group: number
  readonly term: number
  readonly entries: number
  readonly bytes: number
  readonly latencyMs: number | null
  readonly heartbeat: boolean
  readonly error: string | null
}

export interface CallQuery {
  readonly types?: readonly string[]
  readonly group?: number
  readonly peer?: string
  readonly sinceMs?: number
  readonly heartbeats?: boolean
  /** Only what was written later than `after`, up to `upTo`. */
  readonly between?: { readonly after: CallPosition; readonly upTo: CallPosition }
}

/** A log position. Monotonic unless the log is recreated. */
export interface CallPosition {
  readonly calls: number
  readonly heartbeats: number
}

export interface RpcLogPort {
  /** False while logging is disabled. */
  readonly isOn?: boolean
  /** Where the log ends now. */
  end(): Promise<CallPosition>
  /** Returns up to `limit` matching calls, newest first. */
  query(filter: CallQuery, limit: number): Promise<readonly CallView[]>
  /** Aggregate statistics for the matching calls. */
  stats(filter: CallQuery): Promise<object>
}
