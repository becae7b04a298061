/**
 * The limits that users meet, and those that several parts of the program share, each with its reason. Transport, broker and gateway have a `limits.ts` of their own for what concerns
 * nobody else.
 */
const KiB = 1024
const MiB = 1024 * KiB

export const LIMITS = {
  /** Keys travel in URLs and are compared on every lookup; 4 KiB still fits any sane HTTP head. */
  keyBytesMax: 4 * KiB,
  /** One value must fit a Raft message and a NATS payload after splitting without stalling its group. */
  valueBytesMax: 1 * MiB,
  /** Keys and values of one batch together, after decoding: the largest single log entry. */
  batchBytesMax: 4 * MiB,
  batchOpsMax: 1000,
  /** Keys that a transaction has read, each of which every replica reads once more when it is applied. */
  transactionChecksMax: 1000,
  /** Keys that it has found in ranges, in all: the same work. */
  transactionFoundMax: 1000,
  /** Each is a scan on every replica, at some 50 us. */
  transactionRangesMax: 100,
  /** Shards that one transaction spans: each takes two log writes for it, and has to answer. */
  transactionShardsMax: 64,
  /** What the locks of transactions take in the state of one shard: it is written with every turn in which the shard applies something, and copied at splits. */
  lockBytesMax: 256 * KiB,
  /** Values in one answer of a store: far below `messageBytesMax`, and encoded in a few milliseconds. Reads of more are asked for in parts. */
  answerValuesBytesMax: 8 * MiB,
  /** Values that one batch brings back in all: what asks for more would fill the memory of the router that puts the answer together. */
  batchAnswerBytesMax: 64 * MiB,
  /** One page of a scan; bounds the memory of an answer together with `scanPageBytesMax`. */
  scanPageItemsMax: 1000,
  scanPageItemsDefault: 100,
  scanPageBytesMax: 4 * MiB,
  /** Revisions can be raised up to here. Half of all that there are is left for writes, which would take longer than anybody has. */
  raisedRevisionMax: 2 ** 52,
  /** Keys one entry of a range delete may remove: keeps apply short and the same on every replica. */
  rangeDeleteKeysMax: 512,
  /** The same for keys whose lifetime has passed. Each is looked at again when the entry is applied, at some 10 us. */
  expireKeysMax: 512,
  /** Some 30 years: a key that should last longer needs no lifetime. */
  ttlSecondsMax: 1_000_000_000,
  /**
   * A lifetime is longer by this much. A leader's machine may sleep for a moment, in which its clock stands still, and still lead when it wakes; and the next placement driver may begin with a
   * clock that is behind that of the last one.
   */
  ttlGraceMs: 1_000,
  /** Room for any kind of name that programs make up; it lies beside each key that the request writes. */
  idempotencyKeyCharsMax: 256,
  /** NATS allows 1 MiB by default; half of it leaves room for headers and for servers set lower. */
  frameBytesMax: 512 * KiB,
  /** A message larger than a frame is cut into fragments; one that reassembles to more than this is refused. */
  messageBytesMax: 16 * MiB,
  /** Bytes of one destination that wait for credit before Raft messages to it are dropped. */
  destinationQueueBytesMax: 32 * MiB,
  /** Proposed and not yet committed bytes of one group; beyond it proposals are refused with OVERLOADED. */
  uncommittedBytesMax: 16 * MiB,
  /** Requests that one store or client holds unanswered. */
  inflightRequestsMax: 16 * 1024,
  requestTimeoutMsDefault: 10_000,
  requestTimeoutMsMax: 60_000,
  /** Committed entries handed to a state machine at once, so that one group cannot hold the loop. */
  applyBytesPerTurnMax: 1 * MiB,
  /** The same for small ones: a replica that catches up has thousands of them, and each takes some ten microseconds. */
  applyEntriesPerTurnMax: 512,
  /** A leader that hands over takes no writes meanwhile: the next leader must be able to catch up in a moment. */
  transferLagEntriesMax: 1_000,
  /** Changes that one answer to those who watch brings: some milliseconds of work for either side. */
  changesBytesMax: 1 * MiB,
  /** How long a store lets such a question wait when nothing changes: a watch tells its position at least every 10 s, and asking takes a moment. */
  changesWaitMsMax: 8_000,
  /** Spans of keys in one such question; where there are more watched ones, neighbours are joined, and what nobody wants is passed over. */
  changesSpansMax: 128,
  /** What a store keeps of the latest changes, for those who watch: minutes of a busy store's writes. */
  watchHistoryBytesDefault: 64 * MiB,
  /** Changes that wait for one slow watcher. Then it reads by itself, when it has room again. */
  watcherQueueBytesMax: 1 * MiB,
  /** The same for all watchers of a process together; beyond it only an empty queue takes something. */
  watcherQueuesBytesMax: 256 * MiB,
  /** Ids for shards and replicas that one request takes: a thousand splits. They last for 2^48. */
  idsPerRequestMax: 10_000,
  /** What a reader of snapshots takes. */
  snapshotChunkBytesMax: 512 * KiB,
  /**
   * What a worker cuts. Main loops encode, copy, send and store each chunk in one go, so small ones let requests through in between. One that fits
   * a read of a socket also spares the NATS client most of the buffers by which it puts larger messages together, and those collecting them.
   */
  snapshotChunkBytes: 56 * KiB,
  /** Snapshots that a store keeps for their readers at a time: for each, its engine keeps what is overwritten and deleted. */
  pinnedViewsMax: 8,
  /** Further snapshots that only backups may take: one for a running backup, one left by a killed backup. */
  backupViewsReserved: 2,
  /** One that nobody reads for so long is given up: its reader has died, or has forgotten it. */
  pinnedViewIdleMsMax: 60_000,
  /** One that is older is given up although it is read: a slow reader must not fill the disk. A terabyte can be read in that time. */
  pinnedViewAgeMsMax: 24 * 60 * 60_000,
  /** Writes of a shard wait for so long at most, for the sake of a snapshot. It begins with a fifth of that, and needs milliseconds. */
  restMsMax: 500,
  /** Clients that wait for a lock read its holder's name again and again. */
  lockHolderCharsMax: 1_000,
  storeIdCharsMax: 64,
  labelsMax: 32,
  /** Settings that one request may change. */
  settingsPerChangeMax: 100,
  httpHeadBytesMax: 32 * KiB,
  httpStallMsMax: 10_000,
} as const
