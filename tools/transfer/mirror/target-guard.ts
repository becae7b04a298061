/**
 * Detects writes by other clients in the mirror's target. It follows the target's changes, and each must have the
 * revision of one of the mirror's own writes.
 *
 * Before each batch, the mirror waits for the events of the previous one and records the new keys in its checkpoint. A
 * successor can therefore attribute every change, wherever its predecessor stopped.
 */

import { createHash } from 'node:crypto'
import type { Key } from '../../../shard-map/index.ts'
import { sleep } from '../../../src/base/index.ts'
import type { BulkResult } from '../../../src/client/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { tokenCoverage } from '../../../src/router/index.ts'
import { CliError, displayKey, EXIT, keyOf } from '../../cli/index.ts'
import type { Write } from '../batches.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { type KeyChange, KeyStream } from '../key-stream.ts'
import { isClientKey } from '../keys.ts'
import { REPLACE_HINT } from './take-target.ts'

export interface GuardOptions {
  readonly target: ClusterConnection
  readonly span: KeySpan
  /** The key may differ from the source: it expired in the target, or the previous process wrote it. */
  readonly onStale: (key: Key) => void
}

const POLL_MS = 5
/** Events normally arrive within milliseconds. After this time, the stream reconnects. */
const SILENT_MS = 2_000
/** The longest delay of a write that the previous process sent before it died. */
const LATE_MS = 30_000
const HASH_CHARS = 8

/** The short form of a key in the checkpoint, which could not hold a batch of full keys. */
export function keyDigest(key: Key): string {
  return createHash('sha256').update(key, 'latin1').digest('base64url').slice(0, HASH_CHARS)
}

export class TargetGuard {
  readonly #options: GuardOptions
  /** The revision of each own write whose event has not arrived. */
  readonly #own = new Map<Key, number>()
  /** Events that match no own write yet, by revision and key. */
  readonly #unexplained = new Map<string, Key>()
  /** The key digests of the previous process's last batch. */
  #inherited: ReadonlySet<string> = new Set()
  #inheritedUntilMs = 0
  #stream: KeyStream
  #position: string | undefined

  constructor(options: GuardOptions) {
    this.#options = options
    this.#stream = this.#newStream()
  }

  /** The resume token up to which all changes were the mirror's own. */
  get position(): string | undefined {
    // This also holds for a stream that has ended.
    if (this.#unexplained.size === 0) this.#position = this.#stream.position
    return this.#position
  }

  /** Whether `position` covers all writes of this process. */
  get isSettled(): boolean {
    return this.#own.size + this.#unexplained.size === 0
  }

  /** Starts guarding at the present. */
  async begin(): Promise<void> {
    await this.#stream.open(undefined)
    await this.settle()
  }

  /** Resumes from a checkpoint. Rejects if another client has written since. */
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

  /** Checks all changes up to the time of this call. */
  async renew(): Promise<void> {
    await this.#stream.renew()
    await this.settle()
  }

  /** Waits for the events of all own writes. Rejects if another client has written. */
  async settle(): Promise<void> {
    let sinceMs = this.#nowMs
    let isRenewed = false
    while (this.#own.size > 0 && !this.#stream.isCompacted) {
      this.#stream.check()
      this.#options.target.interrupted()
      await sleep(this.#options.target.session.context.clock, POLL_MS)
      // An event that preceded its response and was attributed to the previous process does not arrive again.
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

  /** Throws if a foreign write has been seen. Must not be called while a write is in flight. */
  check(): void {
    this.#stream.check()
    const [key] = this.#unexplained.values()
    if (key !== undefined) throw foreignWrite(key)
  }

  /** Records the mirror's own writes. */
  wrote(writes: readonly Write[], results: readonly BulkResult[]): void {
    for (const [index, { kind, key }] of writes.entries()) {
      const result = results[index]
      if (result?.ok !== true) continue
      const { revision, deleted } = result
      // A touch, or the deletion of a missing key, produces no event.
      if (revision === undefined || deleted === 0 || kind === 'touch') continue
      if (!this.#unexplained.delete(`${revision} ${key}`)) this.#own.set(key, revision)
    }
  }

  #newStream(): KeyStream {
    return new KeyStream(this.#options.target, this.#options.span, (change) => {
      if (!change.isTouch) this.#onChange(change)
    })
  }

  #onChange({ key, revision, isExpired }: KeyChange): void {
    if (isExpired) {
      this.#options.onStale(key)
      // The key is gone, so an earlier foreign write can no longer be lost.
      for (const [event, changed] of this.#unexplained) if (changed === key) this.#unexplained.delete(event)
    } else if (revision !== this.#own.get(key)) this.#classify(key, revision)
    this.#confirm(key, revision)
  }

  /** The response to an own write may arrive after its event. */
  #classify(key: Key, revision: number): void {
    if (!isClientKey(key)) return
    if (this.#nowMs < this.#inheritedUntilMs && this.#inherited.has(keyDigest(key))) this.#options.onStale(key)
    else this.#unexplained.set(`${revision} ${key}`, key)
  }

  #confirm(key: Key, revision: number): void {
    if (revision >= (this.#own.get(key) ?? Number.POSITIVE_INFINITY)) this.#own.delete(key)
  }

  /** The target has lost its change history, so foreign puts are detected by the revisions of its keys. */
  async #recoverFromCompaction(): Promise<void> {
    const { target, span } = this.#options
    const isCovered = tokenCoverage(span, this.position ?? '')
    // `position` is not read until the scan has finished.
    this.#stream = this.#newStream()
    await this.#stream.open(undefined)
    for await (const { items } of target.scanKeys(span)) {
      target.interrupted()
      for (const item of items) {
        const key = keyOf(item)
        if (isCovered(key, item.revision)) continue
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
