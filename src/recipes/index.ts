/** The entry point `flotilla/recipes`: collections, queues and coordination primitives. */
export { type CampaignOptions, campaign, leaderOf } from './campaign.ts'
export { Collection } from './collection/collection.ts'
export type {
  CheckResult,
  CollectionOptions,
  CollectionReader,
  CollectionTx,
  CountQuery,
  Duplicate,
  IndexDefinition,
  IndexDefinitions,
  InvalidRecord,
  ListQuery,
  MaintenanceOptions,
  MultiEntryIndexDefinition,
  OnInvalid,
  Page,
  Progress,
  RecordEvent,
  RecordTtl,
  RecordWatchOptions,
  RecordWriteOptions,
  ScanQuery,
  StoredRecord,
} from './collection/types.ts'
export { Counter } from './counter.ts'
export { Queue } from './queue/queue.ts'
export type {
  AnyTx,
  DeadLetter,
  Decoded,
  DelayOptions,
  Item,
  JsonQueue,
  PurgeOptions,
  PushOptions,
  PushResult,
  QueueCounts,
  QueueOptions,
  WorkOptions,
} from './queue/types.ts'
export { Semaphore, type SemaphoreOptions } from './semaphore/semaphore.ts'
