/** A mutant: an exact text replacement that breaks one safety rule. */
export interface Mutant {
  /** Short, unique, in words. */
  readonly id: string
  readonly area: Area
  readonly file: string
  /** Occurs exactly once in the file. */
  readonly before: string
  readonly after: string
  /** The rule that it breaks. */
  readonly breaks: string
  /** Why it is expected to survive, if so. */
  readonly survives?: string
}

export type Area =
  | 'core'
  | 'reads'
  | 'liveness'
  | 'leases'
  | 'frozen clocks'
  | 'segment log'
  | 'key versions'
  | 'compression'
  | 'reopening'
  | 'data store'
  | 'corrupt tables'
  | 'caches'
  | 'space'
  | 'room to start'
  | 'directory'
  | 'machine'
  | 'transport'
  | 'store'
  | 'placement'
  | 'growth'
  | 'cluster identity'
  | 'comparisons'
  | 'findings'
  | 'load'
  | 'router'
  | 'watches'
  | 'pauses'
  | 'checker'
  | 'formats and time'
  | 'locks'
  | 'coordination'
  | 'collections'
  | 'partitions'
  | 'totals'
  | 'partition routes'
  | 'transact route'
  | 'client'
  | 'executor'
  | 'machine modules'
  | 'memory'
  | 'admission'
  | 'transactions'
  | 'snapshots'
  | 'bulk'
  | 'bench cleanup'
  | 'rebuild'
  | 'ingest'
  | 'installation'
  | 'browsers'
  | 'private files'
  | 'broker access'
  | 'reloads'
  | 'backup'
  | 'backup-writers'
  | 'backup origins'
  | 'certificates'
  | 'undo'
  | 'restored totals'
  | 'mirrored totals'
  | 'restored TTLs'
  | 'resume'
  | 'transfer'
  | 'feeds'
  | 'audit'
  | 'collection commands'
  | 'settings'
  | 'revocations'
  | 'token fence'
  | 'tenants'

/** The tests of a store and of the features that act on its replicas. */
const STORE_TESTS = [
  'test/store',
  'test/features/consistency/rebuild.test.ts',
  'test/features/unsafe-recovery/recovery.test.ts',
  'test/support/clocks/virtual-time.test.ts',
]

/** The tests of a whole node and of the services that it starts. */
const NODE_TESTS = [
  'test/node',
  'test/embed',
  'test/diagnostics',
  'test/identity/store',
  'test/features/audit',
  'test/features/feeds',
  'test/features/tokens',
  'test/config/memory-limit.test.ts',
  'test/bundling/library-bundle.core.test.ts',
]

