/** Load targets that use a database's own client. */

export { etcdBatchWriter, flotillaBatchWriter } from './batch-writers.ts'
export { FlotillaNativeTarget, type NativeClient } from './flotilla-native.ts'
export { JetStreamTarget } from './jetstream.ts'
