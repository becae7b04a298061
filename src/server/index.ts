/** Composition roots, which connect the components to real disks, networks and clocks. */
export { brokerTrouble } from './broker-host.ts'
export { type ConnectOptions, connect } from './connect.ts'
export {
  type Cluster,
  type CreateClusterOptions,
  createCluster,
  type OpenStoreOptions,
  openStore,
} from './embedded.ts'
export type { TracingOptions } from './embedded-tracing.ts'
export { type CreateEventsOptions, createEvents } from './events.ts'
export { IdentityRefusal } from './identity/refusal.ts'
export { readStamps, type Stamps } from './identity/stamps.ts'
export { composeNode, type Node, type NodeOptions } from './node.ts'
export type { NodeStorage } from './node-storage.ts'
export { startGatewayProcess } from './start-gateway.ts'
export { type RunningNode, startNode } from './start-node.ts'
export { type DirectorySurvey, surveyDirectory } from './survey-directory.ts'
export { awaitedTimers, systemClock } from './system.ts'
export { COMMIT } from './version.ts'
