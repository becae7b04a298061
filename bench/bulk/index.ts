/** `bench bulk`: loading, backing up, restoring, re-replicating and deleting a large data set, beside etcd. */

export { bulkCommand } from './bulk-command.ts'
export { type Entry, Http, type Member } from './cluster.ts'
export { FlotillaCluster } from './flotilla-cluster.ts'
export { addBulk, subset } from './options.ts'
export { diskMb, usageOf } from './resources.ts'
export { Workload } from './workload.ts'
