/** Composition roots, which connect the components to real disks, networks and clocks. */

export { connect } from './connect.ts'
export type { ConnectOptions } from './connect-options.ts'
export { type CreateEventsOptions, createEvents } from './diagnostics/create-events.ts'
export type { TracingOptions } from './diagnostics/embedded-tracing.ts'
export type { Cluster, CreateClusterOptions } from './embedded/cluster-types.ts'
export { createCluster } from './embedded/create-cluster.ts'
export { openStore } from './embedded/open-store.ts'
export type { OpenStoreOptions, StoreWithGateway } from './embedded/standalone-types.ts'
export { type GenerationRecord, readGenerations } from './identity/generation-record.ts'
export { IdentityError } from './identity/identity-error.ts'
export { type DirectoryInventory, inspectDirectory } from './inspect-directory.ts'
export type { StoreSettings } from './member/settings.ts'
export { startStore } from './member/start-store.ts'
export type {
  EmbeddedStore,
  HostedGateway,
  Latency,
  LocalShard,
  StartStoreOptions,
  StoreStats,
} from './member/types.ts'
export { composeNode, type Node } from './node.ts'
export type { NodeOptions } from './node-options.ts'
export type { NodeStorage } from './node-storage.ts'
export { brokerFailure } from './runtime/broker-host.ts'
export { startGatewayProcess } from './start-gateway.ts'
export { type RunningNode, startNode } from './start-node.ts'
export { awaitedTimers, systemClock } from './system.ts'
export { COMMIT } from './version.ts'
