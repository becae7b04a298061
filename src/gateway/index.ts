/**
 * The HTTP interface of a store, and the only folder that knows HTTP. It calls the router and knows nothing of Raft
 * groups, logs or brokers.
 */
export type { AccessToken, Role } from './access.ts'
export type { DebugPort } from './debug-port.ts'
export { describeApi } from './describe-api.ts'
export { type Gateway, startGateway } from './gateway.ts'
export type {
  CallPosition,
  CallQuery,
  CallView,
  EventQuery,
  EventsPort,
  EventView,
  Recall,
  RpcLogPort,
} from './history-port.ts'
export type { GatewayLimits, GatewayMetrics, GatewayOptions, GatewayTls, MetricsPage, Readiness } from './options.ts'
export type { SettingsPlan, SettingsPort, SettingsView } from './settings-port.ts'
export { type SlowPort, type SlowRequest, withoutNothing } from './slow-request.ts'
