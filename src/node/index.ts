/** The composition roots of a store and of a storeless gateway, which connect the components to disks and networks. */

export { describeApi } from '../features/index.ts'
export { IdentityError } from '../protocol/index.ts'
export { runAll } from './closers.ts'
export { NEW_CLUSTER_COMPRESSION } from './cluster-compression.ts'
export { type DirectoryInventory, inspectDirectory } from './inspect-directory.ts'
export { composeNode, type Node, openNode } from './node.ts'
export type { NodeOptions, NodeSettings } from './node-options.ts'
export type { NodeStorage } from './node-storage.ts'
export { brokerFailure } from './process-services.ts'
export { requireSnapshotWorkers, requireWorkerSupport } from './snapshot-workers.ts'
export { startGatewayProcess } from './start-gateway.ts'
export { type Reload, type RunningNode, type RunningStoreNode, startNode } from './start-node.ts'
