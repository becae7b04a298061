/** Store identity (`store/`: one process and one directory per id) and cluster identity (`cluster/`). */

export { ClusterMembership, newIdentity } from './cluster/cluster-membership.ts'
export { ConflictObserver } from './cluster/conflict-observer.ts'
export { brokerChecks, loneFounderConditions } from './cluster/founding.ts'
export { LocalState, neighboursOnDisk } from './cluster/local-state.ts'
export { PeerGate } from './cluster/peer-gate.ts'
export { PeerReleases, refuseOutdatedStores } from './cluster/releases.ts'
export { surveyAtStartup } from './cluster/survey.ts'
export { decideBootstrap } from './store/bootstrap.ts'
export { untilConnected } from './store/claim.ts'
export { type GenerationRecord, readGenerations } from './store/generation-record.ts'
export { IdentityGuard } from './store/identity-guard.ts'
export { RecoveryRecords } from './store/recovery-records.ts'
