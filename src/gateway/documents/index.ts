/**
 * Response types inferred from the OpenAPI schemas, shared by the gateway, the console and the CLI. Types only, so that
 * the console loads no gateway code.
 */
import type { z } from 'zod'
import type * as cluster from '../routes/cluster/schemas.ts'
import type * as diagnostics from '../routes/diagnostics/schemas.ts'
import type * as kv from '../routes/kv/schemas.ts'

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

export type StoreDocument = Given<typeof cluster.store>
export type StoreCompactionDocument = Given<typeof cluster.storeCompaction>
export type ShardDocument = Given<typeof cluster.shard>
export type ReplicaDocument = ShardDocument['replicas'][number]
export type StatusDocument = Given<typeof cluster.status>
export type OperatorDocument = Given<typeof cluster.operator>
export type OperatorsDocument = Given<typeof cluster.operators>
export type MovementDocument = Given<typeof cluster.movement>
export type SchedulerDocument = Given<typeof cluster.scheduler>
export type DecisionDocument = Given<typeof cluster.explanation>['decisions'][number]
export type EventDocument = Given<typeof diagnostics.event>
export type EventsDocument = Given<typeof diagnostics.events>
export type SlowRequestDocument = Given<typeof diagnostics.slowRequest>
export type OpenSnapshotsDocument = Given<typeof diagnostics.openSnapshots>
export type HistoryDocument = Given<typeof diagnostics.history>
export type MissingStoreDocument = Given<typeof diagnostics.missing>[number]
export type CallDocument = Given<typeof diagnostics.call>
export type EntryDocument = Given<typeof kv.page>['items'][number]
export type SnapshotDocument = Given<typeof kv.keySnapshot>
export type WatchDocument = Given<typeof kv.watchEvent>
export type SettingDocument = Given<typeof cluster.setting>
export type RebuildDocument = Given<typeof cluster.rebuild>
export type RecoveryDocument = Given<typeof cluster.recovery>
export type HeatMapDocument = Given<typeof cluster.heatMap>
export type UsageDocument = Given<typeof kv.usage>
export type BackupDocument = Given<typeof cluster.backup>
export type FeedDocument = Given<typeof cluster.feed>
export type StoreNetworkDocument = Given<typeof cluster.storeNetwork>
export type FindingDocument = Given<typeof cluster.finding>

/** An entry of `GET /admin/tokens`. */
export interface TokenDocument {
  readonly name: string
  readonly source: 'cluster' | 'file'
  readonly role: 'read' | 'write' | 'admin'
  readonly prefixes: readonly string[]
  readonly rate: number | null
  readonly createdAt: string | null
  readonly createdBy: string | null
  readonly expiresAt: string | null
}

/** The response of `GET /access`. */
export interface AccessDocument extends Pick<TokenDocument, 'role' | 'prefixes' | 'expiresAt'> {
  readonly name: string | null
}

/** An entry of `GET /admin/kept-ranges`. The bounds are inclusive and percent-encoded. */
export interface KeptRangeDocument {
  readonly id: string
  readonly first: string
  readonly last: string
  readonly keptUntil: string
}
