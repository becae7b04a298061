/**
 * User-visible limits, and internal limits shared by several components. The transport, broker and gateway keep their
 * private limits in their own `limits.ts`.
 */
const KiB = 1024
const MiB = 1024 * KiB

export const LIMITS = {
  /** Keys appear in URLs and are compared on every lookup. 4 KiB fits within common HTTP header limits. */
  keyBytesMax: 4 * KiB,
  /** A value must fit in one Raft message, and its fragments must not stall the group. */
  valueBytesMax: 1 * MiB,
  /** The decoded keys and values of one batch. This is also the largest log entry. */
  batchBytesMax: 4 * MiB,
  batchOpsMax: 1000,
  /** An atomic batch cannot be divided, so it may be longer. At most `batchOpsMax` of its operations may be gets. */
  atomicBatchOpsMax: 50_000,
  /** Keys in a transaction's read set. Every replica reads them again during validation. */
  transactionChecksMax: 1000,
  /** Total keys returned by a transaction's range reads, which are validated in the same way. */
  transactionFoundMax: 1000,
  /** Each range read costs a scan of about 50 us on every replica. */
  transactionRangesMax: 100,
  /** Participants of one transaction. Each must be available and needs two log writes. */
  transactionShardsMax: 64,
  /** The lock table of one shard. It is written in every turn that applies an entry, and copied on a split. */
  lockBytesMax: 256 * KiB,
  /** A separate budget for the locks of large transactions, so that they cannot starve small ones. Fits any batch. */
  largeLockBytesMax: 5 * MiB,
  /** Values in one store response: well below `messageBytesMax`, and quick to encode. Larger reads are split up. */
  answerValuesBytesMax: 8 * MiB,
  /** Total values returned by one batch. Bounds the memory of the router that assembles the response. */
  batchAnswerBytesMax: 64 * MiB,
  /** The stored values that the gets, touches and increments of one log entry may read. Part of the log's format. */
  commandReadBytesMax: 64 * MiB,
  /** Bounds the memory of a scan page, together with `scanPageBytesMax`. */
  scanPageItemsMax: 1000,
  scanPageItemsDefault: 100,
  scanPageBytesMax: 4 * MiB,
  /** One get has room for the targets of these entries, and the guard. */
  lookupEntriesMax: 999,
  /** The highest revision floor. It leaves half of the safe integers for writes, which cannot exhaust them. */
  raisedRevisionMax: 2 ** 52,
  /** Keys removed by one range-delete entry. Keeps applying short and deterministic. */
  rangeDeleteKeysMax: 512,
  /** The same in an extended command. Fewer entries save round trips, and each still applies in milliseconds. */
  extendedRangeDeleteKeysMax: 4096,
  /** The highest `limit` of a range delete. */
  rangeDeleteLimitMax: 1_000_000_000,
  /** Keys removed by one expiry entry. Rechecking each during apply takes about 10 us. */
  expireKeysMax: 512,
  /** About 30 years. A key that must last longer needs no TTL. */
  ttlSecondsMax: 1_000_000_000,
  /**
   * Added to every TTL. It covers a leader that is briefly suspended without losing leadership, and a new placement
   * driver whose clock starts behind its predecessor's.
   */
  ttlGraceMs: 1_000,
  /** Fits common id formats. The idempotency key is stored with every key that the request writes. */
  idempotencyKeyCharsMax: 256,
  /** Half of the default NATS payload limit, which leaves room for headers and for lower server limits. */
  frameBytesMax: 512 * KiB,
  /** Messages larger than a frame are fragmented. This limits their reassembled size. */
  messageBytesMax: 16 * MiB,
  /** Bytes queued for one destination while waiting for flow-control credit. Further Raft messages are dropped. */
  destinationQueueBytesMax: 32 * MiB,
  /** Uncommitted proposals of one group. Further proposals are rejected with OVERLOADED. */
  uncommittedBytesMax: 16 * MiB,
  /** A call that holds more is bulk traffic. The others never wait for a memory pool; their number bounds their total. */
  smallRequestBytes: 16 * KiB,
  /** Outstanding requests per store or client. */
  inflightRequestsMax: 16 * 1024,
  requestTimeoutMsDefault: 10_000,
  requestTimeoutMsMax: 60_000,
  /** Bytes applied per group and turn, so that one group cannot monopolise the loop. */
  applyBytesPerTurnMax: 1 * MiB,
  /** Entries applied per group and turn. A lagging replica has thousands, at about 10 us each. */
  applyEntriesPerTurnMax: 512,
  /** Writes pause during a leadership transfer, so the target must be able to catch up quickly. */
  transferLagEntriesMax: 1_000,
  /** Changes in one watch response, which take each side a few milliseconds to process. */
  changesBytesMax: 1 * MiB,
  /** The long-poll timeout. It leaves time for a watch to report progress at least every 10 s. */
  changesWaitMsMax: 8_000,
  /**
   * Key ranges per long-poll request. Beyond this, adjacent ranges are merged and the extra changes are filtered out.
   */
  changesSpansMax: 128,
  /** How long a replica tracks a watched span without renewal. It exceeds the outage that a watch survives. */
  trackedSpanMs: 120_000,
  /** The change history of one store, which covers minutes of heavy writing. */
  watchHistoryBytesDefault: 64 * MiB,
  /** The queue of one watcher. After an overflow, the watcher polls on its own once it has room. */
  watcherQueueBytesMax: 1 * MiB,
  /** Shard and replica ids allocated per request, enough for a thousand splits. The id space is 2^48. */
  idsPerRequestMax: 10_000,
  /** The largest Raft snapshot chunk that a receiver accepts. */
  snapshotChunkBytesMax: 512 * KiB,
  /**
   * The chunk size used when sending a Raft snapshot. The main loop handles each chunk synchronously, so small chunks
   * let requests interleave. A chunk that fits one socket read also avoids reassembly buffers in the NATS client.
   */
  snapshotChunkBytes: 56 * KiB,
  /** Open read snapshots per store. Each makes the engine retain overwritten and deleted data. */
  pinnedViewsMax: 1024,
  /** Further snapshots that only backups may take: one for a running backup, one left by a killed backup. */
  backupViewsReserved: 2,
  /** The most parts into which discarded ranges may cut a snapshot. A backup needs about 256. */
  pinnedViewPartsMax: 1024,
  /** The largest `storage.cacheBytes`. The cache's addresses have 32 bits. */
  cacheBytesMax: 16 * 1024 * MiB,
  /** A snapshot that is not read for this long is considered abandoned, and released. */
  pinnedViewIdleMsMax: 60_000,
  /** Even an active snapshot is released at this age, so that it cannot fill the disk. Enough to read a terabyte. */
  pinnedViewAgeMsMax: 24 * 60 * 60_000,
  /**
   * The longest write barrier for a snapshot. The first attempt allows a fifth of this, and usually takes milliseconds.
   */
  restMsMax: 500,
  /** The JSON text of a machine command, and of its result. A result must fit in one stored value with its header. */
  commandBytesMax: 1_000_000,
  /** The default time limit of a machine's `apply`, excluding reads. Later commands of the instance wait for it. */
  commandMsDefault: 1_000,
  /** Queued commands of one machine instance: about a second of work. */
  instanceQueueMax: 10_000,
  /** Kept small, because waiting clients read the holder's name repeatedly. */
  lockHolderCharsMax: 1_000,
  /** A queue's keys contain its name and a percent-encoded job id, which takes up to nine bytes per character. */
  queueNameBytesMax: 1_600,
  jobIdCharsMax: 256,
  /** A job's error is cut to this length. */
  jobErrorBytesMax: 1 * KiB,
  /** A job's defaults as stored. They share a value with its error and id, which take up to 6 and 2.25 KiB if escaped. */
  jobDefaultsBytesMax: 1 * MiB - 9 * KiB,
  /** Delays and waits of jobs: about 30 years. */
  delayMsMax: 1e12,
  storeIdCharsMax: 64,
  labelsMax: 32,
  settingsPerChangeMax: 100,
  httpHeadBytesMax: 32 * KiB,
  httpStallMsMax: 10_000,
} as const
