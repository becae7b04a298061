/** The gateway's dependencies and limits, supplied by the composition root. */

import type { Clock, EventSink, Logger, MemoryPool, Random, Tracer } from '../base/index.ts'
import type { Condition } from '../protocol/index.ts'
import type { Router } from '../router/index.ts'
import type { FeedDocument, StatusDocument, StoreNetworkDocument } from './documents/index.ts'
import type { SlowPort } from './http/slow-request.ts'
import type { AccessToken } from './middleware/access.ts'
import type { DebugPort } from './ports/debug-port.ts'
import type { EventsPort, QueryDiagnostics, RpcLogPort } from './ports/history-port.ts'
import type { RevocationsPort, SettingsPort } from './ports/settings-port.ts'

/** Whether the process can serve; `reasons` is empty when it can. */
export interface Readiness {
  readonly ready: boolean
  readonly reasons: readonly string[]
  /** The reasons of a store, with machine-readable codes. */
  readonly causes?: readonly { readonly code: string; readonly message: string; readonly shard?: number }[]
}

/** Called once per completed request. `route` is the template, so it is safe as a label. */
export interface GatewayMetrics {
  observe(route: string, method: string, status: number, seconds: number): void
}

/** The metrics page of the process, as `prom-client` registries offer it. */
export interface MetricsPage {
  readonly contentType: string
  metrics(health?: Pick<StatusDocument, 'findings' | 'tolerance'>): Promise<string>
}

/** Defaults and reasons are in `limits.ts`. */
export interface GatewayLimits {
  readonly valueBytesMax: number
  /** Data requests in progress; one more is refused with OVERLOADED. */
  readonly inflightMax: number
  /** The lower bound of the adaptive concurrency limit. */
  readonly inflightMin: number
  /** The concurrency limit drops when even the fastest data requests take longer than this. */
  readonly queueDelayMs: number
  /** Open connections; one more is closed at once. Fixed when the gateway starts. */
  readonly connectionsMax: number
  /** Open watches; one more is refused with OVERLOADED. */
  readonly watchesMax: number
  readonly requestTimeoutMs: number
  /** How long sending a request or reading a response may stall. */
  readonly stallMsMax: number
  /** The idle connection timeout. Must exceed that of any proxy in front of the gateway. */
  readonly keepAliveMs: number
  /** How long a stream waits for a client that does not read. */
  readonly streamStallMsMax: number
  /** How long `close` waits for requests in progress. */
  readonly drainMsMax: number
  /** How long all connections must be idle before `close` ends them. */
  readonly drainIdleMs: number
  /** After this time, idle connections are closed even if others are active. */
  readonly drainIdleMsMax: number
}

export interface GatewayOptions {
  /** The host defaults to loopback. If undefined, the gateway serves only through `Gateway.fetch`. */
  readonly listen: { readonly host?: string; readonly port: number } | undefined
  /** Defaults to true. */
  readonly fastPath?: boolean
  /** Lets `Gateway.fetch` serve requests although no tokens are configured. */
  readonly allowAnonymous?: boolean
  /** Set if only this process calls `Gateway.fetch`, so that no request can have waited for a pause. */
  readonly isInProcess?: boolean
  /** The value of `cluster.id`. */
  readonly clusterName?: string
  readonly router: Router
  /** The pool for bodies and responses. Defaults to a private one. */
  readonly memory?: MemoryPool
  /** The id of the local store, or the name of a standalone gateway. */
  readonly storeId: string
  /** The random id of the local store's data directory. */
  readonly incarnation?: string
  /** Returns the identity of the cluster, or an empty string while it is unknown. */
  readonly clusterIdentity?: () => string
  /** Whether another cluster of this name has more stores. */
  readonly isOutnumbered?: () => boolean
  /** False for a standalone gateway. Defaults to true. */
  readonly hasStore?: boolean
  readonly version: string
  /** The commit of the build. */
  readonly commit?: string
  /** The network as this process sees it. */
  readonly network?: () => Omit<StoreNetworkDocument, 'store'> | undefined
  readonly feeds?: () => readonly FeedDocument[]
  /** The problems of a storeless gateway. A store reports its own. */
  readonly conditions?: () => readonly Condition[]
  readonly readiness: () => Readiness
  readonly clock: Clock
  /** Makes request ids and span ids; nothing secret depends on it. */
  readonly random: Random
  readonly logger: Logger
  readonly limits?: Partial<GatewayLimits>
  readonly metrics?: GatewayMetrics
  readonly metricsPage?: MetricsPage
  /** Absent: nothing is traced. */
  readonly tracer?: Tracer
  /** Receives the gateway's events. */
  readonly events?: EventSink
  /** What `GET /events` shows. */
  readonly history?: EventsPort
  /** Records slow data requests, if set. */
  readonly slow?: SlowPort
  /** The local history, for routes that merge those of all stores. */
  readonly recall?: QueryDiagnostics
  /** What `GET /rpc-log` shows. */
  readonly rpcLog?: RpcLogPort
  /** What `/debug/profile/*` and `/debug/bundle` hand out. */
  readonly debug?: DebugPort
  /** What `/admin/config` shows and changes. */
  readonly settings?: SettingsPort
  /** Brings the stored tokens up to date through `setClusterSettings`. Resolves with false if `waitMs` passes first. */
  readonly refreshSettings?: (waitMs: number) => Promise<boolean>
  /** Omitted if no other process can know of a revocation before this one. */
  readonly revocations?: RevocationsPort
  /** More members of `GET /stats`. */
  readonly stats?: () => Readonly<Record<string, unknown>>
  /** Without tokens, requests are not authenticated. */
  readonly tokens?: readonly AccessToken[]
  /** Origins whose pages may call this gateway; `*` is all of them. */
  readonly cors?: { readonly origins: readonly string[] }
  /** If absent, the gateway serves plain HTTP. */
  readonly tls?: GatewayTls
}

/** PEM texts. */
export interface GatewayTls {
  readonly key: string
  readonly cert: string
  /** If set, clients must present a certificate signed by one of these CAs. */
  readonly ca?: string
}
