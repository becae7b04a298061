/** A store's copy of the audit log, which it saves and exchanges with the other stores. */
import {
  alignedDelayMs,
  type Clock,
  type EventSink,
  isClusterChange,
  present,
  type Timer,
} from '../../../base/index.ts'
import { callStore, type Reply } from '../../../protocol/index.ts'
import type { SmallRecord } from '../../../storage/index.ts'
import type { Call } from '../../../store/index.ts'
import type { Transport } from '../../../transport/index.ts'
import { deletedBy, deletionOf } from './deletion.ts'
import { type Cursor, parseChanges, parseContents, parseQuery, parseReply } from './documents.ts'
import { type Change, type Contents, type Entry, eventOf, mayHaveDeleted } from './entry.ts'
import { AuditRecorder } from './recorder.ts'
import { AuditTable, recordRestore } from './table.ts'

/** The shortest intervals between pushes and between writes of the file. A change after a pause is not delayed. */
const PUSH_MS = 100
const SAVE_MS = 1_000
/** The interval of retries, and of passing on the entries of other stores. */
const REPAIR_MS = 5_000
const EXCHANGE_TIMEOUT_MS = 500

interface Peer {
  /** The local sequence number that it has acknowledged. */
  sent: number
  received: Cursor
  hasFailed: boolean
  exchange: Promise<void> | undefined
}

interface AuditLogOptions {
  readonly store: string
  readonly clock: Clock
  readonly events: EventSink
  readonly transport: Transport
  /** Undefined for in-memory storage. */
  readonly file: SmallRecord | undefined
  /** The other stores of the cluster. */
  readonly peers: () => readonly string[]
}

export class AuditLog {
  readonly #options: AuditLogOptions
  readonly #instance: string
  readonly #table = new AuditTable()
  readonly #recorder: AuditRecorder
  readonly #peers = new Map<string, Peer>()
  /** The sequence numbers of the last change by this store, and of the last one in the file. */
  #recorded = 0
  #saved: number
  /** See `versionsOf`. */
  #savedVersions: string
  /** The start times, by id, of the entries that had only unresolved requests at the last save. */
  #unresolved = new Map<string, number>()
  #saving: Promise<void> | undefined
  #hasSaveFailed = false
  #pushTimer: Timer | undefined
  #saveTimer: Timer | undefined
  #repairTimer: Timer | undefined
  #repairs = 0
  #isClosed = false

  constructor(options: AuditLogOptions) {
    this.#options = options
    this.#instance = `${options.store}-${Math.floor(options.clock.wallMs()).toString(36)}`
    const onChange = (): void => this.#publish()
    this.#recorder = new AuditRecorder({ ...options, instance: this.#instance, table: this.#table, onChange })
    // The other stores replace a copy that is unreadable.
    const stored = parseContents(JSON.parse(options.file?.read() ?? 'null'))
    if (stored !== undefined) this.#table.merge(stored)
    this.#saved = this.#table.sequence
    const contents = this.#table.changesAfter(0)
    this.#savedVersions = versionsOf(contents)
    this.#unresolved = unresolvedOf(contents.entries)
    this.#changed()
  }

