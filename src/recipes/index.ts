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
  FieldType,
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
export { PermanentError } from './queue/failure.ts'
export { Queue } from './queue/queue.ts'
export type {
  AnyTx,
  DeadLetter,
  Decoded,
  DelayOptions,
  GiveBackOptions,
  Item,
  JobHistory,
  JobState,
  JobsOptions,
  JsonQueue,
  ListedJob,
  ListedQueue,
  ListQueuesOptions,
  PurgeOptions,
  PushOptions,
  PushResult,
  QueueCounts,
  QueueOptions,
  Schedule,
  ScheduleOptions,
  WorkOptions,
} from './queue/types.ts'
export { Semaphore, type SemaphoreOptions } from './semaphore/semaphore.ts'
