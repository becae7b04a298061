/**
 * Checks watches against the changes that replicas applied. For each key, a watch must deliver every change since its
 * start exactly once and in order, with no gap after the initial scan.
 */
import { rangeContains } from '../../base/index.ts'
import type { Problem } from './views.ts'

export interface KeyChange {
  readonly key: string
  readonly revision: number
  readonly isDeletion: boolean
}

/** When a replica first applied it, in milliseconds of the history's clock. */
interface Applied extends KeyChange {
  readonly atMs: number
}

/** All changes that any replica has applied. */
export class AppliedChanges {
  readonly #keys = new Map<string, Map<number, Applied>>()

  applied(changes: readonly KeyChange[], atMs: number): Problem {
    for (const change of changes) {
      const { key, revision, isDeletion } = change
      const revisions = this.#keys.get(key) ?? new Map<number, Applied>()
      this.#keys.set(key, revisions)
      const known = revisions.get(revision)
      if (known === undefined) revisions.set(revision, { ...change, atMs })
      else if (known.isDeletion !== isDeletion)
        return `revision ${revision} of key ${JSON.stringify(key)} is a deletion on some replicas and a put on others`
    }
    return undefined
  }

  get keys(): readonly string[] {
    return [...this.#keys.keys()].sort()
  }

  /** Ascending by revision. */
  of(key: string): readonly Applied[] {
    return [...(this.#keys.get(key)?.values() ?? [])].sort((one, other) => one.revision - other.revision)
  }
}

/** The events of one watch. A reset starts a new record. */
export interface WatchRecord {
  readonly name: string
  readonly start: string
  readonly end: string | undefined
  /** Whether it requested an initial scan. */
  readonly isInitial: boolean
  /** When the watch was established; undefined until then. */
  readonly establishedMs: number | undefined
  readonly changes: readonly KeyChange[]
  /** Writes have stopped, and the watch has had time to catch up. */
  readonly isWhole: boolean
}

/** `isComplete` is false if an unobserved replica may have applied a change first. */
export function checkWatch(watch: WatchRecord, applied: AppliedChanges, isComplete: boolean): Problem {
  const received = new Map<string, KeyChange[]>()
  for (const change of watch.changes) {
    const { key } = change
    if (!rangeContains(watch, key))
      return `${watch.name} was told of key ${JSON.stringify(key)}, which it does not watch`
    received.set(key, [...(received.get(key) ?? []), change])
  }
  for (const key of new Set([...applied.keys, ...received.keys()])) {
    if (!rangeContains(watch, key)) continue
    const problem = checkKey(watch, received.get(key) ?? [], applied.of(key), isComplete)
    if (problem !== undefined) return `${watch.name}, key ${JSON.stringify(key)}: ${problem}`
  }
  return undefined
}

function checkKey(
  watch: WatchRecord,
  received: readonly KeyChange[],
  applied: readonly Applied[],
  isComplete: boolean,
): Problem {
  const { establishedMs, isInitial, isWhole } = watch
  const positions = new Map(applied.map(({ revision }, index) => [revision, index]))
  for (const [i, { revision, isDeletion }] of received.entries()) {
    const before = received[i - 1]
    const index = positions.get(revision)
    if (before !== undefined && revision <= before.revision) return `revision ${revision} came after ${before.revision}`
    if (index === undefined) {
      if (isComplete) return `revision ${revision} was never applied`
      continue
    }
    if (applied[index]?.isDeletion !== isDeletion) return `revision ${revision} was told as something else than it is`
    const previous = applied[index - 1]
    if (before !== undefined && previous !== undefined && previous.revision > before.revision)
      return `revision ${previous.revision} was not told`
  }
  if (establishedMs === undefined) return undefined
  const first = received[0] === undefined ? applied.length : (positions.get(received[0].revision) ?? 0)
  const due = applied.findIndex(({ atMs }) => atMs > establishedMs)
  // If the watch ended early, undelivered changes may still have been in flight.
  if (isComplete && due >= 0 && due < first && (isWhole || received.length > 0))
    return `revision ${applied[due]?.revision} was applied after the watch had begun, and not told`
  if (!isWhole) return undefined
  const last = applied[applied.length - 1]
  // A delivered revision can exceed the last observed one if an unobserved replica applied it.
  if (last === undefined || (received.at(-1)?.revision ?? 0) >= last.revision) return undefined
  if (received.length > 0) return `revision ${last.revision}, the last, was not told`
  // An unobserved replica may also have deleted the key.
  return isComplete && isInitial && !last.isDeletion
    ? `it is there, at revision ${last.revision}, and was not told`
    : undefined
}
