import type { LoopOptions } from '../../src/store/turn/loop-hooks.ts'

/** Cluster time as seen by a store that has not reached the placement driver. */
export const UNKNOWN_TIME: LoopOptions['time'] = {
  low: () => undefined,
  high: () => undefined,
  lowForPeers: () => undefined,
  observePeer() {},
}