/** The test files or folders of each area, in the order tried. */
export const AREA_TESTS: Readonly<Record<Area, readonly string[]>> = {
  core: ['test/raft', ...STORE_TESTS],
  reads: ['test/raft', ...STORE_TESTS],
  liveness: ['test/raft', ...STORE_TESTS],
  // Lease mutants must be killed on a whole cluster, so unit tests do not count.
  leases: ['test/testing/sim/leases.core.test.ts'],
  'frozen clocks': ['test/store/heartbeats/peer-time.test.ts', 'test/testing/sim/freezes.core.test.ts'],
  'segment log': [
    'test/storage/segment-log',
    'test/storage/directory/data-directory.test.ts',
    'test/storage/files/file-system.test.ts',
    'test/fuzz',
  ],
  'key versions': [
    'test/storage/engines/level/undo/undo-log.test.ts',
    'test/storage/engines/level/version-repair.test.ts',
  ],
  compression: ['test/storage/directory/compression.core.test.ts'],
  reopening: ['test/storage/engines/level/reopener.core.test.ts'],
  'corrupt tables': [
    'test/storage/engines/level/read-verifier.test.ts',
    'test/storage/engines/level/settle.test.ts',
    'test/storage/integrity/running-corruption.core.test.ts',
  ],
  'data store': [
    'test/storage/data-store/beside.core.test.ts',
    'test/storage/data-store/crash.test.ts',
    'test/storage/data-store/data-store.core.test.ts',
    'test/storage/data-store/first-start.test.ts',
    'test/storage/data-store/model.test.ts',
    'test/storage/data-store/open-data-store.test.ts',
    'test/storage/data-store/pinned-view.test.ts',
    'test/storage/engines',
    'test/storage/integrity',
    'test/storage/overlay',
    'test/storage/raft-snapshots',
    'test/storage/space/compaction-space.test.ts',
    'test/storage/space/compaction-steps.test.ts',
    'test/storage/space/expiry-index.test.ts',
    'test/storage/space/expiry-pruner.test.ts',
    'test/storage/space/space-reclaimer.test.ts',
    'test/storage/files/open-file.test.ts',
    'test/fuzz',
  ],
  caches: ['test/storage/cache'],
  space: [
    'test/storage/space/space-policy.test.ts',
    'test/store/turn/deleted-sizes.test.ts',
    'test/storage/space/space-reclaimer.test.ts',
    'test/storage/space/compaction-space.test.ts',
    'test/storage/space/compaction-steps.test.ts',
    'test/storage/space/expiry-pruner.test.ts',
    'test/storage/engines/level/room.test.ts',
    'test/testing/sim/space.core.test.ts',
  ],
  'room to start': ['test/storage/engines/level/startup-room.test.ts'],
  directory: [
    'test/storage/directory/directory-lock.test.ts',
    'test/storage/directory/contents.core.test.ts',
    'test/storage/directory/failure.core.test.ts',
    'test/storage/directory/ownership.core.test.ts',
    'test/node/build-directory.core.test.ts',
  ],
  machine: ['test/machine', ...STORE_TESTS, 'test/fuzz'],
  transport: ['test/transport', 'test/fuzz'],
  store: [...STORE_TESTS, ...NODE_TESTS, 'test/gateway'],
  placement: [
    'test/testing/sim/scenarios.core.test.ts',
    'test/shard-map',
    'test/machine',
    ...NODE_TESTS,
    ...STORE_TESTS,
    'test/placement',
  ],
  'bench cleanup': ['test/bench/cleanup/cleanup.core.test.ts'],
  comparisons: ['test/features/consistency/comparison.test.ts'],
  findings: [
    'test/features/consistency/findings.test.ts',
    'test/features/consistency/first-checks.test.ts',
    'test/store/maintenance/log-compactor.test.ts',
  ],
  'cluster identity': ['test/identity/cluster'],
  growth: ['test/shard-map/plan/growth.test.ts', 'test/shard-map/plan/emptying.test.ts'],
  load: [
    'test/shard-map/plan/load.test.ts',
    'test/shard-map/plan/hot-spells.test.ts',
    'test/shard-map/plan/schedulers/schedulers.test.ts',
    'test/store/replica/key-sampler.test.ts',
    'test/placement/heat/batched-load.core.test.ts',
    'test/placement/kept-ranges.core.test.ts',
  ],
  watches: [
    'test/store/changes/change-buffer.test.ts',
    'test/store/changes/change-stream.test.ts',
    'test/store/turn/read-server.test.ts',
    'test/router/watch/watch.test.ts',
    'test/router/watch/rules.test.ts',
    'test/router/watch/other-keys.test.ts',
    'test/router/watch/pacing.test.ts',
    'test/protocol/watch/interest-index.test.ts',
    'test/gateway/routes/kv/watch-delivery.test.ts',
  ],
  admission: ['test/store/turn/admission.test.ts', 'test/store/turn/write-pacer.test.ts'],
  memory: [
    'test/base/memory-pool.test.ts',
    'test/store/turn/read-scheduler.test.ts',
    'test/store/turn/read-costs.test.ts',
    'test/store/turn/read-server.test.ts',
    'test/store/memory-budget.test.ts',
    'test/store/turn/apply-memory.core.test.ts',
  ],
  executor: ['test/executor/executor.test.ts', 'test/executor/containment.test.ts'],
  'machine modules': ['test/machine-modules/module-host.core.test.ts'],
  client: ['test/client', 'test/gateway/routes/calls/leader-hint.test.ts'],
  pauses: [
    'test/base/pause-meter.test.ts',
    'test/gateway/http/pauses.test.ts',
    'test/store/pauses.test.ts',
    'test/transport/absence.test.ts',
  ],
  checker: ['test/testing'],
  transactions: [
    'test/machine/kv/txn/participant.test.ts',
    'test/machine/kv/txn/lock-table.test.ts',
    'test/machine/kv/txn/cached-intent.test.ts',
    'test/store/contention/conflict-filter.test.ts',
    'test/store/contention/reservations.test.ts',
    'test/store/contention/lock-waits.test.ts',
    'test/store/contention/held-writes.core.test.ts',
    'test/store/contention/starvation.core.test.ts',
    'test/router/transactions/lock-resolver.test.ts',
    'test/store/turn/read-server.test.ts',
    'test/store/maintenance/orphan-sweeper.test.ts',
    'test/router/transactions/cross-shard-commit.test.ts',
    'test/store/transactions.test.ts',
  ],
  snapshots: [
    'test/store/replica/write-barrier.test.ts',
    'test/storage/data-store/pinned-view.test.ts',
    'test/storage/overlay/overlay-copies.test.ts',
    'test/store/read-snapshots/barrier-rounds.core.test.ts',
    'test/store/read-snapshots/pinned-views.test.ts',
    'test/store/disk/view-space.test.ts',
  ],
  'backup-writers': [
    'test/tools/backup/lease.test.ts',
    'test/tools/backup/writers.core.test.ts',
    'test/tools/backup/folder-owner.core.test.ts',
  ],
  'backup origins': ['test/tools/backup/origins.core.test.ts'],
  certificates: ['test/diagnostics/certificates.test.ts', 'test/tools/provision/provision.test.ts'],
  undo: ['test/tools/backup/diff.core.test.ts', 'test/tools/backup/restore/collections.core.test.ts'],
  'restored TTLs': ['test/tools/transfer/remaining-ttl.core.test.ts'],
  resume: ['test/tools/commands/transfer/import.core.test.ts', 'test/tools/transfer/resume-target.core.test.ts'],
  backup: [
    'test/tools/backup/lease.test.ts',
    'test/tools/backup/storage/s3-storage.test.ts',
    'test/tools/backup/storage/s3-responses.core.test.ts',
    'test/tools/backup/restore/restore-backup.core.test.ts',
    'test/tools/backup/restore/jobs.core.test.ts',
    'test/tools/backup/log/log.core.test.ts',
  ],
  bulk: [
    'test/storage/raft-snapshots/worker-pool.test.ts',
    'test/placement/execution/slow-installation.test.ts',
    'test/tools/transfer/bulk/bulk.core.test.ts',
    'test/process/backup-bulk.core.test.ts',
  ],
  installation: ['test/storage/raft-snapshots/worker-fallback.test.ts'],
  ingest: [
    'test/machine/kv/ingest-command.test.ts',
    'test/storage/overlay/overlay-runs.test.ts',
    'test/store/ingest.test.ts',
  ],
  transfer: [
    'test/tools/transfer/parts.test.ts',
    'test/tools/transfer/restore.core.test.ts',
    'test/tools/transfer/conformance.core.test.ts',
  ],
  rebuild: ['test/features/consistency/rebuild.test.ts', 'test/tools/commands/check/check-consistency.core.test.ts'],
  tenants: ['test/store/token-shares.test.ts', 'test/gateway/middleware/tenants.test.ts'],
  settings: ['test/placement/policy/cluster-policy.test.ts', 'test/features/tokens/confirmation.test.ts'],
  revocations: ['test/features/tokens/revocation.test.ts'],
  'token fence': [
    'test/features/tokens/fence.test.ts',
    'test/gateway/routes/authority.test.ts',
    'test/identity/cluster/revocations.test.ts',
  ],
  audit: ['test/features/audit/table.test.ts', 'test/features/audit/audit-log.test.ts'],
  'restored totals': ['test/tools/backup/restore/totals.core.test.ts'],
  'collection commands': ['test/tools/commands/collection/collection.core.test.ts'],
  browsers: ['test/gateway/middleware/cors.test.ts'],
  'private files': ['test/node/private-files.core.test.ts'],
  'broker access': ['test/node/broker-access.core.test.ts'],
  reloads: ['test/tools/commands/server/serve.core.test.ts'],
  feeds: ['test/features/feeds/delivery.core.test.ts'],
  coordination: [
    'test/executor/coordination/purge.test.ts',
    'test/recipes/leader-locks.core.test.ts',
    'test/recipes/queue/queue.core.test.ts',
    'test/recipes/queue/json-queue.test.ts',
    'test/recipes/queue/restore.test.ts',
    'test/recipes/queue/worker.test.ts',
    'test/recipes/queue/control.test.ts',
    'test/recipes/queue/defaults.test.ts',
    'test/recipes/queue/schedules.test.ts',
    'test/recipes/queue/tokens.test.ts',
    'test/router/older-store.test.ts',
    'test/router/increment.test.ts',
  ],
  collections: [
    'test/recipes/collection/deploys.test.ts',
    'test/recipes/collection/times.test.ts',
    'test/recipes/collection/field-types.test.ts',
    'test/recipes/collection/index-options.test.ts',
    'test/recipes/collection/bulk.test.ts',
    'test/recipes/collection/writes.test.ts',
    'test/recipes/collection/maintenance.test.ts',
    'test/recipes/collection/queries.test.ts',
    'test/recipes/collection/schemas.test.ts',
    'test/recipes/collection/adversity.test.ts',
    'test/recipes/collection/over-http.core.test.ts',
  ],
  partitions: ['test/recipes/collection/partitions.test.ts', 'test/recipes/collection/group-commit.test.ts'],
  totals: ['test/recipes/collection/totals.test.ts'],
  'partition routes': ['test/features/collections/partitions.core.test.ts'],
  'transact route': ['test/features/collections/transact.core.test.ts'],
  'mirrored totals': ['test/tools/transfer/mirror/totals.core.test.ts'],
  locks: ['test/recipes/locks.test.ts', 'test/recipes/recipes.slow.test.ts'],
  'formats and time': [
    'test/placement/format-upgrade.test.ts',
    'test/placement/formats.test.ts',
    'test/placement/time-keeper.test.ts',
    'test/store/heartbeats/cluster-clock.test.ts',
  ],
  router: ['test/router', 'test/features/unsafe-recovery/plan.test.ts', 'test/gateway', ...STORE_TESTS],
}
