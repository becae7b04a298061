/**
 * Per-key ownership for migrations, during which writers move to the target. Once another client puts, deletes or
 * touches a key in the target, the migration never writes it again. If the source changes too, the key is a conflict.
 */
import { hash, randomUUID } from 'node:crypto'
import type { Key } from '../../../shard-map/index.ts'
import { present } from '../../../src/base/index.ts'
import type { BulkResult } from '../../../src/client/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { keyOf } from '../../cli/index.ts'
import type { Write } from '../batches.ts'
import { type ClusterConnection, expiryTime } from '../cluster-connection.ts'
import type { Ownership } from '../engine.ts'
import type { KeyState, TargetEntry } from '../plan.ts'
import type { Entry } from '../source.ts'
import type { KeyRecord, Ledger } from './ledger.ts'

/** TTLs are reported in whole seconds, and the cluster's clock may fall behind during elections. */
const EXPIRY_TOLERANCE_MS = 5_000
/** A source reports an expiry time up to this much too late. */
const SOURCE_ROUNDING_MS = 1_500

export class KeyOwnership implements Ownership {
  /** Keys that changed on both sides and differ. */
  readonly conflicts = new Set<Key>()
  /** Of the current comparison: source keys, keys only in the target, and source keys changed only in the target. */
  counts = { keys: 0, others: 0, kept: 0 }
  readonly #ledger: Ledger
  readonly #target: ClusterConnection
  /** Converts monotonic time to the ledger's wall-clock time. */
  readonly #wallOffsetMs: number
  readonly #claimed = new Map<Key, { readonly record: KeyRecord; readonly source: Entry | undefined }>()
  #comparison = ''

  constructor(ledger: Ledger, target: ClusterConnection) {
    const { clock } = target.session.context
    this.#ledger = ledger
    this.#target = target
    this.#wallOffsetMs = clock.wallMs() - clock.nowMs()
  }

  /** Allows the migration to replace the keys that the target has now. */
  async adoptExisting(span: KeySpan): Promise<void> {
    for await (const { items } of this.#target.scanKeys(span)) {
      const records = items.map((item): [Key, KeyRecord] => {
        const latestMs = expiryTime(item.expiresIn, this.#wallMs)
        const expiry = latestMs === undefined ? undefined : ([latestMs - SOURCE_ROUNDING_MS, latestMs] as const)
        return [keyOf(item), { owner: 'replaceable', revision: item.revision, expiry }]
      })
      await this.#ledger.write(records)
    }
  }

  startCounting(): void {
    this.#comparison = randomUUID().slice(0, 8)
    this.counts = { keys: 0, others: 0, kept: 0 }
  }

  async claim(states: readonly KeyState[]): Promise<readonly KeyState[]> {
    const records = await this.#ledger.read(states.map(({ key }) => key))
    this.#claimed.clear()
    const updated = states.map((state, index): [Key, KeyRecord] => {
      const record = records[index] ?? { owner: 'migration', revision: 0 }
      if (this.#reconcile(state, record)) this.#claimed.set(state.key, { record, source: state.source })
      return [state.key, record]
    })
    await this.#ledger.write(updated)
    return states.filter(({ key }) => this.#claimed.has(key))
  }

  async write(writes: readonly Write[]): Promise<readonly BulkResult[]> {
    const sentMs = this.#wallMs
    const results = await this.#target.write(writes)
    const records = writes.flatMap((write, index): [Key, KeyRecord][] => {
      const result = present(results[index], 'the result of a write')
      if (!result.ok || result.found === false) return []
      const { revision = 0 } = result
      const { key } = write
      const { record, source } = present(this.#claimed.get(key), 'the claim of a written key')
      const ttl = write.kind === 'delete' ? undefined : write.ttlSeconds
      const expiry = ttl === undefined ? undefined : ([sentMs + ttl * 1000, this.#wallMs + ttl * 1000] as const)
      const written = { revision: write.kind === 'delete' ? 0 : revision, expiry, digest: digestOf(source) }
      return [[key, { ...record, owner: 'migration', ...written }]]
    })
    await this.#ledger.write(records)
    return results
  }

  /** Updates the record from the state of both sides, and returns whether the migration may write the key. */
  #reconcile({ key, source, target }: KeyState, record: KeyRecord): boolean {
    if (!this.#isUnchanged(target, record)) record.owner = 'other'
    const digest = digestOf(source)
    const isEqual = source === undefined || target === undefined ? source === target : source.value.equals(target.value)
    if (isEqual) record.digest = digest
    if (isEqual && record.owner === 'replaceable') record.owner = 'migration'
    if (source !== undefined) record.sourceExpiryMs = source.expiresAtMs && source.expiresAtMs + this.#wallOffsetMs
    const { owner, sourceExpiryMs = Number.POSITIVE_INFINITY } = record
    const hasExpired = source === undefined && this.#wallMs >= sourceExpiryMs - SOURCE_ROUNDING_MS

    const isConflict = owner === 'other' && digest !== record.digest && !hasExpired
    if (isConflict) this.conflicts.add(key)
    else this.conflicts.delete(key)
    if (record.comparison !== this.#comparison) {
      record.comparison = this.#comparison
      if (source !== undefined) this.counts.keys++
      if (source === undefined && target !== undefined && owner !== 'migration') this.counts.others++
      if (source !== undefined && owner === 'other' && !isEqual && !isConflict) this.counts.kept++
    }
    if (source !== undefined) return owner !== 'other'
    // The copy of an expired key expires by itself. Deleting it could undo a renewal that is within the tolerance.
    return owner === 'migration' && !(hasExpired && target?.expiresAtMs !== undefined)
  }

  #isUnchanged(target: TargetEntry | undefined, { revision, expiry }: KeyRecord): boolean {
    if (target === undefined) return revision === 0 || (expiry !== undefined && this.#wallMs >= expiry[0])
    if (target.revision !== revision) return false
    // A touch changes the TTL but not the revision.
    if (target.expiresAtMs === undefined || expiry === undefined) return target.expiresAtMs === expiry
    const actualMs = target.expiresAtMs + this.#wallOffsetMs
    const latestMs = Math.max(expiry[1], this.#wallMs)
    return actualMs >= expiry[0] - EXPIRY_TOLERANCE_MS && actualMs <= latestMs + EXPIRY_TOLERANCE_MS
  }

  get #wallMs(): number {
    return this.#target.session.context.clock.nowMs() + this.#wallOffsetMs
  }
}

function digestOf(entry: Entry | undefined): string | undefined {
  return entry && hash('sha256', entry.value, 'base64').slice(0, 22)
}
