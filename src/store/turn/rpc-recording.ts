/** Records a numeric summary of each Raft message in the RPC log. */
import { RPC_KIND, type RpcRecorder } from '../../base/index.ts'
import type { Message, ReplicaId } from '../../raft/index.ts'

interface RecordedReplica {
  readonly group: number
  storeOf(replica: ReplicaId): string | undefined
}

/** `peer` is the destination and `bytes` the encoded size. `isSent` is false if the transport dropped the message. */
export function recordSent(
  recorder: RpcRecorder | undefined,
  group: number,
  peer: string,
  message: Message,
  bytes: number,
  isSent: boolean,
): void {
  if (recorder === undefined) return
  const { term } = message
  switch (message.type) {
    case 'AppendEntries': {
      const { length } = message.entries
      recorder.record(RPC_KIND.AppendEntries, peer, group, term, message.prevLogIndex + length, length, bytes, !isSent)
      return
    }
    case 'Heartbeat':
      recorder.record(RPC_KIND.Heartbeat, peer, group, term, message.readId, 0, bytes, !isSent)
      return
    case 'RequestVote':
    case 'PreVote':
      recorder.record(RPC_KIND[message.type], peer, group, term, message.lastLogIndex, 0, bytes, !isSent)
      return
    case 'InstallSnapshot':
      recorder.record(RPC_KIND.InstallSnapshot, peer, group, term, message.snapshot.index, 0, bytes, !isSent)
      return
    case 'TimeoutNow':
      recorder.record(RPC_KIND.TimeoutNow, peer, group, term, 0, 0, bytes, !isSent)
      return
    default:
    // Replies are recorded by their receiver. Requests from followers are not recorded.
  }
}

export function recordReceived(recorder: RpcRecorder | undefined, replica: RecordedReplica, message: Message): void {
  if (recorder === undefined) return
  const peer = replica.storeOf(message.from)
  if (peer === undefined) return
  const { term } = message
  const { group } = replica
  switch (message.type) {
    case 'AppendEntriesReply':
      recorder.record(RPC_KIND.AppendEntriesReply, peer, group, term, message.index, 0, 0, message.rejected)
      return
    case 'HeartbeatReply':
      recorder.record(RPC_KIND.HeartbeatReply, peer, group, term, message.readId, 0, 0, false)
      return
    case 'RequestVoteReply':
    case 'PreVoteReply':
      recorder.record(RPC_KIND[message.type], peer, group, term, 0, 0, 0, !message.granted)
      return
    default:
    // Requests are recorded by their sender.
  }
}
