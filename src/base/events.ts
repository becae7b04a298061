/**
 * The port for emitting typed events. Emitting never blocks or throws. `event-catalogue.ts` defines the events, and the
 * bus in `observe` delivers them.
 */
import {
  EVENT_CATALOGUE,
  type EventDefinition,
  type EventField,
  type EventType,
  type GroupFamily,
} from './event-catalogue.ts'
import type { LogLevel } from './log.ts'

type Catalogue = typeof EVENT_CATALOGUE

type ValueOf<Field extends EventField> = Field extends 'text' | 'text?'
  ? string
  : Field extends 'number' | 'number?'
    ? number
    : boolean

type DataOf<Fields> = {
  readonly [Name in keyof Fields as Fields[Name] extends `${string}?` ? never : Name]: ValueOf<
    Fields[Name] extends EventField ? Fields[Name] : never
  >
} & {
  readonly [Name in keyof Fields as Fields[Name] extends `${string}?` ? Name : never]?: ValueOf<
    Fields[Name] extends EventField ? Fields[Name] : never
  >
}

/** Context fields common to all events. */
interface Subject {
  readonly term?: number
  readonly index?: number
  /** The id of the other store involved. */
  readonly peer?: string
  /** The trace of the request that caused the event, if it was traced. */
  readonly traceId?: string
}

type Known<Type extends EventType> = Subject & {
  readonly type: Type
  /** Overrides the catalogue's level for this occurrence. */
  readonly level?: LogLevel
} & (Catalogue[Type]['family'] extends GroupFamily ? { readonly group: number } : { readonly group?: number }) &
  (keyof Catalogue[Type]['data'] extends never
    ? { readonly data?: undefined }
    : { readonly data: DataOf<Catalogue[Type]['data']> })

/** A built-in event, with the data fields of its type. */
export type CatalogueEvent = { readonly [Type in EventType]: Known<Type> }[EventType]

/** An event defined by an application that embeds Flotilla. */
export interface CustomEvent extends Subject {
  /** A name in snake_case. */
  readonly type: `custom_${string}`
  readonly level: LogLevel
  readonly group?: number
  readonly data?: Readonly<Record<string, unknown>>
}

export type EventRecord = CatalogueEvent | CustomEvent

export interface EventSink {
  emit(event: EventRecord): void
  /** Returns whether any output subscribes to this type. Check it before building a per-write event. */
  wants(type: EventType): boolean
}

export const silentEvents: EventSink = { emit() {}, wants: () => false }

/** Returns undefined for custom and unknown types. */
export function eventDefinition(type: string): EventDefinition | undefined {
  return Object.hasOwn(EVENT_CATALOGUE, type) ? EVENT_CATALOGUE[type as EventType] : undefined
}