  /** See `StoreOptions.auditDelete`. */
  readonly observe = ({ request, caller }: Call): Call['onReply'] => {
    const deletion = deletionOf(request, caller ?? this.#options.store)
    if (deletion === undefined) return undefined
    const end = this.#recorder.begin(deletion)
    return (reply) => end(deletedBy(reply))
  }

  /** Takes this process's events of the types `CLUSTER_CHANGE_TYPES`. */
  readonly record = (events: readonly Change[]): void => {
    // Parsing cuts long texts, as it does for the other stores.
    this.#table.changes.merge(present(parseChanges({ changes: events.filter(isClusterChange) }), 'valid events'))
    this.#publish()
  }

  /** Serves a store's exchange, or a gateway's report or listing. Resolves with undefined if the query is invalid. */
  async query(query: unknown): Promise<object | undefined> {
    const data = parseQuery(query)
    if (data === undefined) return undefined
    const table = this.#table
    if ('contents' in data) {
      const contents = table.changesAfter(data.after.instance === this.#instance ? data.after.sequence : 0)
      table.merge(data.contents)
      this.#changed()
      return { contents, cursor: { instance: this.#instance, sequence: table.sequence } }
    }
    if ('restore' in data) {
      recordRestore(table, data.restore, this.#options.store, this.#options.clock.wallMs())
      this.#publish()
      return {}
    }
    if ('changes' in data) {
      this.record(data.changes)
      return {}
    }
    await this.#synchronise(this.#options.peers())
    const records = table
      .records()
      .filter(({ total }) => mayHaveDeleted(total) && data.types.includes(total.type) && total.endedMs >= data.sinceMs)
      .filter(({ entries }) => data.stores.every((store) => entries.some((entry) => entry.store === store)))
      .slice(0, data.limit)
      .map(({ total }) => {
        const event = eventOf(total)
        return { id: total.id, ts: event.data.startedAt, level: 'info', store: total.store, ...event }
      })
    const { changes, discardedChanges } = table.changes.after(0)
    const selected = changes.filter(({ type, ts }) => data.types.includes(type) && Date.parse(ts) >= data.sinceMs)
    return { records, discardedMs: table.discardedMs, changes: selected, discardedChanges }
  }

  /** Call it after the store has stopped, and before the transport closes. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const timer of [this.#pushTimer, this.#saveTimer, this.#repairTimer]) timer?.cancel()
    await this.#synchronise(this.#options.peers().filter((id) => this.#peer(id).sent < this.#recorded))
    this.#recorder.close()
    await this.#saving
    await this.#save()
  }

  #publish(): void {
    this.#recorded = this.#table.sequence
    this.#push()
    this.#changed()
  }

  #changed(): void {
    if (this.#isClosed || this.#table.sequence === 0) return
    const { clock } = this.#options
    this.#repairTimer ??= clock.after(alignedDelayMs(clock, REPAIR_MS), () => this.#repair())
    if (this.#saveTimer !== undefined || this.#saved === this.#table.sequence) return
    this.#saving ??= this.#save().finally(() => {
      this.#saving = undefined
    })
    this.#saveTimer = clock.after(SAVE_MS, () => {
      this.#saveTimer = undefined
      this.#changed()
    })
  }

  /** Deletes that remove nothing cause no write, unless they are still unresolved at the next save. */
  async #save(): Promise<void> {
    const { sequence } = this.#table
    if (sequence === this.#saved) return
    const contents = this.#table.changesAfter(0)
    const unresolved = unresolvedOf(contents.entries)
    const entries = contents.entries.filter(
      ({ id, startedMs }) => this.#isClosed || !unresolved.has(id) || this.#unresolved.get(id) === startedMs,
    )
    this.#unresolved = unresolved
    const versions = versionsOf({ ...contents, entries })
    try {
      if (versions !== this.#savedVersions) await this.#options.file?.write(JSON.stringify({ ...contents, entries }))
      this.#savedVersions = versions
      if (entries.length === contents.entries.length) this.#saved = sequence
      this.#hasSaveFailed = false
    } catch (error) {
      // The entries stay in memory, and the write is retried.
      if (!this.#hasSaveFailed)
        this.#options.events.emit({ type: 'event_output_failed', data: { output: 'audit', error: String(error) } })
      this.#hasSaveFailed = true
    }
  }

  #push(): void {
    if (this.#isClosed || this.#pushTimer !== undefined) return
    const behind = this.#options.peers().filter((id) => {
      const { hasFailed, sent } = this.#peer(id)
      return !hasFailed && sent < this.#recorded
    })
    if (behind.length === 0) return
    for (const id of behind) void this.#exchange(id)
    this.#pushTimer = this.#options.clock.after(PUSH_MS, () => {
      this.#pushTimer = undefined
      this.#push()
    })
  }

  /** Also contacts one up-to-date store in turn, because it may have restarted without its copy. */
  #repair(): void {
    const peers = this.#options.peers()
    const probed = peers[this.#repairs++ % peers.length]
    for (const id of peers) if (id === probed || this.#peer(id).sent < this.#table.sequence) void this.#exchange(id)
    this.#repairTimer = undefined
    this.#changed()
  }

  /** Exchanges all changes up to now with those of `peers` that respond. */
  async #synchronise(peers: readonly string[]): Promise<void> {
    await Promise.all(
      peers.map(async (id) => {
        const peer = this.#peer(id)
        // A running exchange may miss the latest changes, and one after a failure sends none.
        if (peer.exchange !== undefined || peer.hasFailed) await this.#exchange(id)
        if (!peer.hasFailed) await this.#exchange(id)
      }),
    )
  }

  /** Sends and receives the changes since the last exchange, or joins the running one. Never rejects. */
  #exchange(id: string): Promise<void> {
    const peer = this.#peer(id)
    if (peer.exchange !== undefined) return peer.exchange
    const { transport } = this.#options
    const { sequence } = this.#table
    // A store that is down is sent no entries until it responds.
    const contents = this.#table.changesAfter(peer.hasFailed ? sequence : peer.sent)
    const request = { kind: 'recall', what: 'audit', query: { contents, after: peer.received } } as const
    peer.exchange = new Promise((resolve) =>
      callStore(transport, id, request, EXCHANGE_TIMEOUT_MS, (reply) => {
        this.#receive(peer, reply, peer.hasFailed ? peer.sent : sequence)
        resolve()
      }),
    )
    transport.flush()
    return peer.exchange
  }

  #receive(peer: Peer, reply: Reply | undefined, sent: number): void {
    const data = parseReply(reply?.kind === 'recall' ? reply.document : undefined)
    peer.exchange = undefined
    peer.hasFailed = data === undefined
    if (data === undefined) return
    const hasRestarted = peer.sent > 0 && data.cursor.instance !== peer.received.instance
    peer.sent = hasRestarted ? 0 : sent
    peer.received = data.cursor
    this.#table.merge(data.contents)
    this.#push()
    this.#changed()
  }

  #peer(id: string): Peer {
    const peer = this.#peers.get(id) ?? {
      sent: 0,
      received: { instance: '', sequence: 0 },
      hasFailed: false,
      exchange: undefined,
    }
    this.#peers.set(id, peer)
    return peer
  }
}

/** Identifies the state of the entries and changes that are listed. */
function versionsOf({ entries, changes }: Contents): string {
  const versions = entries.filter(mayHaveDeleted).map(({ id, version }) => [id, version])
  return JSON.stringify([versions, changes?.map(({ id }) => id)])
}

function unresolvedOf(entries: readonly Entry[]): Map<string, number> {
  const matches = entries.filter(({ deleted, unresolved }) => deleted === 0 && unresolved > 0)
  return new Map(matches.map(({ id, startedMs }) => [id, startedMs]))
}
