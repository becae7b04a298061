/**
 * Defers grants while the broker may still count the bytes that this process has read.
 *
 * nats-server writes its whole buffer for a connection in one call, and subtracts it from the pending bytes only when
 * that call returns. A reader that grants credit as it works through a backlog could therefore be charged twice its
 * total credit, and be disconnected as a slow consumer. The reply to a flush arrives in a later write, so it confirms
 * that the bytes read before the flush no longer count.
 *
 * A channel grants credit at once while its unconfirmed bytes are few, or fit in its budget beside its credit. Otherwise
 * each grant waits for a flush of its own, so that no stream depends on the progress of another.
 */
import { CHANNELS, type Channel, RAFT, REQUEST } from './channels.ts'
import { TRANSPORT_LIMITS } from './limits.ts'
import type { Stream } from './peer.ts'
import type { Peers } from './peers.ts'
import type { Wire } from './wire.ts'

interface Backlog {
  readonly flush: () => Promise<boolean>
  unconfirmedBytes: number
  /** The part of `unconfirmedBytes` that no flush in flight will confirm. */
  unflushedBytes: number
}

export class GrantGate {
  /** By channel. Liveness messages are small, and Raft snapshots have a connection of their own. */
  readonly #backlogs: readonly (Backlog | undefined)[]
  readonly #peers: Peers
  readonly #onGrantDue: (stream: Stream) => void

  /** `onGrantDue` must schedule a frame on the stream. */
  constructor(wires: readonly Wire[], peers: Peers, onGrantDue: (stream: Stream) => void) {
    this.#backlogs = CHANNELS.map((channel) => {
      const flush = channel === RAFT || channel === REQUEST ? wires[channel]?.flush?.bind(wires[channel]) : undefined
      return flush && { flush, unconfirmedBytes: 0, unflushedBytes: 0 }
    })
    this.#peers = peers
    this.#onGrantDue = onGrantDue
  }

  /** Must be called before the frame is processed. */
  recordReceived(channel: Channel, frameBytes: number): void {
    const backlog = this.#backlogs[channel]
    if (backlog === undefined) return
    backlog.unconfirmedBytes += frameBytes
    backlog.unflushedBytes += frameBytes
    if (backlog.unflushedBytes >= TRANSPORT_LIMITS.bytesPerConfirmation) confirm(backlog)
  }

  /** Returns the grant for the stream's next outgoing frame. */
  nextGrant(stream: Stream): number {
    const windowBytes = this.#peers.windowBytes(stream.channel)
    const backlog = this.#backlogs[stream.channel]
    if (backlog === undefined || this.#fitsBudget(stream.channel, backlog)) return stream.nextGrant(windowBytes)
    const grant = stream.deferGrant(windowBytes)
    if (grant !== undefined) this.#releaseAfterFlush(backlog, stream, grant)
    return stream.nextGrant(0)
  }

  #fitsBudget(channel: Channel, { unconfirmedBytes }: Backlog): boolean {
    if (unconfirmedBytes <= TRANSPORT_LIMITS.unconfirmedBytes) return true
    const creditBytes = this.#peers.creditBytesMax(channel)
    // One write of the broker holds no more than the credit.
    return creditBytes + Math.min(creditBytes, unconfirmedBytes) <= TRANSPORT_LIMITS.channelPendingBytes
  }

  #releaseAfterFlush(backlog: Backlog, stream: Stream, grant: number): void {
    void backlog.flush().then(() => {
      if (stream.releaseGrant(grant)) this.#onGrantDue(stream)
    })
  }
}

/** A flush fails if the connection is lost. That confirms the bytes too, because the broker discards its buffer. */
function confirm(backlog: Backlog): void {
  const bytes = backlog.unflushedBytes
  backlog.unflushedBytes = 0
  void backlog.flush().then(() => {
    backlog.unconfirmedBytes -= bytes
  })
}
