/** Load targets that use a database's own client. */

export { etcdBatchWriter, flotillaBatchWriter } from './batch-writers.ts'
export { Etcd3Target } from './etcd3.ts'
export { FlotillaClientTarget, type LoadClient } from './flotilla-client.ts'
export { JetStreamTarget } from './jetstream.ts'
