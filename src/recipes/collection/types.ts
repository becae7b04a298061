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

/** A period in UTC. */
export type Period = 'hour' | 'day' | 'month'

/** The count and the sums of each group of records. */
export interface TotalDefinition<Value = unknown> {
  /** The records of a group agree in these fields. A missing one counts as `null`. Without any, there is one group. */
  readonly by: readonly FieldPath<Value>[]
  /** Declares fields of `by` as times, and groups them by the start of their period. */
  readonly per?: { readonly [field: string]: Period }
  /** Up to nine fields that hold safe integers. A missing or `null` one counts as 0. */
  readonly sum?: readonly FieldPath<Value, [], number>[]
  /** The types of other fields of `by`, as in an index. */
  readonly types?: { readonly [field: string]: FieldType }
}

export type TotalDefinitions<Value = unknown> = { readonly [name: string]: TotalDefinition<Value> }

/** The constraint on the type of a collection's `totals`. */
export type AnyTotals = {
  readonly [name: string]: { readonly by: readonly string[]; readonly sum?: readonly string[] }
}

/** Names a partition: a string of 1 to 512 bytes, or a safe integer, which stands for its decimal text. */
export type PartitionValue = string | number

export interface CollectionOptions<Value, Indexes, Input, Totals = TotalDefinitions<Input>, PartitionBy = string> {
  /** A Standard Schema validator, which checks writes and reads as in `Client.json`. */
  readonly schema?: Schema<Value, Input>
  readonly indexes?: Indexes & IndexDefinitions<NotInferred<Input>>
  /** Their names must differ from those of the indexes. A collection with totals rejects TTLs. */
  readonly totals?: Totals & TotalDefinitions<NotInferred<Input>>
  /** The field that names each record's partition. Ids, indexes and totals are then local to a partition. */
  readonly partitionBy?: PartitionBy & FieldPath<NotInferred<Input>, [], PartitionValue>
}

/** Only the schema determines the type of the records. `NoInfer` would require TypeScript 5.4. */
type NotInferred<Type> = [Type][Type extends unknown ? 0 : never]

type AnyFields<Value, Null = never> = { readonly [Path in FieldPath<Value> & string]?: FieldAt<Value, Path> | Null }

type Exactly<Value, Fixed extends string, Others extends string, Null = never> = {
  readonly [Path in Fixed]: FieldAt<Value, Path> | Null
} & { readonly [Path in Others]?: never }

type Bounds<Field> = {
  readonly from?: Field | undefined
  readonly to?: Field | undefined
  readonly startsWith?: ([Extract<Field, string>] extends [never] ? never : string) | undefined
}

/** One alternative for each number of fields that `where` can fix. */
type Selection<
  Value,
  Fields extends readonly string[],
  Fixed extends string = never,
  Null = never,
> = number extends Fields['length']
  ? { readonly where?: AnyFields<Value, Null> } & Bounds<FieldValue>
  : Fields extends readonly [infer Next extends string, ...infer Rest extends readonly string[]]
    ?
        | (([Fixed] extends [never]
            ? { readonly where?: Exactly<Value, never, Fields[number]> }
            : { readonly where: Exactly<Value, Fixed, Fields[number], Null> }) &
            Bounds<FieldAt<Value, Next>>)
        | Selection<Value, Rest, Fixed | Next, Null>
    : { readonly where: Exactly<Value, Fixed, never, Null> } & Bounds<never>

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

/** Selects the records to delete. It must have `where`, `from`, `to` or `startsWith`. */
export type DeleteQuery<Value = unknown, Indexes extends AnyIndexes = IndexDefinitions<Value>> = CountQuery<
  Value,
  Indexes
> & { readonly reverse?: never; readonly onInvalid?: never }

/** `where` fixes the first fields of `by`, and the bounds apply to the next one. A time must be the start of its period. */
export type TotalQuery<
  Value = unknown,
  Total extends AnyTotals[string] = TotalDefinition<Value>,
> = Total['by'] extends readonly []
  ? { readonly where?: never } & Bounds<never>
  : Selection<Value, Total['by'], never, null>

export type GroupsQuery<Value = unknown, Total extends AnyTotals[string] = TotalDefinition<Value>> = TotalQuery<
  Value,
  Total
> &
  Pick<ListQuery, 'reverse' | 'limit' | 'cursor'>

export interface Sums<Total extends AnyTotals[string] = TotalDefinition> {
  readonly count: number
  readonly sum: { readonly [Field in 'sum' extends keyof Total ? NonNullable<Total['sum']>[number] : never]: number }
}

/** A time is ISO text. */
type GroupValue<Field> = Field extends Date | WrappedTime ? string : Field extends WrappedNumber ? number : Field

export interface Group<Value = unknown, Total extends AnyTotals[string] = TotalDefinition<Value>> extends Sums<Total> {
  readonly group: { readonly [Field in Total['by'][number]]: GroupValue<At<Value, Field>> | null }
}

export interface GroupPage<Value = unknown, Total extends AnyTotals[string] = TotalDefinition<Value>> {
  /** In the order of their fields. Groups without records are omitted. */
  readonly items: Group<Value, Total>[]
  /** Absent on the last page. It is safe in a URL. */
  readonly cursor?: string
}

