/** The protocol-independent core of the load generator. */

export { SeededRandom } from '../../src/base/index.ts'
export { documentText } from './documents.ts'
export { type LoadOptions, runLoad } from './driver.ts'
export {
  createKeyChooser,
  KEY_DISTRIBUTIONS,
  type KeyDistribution,
  ZIPFIAN_THETA,
  ZipfianChooser,
} from './key-distribution.ts'
export {
  KEY_COUNT_MAX,
  KEY_LAYOUTS,
  KEY_PREFIX_PATTERN,
  type KeyLayout,
  type KeyRange,
  KeySpace,
  keyNumberOf,
  keyRanges,
  parseKey,
} from './key-space.ts'
export type { LoadProgress } from './lane-loop.ts'
export { LatencyRecorder, type LatencySummary } from './latency-recorder.ts'
export { Ledger, type ReadTicket, type Verdict, type WriteOutcome } from './ledger.ts'
export { OperationSource } from './operation-source.ts'
export { RecordSet } from './record-set.ts'
export { invalidReason, type LoadResult, ResultRecorder } from './result.ts'
export type { BatchWriter, Entry, Lane, LaneObserver, Target } from './target.ts'
export { runTransactions, type TransactionLoadOptions } from './transaction-driver.ts'
export { hasEnoughKeys, TransactionKeys, type TransactionShape } from './transaction-keys.ts'
export type { FoundKey, TransactionLane, TransactionObserver, TransactionTarget } from './transaction-target.ts'
export { isValueOfKey, type ReadValue, VALUE_BYTES_MIN, VALUE_KINDS, ValueCodec, type ValueKind } from './value.ts'
export { runYcsb, YCSB_MIXES, type YcsbMix } from './ycsb-driver.ts'
