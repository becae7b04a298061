/** `bench bulk`: loading, backing up, restoring, re-replicating and deleting a large data set, beside etcd. */

export { bulkCommand } from './bulk-command.ts'
export { addBulk, subset } from './options.ts'
