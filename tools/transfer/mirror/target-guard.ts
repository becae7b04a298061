/**
 * Notices what somebody else writes in the target, by watching it: each change there must be one that the mirror has written itself. So writers that have moved to the target, or were never stopped there, lose nothing:
 * the mirror ends instead of writing over what is theirs.
 *
 * Before each write everything before it was heard, and the mirror notes what it is about to write. So the next process knows what the last one has written, wherever that ended.
 */
import { createHash } from 'node:crypto'
import type { Key } from '../../../shard-map/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { tokenCoverage } from '../../../src/router/index.ts'
import { CliError, EXIT } from '../../cli/index.ts'
import { pause } from '../../cli/retry.ts'
import type { OpResult } from '../batches.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { type KeyChange, KeyStream } from '../key-stream.ts'
import { displayKey, isUserKey, keyOf } from '../keys.ts'
import type { Write } from '../plan.ts'
import { REPLACE_HINT } from './take-target.ts'

export interface GuardOptions {
  readonly target: ClusterConnection
  readonly span: KeySpan
  /** The target may not have what the source has: a key was due there, or the last write of a process that died came late. */
  readonly onStale: (key: Key) => void
}

const POLL_MS = 5
/** A change is told within milliseconds; a connection that does not is dead. */
const SILENT_MS = 2_000
/** What a process had sent when it died may take so long to arrive. */
const LATE_MS = 30_000
const HASH_CHARS = 8

/** How a note names keys that are about to be written: those themselves may be too long for it. */
export function keyDigest(key: Key): string {
  return createHash('sha256').update(key, 'latin1').digest('base64url').slice(0, HASH_CHARS)
}

export class TargetGuard {
  readonly #options: GuardOptions
  /** Written by this process and not heard of yet: the revisions. */
  readonly #own = new Map<Key, number>()
  /** Changes that nobody has explained yet: the revisions. */
  readonly #unexplained = new Map<Key, number>()
  /** What the process before this one was about to write. */
  #inherited: ReadonlySet<string> = new Set()
  #inheritedUntilMs = 0
  #stream: KeyStream
  #position: string | undefined

  constructor(options: GuardOptions) {
    this.#options = options
    this.#stream = this.#newStream()
  }

  /** Up to here everything was the mirror's own: where the next process goes on. */
  get position(): string | undefined {
    // Also that of a stream that has ended: up to there it has told everything.
    if (this.#unexplained.size === 0) this.#position = this.#stream.position
    return this.#position
  }

  /** Whether all that this process has written lies before the position. */
  get isSettled(): boolean {
    return this.#own.size + this.#unexplained.size === 0
  }

  /** From now on. */
  async begin(): Promise<void> {
    await this.#stream.open(undefined)
    await this.settle()
  }

  /** From where the process before this one was, which was about to write `inherited`. Rejects with CliError when somebody else has written since. */
  async resume(from: string, inherited: readonly string[]): Promise<void> {
    this.#inherited = new Set(inherited)
    this.#inheritedUntilMs = this.#nowMs + LATE_MS
    this.#position = from
    await this.#stream.open(from)
    await this.settle()
  }

  close(): void {
    this.#stream.close()
  }

  /** Hears of everything up to a moment after this call, and judges it. */
  async renew(): Promise<void> {
    await this.#stream.renew()
    await this.settle()
  }

  /** Resolves when all that this process has written was heard, and nobody else has written anything. Rejects with CliError when somebody has. */
  async settle(): Promise<void> {
    let sinceMs = this.#nowMs
    let isRenewed = false
    while (this.#own.size > 0 && !this.#stream.isCompacted) {
      this.#stream.check()
      this.#options.target.interrupted()
      await pause(this.#options.target.session.context, POLL_MS)
      // A change that was told before its answer came, and counted as one of the process before, is not told again.
      if (isRenewed && this.#stream.isCurrent) {
        this.check()
        this.#own.clear()
      }
      if (this.#nowMs - sinceMs < SILENT_MS) continue
      this.#stream.reconnect()
      isRenewed = true
      sinceMs = this.#nowMs
    }
    this.check()
    if (this.#stream.isCompacted) await this.#recoverFromCompaction()
  }

  /** The same as far as it is known now. Only while nothing is being written. */
  check(): void {
    this.#stream.check()
    for (const [key, revision] of this.#unexplained) {
      if (revision > (this.#own.get(key) ?? 0)) throw foreignWrite(key)
      this.#unexplained.delete(key)
      this.#confirm(key, revision)
    }
  }

  /** The mirror itself has written this. */
  wrote(writes: readonly Write[], results: readonly OpResult[]): void {
    for (const [place, write] of writes.entries()) {
      const { revision, deleted } = results[place] ?? {}
      // A delete that finds nothing changes nothing, and neither does another lifetime.
      if (revision === undefined || deleted === 0 || write.op === 'touch') continue
      const key = keyOf(write)
      this.#own.set(key, revision)
      const heard = this.#unexplained.get(key)
      if (heard === undefined || heard > revision) continue
      this.#unexplained.delete(key)
      this.#confirm(key, heard)
    }
  }

  #newStream(): KeyStream {
    return new KeyStream(this.#options.target, this.#options.span, (change) => this.#onChange(change))
  }

  #onChange({ key, revision, isExpired }: KeyChange): void {
    if (isExpired) {
      this.#options.onStale(key)
      // Wherever it came from, there is nothing left to lose.
      this.#unexplained.delete(key)
    } else if (revision > (this.#own.get(key) ?? 0)) this.#classify(key, revision)
    this.#confirm(key, revision)
  }

  /** The answer to the write may still be on its way. */
  #classify(key: Key, revision: number): void {
    if (this.#nowMs < this.#inheritedUntilMs && this.#inherited.has(keyDigest(key))) this.#options.onStale(key)
    else this.#unexplained.set(key, revision)
  }

  #confirm(key: Key, revision: number): void {
    if (revision >= (this.#own.get(key) ?? Number.POSITIVE_INFINITY)) this.#own.delete(key)
  }

  /** The target does not know any more what has changed: its stores have all started again, or it is long ago. But each key says with its revision when it was written. */
  async #recoverFromCompaction(): Promise<void> {
    const { target, span } = this.#options
    const wasHeard = tokenCoverage(span, this.position ?? '')
    // Nothing asks for the position before this has ended.
    this.#stream = this.#newStream()
    await this.#stream.open(undefined)
    for await (const { items } of target.scanKeys(span)) {
      target.interrupted()
      for (const item of items) {
        const key = keyOf(item)
        if (!isUserKey(key) || wasHeard(key, item.revision)) continue
        if (item.revision > (this.#own.get(key) ?? 0)) this.#classify(key, item.revision)
      }
    }
    this.#own.clear()
    this.check()
  }

  get #nowMs(): number {
    return this.#options.target.session.context.clock.nowMs()
  }
}

function foreignWrite(key: Key): CliError {
  const message = `another client has written ${displayKey(key)} in the target; the mirror stopped to protect that write`
  return new CliError(EXIT.precondition, 'PRECONDITION_FAILED', message, [REPLACE_HINT])
}
