import type { ClusterTime } from '../../src/base/index.ts'

/** Cluster time as seen by a store that has not reached the placement driver. */
export const UNKNOWN_TIME: ClusterTime = { low: () => undefined, high: () => undefined }
