/** The typed admin API, which the CLI shares with the clients. */
export { AdminApi, type AdminRequest, type SendAdmin } from './admin-api.ts'
export type { ClusterStatus, OperatorStatus, ShardStatus, StoreStatus } from './documents.ts'
export type { Admin, ChangeOptions } from './types.ts'
