/**
 * Response types inferred from the OpenAPI schemas, shared by the gateway, the console and the CLI. Types only, so that
 * the console loads no gateway code.
 */
import type { z } from 'zod'
import type * as schemas from './schemas.ts'

/** The deeply readonly type of a schema, with only its declared members. */
type Given<Schema extends z.ZodType> = Readable<z.infer<Schema>>

type Readable<Value> = Value extends readonly (infer Item)[]
  ? readonly Readable<Item>[]
  : Value extends object
    ? [keyof Named<Value>] extends [never]
      ? { readonly [Name in keyof Value]: Readable<Value[Name]> }
      : { readonly [Name in keyof Named<Value>]: Readable<Exclude<Named<Value>[Name], undefined>> }
    : Value

/** Removes the index signature of a loose object. */
type Named<Value> = { [Name in keyof Value as string extends Name ? never : Name]: Value[Name] }

export type StoreDocument = Given<typeof schemas.store>
export type ShardDocument = Given<typeof schemas.shard>
export type ReplicaDocument = ShardDocument['replicas'][number]
export type StatusDocument = Given<typeof schemas.status>
export type OperatorDocument = Given<typeof schemas.operator>
export type SchedulerDocument = Given<typeof schemas.scheduler>
export type DecisionDocument = Given<typeof schemas.explanation>['decisions'][number]
export type EventDocument = Given<typeof schemas.event>
export type SlowRequestDocument = Given<typeof schemas.slowRequest>
export type HistoryDocument = Given<typeof schemas.history>
export type MissingStoreDocument = Given<typeof schemas.missing>[number]
export type CallDocument = Given<typeof schemas.call>
export type EntryDocument = Given<typeof schemas.page>['items'][number]
export type SnapshotDocument = Given<typeof schemas.keySnapshot>
export type WatchDocument = Given<typeof schemas.watchEvent>
export type SettingDocument = Given<typeof schemas.setting>
export type RecoveryDocument = Given<typeof schemas.recovery>
export type HeatMapDocument = Given<typeof schemas.heatMap>
export type FeedDocument = Given<typeof schemas.feed>
export type StoreNetworkDocument = Given<typeof schemas.storeNetwork>