export type NewRecords<Input> =
  Iterable<readonly [id: string, value: Input]> | AsyncIterable<readonly [id: string, value: Input]>

export interface CreateManyResult {
  readonly created: number
  /** The records whose id already existed, or came earlier in the same call. */
  readonly existing: number
}

/** What a whole partitioned collection adds to its items and events. */
export type InPartition<PartitionBy> = [PartitionBy] extends [string] ? { readonly partition: string } : unknown

/** The type of `this` for the methods that a whole partitioned collection lacks. */
export type Unpartitioned<PartitionBy> = [PartitionBy] extends [string] ? 'the result of partition(value)' : unknown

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
export interface CollectionReader<
  Value,
  Indexes extends AnyIndexes = IndexDefinitions<Value>,
  Input = Value,
  Totals extends AnyTotals = TotalDefinitions<Input>,
> {
  get(id: string): Promise<Value | undefined>
  getMany(ids: readonly string[]): Promise<(Value | undefined)[]>
  find<Name extends UniqueIndexName<Indexes>>(
    index: Name,
    fields: UniqueFields<Input, Indexes[Name]['fields']>,
  ): Promise<StoredRecord<Value> | undefined>
  list(query?: ListQuery<Input, Indexes>): Promise<Page<Value>>
  scan(query?: ScanQuery<Input, Indexes>): AsyncIterable<StoredRecord<Value>>
  count(query?: CountQuery<Input, Indexes>): Promise<number>
  groups<Name extends keyof Totals & string>(
    name: Name,
    query?: GroupsQuery<Input, Totals[Name]>,
  ): Promise<GroupPage<Input, Totals[Name]>>
  total<Name extends keyof Totals & string>(
    name: Name,
    query?: TotalQuery<Input, Totals[Name]>,
  ): Promise<Sums<Totals[Name]>>
}

/** A collection in a transaction. Await each call. One that rejects has buffered nothing. */
export interface CollectionTx<
  Value,
  Indexes extends AnyIndexes = IndexDefinitions<Value>,
  Input = Value,
  Totals extends AnyTotals = TotalDefinitions<Input>,
> extends CollectionReader<Value, Indexes, Input, Totals> {
  create(id: string, value: Input, options?: RecordTtl): Promise<void>
  put(id: string, value: Input, options?: RecordTtl): Promise<void>
  update(id: string, change: (old: Value) => Input, options?: RecordTtl): Promise<Value | undefined>
  del(id: string): Promise<boolean>
}

/** A whole partitioned collection in a snapshot. */
export interface PartitionedReader<
  Value,
  Indexes extends AnyIndexes = IndexDefinitions<Value>,
  Input = Value,
  Totals extends AnyTotals = TotalDefinitions<Input>,
> extends Pick<CollectionReader<Value, Indexes, Input, Totals>, 'count' | 'total'> {
  scan(query?: ScanQuery<Input, Indexes>): AsyncIterable<StoredRecord<Value> & InPartition<string>>
  partitions(): AsyncIterable<string>
  partition(value: PartitionValue): CollectionReader<Value, Indexes, Input, Totals>
}

/** A whole partitioned collection in a transaction. */
export interface PartitionedTx<
  Value,
  Indexes extends AnyIndexes = IndexDefinitions<Value>,
  Input = Value,
  Totals extends AnyTotals = TotalDefinitions<Input>,
> extends PartitionedReader<Value, Indexes, Input, Totals>,
    Pick<CollectionTx<Value, Indexes, Input, Totals>, 'create' | 'put'> {
  partition(value: PartitionValue): CollectionTx<Value, Indexes, Input, Totals>
}

export interface RecordWatchOptions extends Omit<WatchOptions, 'key' | 'prefix' | 'start' | 'end'> {
  /** Watches a single record. */
  readonly id?: string
  /** `skip` omits the put of an invalid record, and an invalid `previous`. */
  readonly onInvalid?: OnInvalid | undefined
}

type ById<Event, Place> = Event extends { readonly key: string }
  ? Omit<Event, 'key'> & { readonly id: string } & Place
  : Event

/** A `WatchEvent` with the record's `id` in place of its `key`. */
export type RecordEvent<Value, PartitionBy = undefined> = ById<WatchEvent<string, Value>, InPartition<PartitionBy>>

export interface Progress {
  /**
   * `check` and `rebuild` read the records, and then the entries. `build` reads the records once per index. On a whole
   * partitioned collection, they and `migrate` count `partitions` instead.
   */
  readonly phase: 'records' | 'entries' | 'partitions'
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
  readonly partition?: string
  readonly index: string
  readonly ids: readonly string[]
}

/**
 * A record that fails the schema, is not stored as the schema reads it, cannot have its entries, or is the first to show that a
 * field without a type sorts wrongly.
 */
export interface InvalidRecord {
  readonly partition?: string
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
  /** The indexes and totals that are not ready. */
  readonly unbuilt: readonly string[]
  /** The first 100 ready totals that differ from the records. */
  readonly wrongTotals: readonly { readonly partition?: string; readonly total: string }[]
  /** The first 100 partitions whose indexes and totals are not those of the collection. */
  readonly divergedPartitions: readonly string[]
}
