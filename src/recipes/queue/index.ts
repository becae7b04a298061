/** What the gateway needs to push and complete jobs in a transaction. */
export { doneByReceipt } from './item.ts'
export { Queue } from './queue.ts'
