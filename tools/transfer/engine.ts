/**
 * The copy-and-follow engine behind `migrate` and `mirror`. It reads a batch of keys on both sides and writes the
 * differences. Batches run one at a time and always read the current value, so no key returns to an older value.
 *
 * Three rules keep it from destroying data:
 * - It writes only keys that `Ownership` grants, conditional on the revision that it read.
 * - It checks the identity of the source between reading and writing.
 * - It counts deletions that the source did not report before it applies any, and rejects a mass deletion.
 */
import type { Key } from '../../shard-map/index.ts'
import { LIMITS } from '../../src/base/index.ts'
import type { BulkResult } from '../../src/client/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { CliError, EXIT, keyOf } from '../cli/index.ts'
import { splitBatches, type Write } from './batches.ts'
import type { ClusterConnection } from './cluster-connection.ts'
import { type Identity, isReplaced } from './identity.ts'
import { isUserKey } from './keys.ts'
import { PageSize } from './page-size.ts'
import { type KeyState, LATER_MS_MAX, limitViolation, planWrite } from './plan.ts'
import { Changes, type Source } from './source.ts'

/** About 200 MiB with short keys. */
const EXPIRING_KEYS_MAX = 1_000_000
/** A key is polled this long before it expires, which covers a restart. Short TTLs are polled after a third. */
const AHEAD_MS = 30_000
const SLOT_MS = 1_000

/** Distinguishes the engine's writes in the target from those of other clients. */
export interface Ownership {
  /** Returns the keys that the engine may write. Rejects to stop the transfer. */
  claim(states: readonly KeyState[]): Promise<readonly KeyState[]>
  /** Sends one batch of writes to keys of the latest claim, and records them as the engine's own. */
  write(writes: readonly Write[]): Promise<readonly BulkResult[]>
}

export interface TransferOptions {
  readonly source: Source
  /** The identity of the source that the data in the target came from. */
  readonly identity: Identity
  readonly target: ClusterConnection
  /** The transferred range of the target. */
  readonly span: KeySpan
  /** Prepended to each source key. */
  readonly addedPrefix: Key
  readonly ownership: Ownership
  readonly isFollowing: boolean
}

/** Which missing keys a batch may delete from the target. */
type MayDelete = (key: Key) => boolean

const BATCH_BYTES = 2 * 1024 * 1024
const IDENTIFY_EVERY_MS = 1_000
const MISSING_SHARE_MAX = 0.5

/**
 * Schedules a re-read of each key shortly before it expires in the target. Renewing an etcd lease or touching a
 * Flotilla key produces no watch event, so polling is the only way to keep such keys alive.
 */
export class ExpirySchedule {
  readonly #keys = new Map<Key, { readonly expiresAtMs: number; readonly slot: number }>()
  /** A timer wheel. A slot may still list keys that have been rescheduled or forgotten. */
  readonly #slots = new Map<number, Key[]>()
  readonly #keysMax: number
  #takenSlot: number

  constructor(nowMs: number, keysMax = EXPIRING_KEYS_MAX) {
    this.#takenSlot = Math.floor(nowMs / SLOT_MS)
    this.#keysMax = keysMax
  }

  expiryOf(key: Key): number | undefined {
    return this.#keys.get(key)?.expiresAtMs
  }

