/** An event with its id, timestamp and store. Outputs, files and the HTTP API all use this shape. */
import type { LogLevel } from '../../base/index.ts'

export interface Event {
  /** A unique id: a prefix that identifies the bus, and an increasing counter. */
  readonly id: string
  /** Local wall-clock time in ISO 8601, with milliseconds. */
  readonly ts: string
  readonly level: LogLevel
  readonly type: string
  readonly store: string
  readonly group?: number
  readonly term?: number
  readonly index?: number
  readonly peer?: string
  readonly traceId?: string
  /** Type-specific fields. May be empty. */
  readonly data: Readonly<Record<string, unknown>>
}

/** Method syntax makes the parameter bivariant, so an output may declare a mutable `Event[]`. */
type Writer<Result> = { write(events: readonly Event[]): Result }['write']

/**
 * A destination for events. `write` receives batches in order. If it returns a promise, the next call waits for it.
 * Other return values are ignored; the type is a union of functions because `void | Promise<void>` would reject them.
 */
export interface EventOutput {
  readonly name: string
  write: Writer<void> | Writer<Promise<void>>
  close?: (() => void) | (() => Promise<void>)
}

/** An output and the events that it receives. */
export interface EventSubscription {
  readonly output: EventOutput
  /** The minimum level. Defaults to `info`. */
  readonly level?: LogLevel
  /** Selects these types regardless of level. Per-write event types are delivered only if listed here. */
  readonly types?: readonly string[]
}

/** A filter for stored or streamed events. */
export interface EventFilter {
  readonly types?: readonly string[]
  readonly level?: LogLevel
  readonly group?: number
  readonly peer?: string
  /** Unix milliseconds. */
  readonly sinceMs?: number
  /** Inclusive. */
  readonly untilMs?: number
  /** Selects the events that were stored before the one with this id, or none if that has been discarded. */
  readonly beforeId?: string
}
