/** One shard's reservations, ordered by age and indexed by key. `reservations.ts` describes their life cycle. */
import type { Key } from '../../../shard-map/index.ts'
import { partitionPoint } from '../../base/index.ts'
import { type Access, excludes, invalidates, type LockConflict, overwrites } from '../../machine/index.ts'
import type { Call } from '../replica/call.ts'

/** The rank of a lock wait that holds nothing back. */
export const LAST = Number.MAX_SAFE_INTEGER

/** A transaction's ticket in this leader's time. */
export interface Contender {
  readonly id: number | undefined
  readonly isReturning: boolean
  readonly rank: number
  readonly startedMs: number
  readonly deadlineMs: number
  readonly turnMs: number
  /** How long its turn may keep a request waiting. */
  readonly patienceMs: number
}

export interface Wait {
  readonly call: Call
  readonly access: Access
  /** Called once, in a turn of the loop, unless the call is rejected. */
  readonly resume: () => void
}

export interface TurnWait extends Wait {
  readonly takesLocks: boolean
  /** Whether the call resumes, instead of being rejected, if its turn does not come in time. */
  readonly isOptional: boolean
  /** Whether the response will send the caller back to its reads. */
  readonly isLost: () => boolean
}

export class Reservation {
  readonly access: Access
  /** Undefined for a lock wait. */
  readonly turn: (Contender & Omit<TurnWait, keyof Wait>) | undefined
  /** Undefined once it is granted or away. */
  wait: Wait | undefined
  /** The start of its transaction or drain, on the wall clock. */
  rank: number
  /** The end of its wait or, once it is granted or away, of its life. */
  untilMs: number
  /** The locks that blocked it when it last looked. */
  locks: LockConflict[] = []
  /** The older reservation that a turn waits for, or `none` once it waits only for locks. */
  blocker: Reservation | 'none' | undefined
  /** Whether a turn holds back shared locks on its writes. */
  hasMetReaders = false
  /** Whether a turn waits for older ones that write what it reads, because an earlier turn was not enough. */
  yieldsToWriters = false
  /** When a write without a ticket next looks for a rerun to follow. */
  followsAtMs = 0
  /** The length of its open turn, without the margin. */
  openMs = 0
  /** How long a granted turn has waited. */
  waitedMs = 0
  /** The access of the rerun that held back a write without reads. */
  behind: Access | undefined
  /** Until then, all writes that this rerun would have held back share the turn. */
  sharedUntilMs = 0
  isOvertaken = false
  isStuck = false
  isOpen = false
  /** Its wait has timed out, and it keeps its place until its router asks again. */
  isAway = false
  isOver = false

  constructor(wait: Wait, turn: Reservation['turn'], untilMs: number) {
    this.access = wait.access
    this.turn = turn
    this.wait = wait
    this.rank = turn?.rank ?? LAST
    this.untilMs = untilMs
  }

  get isDraining(): boolean {
    return this.turn === undefined && this.rank !== LAST && !this.isStuck
  }

  /** Whether it holds back a younger command. */
  blocks(access: Access, takesLocks: boolean, yieldsToWriters = false): boolean {
    if (this.isOver || this.isStuck) return false
    if (this.turn === undefined) return takesLocks && excludes(access, this.access)
    if (invalidates(access, this.access) || (takesLocks && overwrites(access, this.access))) return true
    return (yieldsToWriters || (takesLocks && this.hasMetReaders)) && invalidates(this.access, access)
  }
}

export class ReservationList {
  /** Oldest first. */
  all: Reservation[] = []
  /** Set during a drain. */
  drainStartedMs: number | undefined
  nextDrainMs = 0
  /** Until then, open turns are short, because a long one was not used. */
  nextLongTurnMs = 0
  readonly #readers = new Map<Key, Set<Reservation>>()
  readonly #writers = new Map<Key, Set<Reservation>>()
  readonly #ranged = new Set<Reservation>()

  add(reservation: Reservation): void {
    const { access, rank } = reservation
    this.all.splice(partitionPoint(this.all, rank, isNoYounger), 0, reservation)
    if (hasRanges(access)) this.#ranged.add(reservation)
    for (const key of access.reads) this.#readers.set(key, (this.#readers.get(key) ?? new Set()).add(reservation))
    for (const key of access.writes) this.#writers.set(key, (this.#writers.get(key) ?? new Set()).add(reservation))
  }

