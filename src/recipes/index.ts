/** The entry point `flotilla/recipes`: coordination primitives that work with any client. */
export { type CampaignOptions, campaign, leaderOf } from './campaign.ts'
export { Counter } from './counter.ts'
export { Queue } from './queue/queue.ts'
export type {
  AnyTx,
  DeadLetter,
  DelayOptions,
  Item,
  PurgeOptions,
  PushOptions,
  PushResult,
  QueueCounts,
  QueueOptions,
  WorkOptions,
} from './queue/types.ts'
export { Semaphore, type SemaphoreOptions } from './semaphore.ts'
