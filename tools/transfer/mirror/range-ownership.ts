/** Ownership for mirrors: the mirror owns the whole range of the target, and stops when another client writes in it. */

import type { BulkResult } from '../../../src/client/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { tokenCoverage } from '../../../src/router/index.ts'
import type { Write } from '../batches.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import type { Ownership } from '../engine.ts'
import type { KeyState } from '../plan.ts'
import type { Checkpoint } from './checkpoint.ts'
import { keyDigest, type TargetGuard } from './target-guard.ts'

export class RangeOwnership implements Ownership {
  readonly #target: ClusterConnection
  readonly #span: KeySpan
  readonly #guard: TargetGuard
  readonly #checkpoint: Checkpoint
  #outages = 0

  constructor(target: ClusterConnection, span: KeySpan, guard: TargetGuard, checkpoint: Checkpoint) {
    this.#target = target
    this.#span = span
    this.#guard = guard
    this.#checkpoint = checkpoint
  }

  async claim(states: readonly KeyState[]): Promise<readonly KeyState[]> {
    await this.#guard.settle()
    // The read may have seen another client's write before the guard's stream did.
    const isChecked = tokenCoverage(this.#span, this.#guard.position ?? '')
    if (states.some(({ key, target }) => target && !isChecked(key, target.revision))) await this.#guard.renew()
    return states
  }

  async write(writes: readonly Write[]): Promise<readonly BulkResult[]> {
    await this.#guard.settle()
    // Write-ahead record: a successor must recognise these writes even if this process dies before the response.
    const writing = writes.map((write) => keyDigest(write.key))
    this.#checkpoint.update({ guard: this.#guard.position ?? null, writing })
    await this.#target.retry(() => this.#checkpoint.save())
    // Other clients may have written during an outage, while the guard's stream was disconnected.
    while (this.#outages !== this.#target.outages) {
      this.#outages = this.#target.outages
      await this.#guard.renew()
    }
    const results = await this.#target.write(writes, () => this.#checkpoint.hold())
    this.#guard.wrote(writes, results)
    return results
  }
}