  /** Removes the reservations that are over, and restores the order after a change of rank. */
  prune(): void {
    for (const reservation of this.all) {
      if (!reservation.isOver) continue
      this.#ranged.delete(reservation)
      for (const key of reservation.access.reads) leave(this.#readers, key, reservation)
      for (const key of reservation.access.writes) leave(this.#writers, key, reservation)
    }
    this.all = this.all.filter(({ isOver }) => !isOver).sort((one, other) => one.rank - other.rank)
  }

  /** Returns the youngest one that is older than `rank` and in the way, so that each turn waits for its predecessor. */
  blockerOf(access: Access, takesLocks: boolean, rank: number, waiter?: Reservation): Reservation | undefined {
    let found: Reservation | undefined
    const isRerun = waiter?.turn?.isReturning === true
    const search = (candidates: Iterable<Reservation> = []): void => {
      for (const each of candidates) {
        if (each.rank >= rank || each.rank <= (found?.rank ?? -LAST)) continue
        // An older write without a ticket is about to go ahead, and would spoil the run.
        const yields = waiter?.yieldsToWriters === true || (isRerun && each.turn?.id === undefined)
        if (each.blocks(access, takesLocks, yields)) found = each
      }
    }
    const meetsWriters = takesLocks || isRerun || waiter?.yieldsToWriters === true
    search(access.deleted.length > 0 || (meetsWriters && hasRanges(access)) ? this.all : this.#ranged)
    for (const key of access.writes) search(this.#readers.get(key))
    if (meetsWriters) for (const key of [...access.reads, ...access.writes]) search(this.#writers.get(key))
    return found
  }

  /** Returns a turn in the way whose transaction is running again, or waits only for locks and the log. */
  holderOf(access: Access): Reservation | undefined {
    return this.all.find(
      (each) =>
        each.blocker === 'none' && each.turn?.isReturning === true && !each.isAway && each.blocks(access, false),
    )
  }

  /** Ends the turns of the reruns under way whose reads a write has changed. */
  endInvalidated(write: Access): void {
    for (const each of this.all)
      if (each.turn?.isReturning === true && each.wait === undefined && !each.isAway)
        each.isOver ||= invalidates(write, each.access)
  }

  /** Returns an open turn that a write without a ticket may share. */
  sharedTurnFor(access: Access, nowMs: number): Reservation | undefined {
    return this.all.find(
      ({ sharedUntilMs, isOver, behind }) => nowMs < sharedUntilMs && !isOver && behind && invalidates(access, behind),
    )
  }

  /** Whether no older reservation is in the way. A lock wait only needs its keys to be unlocked. */
  isNext(reservation: Reservation): boolean {
    const { turn, blocker, access, rank } = reservation
    if (turn === undefined || blocker === 'none') return true
    if (blocker === undefined || blocker.isOver || blocker.isStuck)
      reservation.blocker = this.blockerOf(access, turn.takesLocks, rank, reservation) ?? 'none'
    return reservation.blocker === 'none'
  }

  /**
   * Ends a granted turn that was not used, and lets the two oldest turns behind it go. That of a plain caller lets only
   * its like go together: it often lapses although the queue is alive, and one of two reruns would be wasted.
   */
  lapse(reservation: Reservation): void {
    reservation.isOver = true
    let left = 2
    for (const each of this.all) {
      if (typeof each.blocker !== 'object' || each.isOver || each.isAway || !excludes(each.access, reservation.access))
        continue
      if (reservation.turn?.isReturning === false && each.turn?.isReturning === true) continue
      each.blocker = 'none'
      if (--left === 0) return
    }
  }
}

function isNoYounger(reservation: Reservation, rank: number): boolean {
  return reservation.rank <= rank
}

function hasRanges({ scanned, deleted }: Access): boolean {
  return scanned.length + deleted.length > 0
}

function leave(index: Map<Key, Set<Reservation>>, key: Key, reservation: Reservation): void {
  const others = index.get(key)
  if (others?.delete(reservation) === true && others.size === 0) index.delete(key)
}
