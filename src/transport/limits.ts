/** Internal limits of the transport. User-visible limits are in `LIMITS`. */
import { LIMITS } from '../base/index.ts'

const KiB = 1024
const MiB = 1024 * KiB

export const TRANSPORT_LIMITS = {
  /** Credit before the first grant. Two full frames let a large first message make progress. */
  initialCreditBytes: 2 * LIMITS.frameBytesMax,
  /** The largest window per peer and lane. It allows 800 MB/s at a round trip of 5 ms. */
  windowBytesMax: 4 * MiB,
  /** Two full frames. With one, the sender could wait for a grant that the receiver does not yet consider due. */
  windowBytesMin: 2 * LIMITS.frameBytesMax,
  /**
   * Shared by the peers of a channel, each of which gets at least `windowBytesMin`. The broker buffers in-flight data
   * for a paused reader and disconnects it beyond `max_pending`. Raft and requests share a connection and grants are
   * never revoked, so their total is at most 20 MiB, plus 2 MiB per other store and 1 MiB per NATS client. That is
   * 60 MiB for 20 stores, within nats-server's default of 64 MiB. See docs/operations/deployment.md for larger clusters.
   */
  receiveBudgetBytes: 8 * MiB,
  /** `GrantGate`'s budget for Raft, and for requests: half the default `max_pending`, less room for other messages. */
  channelPendingBytes: 31 * MiB,
  /** The unconfirmed bytes that a channel may have beyond that, so that idle peers do not slow down a busy one. */
  unconfirmedBytes: 2 * MiB,
  /** The broker is asked to confirm the bytes read on a channel each time this many have been added. */
  bytesPerConfirmation: 512 * KiB,
  /** If memory is short, a caller that is silent for this long loses its queued responses. Its reads have timed out. */
  replyStallMsMax: 2_000,
  /** Total size of all messages being reassembled. */
  assemblyBytesMax: 64 * MiB,
  /** An incomplete message is dropped after this long without a fragment. */
  assemblyStaleMs: 10_000,
  /** The longest wait for an announced `flush`; a fraction of a slow disk's sync time. */
  holdMsMax: 1,
  /** The probe interval of a sender without credit, and therefore the delay caused by a lost grant. */
  probeIntervalMs: 250,
  /** How often peers with pending requests are checked. A peer that was silent for a whole interval is probed. */
  silenceCheckMs: 250,
  /** The check interval while only long polls are pending and all peers have responded to their probes. */
  calmCheckMs: 1_000,
  /** The age at which a request counts as a long poll. */
  calmAfterMs: 2_000,
  /**
   * A peer is absent after this many unanswered probes. Its requests then fail after about 1.5 s (2.3 s if all are long
   * polls): longer than a healthy process pauses, and well before their deadlines. Probes are counted instead of timed,
   * so that a local pause counts as one at most.
   */
  unansweredProbesMax: 4,
  /** A connection whose messages wait this long is congested. It exceeds the round trip to any supported broker. */
  congestedLagMs: 500,
  /**
   * When two instances share an address, one that is silent for this long loses it. Frames are not in flight for so
   * long, and a live store sends every second.
   */
  instanceSilentMs: 2_000,
  /** A peer is evicted after this much silence, which exceeds the longest request timeout. */
  peerSilentMsMax: LIMITS.requestTimeoutMsMax + 5_000,
  /** The interval between evictions. */
  sweepIntervalMs: 5_000,
  /** Bounds the memory that frames with arbitrary sender addresses can consume. */
  peersMax: 65_536,
  addressCharsMax: 128,
  incarnationCharsMax: 64,
  /** The resolution of request timeouts. */
  timerSlotMs: 16,
  /** The largest total size of two frames in one message. Joining larger frames gains nothing and delays requests. */
  joinedBytesMax: 64 * KiB,
  /** The smallest frame size used, regardless of the broker's payload limit. */
  frameBytesMin: 1024,
} as const
