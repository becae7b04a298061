/**
 * The invariants of a running cluster; `views.ts` describes when to call each method. A method returns the first
 * violation. The caller must then stop, because later results are meaningless.
 */
import { type AppliedEntry, AppliedOrder } from './applied-order.ts'
import { CommittedLedger } from './committed-ledger.ts'
import { checkLeaderCoverage, checkMapCoverage } from './coverage.ts'
import { EpochOrder } from './epoch-order.ts'
import { checkLease } from './leases.ts'
import { LogMatching } from './log-matching.ts'
import { OneLeader } from './one-leader.ts'
import { ProgressOrder } from './progress-order.ts'
import { type HighestUse, ResourceBounds } from './resource-bounds.ts'
import { type SnapshotClaim, StateEquality } from './state-equality.ts'
import type { LeaseView, MapView, Problem, ReplicaView, ResourceView } from './views.ts'

export class ClusterChecks {
  /** Whether a difference between the states of replicas has been planted. */
  mayDiverge = false
  readonly #leaders = new OneLeader()
  readonly #ledger = new CommittedLedger()
  readonly #logs = new LogMatching()
  readonly #progress = new ProgressOrder()
  readonly #applied = new AppliedOrder(this.#ledger)
  readonly #epochs = new EpochOrder()
  readonly #states = new StateEquality(this.#ledger)
  readonly #resources = new ResourceBounds()

  /** Checks a replica after an event. Cheap if nothing has changed. */
  observe(view: ReplicaView): Problem {
    return (
      this.#progress.observe(view) ??
      this.#leaders.observe(view) ??
      this.#logs.observe(view) ??
      this.#ledger.observe(view) ??
      this.#epochs.observe(view) ??
      (this.mayDiverge ? undefined : this.#states.observe(view))
    )
  }

  /** Records that a state machine was loaded at `index`, from its data or from a snapshot. */
  startsFrom(start: Omit<AppliedEntry, 'term' | 'hash'>): Problem {
    return this.#applied.startsFrom(start)
  }

  applied(entry: AppliedEntry): Problem {
    return this.#applied.applied(entry)
  }

  observeSnapshot(claim: SnapshotClaim): Problem {
    return this.mayDiverge ? undefined : this.#states.observeSnapshot(claim)
  }

  observeLease(lease: LeaseView): Problem {
    const { group } = lease
    return checkLease(lease, { ledTerm: this.#leaders.lastTerm(group), commitIndex: this.#ledger.highest(group) })
  }

  observeMap(map: MapView): Problem {
    return checkMapCoverage(map) ?? this.#epochs.observeMap(map)
  }

  observeResource(resource: ResourceView): Problem {
    return this.#resources.observe(resource)
  }

  /** Records a process exit of any kind. */
  crashed(store: string): void {
    this.#progress.crashed(store)
    this.#ledger.crashed(store)
    this.#logs.crashed(store)
    this.#applied.crashed(store)
    this.#epochs.crashed(store)
  }

  /** Records a process exit with the loss of its disk. */
  wiped(store: string): void {
    this.crashed(store)
    this.#progress.wiped(store)
  }

  /**
   * The final check, after the cluster has healed and converged. `replicas` must be exactly the members of all groups.
   */
  atRest(replicas: readonly ReplicaView[], map: MapView): Problem {
    for (const view of replicas) {
      const problem = this.observe(view)
      if (problem !== undefined) return problem
      const highest = this.#ledger.highest(view.group)
      if (view.appliedIndex < highest)
        return `group ${view.group}: ${view.store} rests at ${view.appliedIndex} although ${highest} was committed`
    }
    return this.observeMap(map) ?? checkLeaderCoverage(replicas, new Set(map.shards.map(({ id }) => id)))
  }

  highestUse(): readonly HighestUse[] {
    return this.#resources.highest()
  }
}
