/** The public types of `Collection`. */
import type { Lock, RequestOptions, Schema, WatchEvent, WatchOptions } from '../../client/index.ts'

/** The value of an indexed field in a query. */
export type FieldValue = boolean | number | string | Date

/** The type of an indexed field. A `time` sorts by its instant, however it is spelt. */
export type FieldType = 'time' | 'number' | 'string' | 'boolean'

/** MongoDB's Extended JSON, which a field with a type accepts. */
type WrappedTime = { readonly $date: unknown }
type WrappedNumber =
  | { readonly $numberInt: string }
  | { readonly $numberLong: string }
  | { readonly $numberDouble: string }
  | { readonly $numberDecimal: string }
type Indexable = FieldValue | WrappedTime | WrappedNumber

/** The dotted paths to the fields of `Value` that can be indexed. Paths below five levels are not checked. */
export type FieldPath<Value, Depth extends readonly unknown[] = [], Leaf = Indexable> = unknown extends Value
  ? string
  : Depth['length'] extends 5
    ? string
    : Value extends FieldValue | readonly unknown[] | null | undefined
      ? never
      : {
          [Name in keyof Value & string]-?:
            | (unknown extends Value[Name]
                ? Name
                : [Extract<Coerced<Value[Name]>, Leaf>] extends [never]
                  ? never
                  : Name)
            | `${Name}.${FieldPath<Value[Name], [...Depth, unknown], Leaf>}`
        }[keyof Value & string]

/** The input of a schema that coerces the elements of an array. */
type Coerced<Field> = Field extends readonly (infer Element)[]
  ? unknown extends Element
    ? FieldValue[]
    : Field
  : Field

/** A query of a multi-entry index takes one element. */
type ValuesOf<Field> = unknown extends Field
  ? FieldValue
  : Field extends readonly (infer Element)[]
    ? unknown extends Element
      ? FieldValue
      : Unwrapped<Element>
    : Unwrapped<Field>

type Unwrapped<Field> =
  Extract<Field, Indexable> | (Field extends WrappedTime ? Date : Field extends WrappedNumber ? number : never)

type At<Value, Path extends string> = unknown extends Value
  ? FieldValue
  : Value extends unknown
    ? Path extends `${infer Name}.${infer Rest}`
      ? Name extends keyof Value
        ? At<Value[Name], Rest>
        : never
      : Path extends keyof Value
        ? ValuesOf<Value[Path]>
        : never
    : never

/** Times are stored as strings, so either type can stand for the other. */
type OrTime<Field> = Field | (Field extends Date ? string : string extends Field ? Date : never)

type FieldAt<Value, Path extends string> = OrTime<At<Value, Path>>

export interface IndexDefinition<Value = unknown> {
  /** The index sorts by these fields, and then by id. A record in which one is missing or null is not in the index. */
  readonly fields: readonly FieldPath<Value>[]
  readonly unique?: boolean
  /** Compares strings without regard to case. The record keeps its spelling. */
  readonly ignoreCase?: boolean
  /** The values with which missing fields are indexed. They do not apply to `null`, and do not change what readers get. */
  readonly defaults?: { readonly [field: string]: boolean | number | string }
  /** The types of some fields. A write or a query with a value of another type is rejected. */
  readonly types?: { readonly [field: string]: FieldType }
}

/** An index in which one field of a record can be an array. The record has an entry for each distinct element. */
export interface MultiEntryIndexDefinition<Value = unknown> extends Omit<IndexDefinition, 'fields'> {
  readonly fields: readonly FieldPath<Value, [], Indexable | readonly (Indexable | null)[]>[]
  readonly multiEntry: boolean
}

export type IndexDefinitions<Value = unknown> = {
  readonly [name: string]: IndexDefinition<Value> | MultiEntryIndexDefinition<Value>
}

/** The constraint on the type of a collection's `indexes`. */
export type AnyIndexes = { readonly [name: string]: { readonly fields: readonly string[]; readonly unique?: boolean } }

