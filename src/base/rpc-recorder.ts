/**
 * The port through which a store records its Raft messages. It is on the hot path, so it takes only a few primitive
 * values per message. The implementation matches responses to requests later.
 */
export const RPC_KIND = {
  RequestVote: 1,
  PreVote: 2,
  AppendEntries: 3,
  Heartbeat: 4,
  InstallSnapshot: 5,
  TimeoutNow: 6,
  RequestVoteReply: 11,
  PreVoteReply: 12,
  AppendEntriesReply: 13,
  HeartbeatReply: 14,
} as const

export type RpcKind = (typeof RPC_KIND)[keyof typeof RPC_KIND]

export interface RpcRecorder {
  /**
   * `index` is the last entry index, the snapshot or response index, the read round id, or 0. `failed` means that a
   * request could not be sent or that a response is a rejection.
   */
  record(
    kind: RpcKind,
    peer: string,
    group: number,
    term: number,
    index: number,
    entries: number,
    bytes: number,
    failed: boolean,
  ): void
  /** Timestamps all messages recorded since the last call, so that the clock is read once per frame or turn. */
  assignTimestamps(): void
}
