/**
 * Sweeps up orphaned cross-shard transactions. A coordinator normally resolves its locks within milliseconds. If it
 * crashes or is unreachable, this class finds the old locks in locally led shards and passes them to the local router's
 * lock resolver, which contacts the other shards.
 */
import { FORMAT_LOCKS, isSideRow, kindOfSideRow, SIDE_ROW_DECISION } from '../../base/index.ts'
import { attemptOfRow, decodeTransactionRecord, type KvDue } from '../../machine/index.ts'
import type { CommittedPart, LockResolver } from '../../protocol/index.ts'
import type { Replica } from '../replica/replica.ts'
import { isFullScanRound } from '../turn/recently-active.ts'
import type { StoreContext } from '../turn/store-context.ts'

const INTERVAL_MS = 500
/** A live coordinator resolves its locks well within this time. */
const ABANDONED_MS = 1_000
/**
 * Retry interval for expired transaction records. A participant still unresolved by then has probably lost its quorum.
 */
const RECHECK_MS = 10_000

export class OrphanSweeper {
  readonly #store: StoreContext
  /** The local router's lock resolver; undefined until the router exists. */
  settler: LockResolver | undefined
  /** When each lock holder was first seen in a locally led shard. */
  #since = new Map<string, number>()
  /** Transaction records that are still needed, and when to check each again. */
  readonly #kept = new Map<string, number>()
  #sweptMs = Number.NEGATIVE_INFINITY
  #round = 0
  /** Replicas that had locks in the last sweep. They must be revisited even if they are idle. */
  #locked: Replica[] = []

  constructor(store: StoreContext) {
    this.#store = store
  }

  /** Called several times a second. */
  sweep(nowMs: number): void {
    const { formats, loop, replicas } = this.#store
    if (formats.inUse < FORMAT_LOCKS || nowMs - this.#sweptMs < INTERVAL_MS) return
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
        if (nowMs - firstMs >= ABANDONED_MS) this.settler?.settle(lock)
      }
    }
    this.#since = since
  }

  /**
   * Filters expired rows down to those that may be deleted. A committed transaction record is needed to resolve
   * intents, so it is kept until all its participants are resolved, however long that takes.
   */
  async deletable(rows: readonly KvDue[]): Promise<readonly KvDue[]> {
    const names = rows.flatMap(({ key }) => (isDecision(key) ? [key] : []))
    if (names.length === 0) return rows
    const nowMs = this.#store.options.clock.nowMs()
    for (const [name, untilMs] of this.#kept) if (untilMs <= nowMs) this.#kept.delete(name)
    const asked = names.filter((name) => !this.#kept.has(name))
    const stored = await this.#store.options.data.getMany(asked)
    const partsOf = new Map(asked.map((name, i) => [name, committedParts(name, stored[i])]))
    const parts = [...partsOf.values()].flat()
    const finished = parts.length === 0 ? NOTHING : ((await this.settler?.finished(parts)) ?? NOTHING)
    return rows.filter(({ key }) => {
      if (!isDecision(key)) return true
      const isOver = partsOf.get(key)?.every((part) => finished.has(part)) ?? false
      if (!isOver && !this.#kept.has(key)) this.#kept.set(key, nowMs + RECHECK_MS)
      return isOver
    })
  }
}

const NOTHING: ReadonlySet<CommittedPart> = new Set()

function isDecision(row: string): boolean {
  return isSideRow(row) && kindOfSideRow(row) === SIDE_ROW_DECISION
}

function committedParts(row: string, stored: Uint8Array | undefined): readonly CommittedPart[] {
  const decision = stored && decodeTransactionRecord(stored)
  if (decision?.isCommitted !== true) return []
  const { id } = attemptOfRow(row)
  return decision.parts.map((part) => ({ ...part, id }))
}