export interface CollectionOptions<Value, Indexes, Input> {
  /** A Standard Schema validator, which checks writes and reads as in `Client.json`. */
  readonly schema?: Schema<Value, Input>
  readonly indexes?: Indexes & IndexDefinitions<NotInferred<Input>>
}

/** Only the schema determines the type of the records. `NoInfer` would require TypeScript 5.4. */
type NotInferred<Type> = [Type][Type extends unknown ? 0 : never]

type AnyFields<Value> = { readonly [Path in FieldPath<Value> & string]?: FieldAt<Value, Path> }

type Exactly<Value, Fixed extends string, Others extends string> = {
  readonly [Path in Fixed]: FieldAt<Value, Path>
} & { readonly [Path in Others]?: never }

type Bounds<Field> = {
  readonly from?: Field | undefined
  readonly to?: Field | undefined
  readonly startsWith?: ([Extract<Field, string>] extends [never] ? never : string) | undefined
}

/** One alternative for each number of fields that `where` can fix. */
type Selection<Value, Fields extends readonly string[], Fixed extends string = never> = number extends Fields['length']
  ? { readonly where?: AnyFields<Value> } & Bounds<FieldValue>
  : Fields extends readonly [infer Next extends string, ...infer Rest extends readonly string[]]
    ?
        | (([Fixed] extends [never]
            ? { readonly where?: Exactly<Value, never, Fields[number]> }
            : { readonly where: Exactly<Value, Fixed, Fields[number]> }) &
            Bounds<FieldAt<Value, Next>>)
        | Selection<Value, Rest, Fixed | Next>
    : { readonly where: Exactly<Value, Fixed, never> } & Bounds<never>

/**
 * `where` fixes the first fields of the index. `from` (inclusive) and `to` (exclusive), or `startsWith`, bound the next
 * one, or the id if there is no `index`.
 */
export type CountQuery<Value = unknown, Indexes extends AnyIndexes = IndexDefinitions<Value>> = {
  readonly reverse?: boolean | undefined
  readonly onInvalid?: OnInvalid | undefined
} & (
  | ({ readonly index?: undefined; readonly where?: undefined } & Bounds<string>)
  // Accepts a name that is chosen at run time.
  | ({ readonly index: keyof Indexes & string; readonly where?: never } & Bounds<never>)
  | {
      [Name in keyof Indexes & string]: { readonly index: Name } & Selection<Value, Indexes[Name]['fields']>
    }[keyof Indexes & string]
)

/** What a reader does with a record that is not JSON or fails the schema. Defaults to `throw`. */
export type OnInvalid = 'throw' | 'skip'

export type ScanQuery<Value = unknown, Indexes extends AnyIndexes = IndexDefinitions<Value>> = CountQuery<
  Value,
  Indexes
> & {
  /** The most records to yield. */
  readonly limit?: number | undefined
}

export type ListQuery<Value = unknown, Indexes extends AnyIndexes = IndexDefinitions<Value>> = CountQuery<
  Value,
  Indexes
> & {
  /** The size of a page. Defaults to 100. */
  readonly limit?: number | undefined
  /** Continues after the page that returned it, which must be of the same selection and order. `null` means none. */
  readonly cursor?: string | null | undefined
}

export type UniqueIndexName<Indexes extends AnyIndexes> = {
  [Name in keyof Indexes & string]: 'unique' extends keyof Indexes[Name]
    ? true extends Indexes[Name]['unique']
      ? Name
      : never
    : never
}[keyof Indexes & string]

export type UniqueFields<Value, Fields extends readonly string[]> = number extends Fields['length']
  ? AnyFields<Value>
  : Exactly<Value, Fields[number], never>

export interface StoredRecord<Value> {
  readonly id: string
  readonly value: Value
}