  /** Records when a key expires; undefined forgets the key. Throws `CliError` if there are too many keys. */
  set(key: Key, expiresAtMs: number | undefined, nowMs: number): void {
    if (expiresAtMs === undefined) {
      this.#keys.delete(key)
      return
    }
    const pollMs = Math.max(nowMs + (expiresAtMs - nowMs) / 3, expiresAtMs - AHEAD_MS)
    const wanted = Math.max(this.#takenSlot + 1, Math.floor(pollMs / SLOT_MS))
    const planned = this.#keys.get(key)?.slot ?? 0
    // An early poll is harmless, and keeping it means that a frequently written key occupies only one slot.
    const isPlanned = planned > this.#takenSlot && planned <= wanted
    if (!isPlanned) {
      const keys = this.#slots.get(wanted)
      if (keys === undefined) this.#slots.set(wanted, [key])
      else keys.push(key)
    }
    this.#keys.set(key, { expiresAtMs, slot: isPlanned ? planned : wanted })
    if (this.#keys.size <= this.#keysMax) return
    const message = `the source has more than ${this.#keysMax} keys with a TTL, which one process cannot follow`
    throw new CliError(
      EXIT.failed,
      'INVALID_ARGUMENT',
      message,
      [],
      'run one process for each of several --prefix values',
    )
  }

  /** Returns the keys whose poll is due. */
  take(nowMs: number): readonly Key[] {
    const due: Key[] = []
    while (this.#takenSlot < Math.floor(nowMs / SLOT_MS)) {
      const slot = ++this.#takenSlot
      for (const key of this.#slots.get(slot) ?? []) if (this.#keys.get(key)?.slot === slot) due.push(key)
      this.#slots.delete(slot)
    }
    return due
  }
}

/**
 * Processes keys in batches that adapt to the size of their values.
 *
 * Calls `take` for each batch in order, and halves a batch that is rejected with BATCH_TOO_LARGE.
 */
export async function inParts(
  keys: readonly Key[],
  keysMax: number,
  take: (keys: readonly Key[]) => Promise<void>,
): Promise<void> {
  for (let at = 0; at < keys.length; at += keysMax) {
    const part = keys.slice(at, at + keysMax)
    try {
      await take(part)
    } catch (error) {
      if (!(error instanceof CliError) || error.code !== 'BATCH_TOO_LARGE' || part.length === 1) throw error
      await inParts(part, Math.ceil(part.length / 2), take)
    }
  }
}

export class Transfer {
  /** Source keys visited by comparisons, and the writes that comparisons caused. */
  copied = 0
  differed = 0
  /** Reported changes that have been processed. */
  changes = 0
  /** Values written or deleted. Renewed TTLs do not count. */
  modified = 0
  bytes = 0
  allowsMassDelete = false
  allowsReplacedSource = false
  identity: Identity
  /** Source entries that exceed a limit of Flotilla, with the reason. */
  readonly oversized = new Map<Key, string>()
  readonly #options: TransferOptions
  readonly #expiries: ExpirySchedule
  readonly #batchSize = new PageSize(BATCH_BYTES)
  /** Keys to synchronise in the next step. All keys in this class are target keys. */
  #pending = new Changes()
  #comparison: AsyncGenerator<void> | undefined
  #cursor: string | undefined
  #identifiedMs = Number.NEGATIVE_INFINITY
  /** The source may have been flushed. Nothing is written until an audit has found every key still there. */
  #isSuspect = false

  constructor(options: TransferOptions) {
    this.#options = options
    this.identity = options.identity
    this.#expiries = new ExpirySchedule(this.#nowMs)
  }

  get isComparing(): boolean {
    return this.#comparison !== undefined
  }

  /** Whether keys still have to be synchronised, for example after a failed condition. */
  get hasPending(): boolean {
    return this.#pending.keys.size > 0
  }

  /** The source cursor from which `compare` can resume the running comparison. */
  get cursor(): string | undefined {
    return this.#cursor
  }

  /** Starts a comparison of all keys, which `step` advances. */
  compare(cursor?: string): void {
    this.#cursor = cursor
    this.#comparison = this.#compareAll(cursor)
  }

  /** Synchronises a key in the next step, as if the source had reported a change. */
  refresh(key: Key): void {
    this.#pending.add(key, true)
  }

  /** Returns the expiry time that the key had in the source when the engine last read it. */
  expiryOf(key: Key): number | undefined {
    return this.#expiries.expiryOf(key)
  }

  /** Applies all changes reported so far, and one page of the comparison. Returns whether there was any work. */
  async step(): Promise<boolean> {
    if (this.#nowMs - this.#identifiedMs >= IDENTIFY_EVERY_MS) await this.verifySource()
    await this.#collectChanges()
    for (const key of this.#expiries.take(this.#nowMs)) this.#pending.add(key, false)
    const { keys } = this.#pending
    if (!this.#isSuspect) {
      this.#pending = new Changes()
      await this.#synchronise([...keys.keys()], (key) => keys.get(key) === true)
    }
    const comparison = this.#comparison
    if ((await comparison?.next())?.done === true && comparison === this.#comparison) this.#comparison = undefined
    return keys.size > 0 || comparison !== undefined
  }

  /** Rejects if the source is no longer the database that the transfer started with. */
  async verifySource(): Promise<void> {
    const { source } = this.#options
    const before = this.identity
    const now = await source.identify()
    const wasReplaced = isReplaced(before, now)
    if (wasReplaced && !this.allowsReplacedSource)
      throw dataLoss(`${source.name} was restarted, recreated or rolled back, and may have lost data`)
    // Redis reports no ids while it rejects INFO.
    this.identity = now.ids.length === 0 ? { ...now, ids: before.ids } : now
    this.#identifiedMs = this.#nowMs
    if (!wasReplaced && now.flushes === before.flushes) return
    this.#isSuspect = !this.allowsMassDelete
    this.compare()
  }

  async #collectChanges(): Promise<void> {
    const { source, addedPrefix, isFollowing } = this.#options
    if (!isFollowing) return
    const { keys, hasGap } = await source.changes()
    for (const [key, mayBeDeletion] of keys) this.#pending.add(addedPrefix + key, mayBeDeletion)
    this.changes += keys.size
    if (hasGap) this.compare()
  }

  async *#compareAll(from: string | undefined): AsyncGenerator<void> {
    const { source, addedPrefix } = this.#options
    const self = this.#comparison
    const missing = yield* this.#audit()
    // A gap or a flush has started a newer comparison.
    if (self !== this.#comparison) return
    this.#isSuspect = false
    this.differed += (await this.#synchronise(missing, () => true)).written
    let cursor = from
    do {
      yield
      const { keys, next } = await source.list(cursor)
      const names = [...new Set(keys)].map((key) => addedPrefix + key)
      const { found, written } = await this.#synchronise(names, () => false)
      this.copied += found
      this.differed += written
      cursor = next
      if (self === this.#comparison) this.#cursor = cursor
    } while (cursor !== undefined)
  }

  /** Returns the owned keys that the source no longer has. Rejects if deleting them would be a mass deletion. */
  async *#audit(): AsyncGenerator<void, Key[]> {
    const { source, target, span } = this.#options
    const missing: Key[] = []
    let owned = 0
    for await (const { items } of target.scanKeys(span)) {
      await this.#inBatches(items.map(keyOf).filter(isUserKey), async (states) => {
        owned += states.length
        for (const state of states) if (state.source === undefined) missing.push(state.key)
      })
      yield
    }
    if (this.allowsMassDelete) return missing
    // Keys that have expired, or whose deletion was reported during the audit, are no sign of data loss.
    await this.#collectChanges()
    let lost = 0
    const unreported = missing.filter((key) => this.#pending.keys.get(key) !== true)
    await this.#inBatches(unreported, async (states) => {
      for (const state of states) if (isLost(state, this.#nowMs)) lost++
    })
    if (lost <= (this.#isSuspect ? 0 : owned * MISSING_SHARE_MAX)) return missing
    throw dataLoss(`${lost} of ${owned} copied keys have disappeared from ${source.name} without a reported deletion`)
  }

  async #synchronise(keys: readonly Key[], mayDelete: MayDelete): Promise<{ found: number; written: number }> {
    const { source, isFollowing } = this.#options
    const mayBeRenewed = isFollowing && source.renewsSilently
    const total = { found: 0, written: 0 }
    await this.#inBatches(keys, async (states) => {
      const nowMs = this.#nowMs
      const writes: Write[] = []
      for (const state of states) {
        if (mayBeRenewed) this.#expiries.set(state.key, state.source?.expiresAtMs, nowMs)
        if (state.source !== undefined) total.found++
        else if (!mayDelete(state.key)) continue
        const write = planWrite(state, nowMs, mayBeRenewed)
        if (write !== undefined) writes.push(write)
      }
      total.written += await this.#write(writes, mayDelete)
    })
    return total
  }

  async #write(writes: readonly Write[], mayDelete: MayDelete): Promise<number> {
    if (writes.length > 0) await this.verifySource()
    let written = 0
    for (const batch of splitBatches(writes)) {
      const results = this.#isSuspect ? [] : await this.#options.ownership.write(batch)
      for (const [index, write] of batch.entries()) {
        const result = results[index]
        if (result?.ok !== true || result.found === false) this.#pending.add(write.key, mayDelete(write.key))
        else {
          written++
          if (write.kind !== 'touch') this.modified++
          if (write.kind === 'put') this.bytes += write.value.length
        }
      }
    }
    return written
  }

  /** Reads the keys on both sides, and passes those that the engine may write to `visit`. */
  async #inBatches(keys: readonly Key[], visit: (states: readonly KeyState[]) => Promise<void>): Promise<void> {
    const { ownership, target } = this.#options
    for (let index = 0; index < keys.length;) {
      target.interrupted()
      const batch = keys.slice(index, index + this.#batchSize.keys)
      index += batch.length
      await inParts(batch, batch.length, async (part) => visit(await ownership.claim(await this.#read(part))))
    }
  }

  async #read(keys: readonly Key[]): Promise<KeyState[]> {
    const { source, target, addedPrefix } = this.#options
    const entries = await source.read(keys.map((key) => key.slice(addedPrefix.length)))
    this.#batchSize.learn(keys.map((key, index) => ({ key, value: entries[index]?.value })))
    const storable = keys.flatMap((key, index) => {
      const entry = entries[index]
      const violation = entry && limitViolation(key, entry)
      if (violation === undefined) this.oversized.delete(key)
      else this.oversized.set(key, violation)
      if (entry === undefined) this.#expiries.set(key, undefined, this.#nowMs)
      return violation === undefined && key !== '' && key.length <= LIMITS.keyBytesMax ? [{ key, source: entry }] : []
    })
    const existing = await target.read(storable.map(({ key }) => key))
    return storable.map((state, index) => ({ ...state, target: existing[index] }))
  }

  get #nowMs(): number {
    return this.#options.target.session.context.clock.nowMs()
  }
}

function isLost({ source, target }: KeyState, nowMs: number): boolean {
  if (source !== undefined || target === undefined) return false
  return target.expiresAtMs === undefined || target.expiresAtMs > nowMs + LATER_MS_MAX
}

/** The source may have lost data. Each command adds the flag that overrides this error. */
export class SourceDataLoss extends CliError {}

function dataLoss(reason: string): CliError {
  return new SourceDataLoss(EXIT.precondition, 'PRECONDITION_FAILED', `${reason}; stopped to protect the copied keys`)
}
