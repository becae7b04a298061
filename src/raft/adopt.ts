/**
 * Log catch-up during a shard merge. The merge command carries the log tail of the absorbed group, whose other replicas
 * may already be destroyed. Appending entries that do not come from the leader is not part of Raft, but is safe here
 * because committed entries are identical in every log that contains them.
 */
import { assert } from '../base/index.ts'
import type { RaftCore } from './core.ts'
import { becomeFollower } from './roles.ts'
import { type Entry, NO_REPLICA } from './types.ts'

/**
 * Appends and commits `entries`, which follow the entry (prevIndex, prevTerm). Returns false if the log lacks the
 * preceding entry or a snapshot is being installed.
 */
export function adoptCommitted(
  core: RaftCore,
  prevIndex: number,
  prevTerm: number,
  entries: readonly Entry[],
): boolean {
  const { log } = core
  const last = entries[entries.length - 1]
  if (last === undefined || last.index <= log.commitIndex) return true
  if (log.pendingSnapshot !== undefined) return false
  // Skip entries up to the commit index: they already match and may have been compacted.
  const fresh = entries.filter((entry) => entry.index > log.commitIndex)
  const first = fresh[0] as Entry
  const before = entries[first.index - prevIndex - 2]
  assert(first.index === prevIndex + 1 || before !== undefined, `adopted entry ${first.index} has no predecessor`)
  if (log.term(first.index - 1) !== (before?.term ?? prevTerm)) return false
  // A stale leader may hold conflicting entries, and must step down before they are overwritten.
  const term = Math.max(core.term, last.term)
  if (core.role !== 'follower' || term > core.term) becomeFollower(core, term, NO_REPLICA)
  const appended = log.tryAppend(first.index - 1, before?.term ?? prevTerm, fresh)
  assert(appended !== undefined, `could not append adopted entries at index ${first.index}`)
  log.commitTo(last.index)
  return true
}
