/**
 * Records tracing spans for sampled requests. The leader tracks a write until it is applied and acknowledged by its
 * followers; a follower tracks it until it is durable. The trace context reaches followers in a note sent ahead of the
 * entry. All methods return immediately while nothing is traced.
 */
import type { Clock, TraceContext, Tracer } from '../../base/index.ts'
import { encodeTraceNote, type TraceNote } from '../../protocol/index.ts'
import type { AppendAck, Message } from '../../raft/index.ts'
import type { Call } from '../replica/call.ts'
import type { Replica } from '../replica/replica.ts'

interface Sent {
  readonly context: TraceContext
  readonly sentMs: number
}

interface TracedWrite {
  readonly replica: Replica
  readonly index: number
  readonly term: number
  readonly context: TraceContext
  readonly sinceMs: number
  /** True on a follower. */
  readonly isFollowed: boolean
  readonly sent: Map<string, Sent>
  isDurable: boolean
  isApplied: boolean
}

/** Limits the writes traced concurrently. */
const WRITES_MAX = 1_024
const FORGOTTEN_AFTER_MS = 10_000

export class TracedWrites {
  readonly #tracer: Tracer
  readonly #clock: Clock
  #writes: TracedWrite[] = []

  constructor(tracer: Tracer, clock: Clock) {
    this.#tracer = tracer
    this.#clock = clock
  }

  get isIdle(): boolean {
    return this.#writes.length === 0
  }

  /** Starts tracking a write that the leader has proposed. */
  proposed(replica: Replica, index: number, term: number, { request, arrivedMs }: Call): void {
    if (request.kind !== 'write' || request.trace === undefined || !this.#tracer.isOn) return
    const nowMs = this.#clock.nowMs()
    this.#record('propose', 'internal', request.trace, arrivedMs, nowMs, replica)
    this.#add(replica, index, term, request.trace, nowMs, false)
  }

  /** Starts tracking, on a follower, the entry that a trace note announces. */
  onTraceNote(replica: Replica, { index, term, context }: TraceNote): void {
    if (this.#tracer.isOn) this.#add(replica, index, term, context, this.#clock.nowMs(), true)
  }

  /** Returns the trace notes to send ahead of `message`. */
  notesFor(replica: Replica, message: Message & { type: 'AppendEntries' }, store: string): Uint8Array[] {
    const { prevLogIndex, entries } = message
    const notes: Uint8Array[] = []
    for (const write of this.#writes) {
      const { index, term, sent } = write
      if (write.replica !== replica || write.isFollowed || sent.has(store)) continue
      if (entries[index - prevLogIndex - 1]?.term !== term) continue
      const context = this.#tracer.child(write.context)
      sent.set(store, { context, sentMs: this.#clock.nowMs() })
      notes.push(encodeTraceNote({ group: replica.group, index, term, context }))
    }
    return notes
  }

  /** Ends the `replicate` spans covered by a follower's acknowledgement. */
  acknowledged(replica: Replica, message: Message): void {
    if (this.isIdle || message.type !== 'AppendEntriesReply' || message.rejected) return
    const store = replica.storeOf(message.from)
    if (store === undefined) return
    for (const write of this.#writes) {
      const sent = write.sent.get(store)
      if (write.replica !== replica || sent === undefined || message.index < write.index) continue
      write.sent.delete(store)
      this.#tracer.record({
        name: 'replicate',
        kind: 'client',
        context: sent.context,
        parentSpanId: write.context.spanId,
        startMs: sent.sentMs,
        endMs: this.#clock.nowMs(),
        attributes: { 'flotilla.shard': replica.group, 'flotilla.follower': store },
      })
    }
    this.#dropFinished()
  }

  /** Ends the `append` spans covered by a local log write. */
  durable(replica: Replica, ack: AppendAck | undefined): void {
    if (this.isIdle || ack === undefined) return
    const { lastIndex } = ack
    const nowMs = this.#clock.nowMs()
    for (const write of this.#writes) {
      if (write.replica !== replica || write.isDurable || lastIndex < write.index) continue
      write.isDurable = true
      this.#record('append', write.isFollowed ? 'server' : 'internal', write.context, write.sinceMs, nowMs, replica)
    }
    this.#dropFinished()
  }

  /** Records the `apply` span on the store that proposed the write. */
  applied(replica: Replica, index: number, { request }: Call, committedMs: number): void {
    if (request.kind !== 'write' || request.trace === undefined || !this.#tracer.isOn) return
    this.#record('apply', 'internal', request.trace, committedMs, this.#clock.nowMs(), replica)
    for (const write of this.#writes) if (write.replica === replica && write.index === index) write.isApplied = true
  }

  /** Records the spans of a completed read: leadership confirmation and data access. */
  read(replica: Replica, { request, arrivedMs }: Call, confirmedMs: number): void {
    if ((request.kind !== 'get' && request.kind !== 'scan') || request.trace === undefined || !this.#tracer.isOn) return
    const { trace, consistency } = request
    if (consistency === 'linearizable') this.#record('read_index', 'internal', trace, arrivedMs, confirmedMs, replica)
    this.#record('read', 'internal', trace, confirmedMs, this.#clock.nowMs(), replica)
  }

  /** Drops writes that have been tracked for too long. */
  sweep(nowMs: number): void {
    if (!this.isIdle) this.#writes = this.#writes.filter(({ sinceMs }) => nowMs - sinceMs < FORGOTTEN_AFTER_MS)
  }

  #add(
    replica: Replica,
    index: number,
    term: number,
    context: TraceContext,
    sinceMs: number,
    isFollowed: boolean,
  ): void {
    if (this.#writes.length >= WRITES_MAX) return
    const write = { replica, index, term, context, sinceMs, isFollowed, sent: new Map(), isDurable: false }
    this.#writes.push({ ...write, isApplied: isFollowed })
  }

  #dropFinished(): void {
    this.#writes = this.#writes.filter(({ isDurable, isApplied, sent }) => !(isDurable && isApplied && sent.size === 0))
  }

  #record(
    name: 'propose' | 'append' | 'apply' | 'read_index' | 'read',
    kind: 'internal' | 'server',
    parent: TraceContext,
    startMs: number,
    endMs: number,
    { group }: Replica,
  ): void {
    const attributes = { 'flotilla.shard': group }
    const context = this.#tracer.child(parent)
    this.#tracer.record({ name, kind, context, parentSpanId: parent.spanId, startMs, endMs, attributes })
  }
}
