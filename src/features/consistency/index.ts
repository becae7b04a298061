/**
 * Replica consistency: finding and repairing replicas that have diverged. Raft keeps the logs of a shard's replicas
 * equal, and checksums detect corrupt bytes. Neither notices a storage engine that returns an old but intact value. The
 * replicas therefore hash their state at the same applied index, and the placement driver compares the hashes.
 *
 * A comparison is scheduled (`driver/schedule.ts`) or requested (`routes/comparisons.ts`), and runs in rounds:
 *
 * 1. The driver announces a random checkpoint id to every replica, including learners (`driver/round.ts`).
 * 2. It appends the checkpoint to the shard's log: an empty batch with the id in place of its range epoch. It
 *    changes no data.
 * 3. Each replica pins a view as it applies the entry, and hashes it while writes continue (`store/replica-hasher.ts`).
 * 4. The driver polls for the hashes, and compares those with the same index. If a second round confirms a difference,
 *    it commits a finding to group 1 (`driver/comparison.ts`), which stops the schedulers from discarding working
 *    replicas.
 *
 * An administrator then reads the differing rows (`routes/differences.ts`), and chooses the replica to keep. A rebuild
 * replaces the state of another one in place:
 *
 * 1. The gateway makes the kept replica the leader, above all revisions that were issued, and ends all watches
 *    (`router.ts`).
 * 2. The kept replica sends a Raft snapshot that is marked as a rebuild (`store/rebuild-requests.ts`).
 * 3. The target stops applying and reports its revision counter. The leader checks that the other voters form a quorum,
 *    and commits a raise above that counter.
 * 4. The target installs the snapshot and reapplies the later entries (`store/replica-rebuild.ts`).
 *
 * Invariants:
 * - A replica without a hash never counts as a difference.
 * - A difference is reported only after its finding has committed. Only a requested comparison clears a finding.
 * - A rebuilt replica keeps its id, log, term and vote, and no revision is issued twice.
 *
 * Failures:
 * - A failover of the driver loses its comparisons, and the stores release their views after a timeout. The schedule
 *   survives, because the replicas keep the time of their last comparison.
 * - A change of leader or epoch aborts a rebuild. The gateway holds no state, so the request can be repeated.
 * - A crash of the target leaves the old state or the new one. To Raft, a rebuild is a restart.
 *
 * Nothing is repaired automatically by majority, because any replica may be the only right copy. A rebuild does not
 * remove the replica and add a new one, which would need membership changes and a spare store.
 *
 * docs/internals/consistency.md has the results, the schedule and the effects of a finding.
 */

export { ConsistencyChecker } from './driver/consistency-checker.ts'
export { consistencyAdmin } from './router.ts'
export { comparisonRoutes } from './routes/comparisons.ts'
export { rebuildRoutes } from './routes/rebuild.ts'
export { RebuildRequests } from './store/rebuild-requests.ts'
export { ReplicaHasher } from './store/replica-hasher.ts'
