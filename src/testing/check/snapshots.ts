/**
 * Checks that a snapshot is consistent across keys. There must be one time during its creation at which, for every key,
 * the observed write had started and no later write had finished. Individual keys are also checked for linearizability
 * elsewhere.
 */
import { rangeContains } from '../../base/index.ts'
import type { Operation, ScannedItem } from './history.ts'
import { PASSED, type Verdict, violation, worstOf } from './verdict.ts'

export interface SnapshotSeen {
  readonly client: string
  readonly start: string
  /** Undefined is the end of the key space. */
  readonly end: string | undefined
  readonly calledMs: number
  /** When the snapshot was created. It may have been read much later. */
  readonly takenMs: number
  /** Its complete contents. */
  readonly items: readonly ScannedItem[]
}

/** A write that may have taken effect. */
interface Change {
  readonly calledMs: number
  readonly returnedMs: number
  /** Undefined if unknown. */
  readonly revision: number | undefined
  /** Undefined for a deletion. */
  readonly value: string | undefined
}

export function checkSnapshots(operations: readonly Operation[], snapshots: readonly SnapshotSeen[]): Verdict {
  const changes = changesByKey(operations)
  return worstOf(snapshots.map((snapshot) => checkSnapshot(snapshot, changes)))
}

function changesByKey(operations: readonly Operation[]): ReadonlyMap<string, readonly Change[]> {
  const changes = new Map<string, Change[]>()
  for (const { key, action, outcome, calledMs, returnedMs } of operations) {
    const own = changes.get(key) ?? []
    changes.set(key, own)
    if (action.kind === 'get' || outcome.kind === 'none' || outcome.kind === 'refused') continue
    if (outcome.kind === 'deleted' && !outcome.existed) continue
    const isKnown = outcome.kind === 'written' || outcome.kind === 'deleted'
    own.push({
      calledMs,
      returnedMs: isKnown ? returnedMs : Number.POSITIVE_INFINITY,
      revision: isKnown ? outcome.revision : undefined,
      value: action.kind === 'put' ? action.value : undefined,
    })
  }
  return changes
}

function checkSnapshot(snapshot: SnapshotSeen, all: ReadonlyMap<string, readonly Change[]>): Verdict {
  const { client, start, calledMs, takenMs } = snapshot
  const items = new Map(snapshot.items.map((item) => [item.key, item]))
  const keys = [...all].filter(([key]) => rangeContains(snapshot, key))
  const isInside = (ms: number): boolean => ms >= calledMs && ms <= takenMs
  // A state becomes possible only when a write starts, so only those times are tried.
  const instants = new Set([calledMs])
  for (const [, changes] of keys)
    for (const change of changes) if (isInside(change.calledMs)) instants.add(change.calledMs)
  let last: { readonly ms: number; readonly key: string } | undefined
  for (const ms of [...instants].sort((a, b) => a - b)) {
    const wrong = keys.find(([key, changes]) => !mayBe(items.get(key), changes, ms))
    if (wrong === undefined) return PASSED
    last = { ms, key: wrong[0] }
  }
  const description = `no moment between ${calledMs} and ${takenMs} explains the snapshot of ${client}`
  const key = last?.key ?? start
  const shown = JSON.stringify(items.get(key)?.value)
  return violation(`${description}: at ${last?.ms}, ${JSON.stringify(key)} cannot have been ${shown}`, {
    key,
    fromMs: calledMs,
    toMs: takenMs,
  })
}

function mayBe(item: ScannedItem | undefined, changes: readonly Change[], ms: number): boolean {
  if (item === undefined) return !changes.some((change) => provesExistence(change, changes, ms))
  const writer = changes.find(({ value }) => value === item.value)
  // If the writer is not in the history, only the revision constrains the time.
  if (writer !== undefined && writer.calledMs > ms) return false
  return !changes.some(
    ({ revision, returnedMs }) => revision !== undefined && revision > item.revision && returnedMs < ms,
  )
}

/** Whether this write guarantees that the key existed at `ms`. */
function provesExistence(write: Change, changes: readonly Change[], ms: number): boolean {
  if (write.value === undefined || write.returnedMs >= ms) return false
  return !changes.some(({ value, calledMs, revision }) => {
    const isBefore = revision !== undefined && write.revision !== undefined && revision < write.revision
    return value === undefined && calledMs <= ms && !isBefore
  })
}
