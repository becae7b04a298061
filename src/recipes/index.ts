/** The entry point `flotilla/recipes`: coordination primitives that work with any client. */
export { type CampaignOptions, campaign, leaderOf } from './campaign.ts'
export { Counter } from './counter.ts'
export { type Item, Queue } from './queue.ts'
export { Semaphore, type SemaphoreOptions } from './semaphore.ts'