export interface Page<Value> {
  readonly items: StoredRecord<Value>[]
  /** Absent on the last page. It is safe in a URL. */
  readonly cursor?: string
  /** With `onInvalid: 'skip'`, the ids of the skipped records. They count towards `limit`. */
  readonly invalid?: string[]
}

export interface RecordTtl {
  /** Seconds until the record expires. Without it, `update` keeps the record's TTL, and `put` removes it. */
  readonly ttl?: number
}

export interface RecordWriteOptions extends RequestOptions {
  /** Write only if the cluster still records this lock as held. */
  readonly ifHolding?: Lock
}

/** A collection in a snapshot. See `Collection` for the methods. */
export interface CollectionReader<Value, Indexes extends AnyIndexes = IndexDefinitions<Value>, Input = Value> {
  get(id: string): Promise<Value | undefined>
  getMany(ids: readonly string[]): Promise<(Value | undefined)[]>
  find<Name extends UniqueIndexName<Indexes>>(
    index: Name,
    fields: UniqueFields<Input, Indexes[Name]['fields']>,
  ): Promise<StoredRecord<Value> | undefined>
  list(query?: ListQuery<Input, Indexes>): Promise<Page<Value>>
  scan(query?: ScanQuery<Input, Indexes>): AsyncIterable<StoredRecord<Value>>
  count(query?: CountQuery<Input, Indexes>): Promise<number>
}

/** A collection in a transaction. Await each call. One that rejects has buffered nothing. */
export interface CollectionTx<Value, Indexes extends AnyIndexes = IndexDefinitions<Value>, Input = Value>
  extends CollectionReader<Value, Indexes, Input> {
  create(id: string, value: Input, options?: RecordTtl): Promise<void>
  put(id: string, value: Input, options?: RecordTtl): Promise<void>
  update(id: string, change: (old: Value) => Input, options?: RecordTtl): Promise<Value | undefined>
  del(id: string): Promise<boolean>
}

export interface RecordWatchOptions extends Omit<WatchOptions, 'key' | 'prefix' | 'start' | 'end'> {
  /** Watches a single record. */
  readonly id?: string
  /** `skip` omits the put of an invalid record, and an invalid `previous`. */
  readonly onInvalid?: OnInvalid | undefined
}

type ById<Event> = Event extends { readonly key: string } ? Omit<Event, 'key'> & { readonly id: string } : Event

/** A `WatchEvent` with the record's `id` in place of its `key`. */
export type RecordEvent<Value> = ById<WatchEvent<string, Value>>

export interface Progress {
  /** `check` and `rebuild` read the records, and then the entries. `build` reads the records once per index. */
  readonly phase: 'records' | 'entries'
  /** The index that `build` is filling. */
  readonly index?: string
  readonly done: number
  /** Counted at the start, so it is an estimate beside writers. For an iterable without a length, it equals `done`. */
  readonly total: number
}

/** `timeout` applies to each step with its retries, and defaults to 30,000. Use `signal` to end the whole call. */
export interface MaintenanceOptions extends RequestOptions {
  readonly onProgress?: (progress: Progress) => void
}

/** Records with the same value in a unique index. */
export interface Duplicate {
  readonly index: string
  readonly ids: readonly string[]
}

/**
 * A record that fails the schema, is not stored as the schema reads it, cannot have its entries, or is the first to show that a
 * field without a type sorts wrongly.
 */
export interface InvalidRecord {
  /** Absent if the problem does not concern an index. */
  readonly index?: string
  readonly id: string
  readonly message: string
}

export interface CheckResult {
  /** The number of records read. */
  readonly records: number
  /** The number of entries read. */
  readonly entries: number
  /** The entries that ready indexes lack, or that would expire before their record. */
  readonly missing: number
  /** The entries that no record confirms, except those that are about to expire. */
  readonly extra: number
  /** The first 100. */
  readonly duplicates: readonly Duplicate[]
  /** The first 100. */
  readonly invalid: readonly InvalidRecord[]
  /** The indexes that are not ready. */
  readonly unbuilt: readonly string[]
}
