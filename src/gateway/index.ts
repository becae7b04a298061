/**
 * The HTTP interface of a store, and the only folder that knows HTTP. It calls the router and knows nothing of Raft
 * groups, logs or brokers.
 */

export { decodeCursor, encodeCursor } from './encoding/cursor.ts'
export { decodeJsonText, documentTypeOf, Fields, jsonTextOf } from './encoding/document.ts'
export { jsonKey } from './encoding/json-bytes.ts'
export { percentEncode } from './encoding/percent.ts'
export { inChunks, listPieces, STREAMED_FROM_BYTES } from './encoding/pieces.ts'
export { boundField, keyField, valueBytes } from './encoding/values.ts'
export { invalidArgument, rejection } from './failures.ts'
export { type Gateway, openGateway } from './gateway.ts'
export { recoverCommand, stopAndRecover } from './health/recovery-advice.ts'
export type { Exchange } from './http/exchange.ts'
export { sendChunks } from './http/large-response.ts'
export { CALLS_MAX, type SlowPort, type SlowRequest, slowRequestOf, withoutNothing } from './http/slow-request.ts'
export type { AccessToken, Role } from './middleware/access.ts'
export { revokedHashesIn, type StoredToken, storedTokensIn } from './middleware/stored-tokens.ts'
export {
  absent,
  dryRunParameter,
  json,
  operating,
  shardParameter,
  storeParameter,
} from './openapi/admin-definitions.ts'
export { encoding, revision } from './openapi/common-schemas.ts'
export { describeRoutes } from './openapi/describe-api.ts'
export type { ApiDocument } from './openapi/openapi.ts'
export type { ParameterDefinition, RouteDefinition } from './openapi/route-definition.ts'
export { validated, validatedBody } from './openapi/validated-body.ts'
export type { GatewayLimits, GatewayMetrics, GatewayOptions, GatewayTls, MetricsPage, Readiness } from './options.ts'
export type { DebugPort } from './ports/debug-port.ts'
export type {
  CallPosition,
  CallQuery,
  CallView,
  EventQuery,
  EventsPort,
  EventView,
  QueryDiagnostics,
  RpcLogPort,
} from './ports/history-port.ts'
export type { SettingsPlan, SettingsPort, SettingsView } from './ports/settings-port.ts'
export { namedShard, shardId } from './routes/cluster/cluster.ts'
export { fetchMap } from './routes/cluster/cluster-survey.ts'
export { kept } from './routes/cluster/config.ts'
export { requestFromDriver } from './routes/cluster/driver-request.ts'
export { consistency, emptyRequest, lostStores, rebuild, recovery, storeCompaction } from './routes/cluster/schemas.ts'
export { describeSnapshots } from './routes/diagnostics/open-snapshots.ts'
export { rejectConditions } from './routes/kv/conditions.ts'
export { JSON_TYPE, timeout } from './routes/kv/parameters.ts'
export { rangeBetween } from './routes/kv/range.ts'
export { usage } from './routes/kv/schemas.ts'
export type { AddedRoutes } from './routes/route-table.ts'
