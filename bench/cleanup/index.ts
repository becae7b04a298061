/** Tells the benchmark's keys from an application's, for the warning of `bench run` and for `bench clean`. */
export { type CleanResult, deleteBenchmarkKeys } from './delete-keys.ts'
export { etcdKeyStore } from './etcd-key-store.ts'
export { flotillaKeyStore } from './flotilla-key-store.ts'
export { openJetStreamKeyStore } from './jetstream-key-store.ts'
export type { KeyStore } from './key-store.ts'
export { hasOtherData } from './other-data.ts'
