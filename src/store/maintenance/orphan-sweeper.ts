/**
 * Sweeps up orphaned cross-shard transactions. A coordinator normally resolves its locks within milliseconds. If it
 * crashes or is unreachable, this class finds the old locks in locally led shards and passes them to the local router's
 * lock resolver, which contacts the other shards.
 */

import { isMetadataRow, METADATA_TXN_RECORD, metadataKindOf } from '../../base/index.ts'
import { attemptOfRow, decodeTransactionRecord, type KvExpiry } from '../../machine/index.ts'
import type { CommittedParticipant, LockResolver } from '../../protocol/index.ts'
import type { Replica } from '../replica/replica.ts'
import type { StoreService } from '../service.ts'
import type { StoreContext } from '../store-context.ts'
import { isFullScanRound } from '../turn/recently-active.ts'

const INTERVAL_MS = 500
/** A live coordinator resolves its locks well within this time. */
const ABANDONED_MS = 1_000
/**
 * Retry interval for expired transaction records. A participant still unresolved by then has probably lost its quorum.
 */
const RECHECK_MS = 10_000

export class OrphanSweeper implements StoreService {
  readonly #store: StoreContext
  /** The local router's lock resolver; undefined until the router exists. */
  lockResolver: LockResolver | undefined
  /** When each lock holder was first seen in a locally led shard. */
  #since = new Map<string, number>()
  /** Transaction records that are still needed, and when to check each again. */
  readonly #retained = new Map<string, number>()
  #sweptMs = Number.NEGATIVE_INFINITY
  #round = 0
  /** Replicas that had locks in the last sweep. They must be revisited even if they are idle. */
  #locked: Replica[] = []

  constructor(store: StoreContext) {
    this.#store = store
  }

  /** Called several times a second. */
  sweep(nowMs: number): void {
    const { loop, replicas } = this.#store
    if (nowMs - this.#sweptMs < INTERVAL_MS) return
    this.#sweptMs = nowMs
    const since = new Map<string, number>()
    const candidates = isFullScanRound(this.#round++, replicas.size)
      ? replicas.values()
      : new Set([...this.#locked, ...loop.recentlyActive.all])
    this.#locked = []
    for (const replica of candidates) {
      const { isLeader, isRetired, machine } = replica
      if (!isLeader || isRetired || machine.locks === undefined) continue
      this.#locked.push(replica)
      for (const lock of machine.locks.all) {
        const { id, part, number } = lock.holder
        const name = `${id}${part}/${number}`
        const firstMs = this.#since.get(name) ?? nowMs
        since.set(name, firstMs)
        if (nowMs - firstMs >= ABANDONED_MS) this.lockResolver?.settle(lock)
      }
    }
    this.#since = since
  }

  /**
   * Filters expired rows down to those that may be deleted. A committed transaction record is needed to resolve
   * intents, so it is kept until all its participants are resolved, however long that takes.
   */
  async deletable(rows: readonly KvExpiry[]): Promise<readonly KvExpiry[]> {
    const names = rows.flatMap(({ key }) => (isTransactionRecord(key) ? [key] : []))
    if (names.length === 0) return rows
    const nowMs = this.#store.options.clock.nowMs()
    for (const [name, untilMs] of this.#retained) if (untilMs <= nowMs) this.#retained.delete(name)
    const candidates = names.filter((name) => !this.#retained.has(name))
    const stored = await this.#store.options.data.getMany(candidates)
    const partsOf = new Map(candidates.map((name, i) => [name, committedParticipants(name, stored[i])]))
    const parts = [...partsOf.values()].flat()
    const finished = parts.length === 0 ? NOTHING : ((await this.lockResolver?.finished(parts)) ?? NOTHING)
    return rows.filter(({ key }) => {
      if (!isTransactionRecord(key)) return true
      const isOver = partsOf.get(key)?.every((part) => finished.has(part)) ?? false
      if (!isOver && !this.#retained.has(key)) this.#retained.set(key, nowMs + RECHECK_MS)
      return isOver
    })
  }
}

const NOTHING: ReadonlySet<CommittedParticipant> = new Set()

function isTransactionRecord(row: string): boolean {
  return isMetadataRow(row) && metadataKindOf(row) === METADATA_TXN_RECORD
}

function committedParticipants(row: string, stored: Uint8Array | undefined): readonly CommittedParticipant[] {
  const decision = stored && decodeTransactionRecord(stored)
  if (decision?.isCommitted !== true) return []
  const { id } = attemptOfRow(row)
  return decision.parts.map((part) => ({ ...part, id }))
}
