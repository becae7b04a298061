/**
 * A shard's window for bulk commands. They wait while the log has a backlog. Small writes can sustain one indefinitely,
 * so bulk commands always have a share of their own, within Raft's limit.
 */
import { FLOW, LIMITS } from '../../base/index.ts'
import type { RaftStatus } from '../../raft/index.ts'
import type { Usage } from '../replica/call.ts'

export class CommandWindow implements Usage {
  /** The bytes that are admitted, but not yet proposed. */
  amount = 0
  /** Like Raft's count, it includes the entries of writes that have timed out. */
  #entries: { readonly index: number; readonly bytes: number }[] = []
  #term = 0

  onProposed(index: number, bytes: number): void {
    this.#entries.push({ index, bytes })
  }

  admits(commandBytes: number, { term, appliedIndex, uncommittedBytes }: RaftStatus): boolean {
    // The entries of an earlier term may have been truncated.
    this.#entries = term === this.#term ? this.#entries.filter(({ index }) => index > appliedIndex) : []
    this.#term = term
    const totalBytes = this.amount + uncommittedBytes
    if (totalBytes < FLOW.shardWindowBytes) return true
    const bulkBytes = this.#entries.reduce((sum, { bytes }) => sum + bytes, this.amount)
    return bulkBytes < FLOW.bulkShareBytes && totalBytes + commandBytes <= LIMITS.uncommittedBytesMax
  }
}
