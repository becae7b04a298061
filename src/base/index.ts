/** The lowest layer: assertions, byte utilities, limits and ports. It has no dependencies. */
export { AssertionFailure, assert, present, unreachable } from './assert.ts'
export { exponentialBackoffMs } from './backoff.ts'
export { BACKUP_STATUS_PREFIX, BACKUP_STATUS_TTL_SECONDS, type BackupStatus } from './backup-status.ts'
export { lastStartingBy, lowerBound, partitionPoint } from './binary-search.ts'
export {
  bytesToLatin1,
  compareBytes,
  EMPTY_BYTES,
  latin1Slice,
  latin1ToBytes,
  prefixEnd,
  utf8Decode,
  utf8DecodeLossy,
  utf8Encode,
} from './bytes.ts'
export { abortSignalOf, Cancellation, type CancelSignal } from './cancellation.ts'
export { alignedDelayMs, type Clock, nextTurn, type Random, type Timer } from './clock.ts'
export { CLUSTER_CHANGE_TYPES, isClusterChange } from './cluster-changes.ts'
export { FORMAT_BASELINE, FORMAT_FIRST, FORMAT_READ } from './cluster-formats.ts'
export {
  COMPRESSION_SETTING,
  FINDING_SETTING_PREFIX,
  FORGOTTEN_SETTING_PREFIX,
  FORMATS_SETTING,
  IDENTITY_SETTING,
  KEPT_RANGE_SETTING_PREFIX,
  POLICY_SETTING,
  type Policy,
  REVOCATION_SETTING,
  REVOKED_SETTING_PREFIX,
  recordedPolicy,
  recordKindOf,
  revocationIn,
  TOKEN_SETTING_PREFIX,
  toPolicy,
} from './cluster-records.ts'
export type { ClusterTime } from './cluster-time.ts'
export { type CollectionName, splitCollectionName } from './collection-name.ts'
export { contentHash } from './content-hash.ts'
export { type CsvValue, csvRow, csvText } from './csv.ts'
export { DEFAULTS } from './defaults.ts'
export { DISK_STATES, type DiskState, type DiskStats, isBelowReserve } from './disk-state.ts'
export { durationToMs, formatDurationMs } from './duration.ts'
export { EVENT_CATALOGUE, type EventDefinition, type EventFamily, type EventType } from './event-catalogue.ts'
export {
  type CatalogueEvent,
  type CustomEvent,
  type EventRecord,
  type EventSink,
  eventDefinition,
  silentEvents,
} from './events.ts'
export { FIGURE_NAMES, FIGURES, type FigureDefinition, type FigureName, type FigureUnit } from './figures.ts'
export { fileFailure, fileFailureCode } from './file-failure.ts'
export { PRIVATE_DIRECTORY, PRIVATE_FILE } from './file-modes.ts'
export { assertFlowLimits, FLOW, isBulk, type TrafficClass, trafficClassOf } from './flow-control.ts'
export { fnv1a } from './fnv.ts'
export { Histogram, quantileOf, SECONDS_BOUNDS } from './histogram.ts'
export { INCREMENT_FAILURES, type Increment, type IncrementFailure, incremented, integerBytes } from './increment.ts'
export { JsonScanner, jsonElements, jsonMember, jsonMembers, parseExactJson, parseJson } from './json-source.ts'
export { hashOfKey, KeyMap } from './key-map.ts'
export {
  hull,
  intersectRanges,
  isEmptyRange,
  type KeyRange,
  rangeContains,
  rangesOverlap,
  sameRange,
  subtractRanges,
} from './key-range.ts'
export { LIMITS } from './limits.ts'
export { type Logger, type LogLevel, silentLogger } from './log.ts'
export { writeOrDrop } from './lossy-write.ts'
export { MemoryBudget, type MemoryShare } from './memory-budget.ts'
export { MemoryPool, Reservation } from './memory-pool.ts'
export {
  escapeKey,
  isIntentRow,
  isMetadataRow,
  METADATA_DEDUP,
  METADATA_INTENT,
  METADATA_ROWS,
  METADATA_TXN_RECORD,
  metadataKindOf,
  metadataRowOf,
  ownerOfRow,
} from './metadata-rows.ts'
export { isCount } from './numbers.ts'
export { PauseMeter } from './pause-meter.ts'
export { errorMessage, inThisRealm, isBytes, isDate, isError, isPromise } from './realms.ts'
export { BUNDLED_RELEASE, isUnsupportedRelease, OLDEST_RELEASE, RELEASE } from './release.ts'
export { revisionFloor } from './revision-floor.ts'
export { RPC_KIND, type RpcKind, type RpcRecorder } from './rpc-recorder.ts'
export { SeededRandom } from './seeded-random.ts'
export { shortestSeparator } from './separator.ts'
export { SerialQueue } from './serial-queue.ts'
export { joinWords, unboxed } from './shapes.ts'
export { onAbort, withoutListenerLimit } from './shared-signal.ts'
export { Shares } from './shares.ts'
export { needsShellExpansion, urlSchemeOf } from './shell-path.ts'
export { shellOperands, shellOption, shellPath, shellWord } from './shell-word.ts'
export { sleep } from './sleep.ts'
export { weightOf, weightProblem } from './store-weight.ts'
export { CLOCK_RATE_RATIO_MAX, SuspendAwareClock } from './suspend-aware-clock.ts'
export { decodeTextFile, type TextForm, textFormOf } from './text-file.ts'
export { parseTraceParent } from './trace-parent.ts'
export { type SpanName, type SpanRecord, silentTracer, type TraceContext, type Tracer } from './tracing.ts'
